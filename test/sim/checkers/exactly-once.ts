/**
 * I14, exactly once: a write with an idempotency key is executed once within its window of log time, and a write with a
 * session number once for ever. Every replay gets the same answer. The check uses revisions and not the `replayed`
 * flag, because a second execution makes new revisions.
 */

import { type Command, isRefusal, type Limits, type Outcome } from "../../../src/state-machine/index.ts";
import { Violation } from "../engine/violation.ts";
import { timeAfterReset, type Watcher } from "./reference.ts";

interface Told {
  readonly operation: string;
  readonly outcome: string;
  readonly logTime: number;
  /** The cluster's time until which a refusal is remembered, ms. */
  readonly until: number;
}

/** A key with this prefix names one write, whose attempts have different default tenants. */
export const MOVING_KEY_PREFIX = "moving-";

const FOREVER = Number.POSITIVE_INFINITY;

export function exactlyOnce(limits: Limits): Watcher {
  const told = new Map<string, Told>();
  let time = 0;
  return (payload, executions) => {
    time = Math.max(time, payload.time ?? 0);
    for (const { command, outcome, logTime } of executions) {
      if (command.idempotency === undefined || isNeverRemembered(command, outcome)) continue;
      const name = nameOf(command.idempotency, command.tenant);
      const operation = words(command.operation);
      const said = words({ ...outcome, replayed: false });
      const { isRetry } = command.idempotency;
      const until = outcome.kind === "refused" && !isRetry ? (outcome.limit?.expiry?.at ?? FOREVER) : FOREVER;
      const known = told.get(name);
      // After its window a record may be gone, but need not be.
      const mayBeGone =
        known !== undefined && isPastWindow(command.idempotency, logTime - known.logTime, limits);
      if (known === undefined || known.until <= time || (mayBeGone && !outcome.replayed)) {
        if (outcome.replayed) fail(`${name} was replayed and had never been carried out`);
        if (isRefusedCheck(command, outcome)) told.delete(name);
        else told.set(name, { operation, outcome: said, logTime, until });
        continue;
      }
      if (known.operation !== operation) fail(`${name} was used for two operations`);
      if (!outcome.replayed) fail(`${name} was carried out twice`);
      if (known.outcome !== said) fail(`${name} had the outcome ${known.outcome} and then ${said}`);
      if (isRetry && known.until !== FOREVER) told.set(name, { ...known, logTime, until });
    }
    const reset = timeAfterReset(executions);
    if (reset === undefined) return;
    time = reset;
    // A reset ends every refusal that expires.
    for (const [name, known] of told) if (known.until !== FOREVER) told.set(name, { ...known, until: 0 });
  };
}

/** Refusals that concern the idempotency key, the session or the front end's clock or cache, and not the operation. Also limits that holds may free. */
function isNeverRemembered({ idempotency }: Command, outcome: Outcome): boolean {
  if (outcome.kind === "refused" && outcome.limit?.required?.ranges.some(({ hasHolds }) => hasHolds))
    return !idempotency?.isRetry;
  return outcome.kind === "refused" && /^(?:IDEMPOTENCY|SESSION|CLOCK)_|^POLICY_CHANGED$/.test(outcome.code);
}

/** The retry of a refused limit check is checked again, unless the refusal was final. */
function isRefusedCheck({ operation, idempotency }: Command, outcome: Outcome): boolean {
  if (idempotency?.isRetry) return false;
  return (
    operation.kind === "limit" && (outcome.kind === "refused" || outcome.verdicts?.some(isRefusal) === true)
  );
}

/**
 * Whether the record may be gone. If the memory is small, a record may be dropped after the floor instead of the whole
 * window.
 */
function isPastWindow(once: NonNullable<Command["idempotency"]>, age: number, limits: Limits): boolean {
  if (once.kind === "session") return false;
  return age > (limits.capacity < 1_000 ? limits.floorMs : limits.windowMs);
}

export function nameOf(once: NonNullable<Command["idempotency"]>, tenant: string | undefined): string {
  if (once.kind === "session") return `number ${once.seq} of session ${once.session}`;
  return tenant === undefined || once.key.startsWith(MOVING_KEY_PREFIX)
    ? `key ${once.key}`
    : `key ${once.key} of ${tenant}`;
}

/** Without how long a refusal holds and the resolved periods, which each attempt has anew, and the required ranges, which no replay has. */
function words(value: unknown): string {
  return JSON.stringify(value, (name, part: unknown) => {
    if (["inMs", "periods", "proposal", "running", "required"].includes(name)) return undefined;
    if (part instanceof Object && "address" in part)
      return { ...part, subject: part.address, address: undefined };
    // A replay has the fields of a result in the order in which they are stored.
    if (part instanceof Object && "revision" in part)
      return Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)));
    return typeof part === "bigint" ? `${part}n` : part;
  });
}

function fail(text: string): never {
  throw new Violation("exactly once", text);
}
