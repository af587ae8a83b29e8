/** Stores each kind of data through a release, and checks it after an upgrade. Plain HTTP suits the nodes of every release. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { type ProcessCluster, RedisConnection } from "../../chaos/index.ts";
import { Prng } from "../../src/base/index.ts";
import { raftally } from "../cli/terminal.ts";
import { until } from "../support/until.ts";
import { NODES, OPERATOR } from "./mixed-cluster.ts";

export interface Reply {
  readonly status: number;
  readonly isReplay: boolean;
  readonly body: Readonly<Record<string, unknown>>;
}

/** @param route - a method and a path */
type Request = readonly [route: string, body?: object | undefined, headers?: Record<string, string>];

export interface Stored {
  /** One call of the load, which runs before, during and after the outage. Steps are numbered from 1. */
  step?(number: number): Promise<void>;
  /** Runs on the current code, after the load has stopped. */
  check(): Promise<void>;
}

const DAY_MS = 86_400_000;
const NOW = Date.now();
const daysAgo = (days: number): string => new Date(NOW - (NOW % 1_000) - days * DAY_MS).toISOString();
const increment = (key: string): string => `POST /v1/counters/${key}/increment`;
const bearer = (token: unknown) => ({ Authorization: `Bearer ${token}` });

export async function sendOnce(url: string, ...[route, body, more]: Request): Promise<Reply> {
  const [method = "", path] = route.split(" ");
  const headers = { ...bearer(OPERATOR), ...(body && { "Content-Type": "application/json" }), ...more };
  const init = { method, headers, redirect: "manual", ...(body && { body: JSON.stringify(body) }) } as const;
  const response = await fetch(url + path, init);
  const isReplay = response.headers.has("Idempotency-Replayed");
  return { status: response.status, isReplay, body: JSON.parse((await response.text()) || "{}") };
}

/** @throws {TypeError} if the node does not listen. */
export async function isReady(cluster: ProcessCluster, id: string): Promise<boolean> {
  const response = await fetch(`${cluster.node(id).url}/readyz`);
  await response.text();
  return response.ok;
}

/** Tries the ready nodes in turn, until one responds with neither a redirect nor a temporary error. */
export function send(cluster: ProcessCluster, ...request: Request): Promise<Reply> {
  return until(async () => {
    for (const id of NODES) {
      if (!(await isReady(cluster, id).catch(() => false))) continue;
      const reply = await sendOnce(cluster.node(id).url, ...request).catch(() => undefined);
      if (reply !== undefined && ![307, 408, 503, 504].includes(reply.status)) return reply;
    }
    return undefined;
  }, `a node responds to ${request[0]}`);
}

async function succeed(cluster: ProcessCluster, ...request: Request): Promise<Reply["body"]> {
  const { status, body } = await send(cluster, ...request);
  expect(status, `${request[0]}: ${JSON.stringify(body)}`).toBeLessThan(300);
  return body;
}

async function expectResponses(
  cluster: ProcessCluster,
  exchanges: readonly (readonly [route: string, body: object | undefined, response: object])[],
): Promise<void> {
  for (const [route, body, response] of exchanges)
    expect((await send(cluster, route, body)).body, route).toMatchObject(response);
}

/** Returns the replies of the first running node. */
export async function redis(cluster: ProcessCluster, ...commands: readonly string[]): Promise<string[]> {
  const connection = new RedisConnection(
    cluster.node(NODES.find((id) => cluster.isRunning(id)) ?? "").redisPort,
  );
  try {
    await connection.ask("AUTH", OPERATOR);
    const replies: string[] = [];
    for (const command of commands) replies.push(await connection.ask(...command.split(" ")));
    return replies;
  } finally {
    connection.socket.destroy();
  }
}

/** A lost or repeated write changes the value in the next response. */
async function counts(cluster: ProcessCluster, exactlyOnce: "keys" | "sessions"): Promise<Stored> {
  const { session } = await succeed(cluster, "POST /v1/sessions");
  const first = { by: 2 ** 40, once: "ID-€" };
  await succeed(cluster, increment(`größe:${exactlyOnce}`), first);
  let value = 0;
  return {
    async step(seq) {
      const headers =
        exactlyOnce === "keys"
          ? { "Idempotency-Key": `count-${seq}` }
          : { "Raftally-Session": `id=${session}, seq=${seq}, first=${seq}` };
      expect(await succeed(cluster, increment(exactlyOnce), {}, headers)).toMatchObject({ value: seq });
      value = seq;
    },
    check: () =>
      expectResponses(cluster, [
        [`GET /v1/counters/${exactlyOnce}`, undefined, { value }],
        [increment(`größe:${exactlyOnce}`), first, { value: first.by, changed: false }],
      ]),
  };
}

/** Two of the requests have another outcome under today's rules, in versions 2 and 3. */
async function responses(cluster: ProcessCluster, version: number): Promise<Stored> {
  const { session } = await succeed(cluster, "POST /v1/sessions");
  const keyed = { "Idempotency-Key": "order-17" };
  const inSession = { "Raftally-Session": `id=${session}, seq=1, first=1` };
  const hold = version >= 3 && { hold: "1h" };
  const past = { expires: "2020-01-01T00:00:00Z" };
  const requests: readonly Request[] = [
    [increment("orders"), { once: "cart", ...hold }, keyed],
    [increment("orders"), { by: 10, once: "job", ...hold }, inSession],
    [increment("below"), { min: 10 }, { "Idempotency-Key": "below" }],
    ...(version === 3 ? [[increment("past"), past, { "Idempotency-Key": "past" }] as const] : []),
  ];
  const first: Reply[] = [];
  for (const request of requests) first.push(await send(cluster, ...request));
  expect(first.map(({ body }) => body["code"] ?? body["value"])).toEqual([
    1,
    11,
    version === 2 ? "LIMIT_REACHED" : 1,
    ...(version === 3 ? [1] : []),
  ]);
  return {
    async check() {
      // The key and the session of the release belong to no tenant.
      for (const [at, tenant] of ["acme", "globex"].entries()) {
        const created = { name: tenant, tenant, may: { count: [""] } };
        const token = bearer((await succeed(cluster, "POST /v1/tokens", created))["token"]);
        const post = (headers: object) =>
          until(async () => {
            const reply = await send(cluster, increment("tenants"), {}, { ...token, ...headers });
            return reply.status !== 401 && reply;
          }, "the node knows the token");
        for (const isReplay of [false, true])
          expect(await post(keyed)).toMatchObject({ isReplay, body: { value: at + 1 } });
        expect((await post(inSession)).body).toMatchObject({ code: "SESSION_EXPIRED" });
      }
      for (const [at, request] of requests.entries()) {
        const { key, value, changed, code } = first[at]?.body ?? {};
        const body = code === undefined ? { key, value, changed } : { code };
        expect(await send(cluster, ...request), request[0]).toMatchObject({ isReplay: true, body });
      }
      await expectResponses(cluster, [
        ["GET /v1/counters/orders", undefined, { value: 11 }],
        [increment("below"), { min: 10 }, { value: version === 2 ? 1 : 2 }],
        [increment("past"), past, { code: "EXPIRY_PASSED" }],
      ]);
    },
  };
}

/** Before version 4, keys could have the prefix of the numbered Redis databases. */
async function databases(cluster: ProcessCluster): Promise<Stored> {
  await succeed(cluster, increment("__db:1:taken"), {});
  const cli = async (...argv: readonly string[]): Promise<string> =>
    (await raftally([...argv, "--url", cluster.urls.join(","), "--token", OPERATOR])).out;
  return {
    async check() {
      await expectResponses(cluster, [["PUT /v1/databases", undefined, { code: "PREFIX_IN_USE" }]]);
      expect(await redis(cluster, "SELECT 1", "DEL __db:1:taken", "SET rl:a 40 EX 1000")).toEqual([
        "-ERR DB index is out of range\r\n",
        ":1\r\n",
        "+OK\r\n",
      ]);
      await cli("databases", "enable");
      await expect.poll(() => redis(cluster, "SELECT 1")).toEqual(["+OK\r\n"]);
      expect((await redis(cluster, "INCR rl:a", "SELECT 1", "INCR rl:a")).join("")).toBe(
        ":41\r\n+OK\r\n:1\r\n",
      );
      expect(await redis(cluster, "EXISTS __db:1:rl:a")).toEqual([":0\r\n"]);
      const file = join(cluster.directory, "moved.jsonl");
      const exported = await cli("export", "--prefix", "rl:", "--format", "jsonl");
      writeFileSync(file, exported.replaceAll('"key":"', "$&__db:1:"));
      await cli("import", file, "--add", "--yes");
      expect((await redis(cluster, "SELECT 1", "INCR rl:a", "TTL rl:a")).join("")).toMatch(/:43\r\n:\d{3}/);
      expect(await succeed(cluster, "PUT /v1/databases")).toEqual({ enabled: true });
    },
  };
}

async function holds(cluster: ProcessCluster): Promise<Stored> {
  for (const [key, body] of [
    ["seats", { by: 7, once: "paid" }],
    ["seats", { by: 10, once: "cart", hold: "1h" }],
    ["seats", { by: 2, once: "other", hold: "1h" }],
    ["stock", { once: "cart", hold: "1h" }],
    ["stock", { by: 10, once: "job", hold: "1h" }],
    ["daily", { by: 3, per: "day", once: "cancelled", hold: "1h" }],
    ["daily", { by: 7, per: "day", once: "paid", hold: "1h" }],
    ["ttl", { expires: "1h" }],
    ["brief", { expires: "1ms" }],
  ] as const)
    await succeed(cluster, increment(key), body);
  let sales = 0;
  return {
    async step(number) {
      for (const [settle, by] of Object.entries({ confirm: 1, release: 5 })) {
        const once = `${settle}-${number}`;
        await succeed(cluster, increment("sales"), { by, once, hold: "1h" });
        await succeed(cluster, `POST /v1/counters/sales/${settle}`, { once }, { "Idempotency-Key": once });
      }
      sales = number;
    },
    async check() {
      await expectResponses(cluster, [
        ["GET /v1/counters/sales", undefined, { value: sales }],
        ["GET /v1/counters/seats", undefined, { value: 19, held: 12 }],
        ["GET /v1/counters/seats/holds", undefined, { held: 12, count: 2 }],
        [increment("seats"), { by: 4, event: "cart" }, { value: 13, held: 2, state: "recorded" }],
        [increment("seats"), { by: 9, event: "paid" }, { duplicate: true }],
        ["GET /v1/counters/seats/events", undefined, { recorded: 4, held: 2, unexplained: 7 }],
        [increment("stock"), { once: "cart", hold: "1h" }, { changed: false, hold: { by: 1 } }],
        ["POST /v1/counters/stock/resize", { once: "cart", by: 2, max: 12 }, { value: 12, hold: { by: 2 } }],
        ["POST /v1/counters/stock/confirm", { once: "job", by: 4 }, { value: 6 }],
        ["POST /v1/counters/daily/release", { once: "cancelled", per: "day" }, { changed: true }],
        ["POST /v1/counters/daily/confirm", { once: "paid", per: "day" }, { changed: true }],
        ["GET /v1/sum?prefix=daily:", undefined, { sum: 7 }],
      ]);
      expect((await redis(cluster, "TTL ttl", "EXISTS brief")).join("")).toMatch(/^:3\d{3}\r\n:0\r\n$/);
    },
  };
}

async function tokens(cluster: ProcessCluster): Promise<Stored> {
  const create = async (name: string) =>
    bearer((await succeed(cluster, "POST /v1/tokens", { name, may: { count: ["probe"] } }))["token"]);
  const [valid, revoked] = [await create("valid"), await create("revoked")];
  await succeed(cluster, "DELETE /v1/tokens/revoked");
  await succeed(cluster, "PUT /v1/access", { anyone: {} });
  return {
    async check() {
      const status = async (key: string, token: Record<string, string>): Promise<number> =>
        (await send(cluster, increment(key), {}, token)).status;
      expect(await status("probe", valid)).toBe(200);
      expect(await status("other", valid)).toBe(403);
      expect(await status("probe", revoked)).toBe(401);
      for (const { url } of cluster.nodes.filter(({ id }) => cluster.isRunning(id)))
        expect(await (await fetch(`${url}/v1/counters/probe`)).json()).toMatchObject({
          code: "TOKEN_REQUIRED",
        });
    },
  };
}

async function smallValues(cluster: ProcessCluster): Promise<Stored> {
  await redis(cluster, "SET text hello", "HINCRBY hash field 2");
  return {
    check: async () =>
      expect(await redis(cluster, "GET text", "HINCRBY hash field 1")).toEqual(["$5\r\nhello\r\n", ":3\r\n"]),
  };
}

const MAX = 1_000_000;

/** Changes the rules and periods that the release has stored. The last request counts one call. */
const RULE_CHANGES = [
  ["PATCH /v1/policies/tokens", { max: 2 * MAX }, { changed: true, lateEvents: "200d" }],
  ["PATCH /v1/policies/tokens/subjects/anchored", { max: 3 * MAX }, { changed: true, zone: "Asia/Tokyo" }],
  ["PUT /v1/policies/tokens/subjects/plain", { anchor: daysAgo(0), newPeriod: true }, { changed: true }],
  [
    "POST /v1/usage",
    { policy: "calls", subject: "late", event: "e", at: daysAgo(70), ifClosed: "current" },
    { status: "counted" },
  ],
] as const;

/** Each step checks limits, records an event of the last 100 days, and redelivers an earlier event. */
async function invoices(cluster: ProcessCluster): Promise<Stored> {
  const put = (path: string, body: object) => succeed(cluster, `PUT /v1/policies/${path}`, body);
  await put("tokens", { max: MAX, per: "month", lateEvents: "200d" });
  await put("calls", { max: MAX, per: "month", lateEvents: "1h" });
  await put("rate", { max: MAX, window: "36500d", algorithm: "sliding" });
  await put("tokens/subjects/anchored", { anchor: daysAgo(45), zone: "Asia/Tokyo" });
  const prng = new Prng(1);
  const events: { readonly body: object; readonly key: unknown }[] = [];
  const step = async (): Promise<void> => {
    const [subject, event] = [prng.pick(["plain", "anchored", "moved"]), `event-${events.length}`];
    const limits = [
      { policy: "calls", subject },
      { policy: "rate", subject: "all" },
    ];
    const checked = await succeed(cluster, "POST /v1/limit", { limits }, { "Idempotency-Key": event });
    expect(checked).toMatchObject({ allowed: true });
    const at = prng.chance(0.5) ? new Date().toISOString() : daysAgo(prng.between(0, 100));
    const body = { policy: "tokens", subject, event, at };
    events.push({ body, key: (await succeed(cluster, "POST /v1/usage", body))["key"] });
    const { body: earlier, key } = prng.pick(events);
    expect(await succeed(cluster, "POST /v1/usage", earlier)).toMatchObject({ status: "duplicate", key });
  };
  while (events.length < 30) await step();
  for (const policy of ["tokens", "calls"]) await put(`${policy}/subjects/moved`, { anchor: daysAgo(10) });
  return {
    step,
    async check() {
      await expectResponses(cluster, RULE_CHANGES);
      for (let more = 0; more < 30; more++) await step();
      await expectResponses(cluster, [
        ["GET /v1/policies/rate/subjects/all", undefined, { used: events.length }],
        ["GET /v1/sum?prefix=calls:", undefined, { sum: events.length + 1 }],
      ]);
      for (let from = 0; from < events.length; from += 200) {
        const some = events.slice(from, from + 200);
        expect(
          await succeed(cluster, "POST /v1/usage", { events: some.map(({ body }) => body) }),
        ).toMatchObject({
          results: some.map(({ key }) => ({ status: "duplicate", key })),
        });
      }
      // This closes the periods that have ended.
      await succeed(cluster, "PATCH /v1/policies/tokens", { lateEvents: "1ms", force: true });
      const now = new Date(Date.now() + 1_000).toISOString();
      const billed: string[] = [];
      for (const range of [`closedTo=${now}`, `at=${now}`]) {
        const { usage } = await succeed(cluster, `GET /v1/usage?policy=tokens&${range}`);
        billed.push(...(usage as { key: string; used: number }[]).map(({ key, used }) => `${key} ${used}`));
      }
      const keys = events.map(({ key }) => key);
      const counted = [...new Set(keys)].map((key) => `${key} ${keys.filter((one) => one === key).length}`);
      expect(billed.sort()).toEqual(counted.sort());
    },
  };
}

async function erasable(cluster: ProcessCluster): Promise<Stored> {
  await succeed(cluster, "PUT /v1/policies/yearly", { max: 100, per: "year" });
  for (const subject of ["initech", "umbrella"])
    await succeed(cluster, "POST /v1/usage", { policy: "yearly", subject, event: "first" });
  await succeed(cluster, "PATCH /v1/policies/yearly", { expires: "400d" });
  return {
    check: () =>
      expectResponses(cluster, [
        ["DELETE /v1/subjects/initech?force=true", undefined, { changed: true, done: true }],
        ["POST /v1/policies/yearly/apply-expiry", undefined, { updated: 1, removed: 0 }],
        ["GET /v1/usage?policy=yearly", undefined, { usage: [{ subject: "umbrella" }] }],
      ]),
  };
}

/** Stores every kind of data that the cluster version has. */
export async function storeData(cluster: ProcessCluster, version: number): Promise<readonly Stored[]> {
  return [
    await counts(cluster, "keys"),
    await counts(cluster, "sessions"),
    await responses(cluster, version),
    ...(version <= 3 ? [await databases(cluster)] : []),
    ...(version >= 3 ? [await holds(cluster), await tokens(cluster)] : []),
    ...(version >= 5 ? [await smallValues(cluster), await invoices(cluster)] : []),
    ...(version >= 6 ? [await erasable(cluster)] : []),
  ];
}
