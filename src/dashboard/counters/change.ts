/** The changes that a user can make to a counter: their input, their preview, and the operations that apply them. */

import { INCREMENT_MAX } from "../../base/index.ts";
import type { Counter, ExpireOperation, Operation } from "../../client/index.ts";
import { expiryMs, findExpiryProblem, normalizeExpiry, TIMESTAMP } from "../expiry.ts";
import { formatInteger, formatTimestamp, parseInteger } from "../format.ts";

export type Edit =
  | { readonly kind: "add"; readonly by: bigint }
  | { readonly kind: "set"; readonly value: bigint; readonly withoutHolds?: boolean | undefined }
  /** `expires` is a duration, a timestamp or "never". */
  | { readonly kind: "expire"; readonly expires: string }
  | { readonly kind: "delete" };

/** The state that a preview shows. A counter that does not exist has the value 0 and the revision 0. */
export interface Before extends Counter {
  /** Undefined if the holds could not be read. */
  readonly holds: { readonly count: number; readonly held: bigint } | undefined;
}

/**
 * The condition under which a change is applied. Only set, expire and delete can check a revision, and they need the
 * `write` permission. With `count`, limits can check the value instead. The `increment` permission allows no condition.
 */
export type Guard = "revision" | "value" | "none";

interface ChangeContext {
  readonly before: Before;
  readonly guard: Guard;
  readonly nowMs: number;
  readonly withoutHolds?: boolean | undefined;
  /** Whether the counter is a policy's period. */
  readonly isUsage?: boolean;
}

/** Returns the change, or a message that says what is wrong with the text. */
export function parseChange(
  kind: Edit["kind"],
  input: string,
  { before, guard, nowMs, withoutHolds, isUsage }: ChangeContext,
): Edit | string {
  const text = kind === "expire" ? normalizeExpiry(input.trim()) : input.trim();
  if (before.revision === 0 && (kind === "delete" || kind === "expire")) return "The counter does not exist.";
  if (kind === "delete") return { kind };
  if (kind === "expire") return expiryProblem(text, nowMs) ?? { kind, expires: text };
  const number = parseInteger(text);
  if (number === undefined) return "Enter a whole number.";
  if (!isInt64(number)) return "The number must fit a signed 64-bit integer.";
  if (kind === "set" && before.held && withoutHolds === undefined)
    return "Choose how the value treats the holds.";
  if (kind === "set") return { kind, value: number, withoutHolds };
  if (number === 0n) return "Enter an amount other than 0.";
  if (isUsage && number < 0n)
    return "A policy's period cannot be lowered here. Record a refund, or grant credit.";
  if (guard === "none" && (number < 1n || number > INCREMENT_MAX))
    return `You may add only 1 to ${INCREMENT_MAX}.`;
  return isInt64(before.value + number)
    ? { kind, by: number }
    : "The result must fit a signed 64-bit integer.";
}

function isInt64(value: bigint): boolean {
  return BigInt.asIntN(64, value) === value;
}

function expiryProblem(text: string, nowMs: number): string | undefined {
  if (text === "never") return undefined;
  const isPast = expiryMs(text, nowMs) <= nowMs;
  return (
    findExpiryProblem(text) ??
    (isPast ? "The expiry must be in the future. To remove the counter now, delete it." : undefined)
  );
}

/** The operations of one batch, which is applied as a whole or not at all. */
export function changeOperations(
  change: Edit,
  { key, value, revision }: Counter,
  guard: Guard,
): readonly (Operation | ExpireOperation)[] {
  const condition = guard === "none" ? {} : { ifRevision: revision };
  if (change.kind === "set") {
    const holds = change.withoutHolds !== undefined && { withoutHolds: change.withoutHolds };
    return [{ op: "set", key, value: change.value, expires: "keep", ...holds, ...condition }];
  }
  if (change.kind === "expire") return [{ op: "expire", key, expires: change.expires, ...condition }];
  if (change.kind === "delete") return [{ op: "delete", key, ...condition }];
  const add = { key, by: change.by };
  if (guard === "none") return [add];
  // An increment takes no revision, so an operation that changes nothing checks it. A set would create a missing counter.
  if (guard === "revision" && revision === 0) return [{ op: "delete", key, ...condition }, add];
  if (guard === "revision") return [{ op: "set", key, value, expires: "keep", ...condition }, add];
  // Both limits apply to an increment of 0, so it is refused unless the counter has exactly this value.
  return [{ key, by: 0n, min: value, max: value }, add];
}

export interface Preview {
  readonly value: readonly [before: string, after: string];
  readonly expiry: readonly [before: string, after: string];
  /** Further consequences, one sentence each. */
  readonly notes: readonly string[];
  readonly warning?: string | undefined;
}

/** Without a valid change, the second column is left open. */
export function previewChange(change: Edit | undefined, before: Before, nowMs: number): Preview {
  const exists = before.revision > 0;
  const value = exists ? formatInteger(before.value) : "does not exist";
  const kept = before.expiresAt === undefined ? "never" : formatTimestamp(before.expiresAt);
  const expiry = exists ? kept : "–";
  if (change === undefined) return { value: [value, "–"], expiry: [expiry, "–"], notes: [] };
  const holds = describeHolds(before);
  const lost = `${holds === undefined ? "" : `${holds}, `}any events, and the IDs that it remembers for deduplication (once)`;
  if (change.kind === "delete") {
    const notes = [`The counter also loses ${lost}. This cannot be undone.`];
    return { value: [value, "deleted"], expiry: [expiry, "–"], notes };
  }
  if (change.kind === "expire") {
    if (change.expires === "never") return { value: [value, value], expiry: [expiry, "never"], notes: [] };
    const at = formatTimestamp(expiryMs(change.expires, nowMs));
    const after = TIMESTAMP.test(change.expires) ? at : `in ${change.expires}, at about\n${at}`;
    const notes = [`When the counter expires, it is deleted with ${lost}.`];
    return { value: [value, value], expiry: [expiry, after], notes };
  }
  if (change.kind === "add")
    return { value: [value, formatInteger(before.value + change.by)], expiry: [expiry, kept], notes: [] };
  const { held = 0n } = before;
  const after = change.value + (change.withoutHolds ? held : 0n);
  const notes = holds === undefined ? [] : [`The counter keeps ${holds}.${describeRelease(after, held)}`];
  return {
    value: [value, formatInteger(after)],
    expiry: [expiry, kept],
    notes,
    warning: warnBelowZero(after, held),
  };
}

/** A release undoes its hold, so the release of reserved stock, whose amount is negative, raises the value. */
function describeRelease(value: bigint, held: bigint): string {
  if (held === 0n) return "";
  const direction = held < 0n ? "rises" : "falls";
  return ` If all holds expire or are released, the value ${direction} to ${formatInteger(value - held)}. Confirming a hold keeps the value.`;
}

function warnBelowZero(value: bigint, held: bigint): string | undefined {
  if (held < 0n && value < 0n)
    return `The result is below 0: the holds exceed the stock by ${formatInteger(-value)}.`;
  if (held > 0n && value < held)
    return value < 0n
      ? "The result is below 0."
      : "The value falls below 0 if the holds expire or are released.";
  return undefined;
}

function describeHolds({ holds }: Before): string | undefined {
  if (holds === undefined) return "any holds";
  if (holds.count === 0) return undefined;
  const count = holds.count === 1 ? "1 hold" : `${formatInteger(holds.count)} holds`;
  return `its ${count} (${formatInteger(holds.held)} in total)`;
}
