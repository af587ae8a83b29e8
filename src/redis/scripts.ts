/**
 * Native implementations of the Lua scripts of popular rate limiters. They need no Lua engine. Each script is
 * identified by the SHA-1 of its text and runs atomically. A test compares the hashes with the scripts in the installed
 * packages, because even a change of white space changes a hash.
 */

import { countOf } from "../base/index.ts";
import type { Expiry, ListedOperation } from "../state-machine/index.ts";
import { makeAdd, makeSet, setReply, valueReply } from "./counting.ts";
import { leftMs, parseExpiry } from "./expiry.ts";
import { parseKey } from "./keys.ts";
import {
  CommandError,
  type CommandInput,
  firstResult,
  type OperationPlan,
  type Plan,
  parseBytes,
  parseInt64,
  refusalReply,
} from "./plan.ts";
import { array, integer, type Protocol } from "./replies.ts";
import type { Runner } from "./runner.ts";
import { acquireInWindow, slidingWindow } from "./sliding-window.ts";

type Script = (key: string, args: readonly string[], protocol: Protocol) => OperationPlan;

function counted(operations: readonly ListedOperation[], reply: OperationPlan["reply"]): OperationPlan {
  return { kind: "count", operations, reply, needsTime: true };
}

function until(unit: "EX" | "PX", argument: string | undefined): Expiry {
  return parseExpiry(unit, argument, "evalsha");
}

const SCRIPTS: ReadonlyMap<string, Script> = new Map<string, Script>([
  [
    // rate-limiter-flexible: adds, sets an expiry if the counter has none, and returns the value and the TTL.
    "a1de965f42e177aa339706bd580f049065eca79a",
    (key, [by, seconds]) =>
      counted([{ ...makeAdd(key, parseInt64(by)), expiry: until("EX", seconds) }], valueAndTtl),
  ],
  [
    // The increment script of rate-limit-redis. That script restarts a counter that has no expiry, so the first
    // operation deletes such a counter by giving it an expiry in the past.
    "895b92e1712734e1b464999be23953485475357b",
    (key, [windowMs]) =>
      counted(
        [
          { kind: "expire", key, expiry: { at: 1 }, ifExpiry: "none" },
          { kind: "add", key, by: 1n, expiry: until("PX", windowMs) },
        ],
        (outcomes, time) => valueAndTtl(outcomes.slice(1), time),
      ),
  ],
  [
    // The get script of rate-limit-redis, which returns the value and the TTL.
    "6aeb97ed6086dcdeafdc6fda3999a0d0e38ec96a",
    (key, _, protocol) =>
      counted([{ kind: "read", key }], ([outcome], time) => {
        const value = valueReply(outcome, protocol);
        return value.startsWith("-") ? value : array([value, integer(leftMs(firstResult(outcome), time))]);
      }),
  ],
  [
    // The fixed-window script of the Python package `limits`: adds, and sets an expiry if the counter has none.
    "628bd136a573a06b346879695681af12ccef300f",
    (key, [seconds, by]) =>
      counted([{ ...makeAdd(key, parseInt64(by)), expiry: until("EX", seconds) }], ([outcome]) => {
        const result = firstResult(outcome);
        return result === undefined ? refusalReply(outcome) : integer(result.value);
      }),
  ],
  [
    // Laravel: sets the counter only if it does not exist.
    "a08c9c69b7c07ae2485190873b90d128a23e502d",
    (key, [value, seconds], protocol) =>
      counted(
        [makeSet(key, parseBytes(value), { ifRevision: 0, expiry: until("EX", seconds) })],
        ([outcome]) => setReply(outcome, protocol),
      ),
  ],
]);

function valueAndTtl([outcome]: Parameters<OperationPlan["reply"]>[0], time: number): string {
  const result = firstResult(outcome);
  return result === undefined
    ? refusalReply(outcome)
    : array([integer(result.value), integer(leftMs(result, time))]);
}

/** The sliding-window scripts of the Python package `limits`, which take two keys. */
const SLIDING = {
  read: "e7a0a27d4101baabb124af209bb0245197a359a1",
  acquire: "e8ac2a60cb040b0dbb56815a1e9c6fd032ce62e7",
} as const;

export const SCRIPT_HASHES: readonly string[] = [...SCRIPTS.keys(), ...Object.values(SLIDING)];

export function isBuiltIn(sha: string): boolean {
  return SCRIPT_HASHES.includes(sha);
}

/**
 * Plans a call of the built-in script with the hash `sha`.
 * @param args - the number of keys, then the keys, then the other arguments.
 */
export function planBuiltIn(
  sha: string,
  args: readonly string[],
  context: Omit<CommandInput, "args"> & { readonly runner: Runner },
): Plan {
  const { protocol, database } = context;
  const script = SCRIPTS.get(sha);
  const count = script === undefined ? 2 : 1;
  if (args[0] !== String(count))
    throw new CommandError(`ERR this script has ${countOf(count, "key")}`, "script");
  const keys = args.slice(1, 1 + count);
  const rest = args.slice(1 + count);
  if (script !== undefined) return script(parseKey(keys[0], database), rest, protocol);
  return sha === SLIDING.read ? slidingWindow(keys, rest, context) : acquireInWindow(keys, rest, context);
}
