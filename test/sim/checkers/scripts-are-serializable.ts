/**
 * I13, I14 for scripts. The checker runs the scripts of the committed log one after the other, on a map of values, and
 * compares their effects and their replies. A script that is in no entry must have changed nothing, and must have seen a
 * state that was committed while it was pending.
 */

import type { Change, Outcome } from "../../../src/state-machine/index.ts";
import type { ProgramCall } from "../engine/script-engine.ts";
import { Violation } from "../engine/violation.ts";
import { Denied, type RedisCall, RUN_KEY, runProgram, SCRIPT_PREFIX } from "../workloads/script-programs.ts";
import type { Execution } from "./reference.ts";

type Values = Map<string, bigint>;

interface AskedCall extends ProgramCall {
  readonly isReadOnly: boolean;
  /** The last committed index when the node received the call. */
  readonly committed: number;
}

interface Call extends AskedCall {
  seed?: number;
  /** The model's result at the call's position in the log. */
  result?: string;
  /** Whether the client was told that the call has not run, or has had no effect. */
  mustStayOut?: true;
}

export class ScriptsAreSerializable {
  readonly #calls: Map<number, Call> = new Map();
  /** The calls of each run of the engine, in order, with their seeds. */
  readonly #runs: (readonly { readonly call: Call; readonly seed: number }[])[] = [];
  /** The counters after each entry that has changed them. */
  readonly #states: { readonly index: number; readonly values: Values }[] = [{ index: 0, values: new Map() }];
  #hasWriter = false;

  asked(call: AskedCall): void {
    this.#calls.set(call.id, { ...call });
    this.#hasWriter ||= !call.isReadOnly;
  }

  seeded(id: number, seed: number): void {
    const call = this.#call(id);
    if ((call.seed ?? seed) !== seed)
      throw new Violation("a script keeps its seed", `call ${id} had ${call.seed}, and now has ${seed}`);
    call.seed = seed;
  }

  /** Records that the engine has run these calls in one group. Returns the value of `RUN_KEY` in their effects. */
  ran(ids: readonly number[]): bigint {
    const calls = ids.map((id) => this.#call(id));
    return BigInt(this.#runs.push(calls.map((call) => ({ call, seed: call.seed ?? 0 }))) - 1);
  }

  /** Takes the commands of each committed entry, in order. */
  applied(executions: readonly Pick<Execution, "index" | "command" | "outcome">[]): void {
    for (const { index, command, outcome } of executions) {
      const { operation } = command;
      if (operation.kind === "list" && !this.#hasWriter)
        throw new Violation("read-only scripts add no entry", `entry ${index} has a list`);
      if (outcome.kind !== "done") continue;
      if (operation.kind === "add" && operation.key.startsWith(SCRIPT_PREFIX)) {
        const values = this.#valuesAt(index);
        values.set(operation.key, (values.get(operation.key) ?? 0n) + operation.by);
      }
      if (operation.kind === "list") this.#replay(index, operation.operations as readonly Change[], outcome);
    }
  }

  /** @param result - undefined if the call was refused. A call with an unknown outcome is not reported. */
  answered(id: number, result: string | undefined): void {
    const call = this.#call(id);
    if (call.result !== undefined) {
      if (result === undefined)
        throw new Violation("a refused script has not happened", `call ${id} is in the log`);
      if (result !== call.result) fail(`call ${id} returned ${result} instead of ${call.result}`);
      return;
    }
    call.mustStayOut = true;
    if (result === undefined) return;
    const first = this.#states.findLastIndex(({ index }) => index <= call.committed);
    const matches = ({ values }: { readonly values: Values }): boolean => {
      const changed = new Set<string>();
      return run(call, call.seed ?? 0, new Map(values), changed) === result && changed.size === 0;
    };
    if (!this.#states.slice(first).some(matches))
      fail(
        `call ${id} of ${call.program} returned ${result}, which fits no state since entry ${call.committed}`,
      );
  }

  #replay(index: number, changes: readonly Change[], { parts = [] }: Outcome & { kind: "done" }): void {
    const marker = changes.at(-1);
    if (marker?.kind !== "set" || marker.key !== RUN_KEY) return;
    const values = this.#valuesAt(index);
    const actual = new Map(values);
    for (const change of changes.slice(0, -1))
      if (change.kind === "set") actual.set(change.key, change.value);
      else actual.delete(change.key);
    const changed = new Set<string>();
    for (const { call, seed } of this.#runs[Number(marker.value)] ?? []) {
      const where = `call ${call.id} in entry ${index}`;
      if (call.isReadOnly) throw new Violation("read-only scripts add no entry", where);
      if (call.result !== undefined) throw new Violation("a script counts once", where);
      if (call.mustStayOut) throw new Violation("a refused script has not happened", where);
      call.result = run(call, seed, values, changed);
    }
    if (format(actual) !== format(values))
      fail(`entry ${index} gives ${format(actual)}, not ${format(values)}`);
    for (const part of parts)
      if (part.kind === "done")
        for (const result of part.results) if (result.changed) changed.delete(result.key);
    const unnoticed = [...changed].find((key) => values.has(key));
    if (unnoticed !== undefined)
      throw new Violation("a script's change gives a new revision", `${unnoticed} in entry ${index}`);
  }

  #valuesAt(index: number): Values {
    const last = this.#states.at(-1);
    if (last?.index === index) return last.values;
    const values = new Map(last?.values);
    this.#states.push({ index, values });
    return values;
  }

  #call(id: number): Call {
    return this.#calls.get(id) ?? fail(`no client has sent call ${id}`);
  }
}

/** Runs a call on the model, and adds the keys that it changes to `changed`. */
function run({ program, isReadOnly }: Call, seed: number, values: Values, changed: Set<string>): string {
  const call: RedisCall = (name, key, amount = 0n) => {
    const before = values.get(key);
    if (name === "GET") return before;
    if (isReadOnly) throw new Denied();
    if (name === "DEL") values.delete(key);
    else values.set(key, name === "SET" ? amount : (before ?? 0n) + amount);
    if (values.get(key) !== before) changed.add(key);
    if (name === "DEL") return before === undefined ? 0n : 1n;
    return name === "SET" ? undefined : values.get(key);
  };
  return runProgram(program, call, seed);
}

function format(values: Values): string {
  return [...values].sort().join(" ");
}

function fail(text: string): never {
  throw new Violation("scripts are serializable", text);
}
