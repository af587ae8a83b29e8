/** Requests that meet the rules since cluster version 11, and the result of each before and after the cluster has the newest version. */

import { expect } from "vitest";
import { send, succeed } from "./every-feature.ts";

const DAY_MS = 86_400_000;
const inDays = (days: number): Date => new Date(Date.now() + days * DAY_MS);

type Request = readonly [route: string, body?: object];

interface Rule {
  readonly name: string;
  /** All but the last request must succeed, unless one gets `UPGRADE_PENDING`, which is then the result. */
  readonly requests: (subject: string) => readonly Request[];
  /** Describes the last response if it is no error. */
  readonly summarize: (body: Readonly<Record<string, unknown>>, subject: string) => string;
  /** The last request's error code, or its summary. */
  readonly mixed: string;
  readonly after: string;
}

const usage = (subject: string, more: object): Request => [
  "POST /v1/usage",
  { policy: "quota", subject, event: "e", ...more },
];
const hold = (subject: string, by: number): Request => [
  `POST /v1/counters/${subject}/increment`,
  { by, event: "e", hold: "1h" },
];
const assign = (subject: string, body: object): Request => [`PATCH /v1/subjects/${subject}`, body];
const grant = (subject: string, more: object): Request => [
  `PUT /v1/policies/quota/subjects/${subject}/grants/g`,
  { amount: 5, ...more },
];
const increment = (key: string, by: number): Request => [`POST /v1/counters/${key}/increment`, { by }];
const periodKey = (subject: string): string => `quota:${subject}:${new Date().getUTCFullYear()}`;

/** The subject has a policy with its own name. */
const putOwnPolicy = (subject: string, more: object): Request => [
  `PUT /v1/policies/${subject}`,
  { max: 2, per: "year", ...more },
];
const checkOwnPolicy = (subject: string, more: object): Request => [
  "POST /v1/limit",
  { policy: subject, subject, ...more },
];

const summarizeCheck: Rule["summarize"] = ({ allowed, used }) =>
  `${allowed ? "allowed" : "refused"} at ${used}`;
const summarizeNotices: Rule["summarize"] = ({ notices }, subject) =>
  (notices as readonly { subject: string; kind: string }[])
    .filter((notice) => notice.subject === subject)
    .map(({ kind }) => kind)
    .join(", ");

function rule(
  name: string,
  result: string | Pick<Rule, "mixed" | "after">,
  requests: Rule["requests"],
  summarize: Rule["summarize"] = () => "ok",
): Rule {
  const results = typeof result === "string" ? { mixed: result, after: result } : result;
  return { name, ...results, requests, summarize };
}

export const RULES: readonly Rule[] = [
  rule("a late event", "EVENT_TOO_LATE", (s) => [usage(s, { at: inDays(-800) })]),
  rule("a null amount", "INVALID_BODY", (s) => [usage(s, { by: null })]),
  rule("a refund without a time", "INVALID_BODY", (s) => [usage(s, { by: -1 })]),
  rule("a settlement without an amount", "EVENT_CONFLICT", (s) => [
    ["POST /v1/limit", { policy: "quota", subject: s, cost: 40, event: "e", hold: "1h" }],
    usage(s, {}),
  ]),
  rule("a refund beyond the usage", "EVENT_CONFLICT", (s) => [usage(s, { by: -1, at: inDays(0) })]),
  rule("an event of next week", "EVENT_CONFLICT", (s) => [usage(s, { at: inDays(7) })]),
  rule("a deleted period", "POLICY_CONFLICT", (s) => [usage(s, {}), [`DELETE /v1/counters/${periodKey(s)}`]]),
  rule("a raised expiry", "ok", (s) => [
    [`PUT /v1/policies/${s}`, { max: 9, per: "day", expires: "9d" }],
    ["POST /v1/usage", { policy: s, subject: s, event: "e" }],
    [`PATCH /v1/policies/${s}`, { expires: "90d" }],
  ]),
  rule("a trial with an anchor", "ok", (s) => [
    usage(s, {}),
    assign(s, { plan: "pro", anchor: inDays(0), next: { plan: null, from: inDays(30), anchor: inDays(30) } }),
    usage(s, { event: "f" }),
  ]),
  rule("a repeated plan", "PLAN_CONFLICT", (s) => [
    assign(s, { plan: "pro", next: { plan: null, from: inDays(9) } }),
    assign(s, { plan: "pro" }),
  ]),
  rule("a lowered limit", "ok", (s) => [
    usage(s, { by: 60 }),
    [`PUT /v1/policies/quota/subjects/${s}`, { max: 50 }],
    usage(s, { event: "f" }),
  ]),
  rule("a returning customer", "ok", (s) => [
    usage(s, {}),
    [`DELETE /v1/subjects/${s}?force=true`],
    usage(s, {}),
  ]),
  rule("a dated grant", "ok", (s) => [
    [`PUT /v1/policies/quota/subjects/${s}/grants/g`, { amount: 5, asOf: inDays(-1) }],
  ]),
  rule("a hold with another amount", "EVENT_CONFLICT", (s) => [hold(s, 2), hold(s, 3)]),
  rule("a set over holds", "COUNTER_HAS_HOLDS", (s) => [hold(s, 2), [`PUT /v1/counters/${s}`, { value: 9 }]]),
  rule("a set that includes the holds", "ok", (s) => [
    hold(s, 2),
    [`PUT /v1/counters/${s}`, { value: 9, withoutHolds: false }],
  ]),
  rule("an event that names a seat", "ok", (s) => [
    ["POST /v1/limit", { policy: "seats", subject: s, event: "e", hold: "forever" }],
    usage(s, { policy: "seats" }),
  ]),
  rule("a settled excess", "ok", (s) => {
    const event = { subject: s, event: "e", by: 9 };
    const limits = [{ policy: "quota" }, { policy: "rate" }];
    return [
      ["POST /v1/limit", { subject: s, cost: 2, event: "e", hold: "1h", limits }],
      [
        "POST /v1/usage",
        {
          events: [
            { ...event, policy: "quota" },
            { ...event, policy: "rate", reserved: 2 },
          ],
        },
      ],
    ];
  }),
  rule("an IPv6 client of a new rate limit", "ok", (s) => [
    [`PUT /v1/policies/${s}`, { max: 9, window: "1m" }],
    ["POST /v1/limit", { policy: s, subject: "2001:db8:1::7" }],
  ]),
  rule("the blocked subjects", "ok", () => [["GET /v1/policies/rate/blocked"]]),
  rule("concurrent webhooks", "ok", () => [["PATCH /v1/webhooks/default", { concurrency: 8 }]]),
  rule("a resume without a pause", "ok", () => [["DELETE /v1/pause"]]),
  rule("a redelivered order", "EVENT_CONFLICT", (s) => [
    hold(s, 2),
    [`POST /v1/counters/${s}/confirm`, { event: "e" }],
    hold(s, 2),
  ]),
  rule("a redelivered sign-up", "ok", (s) => [
    assign(s, { plan: "pro", anchor: inDays(-1) }),
    assign(s, { plan: "pro", anchor: inDays(0) }),
  ]),
  rule("a redelivered top-up", "ok", (s) => [
    grant(s, { expires: inDays(90) }),
    grant(s, { expires: inDays(90.0001) }),
  ]),
  rule("a grant that has expired since its asOf", "ok", (s) => [
    grant(s, { asOf: inDays(-2), expires: "1d" }),
  ]),
  rule("a shortened window", "ok", (s) => [
    ["POST /v1/limit", { key: s, max: 1, window: "1d" }],
    ["POST /v1/limit", { key: s, max: 1, window: "1h" }],
  ]),
  rule("an increment of a period", "ok", (s) => [usage(s, {}), increment(periodKey(s), 200)]),
  rule("a decrement of a period", "POLICY_CONFLICT", (s) => [usage(s, {}), increment(periodKey(s), -1)]),
  rule("a check's refund without usage", "EVENT_CONFLICT", (s) => [
    ["POST /v1/limit", { policy: "quota", subject: s, cost: -1, event: "e" }],
  ]),
  rule("a typo in lateEvents", "INVALID_BODY", () => [["PATCH /v1/policies/quota", { lateEvents: "1s" }]]),
  rule("a rebill", "ok", () => [["POST /v1/policies/quota/rebill"]]),
  rule("the history of changes", "ok", () => [["GET /v1/changes"]]),
  rule("a confirmation of the rest of a hold", "EVENT_CONFLICT", (s) => [
    hold(s, 10),
    [`POST /v1/counters/${s}/confirm`, { event: "e", by: 7 }],
    [`POST /v1/counters/${s}/confirm`, { event: "e", by: 3 }],
  ]),
  rule("a set of a period without usage", "POLICY_CONFLICT", (s) => [
    [`PUT /v1/counters/${periodKey(s)}`, { value: -50 }],
  ]),
  rule("an increment of a period with a TTL", "ok", (s) => [
    [`POST /v1/counters/${periodKey(s)}/increment`, { expires: "1h" }],
  ]),
  rule("a paid trial", "ok", (s) => [
    assign(s, { plan: "pro", anchor: inDays(-1), next: { plan: null, from: inDays(13) } }),
    usage(s, { at: inDays(0.00005) }),
    assign(s, { plan: "pro", anchor: inDays(0), next: null }),
    assign(s, { plan: null, asOf: inDays(0) }),
  ]),
  rule("a restored override", "ok", (s) => [
    [`PUT /v1/policies/${s}`, { max: 9, per: "month" }],
    ["POST /v1/usage", { policy: s, subject: s, event: "e" }],
    [`DELETE /v1/policies/${s}`],
    [`PUT /v1/policies/${s}/subjects/${s}`, { max: 5, deletedPer: "month" }],
  ]),
  rule(
    "a known ID at the cap",
    "allowed at 2",
    (s) => [
      putOwnPolicy(s, { measure: "distinct" }),
      ...["ada", "bob", "eve", "ada"].map((event) => checkOwnPolicy(s, { event })),
    ],
    summarizeCheck,
  ),
  rule(
    "a reading below the peak",
    "allowed at 8",
    (s) => [
      putOwnPolicy(s, { max: 10, measure: "peak" }),
      ...[5, 8, 6].map((cost) => checkOwnPolicy(s, { cost, event: `reading-${cost}` })),
    ],
    summarizeCheck,
  ),
  rule("a new policy with keepEvents", "ok", (s) => [
    putOwnPolicy(s, { lateEvents: "1d", keepEvents: "600d" }),
  ]),
  rule(
    "keepEvents for a stored period",
    "1 dropped",
    (s) => [
      putOwnPolicy(s, { per: "day" }),
      usage(s, { policy: s, at: inDays(-9) }),
      [`PATCH /v1/policies/${s}`, { lateEvents: "1d", keepEvents: "5d" }],
      [`POST /v1/policies/${s}/apply-expiry`],
    ],
    ({ dropped }) => `${dropped} dropped`,
  ),
  rule(
    "a shortened expiry without keepEvents",
    "1 removed",
    (s) => [
      putOwnPolicy(s, { per: "day" }),
      usage(s, { policy: s, at: inDays(-9) }),
      [`PATCH /v1/policies/${s}`, { expires: "3d" }],
      [`POST /v1/policies/${s}/apply-expiry`],
    ],
    ({ removed }) => `${removed} removed`,
  ),
  rule(
    "the notice of a refusal",
    "threshold, refused",
    (s) => [
      putOwnPolicy(s, { notifyAt: [100] }),
      ...[2, 1, 1].map((cost) => checkOwnPolicy(s, { cost })),
      ["GET /v1/notices?limit=1000"],
    ],
    summarizeNotices,
  ),
  rule("a policy with labels", "ok", (s) => [putOwnPolicy(s, { labels: ["project"] })]),
  rule("a usage event with labels", "ok", (s) => [usage(s, { labels: { project: "web" } })]),
  rule("a check with labels", "ok", (s) => [
    ["POST /v1/limit", { policy: "quota", subject: s, labels: { project: "web" } }],
  ]),
  rule("a check with an empty set of labels", "ok", (s) => [
    ["POST /v1/limit", { policy: "quota", subject: s, labels: {} }],
  ]),
  rule(
    "a spent budget",
    "refused at 1",
    (s) => [
      putOwnPolicy(s, {}),
      [`PUT /v1/policies/${s}/subjects/${s}/budgets/total`, { max: 1 }],
      checkOwnPolicy(s, {}),
      checkOwnPolicy(s, {}),
    ],
    summarizeCheck,
  ),
  rule("a renewal of a lost hold", { mixed: "ok", after: "HOLD_NOT_FOUND" }, (s) => [
    [`POST /v1/counters/${s}/increment`, { event: "e", hold: "1h", renew: true }],
  ]),
  rule("a resize with the other sign", { mixed: "ok", after: "EVENT_CONFLICT" }, (s) => [
    hold(s, -2),
    [`POST /v1/counters/${s}/resize`, { event: "e", by: 3 }],
  ]),
  rule("a resize below 0", { mixed: "ok", after: "LIMIT_REACHED" }, (s) => [
    increment(s, 10),
    hold(s, -2),
    [`POST /v1/counters/${s}/resize`, { event: "e", by: -15 }],
  ]),
  rule("a resize beyond a quota", { mixed: "ok", after: "LIMIT_REACHED" }, (s) => [
    putOwnPolicy(s, {}),
    checkOwnPolicy(s, { event: "e", hold: "1h" }),
    [`POST /v1/counters/${s}:${s}/resize`, { event: "e", by: 3, per: "year" }],
  ]),
  rule("usage without a listed name", { mixed: "ok", after: "POLICY_CONFLICT" }, (s) => [
    putOwnPolicy(s, { labels: ["project"] }),
    usage(s, { policy: s }),
  ]),
  rule("usage from before a name was listed", "ok", (s) => [
    putOwnPolicy(s, { labels: ["project"] }),
    usage(s, { policy: s, at: inDays(-1) }),
  ]),
  rule("a reading without a time", { mixed: "ok", after: "INVALID_BODY" }, (s) => [
    putOwnPolicy(s, { measure: "peak" }),
    usage(s, { policy: s }),
  ]),
  rule(
    "a settled estimate",
    { mixed: "UPGRADE_PENDING", after: "counted" },
    (s) => [
      ["POST /v1/limit", { policy: "rate", subject: s, estimate: 40, event: "e", hold: "1h" }],
      usage(s, { policy: "rate", by: 3, settle: true }),
    ],
    ({ status }) => String(status),
  ),
  rule("a deleted budget", "ok", (s) => [[`DELETE /v1/policies/quota/subjects/${s}/budgets/total`]]),
  rule("a webhook by a label's name", "ok", () => [
    ["PATCH /v1/webhooks/default", { groupBy: "labels.project" }],
  ]),
];

export async function createPolicies(url: string): Promise<void> {
  await succeed(url, "PUT /v1/policies/quota", { max: 100, per: "year", lateEvents: "1d", notifyAt: [100] });
  await succeed(url, "PUT /v1/policies/rate", { max: 100, window: "1h", algorithm: "sliding" });
  await succeed(url, "PUT /v1/policies/seats", { max: 5, algorithm: "concurrent" });
  await succeed(url, "PUT /v1/plans/pro", { limits: { quota: { max: 200 } } });
}

async function tryRule(url: string, { requests, summarize }: Rule, subject: string): Promise<string> {
  const all = requests(subject);
  for (const [route, body] of all.slice(0, -1)) {
    const { status, text } = await send(url, route, body);
    if (JSON.parse(text).code === "UPGRADE_PENDING") return "UPGRADE_PENDING";
    expect(status, `${route}: ${text}`).toBe(200);
  }
  const [route = "", body] = all.at(-1) ?? [];
  const { status, text } = await send(url, route, body);
  return status === 200 ? summarize(JSON.parse(text), subject) : JSON.parse(text).code;
}

/** Returns the name and the result of each rule. Each `round` has its own subjects. */
export async function tryRules(url: string, round: string): Promise<readonly (readonly string[])[]> {
  const results: string[][] = [];
  for (const [at, one] of RULES.entries())
    results.push([one.name, await tryRule(url, one, `${round}-${at}`)]);
  return results;
}
