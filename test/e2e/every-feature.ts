/** Takes a subject through every feature that stores its name, and reads it through every route. */

import { expect } from "vitest";
import { OPERATOR } from "./mixed-cluster.ts";

/** The middle of a day and of a month, so that no period ends during a test. */
export const NOW: number = Date.parse("2030-03-15T12:00:00Z");
const [HOUR_MS, DAY_MS] = [3_600_000, 86_400_000];
const WINDOW = { max: 3, window: "7d" };
const MONTH = { max: 100, per: "month" };
const POLICIES: Readonly<Record<string, object>> = {
  api: WINDOW,
  sliding: { ...WINDOW, algorithm: "sliding" },
  bucket: { ...WINDOW, algorithm: "bucket" },
  login: { ...WINDOW, blockFor: "30d" },
  visitors: { ...WINDOW, subjects: "ip" },
  jobs: { max: 5, algorithm: "concurrent" },
  tokens: { ...MONTH, expires: "400d", maxOverage: 50, notifyAt: [50, 100], notifyBelow: 10 },
  zoned: MONTH,
  hourly: { max: 100, per: "hour" },
  closing: MONTH,
  deleted: MONTH,
  replaced: MONTH,
};
/** These count IDs and readings, and take no amounts. */
const MEASURED_POLICIES: Readonly<Record<string, object>> = {
  users: { ...MONTH, max: 2, measure: "distinct", notifyAt: [100] },
  seats: { ...MONTH, measure: "peak", lateEvents: "1d", keepEvents: "60d" },
};
/** An erasure lists 200 counters in each pass, so it needs more than one request for these. */
const EXTRA_COUNTERS = 1_600;

export interface Customer {
  readonly subject: string;
  /** Each of the customer's event IDs, labels and grant IDs is `TAG-KIND-…`. */
  readonly tag: string;
  /** The /64 network of the customer's address, without the last `::`. */
  readonly network: string;
  /** Whether the customer was erased, and has used the same periods again. */
  readonly hasReturned?: boolean;
}

export interface Response {
  readonly status: number;
  readonly text: string;
}

/** @param route - a method and a path */
export async function send(url: string, route: string, body?: object): Promise<Response> {
  const [method = "", path] = route.split(" ");
  const headers = {
    Authorization: `Bearer ${OPERATOR}`,
    Prefer: "forward",
    ...(body && { "Content-Type": "application/json" }),
    ...(body && !/ \/v1\/(usage$|webhooks)/.test(route) && { "Idempotency-Key": crypto.randomUUID() }),
  };
  const response = await fetch(url + path, { method, headers, ...(body && { body: JSON.stringify(body) }) });
  return { status: response.status, text: await response.text() };
}

export async function succeed(url: string, route: string, body?: object): Promise<Record<string, unknown>> {
  const { status, text } = await send(url, route, body);
  expect(status, `${route}: ${text}`).toBe(200);
  return JSON.parse(text);
}

export async function createRules(url: string): Promise<void> {
  for (const [name, policy] of Object.entries(POLICIES))
    await succeed(url, `PUT /v1/policies/${name}`, policy);
  await succeed(url, "PUT /v1/plans/free", { limits: { tokens: { max: 10 } } });
  await succeed(url, "PUT /v1/plans/pro", { limits: { tokens: { max: 200 } } });
}

async function record(url: string, events: readonly object[]): Promise<void> {
  expect(await succeed(url, "POST /v1/usage", { events })).toMatchObject({
    results: events.map(() => ({ status: "counted" })),
  });
}

/** Creates the history that must precede {@link retireRules}. */
export async function useOldRules(url: string, { subject, tag }: Customer): Promise<void> {
  for (const policy of ["closing", "deleted", "replaced"]) {
    await succeed(url, `PUT /v1/policies/${policy}/subjects/${subject}`, { max: 5 });
    await succeed(url, `PUT /v1/policies/${policy}/subjects/${subject}/grants/${tag}-grant-old`, {
      amount: 2,
    });
    const event = { policy, subject, by: 7, label: `${tag}-label-old` };
    await record(url, [
      { ...event, event: `${tag}-event-past`, at: new Date(NOW - 30 * DAY_MS) },
      { ...event, event: `${tag}-event-now` },
    ]);
  }
}

/** Closes the past month of one policy, deletes another, and replaces a third without `adopt`. */
export async function retireRules(url: string, customers: readonly Customer[]): Promise<void> {
  await succeed(url, "PATCH /v1/policies/closing", { lateEvents: "1d" });
  for (const policy of ["deleted", "replaced"]) await succeed(url, `DELETE /v1/policies/${policy}`);
  for (const { subject } of customers)
    for (const month of ["02", "03"])
      await succeed(url, `DELETE /v1/counters/replaced:${subject}:2030-${month}`);
  await succeed(url, "PUT /v1/policies/replaced", MONTH);
}

/** Expects the allowances of a new customer, so it fails if an earlier use of the name has left anything. */
export async function useLimits(url: string, { subject, tag, network }: Customer): Promise<void> {
  const check = (body: object): Promise<unknown> => succeed(url, "POST /v1/limit", { subject, ...body });
  const limits = ["api", "sliding", "bucket", "login", "visitors"].map((policy) => ({ policy, subject }));
  for (const limit of [...limits, { policy: "visitors", subject: `${network}::1` }]) {
    expect(await check({ ...limit, cost: 3 }), limit.policy).toMatchObject({ allowed: true, limit: 3 });
    expect(await check(limit), limit.policy).toMatchObject({ allowed: false });
  }
  await succeed(url, `PUT /v1/policies/sliding/subjects/${subject}`, { max: 9 });
  expect(await check({ policy: "jobs", cost: 2, event: `${tag}-slot-1`, hold: "1d" })).toMatchObject({
    used: 2,
  });
  expect(await check({ policy: "jobs", event: `${tag}-seat-1`, hold: "forever" })).toMatchObject({ used: 3 });
  await succeed(url, `POST /v1/counters/api:${subject}:visits/increment`, { once: `${tag}-once-1` });
  for (let first = 0; first < EXTRA_COUNTERS; first += 800) {
    const operations = Array.from({ length: 800 }, (_, at) => ({
      key: `api:${subject}:extra-${first + at}`,
    }));
    await succeed(url, "POST /v1/batch", { operations });
  }
}

function tokensKey(subject: string): string {
  return `tokens:${subject}:2030-03@10T000000`;
}

/**
 * Like {@link useLimits}, for the policies with periods.
 * @param wasErased - the running period then has a key that no invoice has had.
 */
export async function useBilling(url: string, { subject, tag }: Customer, wasErased = false): Promise<void> {
  const assign = (body: object): Promise<unknown> => succeed(url, `PATCH /v1/subjects/${subject}`, body);
  await assign({ plan: "free", anchor: "2030-01-10", asOf: new Date(NOW - 2 * DAY_MS) });
  await assign({ plan: "pro", next: { plan: "free", from: new Date(NOW + 40 * DAY_MS) } });
  const grants = `/v1/policies/tokens/subjects/${subject}/grants/${tag}-grant`;
  await succeed(url, `PUT ${grants}-spent`, { amount: 20 });
  await succeed(url, `PUT ${grants}-void`, { amount: 1 });
  await succeed(url, `DELETE ${grants}-void`);
  await succeed(url, `PUT /v1/policies/zoned/subjects/${subject}`, {
    zone: "Asia/Tokyo",
    anchor: "2030-01-05",
  });
  const event = (policy: string, id: string | number, more: object = {}): object => ({
    policy,
    subject,
    event: `${tag}-event-${id}`,
    label: `${tag}-label-${policy}`,
    ...more,
  });
  await record(url, [
    event("tokens", "overage", { by: 230 }),
    event("zoned", "reset", { by: 60 }),
    event("replaced", "new"),
    event("closing", "late", { at: new Date(NOW - 30 * DAY_MS), ifClosed: "current" }),
    ...Array.from({ length: 250 }, (_, at) =>
      event("hourly", at, { at: new Date(NOW - (at + 1) * HOUR_MS) }),
    ),
  ]);
  await succeed(url, `POST /v1/policies/zoned/subjects/${subject}/reset`);
  await succeed(url, `PUT ${grants}-live`, { amount: 500, expires: "90d" });
  const hold = { policy: "tokens", subject, cost: 5, event: `${tag}-hold-1`, hold: "1d" };
  expect(await succeed(url, "POST /v1/limit", hold)).toMatchObject({
    allowed: true,
    used: 230,
    held: 5,
    key: wasErased ? expect.stringContaining(`${tokensKey(subject)}~`) : tokensKey(subject),
  });
}

/** Like {@link useLimits}, for measures, the timer of `keepEvents` and the notice of a refusal. Creates its own policies. */
export async function useMeasures(url: string, { subject, tag }: Customer): Promise<void> {
  for (const [name, policy] of Object.entries(MEASURED_POLICIES))
    await succeed(url, `PUT /v1/policies/${name}`, policy);
  const logIn = (user: number): Promise<unknown> =>
    succeed(url, "POST /v1/limit", { policy: "users", subject, event: `${tag}-user-${user}` });
  for (const user of [1, 2]) expect(await logIn(user)).toMatchObject({ allowed: true, used: user });
  expect(await logIn(3)).toMatchObject({ allowed: false });
  const reading = { policy: "seats", subject, event: `${tag}-reading-1`, by: 8, at: new Date() };
  expect(await succeed(url, "POST /v1/usage", reading)).toMatchObject({ status: "counted", used: 8 });
}

/** Like {@link useMeasures}, for named labels, a budget and its notices. */
export async function useBudgets(url: string, { subject, tag }: Customer): Promise<void> {
  await succeed(url, "PUT /v1/policies/spend", { ...MONTH, labels: ["key"] });
  const key = `${tag}-key`;
  await succeed(url, `PUT /v1/policies/spend/subjects/${subject}/budgets/key=${key}`, {
    max: 1,
    notifyAt: [100],
  });
  const call = { policy: "spend", subject, labels: { key, project: `${tag}-project` } };
  for (const allowed of [true, false])
    expect(await succeed(url, "POST /v1/limit", call)).toMatchObject({ allowed });
}

const LIVE = Object.keys(POLICIES).filter((name) => name !== "deleted");
const METERED = LIVE.filter((name) => "per" in (POLICIES[name] ?? {}));

/** The routes that select one subject. */
export function subjectPaths({ subject, network }: Customer): readonly string[] {
  const keys = [tokensKey(subject), `closing:${subject}:2030-03`, `deleted:${subject}:2030-02`];
  return [
    `/v1/subjects/${subject}`,
    `/v1/subjects/${subject}/refusals`,
    `/v1/subjects/${network}::1/refusals`,
    `/v1/policies/visitors/subjects/${network}::1`,
    `/v1/usage?policy=closing&subject=${subject}&closedFrom=2030-01-01T00:00:00Z`,
    ...LIVE.map((policy) => `/v1/policies/${policy}/subjects/${subject}`),
    ...Object.keys(POLICIES).map((policy) => `/v1/counters?prefix=${policy}:${subject}:`),
    ...METERED.flatMap((policy) => [
      `/v1/policies/${policy}/subjects/${subject}/grants`,
      `/v1/usage?policy=${policy}&subject=${subject}&since=2030-03-14T00:00:00Z&groupBy=label`,
    ]),
    ...Object.keys(MEASURED_POLICIES).flatMap((policy) => [
      `/v1/policies/${policy}/subjects/${subject}`,
      `/v1/usage?policy=${policy}&subject=${subject}`,
    ]),
    `/v1/policies/spend/subjects/${subject}/budgets`,
    `/v1/usage?policy=spend&subject=${subject}&groupBy=labels.project`,
    ...keys.flatMap((key) => [`/v1/counters/${key}/events`, `/v1/counters/${key}/holds`]),
  ];
}

/** The routes that list many subjects. */
export function listPaths(search: string): readonly string[] {
  return [
    `/v1/subjects?search=${search}`,
    "/v1/subjects?plan=pro",
    "/v1/limit/activity",
    "/v1/notices",
    "/v1/policies/sliding/subjects",
    "/v1/usage?policy=tokens",
    "/v1/usage?policy=closing&since=2030-01-01T00:00:00Z",
    "/v1/top?prefix=closing:&per=month",
  ];
}
