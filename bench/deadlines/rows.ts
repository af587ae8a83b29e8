/** Creates rows that all fall due at {@link DEADLINE}. */

import { request } from "undici";
import { BATCH_MAX } from "../../src/base/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { CHECK_POLICY, CHECK_SUBJECTS } from "../events/checks.ts";

/** 1 ms after the end of a day and a month, in Unix ms. The date is fixed, so that kept data stays valid. */
export const DEADLINE: number = Date.parse("2030-02-01T00:00:00.001Z");
const EXPIRES = "1ms";
export const HOLD_PREFIX = "stock:";
export const OLD_PLAN = "trial";
/** The number of counters that share the holds, or the `once` IDs. */
export const SHARED_COUNTERS = 100;
const AMPLE = 1_000_000_000;

/** @param url the leader's URL */
export type Fill = (url: string, scale: number) => Promise<void>;

/** Unlike the client, this does not spend CPU time on decoding the response. */
async function send(method: string, url: string, body: object): Promise<string> {
  const headers = { "content-type": "application/json" };
  const response = await request(url, { method, headers, body: JSON.stringify(body) });
  const text = await response.body.text();
  if (response.statusCode >= 300) throw new Error(`${method} ${url}: ${text}`);
  return text;
}

async function inParallel(
  count: number,
  callers: number,
  call: (at: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const loop = async (): Promise<void> => {
    while (next < count) await call(next++);
  };
  await Promise.all(Array.from({ length: callers }, loop));
}

function inLists(count: number, call: (rows: readonly number[]) => Promise<unknown>): Promise<void> {
  return inParallel(count / BATCH_MAX, 3, (list) => {
    const first = list * BATCH_MAX;
    return call(Array.from({ length: Math.min(BATCH_MAX, Math.ceil(count - first)) }, (_, at) => first + at));
  });
}

function increments(count: number, operation: (row: number) => object): Fill {
  return (url, scale) =>
    inLists(count * scale, (rows) => send("POST", `${url}/v1/batch`, { operations: rows.map(operation) }));
}

/** The probe's windows outlast the deadline, so they are the only expiries that remain. */
export const fillProbe: Fill = async (url) => {
  await send("PUT", `${url}/v1/policies/${CHECK_POLICY}`, { max: AMPLE, window: "7d" });
  await Promise.all(
    CHECK_SUBJECTS.map((subject) => send("POST", `${url}/v1/limit`, { policy: CHECK_POLICY, subject })),
  );
};

export const fillCounters: Fill = increments(1_000_000, (row) => ({
  key: `daily:${row}`,
  per: "day",
  expires: EXPIRES,
}));

export const fillOnce: Fill = increments(1_000_000, (row) => ({
  key: `visitors:${row % SHARED_COUNTERS}`,
  once: `visitor-${row}`,
  per: "day",
  expires: EXPIRES,
}));

/** The holds expire 1 ms late, so that they sort behind all other rows. */
export const fillHolds: Fill = increments(100_000, (row) => ({
  key: `${HOLD_PREFIX}${row % SHARED_COUNTERS}`,
  once: `order-${row}`,
  hold: new Date(DEADLINE + 1),
}));

function recordEvents(url: string, count: number, fields: (row: number) => object): Promise<void> {
  return inLists(count, async (rows) => {
    const events = rows.map((row) => ({ policy: "tokens", event: `event-${row}`, ...fields(row) }));
    const text = await send("POST", `${url}/v1/usage`, { events });
    if (text.match(/"status":"counted"/g)?.length !== rows.length)
      throw new Error(`some events were not counted: ${text.slice(0, 300)}`);
  });
}

export const fillQuotas: Fill = async (url, scale) => {
  await send("PUT", `${url}/v1/policies/tokens`, { max: AMPLE, per: "month", expires: EXPIRES });
  await recordEvents(url, 1_000_000 * scale, (row) => ({ subject: `customer-${row}` }));
};

export const DROPPING_SUBJECTS = 10_000;
/** With this `keepEvents`, November 2029 drops its events 1 ms before the deadline. */
const KEEP_EVENTS = "62d";

export function droppingKey(row: number): string {
  return `tokens:customer-${row}:2029-11`;
}

/** Creates closed periods with one event each. logged-events.ts adds the others. */
export const fillDropping: Fill = async (url, scale) => {
  const policy = `${url}/v1/policies/tokens`;
  await send("PUT", policy, { max: AMPLE, per: "month" });
  const at = "2029-11-15T00:00:00Z";
  await recordEvents(url, Math.ceil(DROPPING_SUBJECTS * scale), (row) => ({
    subject: `customer-${row}`,
    at,
  }));
  await send("PATCH", policy, { lateEvents: "3d", keepEvents: KEEP_EVENTS });
  await new RaftallyClient({ urls: [url] }).policies.applyExpiry("tokens");
};

export const fillPlans: Fill = async (url, scale) => {
  await send("PUT", `${url}/v1/policies/exports`, { max: 1, per: "month" });
  await send("PUT", `${url}/v1/plans/${OLD_PLAN}`, { limits: { exports: { max: 1_000 } } });
  await send("PUT", `${url}/v1/plans/free`, { limits: { exports: { max: 10 } } });
  const change = { plan: OLD_PLAN, next: { plan: "free", from: new Date(DEADLINE) } };
  await inParallel(100_000 * scale, 128, (row) => send("PATCH", `${url}/v1/subjects/team-${row}`, change));
};
