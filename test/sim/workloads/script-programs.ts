/** The scripts of the simulator. They are functions instead of Lua, so that the checker can run them on its model too. */

export const SCRIPT_PREFIX = "script:";
/** The simulated engine stores the number of each run in this counter, so that the checker finds the run in the log. */
export const RUN_KEY: string = `${SCRIPT_PREFIX}run`;

const [A, B, ID] = [`${SCRIPT_PREFIX}a`, `${SCRIPT_PREFIX}b`, `${SCRIPT_PREFIX}id`] as const;
const ITEMS = 12n;
const itemKey = (id: bigint): string => `${SCRIPT_PREFIX}item:${id % ITEMS}`;

/** The counters that clients also increment without a script. */
export const CONTENDED_KEYS: readonly string[] = [A, A, B, ID, itemKey(1n)];

/** Runs a Redis command. Returns its integer, or undefined for any other reply. @throws {Denied} */
export type RedisCall = (
  name: "GET" | "SET" | "INCRBY" | "DEL",
  key: string,
  amount?: bigint,
) => bigint | undefined;

/** A read-only script has tried to write. */
export class Denied extends Error {}

interface Program {
  readonly declared: readonly string[];
  readonly run: (call: RedisCall, seed: number) => readonly (bigint | undefined)[];
}

export type ProgramName = "add" | "move" | "changeBack" | "sample" | "order" | "sum" | "latest";

export const PROGRAMS: Readonly<Record<ProgramName, Program>> = {
  add: {
    declared: [A],
    run(call) {
      const value = (call("GET", A) ?? 0n) + 1n;
      call("SET", A, value);
      return [value];
    },
  },
  move: { declared: [A, B], run: (call) => [call("INCRBY", A, -1n), call("INCRBY", B, 1n)] },
  changeBack: { declared: [B], run: (call) => [call("INCRBY", B, 1n), call("INCRBY", B, -1n)] },
  sample: { declared: [A], run: (call, seed) => [seed % 3 === 0 ? call("INCRBY", B, 10n) : call("GET", A)] },
  order: {
    declared: [ID],
    run(call) {
      const id = call("INCRBY", ID, 1n) ?? 0n;
      call("SET", itemKey(id), id);
      return [id, call("DEL", itemKey(id - 1n))];
    },
  },
  sum: { declared: [A], run: (call) => [call("GET", A), call("GET", B)] },
  latest: {
    declared: [ID],
    run(call) {
      const id = call("GET", ID) ?? 0n;
      return [id, call("GET", itemKey(id))];
    },
  },
};

/** Returns the result of a program as text. */
export function runProgram(name: ProgramName, call: RedisCall, seed: number): string {
  try {
    return PROGRAMS[name].run(call, seed).join();
  } catch (thrown) {
    if (thrown instanceof Denied) return "denied";
    throw thrown;
  }
}
