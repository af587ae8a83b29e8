/**
 * Runs a job without a log entry, at the node that received it. The job sees one committed state, which comes from a
 * linearizable read. As for any read, a counter has expired only once an entry with a later time has been applied.
 *
 * A job that lacks a key keeps its state if that key has not changed since. Otherwise the job moves to the current state.
 * So a job can derive a key from a counter that changes all the time, although it locks nothing. If the derived key keeps
 * changing too, the job goes to the leader, which can lock it. A job that may not add an entry times out instead.
 */

import type { CounterRow } from "../../state-machine/index.ts";
import type { ScriptJob, ScriptResult } from "../service/index.ts";
import type { ScriptHost } from "./host.ts";
import { assertCounters, RESTARTS_MAX, TOO_MANY_KEYS, toRows, uniteKeys } from "./keys.ts";
import type { ScriptScheduler } from "./scheduler.ts";

/** Some counters, as of one revision of the state. */
interface View {
  readonly revision: number;
  readonly rows: ReadonlyMap<string, CounterRow>;
}

/** After this many moves to a newer state, a job that may add a log entry stops trying to run as a read. */
const MOVES_MAX = 3;

/** Calls `callback` once, with undefined if the job needs a log entry: it has effects, or its keys keep changing. */
export function runAsRead(
  { host, scheduler }: { readonly host: ScriptHost; readonly scheduler: ScriptScheduler },
  { keys: declared, request, seed, caller, mayAddEntry, accessVersion }: ScriptJob,
  callback: (result: ScriptResult | undefined) => void,
): void {
  let restarts = 0;
  let moves = 0;
  /** The scheduler's time limit covers all runs of the job. */
  let arrivedMs: number | undefined;

  function load(used: readonly string[], earlier: View | undefined): void {
    const all = uniteKeys(earlier?.rows.keys() ?? [], used) ?? uniteKeys(declared, used);
    if (all === undefined || restarts++ > RESTARTS_MAX) return callback(TOO_MANY_KEYS);
    const keys = [...all];
    const since = earlier && {
      revision: earlier.revision,
      keys: keys.filter((key) => !earlier.rows.has(key)),
    };
    // The state of this node only moves forward, so only the first read needs a read index.
    host.read(
      { kind: "getMany", keys, since },
      earlier === undefined ? "linearizable" : "stale",
      (result) => {
        if (result.kind === "failed") return callback(result);
        const { answer } = result;
        assertCounters(answer);
        if (answer.hasChanged === true) {
          if (++moves > MOVES_MAX && mayAddEntry === true) return callback(undefined);
          restarts = 0;
        }
        const kept = answer.hasChanged === true ? undefined : earlier;
        const rows = toRows(keys, answer).map((row) => [row.key, kept?.rows.get(row.key) ?? row] as const);
        run({ revision: kept?.revision ?? answer.revision, rows: new Map(rows) });
      },
      accessVersion,
    );
  }

  function run(view: View): void {
    arrivedMs ??= host.nowMs();
    scheduler.evaluate({
      request,
      seed,
      caller,
      arrivedMs,
      counters: [...view.rows.values()],
      callback: (result) => {
        if (result.kind === "failed") return callback(result);
        if (result.kind === "needsKeys") return load(result.keys, view);
        callback(result.hasEffects ? undefined : { kind: "ran", response: result.response });
      },
    });
  }

  load(declared, undefined);
}
