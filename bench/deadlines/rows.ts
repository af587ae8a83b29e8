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
/** The most limits in one check. */
const LIMITS_MAX = 16;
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

/** Gives each customer ten notices. */
async function fillAlerts(url: string, customers: number): Promise<void> {
  const notifyAt = Array.from({ length: 10 }, (_, at) => 10 * (at + 1));
  await send("PUT", `${url}/v1/policies/alerts`, { max: 100, per: "month", notifyAt });
  await recordEvents(url, customers, (row) => ({ policy: "alerts", subject: `customer-${row}`, by: 100 }));
}

/** Adds to {@link fillQuotas} ten notices for each of its first 10,000 customers, and the subjects `ordinary` and `large`. */
export const fillCustomers: Fill = async (url, scale) => {
  await fillAlerts(url, 10_000 * scale);
  await recordEvents(url, 1_000_000 * scale, (row) => ({ subject: "large", label: `model-${row % 5}` }));
  const subject = "ordinary";
  await send("PUT", `${url}/v1/plans/pro`, { limits: { alerts: { max: 80 } } });
  await send("PATCH", `${url}/v1/subjects/${subject}`, { plan: "pro" });
  await send("PUT", `${url}/v1/policies/alerts/subjects/${subject}/grants/welcome`, { amount: 5 });
  await send("POST", `${url}/v1/limit`, { policy: CHECK_POLICY, subject });
  const at = (row: number): Date => new Date(Date.UTC(2030, -(row % 12), 15));
  await recordEvents(url, 1_000, (row) => ({
    policy: "alerts",
    subject,
    label: `model-${row % 5}`,
    at: at(row),
  }));
};

export const fillPlans: Fill = async (url, scale) => {
  await send("PUT", `${url}/v1/policies/exports`, { max: 1, per: "month" });
  await send("PUT", `${url}/v1/plans/${OLD_PLAN}`, { limits: { exports: { max: 1_000 } } });
  await send("PUT", `${url}/v1/plans/free`, { limits: { exports: { max: 10 } } });
  const change = { plan: OLD_PLAN, next: { plan: "free", from: new Date(DEADLINE) } };
  await inParallel(100_000 * scale, 128, (row) => send("PATCH", `${url}/v1/subjects/team-${row}`, change));
};

/** `blockFor` blocks `blocks` of the subjects of a sliding window, and an override `overrides` others. Both are spread evenly. */
async function fillBlocks(url: string, subjects: number, blocks: number, overrides: number): Promise<void> {
  const policy = `${url}/v1/policies/logins`;
  await send("PUT", policy, { max: 1, window: "7d", algorithm: "sliding", blockFor: "7d" });
  const name = (at: number, count: number, offset = 0): string =>
    `user-${at * Math.round(subjects / count) + offset}`;
  const check = (count: number): Promise<void> =>
    inParallel(count / LIMITS_MAX, 32, (call) => {
      const first = call * LIMITS_MAX;
      const limits = Array.from({ length: Math.min(LIMITS_MAX, count - first) }, (_, at) => ({
        policy: "logins",
        subject: name(first + at, count),
      }));
      return send("POST", `${url}/v1/limit`, { limits });
    });
  await check(subjects);
  await check(blocks);
  await inParallel(overrides, 32, (at) =>
    send("PUT", `${policy}/subjects/${name(at, overrides, 1)}`, { max: 0 }),
  );
}

export const fillLogins: Fill = (url, scale) =>
  fillBlocks(url, 1_000_000 * scale, 10_000 * scale, 1_000 * scale);

/** The sizes of {@link fillJobs} at scale 1. `notified` of the customers with an invoice have notices. */
export const JOB_ROWS = { invoices: 40_000, notified: 10_000, blocks: 10_000, overrides: 1_000 } as const;

/** Customers with a closed and a running month, and a policy that blocks over half of its subjects. */
export const fillJobs: Fill = async (url, scale) => {
  const scaled = (count: number): number => Math.round(count * scale);
  const policy = { max: AMPLE, per: "month" };
  await send("PUT", `${url}/v1/policies/tokens`, policy);
  for (const at of ["2029-12-15T00:00:00Z", undefined])
    await recordEvents(url, scaled(JOB_ROWS.invoices), (row) => ({
      subject: `customer-${row}`,
      event: `event-${row}-${at ?? "now"}`,
      at,
    }));
  await send("PUT", `${url}/v1/policies/tokens`, { ...policy, lateEvents: "1d" });
  await fillAlerts(url, scaled(JOB_ROWS.notified));
  const blocks = scaled(JOB_ROWS.blocks);
  await fillBlocks(url, 2 * blocks, blocks, scaled(JOB_ROWS.overrides));
};
