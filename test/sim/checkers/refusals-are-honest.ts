/**
 * A refused or redirected write has not changed anything and never will. An acknowledged write stays in the log (I14).
 * So at the end the committed log has each command at least as often as it was acknowledged, and at most as often as it
 * was acknowledged or had an unknown outcome.
 */

import type { Command, Outcome } from "../../../src/state-machine/index.ts";
import type { Observer } from "../engine/observer.ts";
import { Violation } from "../engine/violation.ts";
import { type Reference, splitUsage, textOf } from "./reference.ts";

interface Tally {
  asked: number;
  acknowledged: number;
  /** Attempts that were refused or redirected, and did not happen. */
  refused: number;
}

function listTexts(command: Command): string[] {
  return (splitUsage(command) ?? [command]).map(textOf);
}

/** Such a list has no effect, and the node sends its other events again. */
function isRefusedUsage(command: Command, outcome: Outcome): boolean {
  return outcome.kind === "refused" && splitUsage(command) !== undefined;
}

export function refusalsAreHonest(reference: Reference): Partial<Observer> {
  const tallies = new Map<string, Tally>();

  function tally(text: string): Tally {
    const known = tallies.get(text);
    if (known !== undefined) return known;
    const fresh = { asked: 0, acknowledged: 0, refused: 0 };
    tallies.set(text, fresh);
    return fresh;
  }

  return {
    asked(_node, { event }) {
      if (event.kind === "write") for (const text of listTexts(event.command)) tally(text).asked++;
    },
    answered(_node, attempt, { result }) {
      if (attempt?.event.kind !== "write") return;
      const { command } = attempt.event;
      for (const one of listTexts(command).map(tally))
        if (result.kind === "applied" && !isRefusedUsage(command, result.outcome)) one.acknowledged++;
        else if (result.kind !== "failed" || result.code !== "OUTCOME_UNKNOWN") one.refused++;
    },
    ended() {
      const inLog = new Map<string, number>();
      // Only the script scheduler writes lists, and scripts-are-serializable.ts checks them.
      for (const { command, outcome } of reference.executions())
        if (command.operation.kind !== "list" && !isRefusedUsage(command, outcome))
          for (const text of listTexts(command)) inLog.set(text, (inLog.get(text) ?? 0) + 1);
      for (const [text, times] of inLog) {
        const { asked, refused } = tally(text);
        if (times > asked - refused) {
          const what = `carried out ${times} times, but asked for ${asked} times and refused ${refused} times: ${text}`;
          throw new Violation("a refused write has not happened", what);
        }
      }
      for (const [text, { acknowledged }] of tallies) {
        const times = inLog.get(text) ?? 0;
        if (times >= acknowledged) continue;
        const what = `acknowledged ${acknowledged} times, in the log ${times} times: ${text}`;
        throw new Violation("I14 no acknowledged write is lost", what);
      }
    },
  };
}
