/**
 * A refused or redirected write has not changed anything and never will. An acknowledged write stays in the log (I14).
 * So at the end the committed log has each command at least as often as it was acknowledged, and at most as often as it
 * was acknowledged or had an unknown outcome.
 */

import type { Observer } from "../observer.ts";
import { Violation } from "../violation.ts";
import { type Reference, textOf } from "./reference.ts";

interface Tally {
  asked: number;
  acknowledged: number;
  /** Attempts that were refused or redirected, and did not happen. */
  refused: number;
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
      if (event.kind === "write") tally(textOf(event.command)).asked++;
    },
    answered(_node, attempt, { result }) {
      if (attempt?.event.kind !== "write") return;
      const one = tally(textOf(attempt.event.command));
      if (result.kind === "applied") one.acknowledged++;
      else if (result.kind === "redirect") one.refused++;
      else if (result.kind === "failed" && result.code !== "OUTCOME_UNKNOWN") one.refused++;
    },
    ended() {
      const inLog = new Map<string, number>();
      // Only the script scheduler writes lists, and scripts-are-serializable.ts checks them.
      for (const { text, command } of reference.executions())
        if (command.operation.kind !== "list") inLog.set(text, (inLog.get(text) ?? 0) + 1);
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
