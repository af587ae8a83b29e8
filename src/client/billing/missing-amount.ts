import type { Int64 } from "../encoding/checks.ts";
import type { UsageResult } from "./types.ts";

/** The flag is global, because a process can load several copies of the client. */
const WARNED = Symbol.for("raftally.missingAmount");

/** Warns once in each process that `by` was billed for a key without a value, unless `result` shows that nothing was billed. */
export function warnOfMissingAmount(method: string, policy: string, by: Int64, result?: UsageResult): void {
  // The client's own retry can make the status `duplicate`.
  if (WARNED in globalThis || (result?.status !== "counted" && result?.status !== "duplicate")) return;
  Reflect.set(globalThis, WARNED, true);
  console.warn(
    `raftally: ${method} got an amount without a value for the policy ${policy}, and billed ${by}. Pass a number, or omit the key. This warning appears only once.`,
  );
}
