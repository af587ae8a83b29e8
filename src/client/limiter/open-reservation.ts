/** Renews, settles and cancels a reservation from its ticket. Each takes one request, unless a limit is refused. */

import { NotBilled } from "../billing/errors.ts";
import type { UsageEvent, UsageResult } from "../billing/types.ts";
import type { Usage } from "../billing/usage.ts";
import { OPTIONS } from "../encoding/arguments.ts";
import { type Int64, int64 } from "../encoding/checks.ts";
import { CHECKED_LATER, Shape } from "../encoding/shape.ts";
import { Refused } from "../errors.ts";
import type { CallOptions } from "../types.ts";
import { invalid, type LimitOptions, type LimitResult, type PolicyLimit } from "./limit.ts";
import type { OpenReservation, Settlement, SettleOptions, Ticket, TicketLimit } from "./reservation-types.ts";
import { droppedLabelsError, findSettledLabels } from "./settled-labels.ts";

export interface Client {
  readonly usage: Usage;
  limit(limits: readonly PolicyLimit[], options: LimitOptions): Promise<LimitResult>;
}

type Amounts = Readonly<Record<string, Int64>>;

/** The request that ends a reservation. */
interface Ending {
  readonly client: Client;
  readonly event: string;
  readonly options: CallOptions;
  toEvent(limit: TicketLimit): UsageEvent;
  /** Whether the others should still be sent if the cluster refuses the request for this limit. */
  maySkip(limit: TicketLimit): boolean;
}

export function openReservation(client: Client, ticket: Ticket): OpenReservation {
  if (typeof ticket?.event !== "string" || !Array.isArray(ticket.limits))
    throw invalid("reservation() needs the ticket of a reservation");
  const { event } = ticket;
  const held = ticket.limits.filter(isHeld);
  return {
    ticket,
    async renew(hold = ticket.hold, given = {}) {
      OPTIONS.call.check(given);
      if (held.length === 0) throw invalid("this reservation holds nothing that could be renewed");
      return await client.limit(held.map(toLimit), { ...given, event, hold, renew: true });
    },
    async cancel(options = {}) {
      OPTIONS.call.check(options);
      const toEvent = (limit: TicketLimit): UsageEvent => toCancellation(event, limit);
      const results = await end({ client, event, options, toEvent, maySkip: () => true }, held);
      // A deleted policy has nothing to free.
      if (results.some(({ code = "POLICY_NOT_FOUND" }) => code !== "POLICY_NOT_FOUND"))
        throw new NotBilled(results);
    },
    settle: (amounts = {}, options = {}) => settle(client, ticket, amounts, options),
  };
}

/** The cost of a rate limit stays counted, so nothing is left to end. */
function isHeld({ kind, reservedAs }: TicketLimit): boolean {
  return kind === "period" || kind === "slot" || reservedAs === "estimate";
}

function toLimit({ policy, subject, at }: TicketLimit): PolicyLimit {
  return { policy, subject, ...(at && { at }) };
}

function toCancellation(event: string, { policy, subject, at }: TicketLimit): UsageEvent {
  return { policy, subject, event, at, cancel: true };
}

async function settle(
  client: Client,
  ticket: Ticket,
  amounts: Amounts,
  given: SettleOptions,
): Promise<readonly Settlement[]> {
  OPTIONS.settle.check(given);
  const { event, limits } = ticket;
  const known = parseAmounts(limits, amounts);
  const findAmount = ({ policy, by }: TicketLimit): bigint => known.get(policy) ?? BigInt(by);
  const { label: _label, labels: _labels, ifClosed, ...options } = given;
  const { dropped, label, labels } = findSettledLabels(ticket, given);
  const quotas = limits.filter(({ kind }) => kind === "period");
  // A recorded 0 would refuse the job's retry.
  const isUsed = quotas.some((quota) => findAmount(quota) > 0n);
  const toEvent = (limit: TicketLimit): UsageEvent => {
    const { kind, policy, subject, at } = limit;
    if (kind === "slot") return { policy, subject, event, by: 0 };
    if (kind === "rate") return { policy, subject, event, by: findAmount(limit), settle: true };
    if (!isUsed) return toCancellation(event, limit);
    return { policy, subject, event, by: findAmount(limit), at, label, labels, ifClosed };
  };
  // Without its quota, a rate limit would count once now, and again when the quota is settled.
  const maySkip = ({ kind }: TicketLimit): boolean => kind !== "period" || !isUsed;
  const results = await end({ client, event, options, toEvent, maySkip }, limits.filter(isHeld));
  // Throwing any earlier would leave the call unbilled, and its slots taken.
  if (results.some(({ code }) => code !== undefined)) throw new NotBilled(results);
  const mistake = findMistake(limits, amounts, known);
  if (mistake !== undefined) throw new TypeError(mistake);
  if (isUsed && dropped.length > 0) throw droppedLabelsError(dropped);
  return results;
}

/** Leaves out the amounts that are undefined, null or NaN, and those of slots. @throws {Refused} INVALID_BODY. */
function parseAmounts(limits: readonly TicketLimit[], amounts: Amounts): ReadonlyMap<string, bigint> {
  const names = Object.fromEntries(limits.map(({ policy }) => [policy, CHECKED_LATER]));
  new Shape(names, { subject: "the amounts of settle()", toError: invalid }).check(amounts);
  const known = new Map<string, bigint>();
  for (const { policy, kind = "slot" } of limits) {
    const amount = Object.hasOwn(amounts, policy) ? amounts[policy] : undefined;
    if (amount === undefined || amount === null || Number.isNaN(amount)) continue;
    if (amount < 0)
      throw invalid(`the amount of ${policy} must not be negative; record a refund as its own event`);
    if (kind !== "slot") known.set(policy, BigInt(int64(`the amount of ${policy}`, amount)));
  }
  return known;
}

/** Describes the amounts that the settlement could not record as they were given. */
function findMistake(
  limits: readonly TicketLimit[],
  amounts: Amounts,
  known: ReadonlyMap<string, bigint>,
): string | undefined {
  const list = (matches: (limit: TicketLimit) => boolean): string =>
    limits.flatMap((limit) => (matches(limit) ? limit.policy : [])).join(", ");
  const changed = list(
    ({ policy, by, reservedAs }) => reservedAs === "cost" && (known.get(policy) ?? BigInt(by)) !== BigInt(by),
  );
  if (changed !== "")
    return `settle() recorded the other amounts, but the cost of ${changed} stays as it was reserved. Write estimate instead of cost in reserve()`;
  const missing = list(
    ({ policy, kind = "slot" }) => kind !== "slot" && Object.hasOwn(amounts, policy) && !known.has(policy),
  );
  return missing === ""
    ? undefined
    : `settle() got no amount for ${missing}, and recorded the reserved amount`;
}

/**
 * Returns a result for each limit. If a token's permissions or a deleted policy refuse the request for one limit, that limit gets
 * the error as its result, and the others are sent again.
 */
async function end(ending: Ending, limits: readonly TicketLimit[]): Promise<Settlement[]> {
  if (limits.length === 0) return [];
  try {
    const results = await send(ending, limits);
    return limits.map(({ policy, subject }, at) => ({ policy, subject, ...(results[at] as UsageResult) }));
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    const { code } = error;
    // A token that has no `count` permission at all is refused without a position, but may still free the slots.
    const position =
      error.position ?? (code === "NOT_ALLOWED" ? limits.findIndex((limit) => !isSlot(limit)) : -1);
    const refused = limits[position];
    if (refused === undefined || !ending.maySkip(refused)) throw error;
    const others = limits.filter((limit) => limit !== refused);
    // With nothing left to send, the refusal is true of the whole request.
    if (others.length === 0 && code !== "POLICY_NOT_FOUND") throw error;
    const results = await end(ending, others);
    const mayRelease = code === "NOT_ALLOWED" && isSlot(refused) && !limits.every(isSlot);
    const own = mayRelease ? await releaseAlone(ending, refused) : [toConflict(refused, error)];
    return results.toSpliced(position, 0, ...own);
  }
}

/** A token that may not record usage for a slot may still have the permission to release it. */
async function releaseAlone(ending: Ending, slot: TicketLimit): Promise<Settlement[]> {
  return await end(ending, [slot]).catch((error: unknown) => {
    if (error instanceof Refused) return [toConflict(slot, error)];
    throw error;
  });
}

function toConflict({ policy, subject }: TicketLimit, { code, message: detail }: Refused): Settlement {
  return { policy, subject, status: "conflict", code, detail };
}

function isSlot({ kind }: TicketLimit): boolean {
  return kind === "slot";
}

async function send(ending: Ending, limits: readonly TicketLimit[]): Promise<readonly UsageResult[]> {
  const { client, event, options, toEvent } = ending;
  if (limits.every(isSlot)) {
    // Unlike usage, a release needs only the `limit` permission.
    await client.limit(limits.map(toLimit), { ...options, event, release: true });
    return limits.map(() => ({ status: "released" }));
  }
  return await client.usage.record(limits.map(toEvent), options).catch((error: unknown) => {
    if (error instanceof NotBilled) return error.results;
    throw error;
  });
}
