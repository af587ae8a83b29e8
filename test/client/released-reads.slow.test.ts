/** The lists and streams of each released client, against a cluster of the current code that uses every feature. */

import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ProcessCluster, RedisConnection } from "../../chaos/index.ts";
import type * as Library from "../../src/client/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { requires } from "../support/capability.ts";
import { checkOutRelease, RELEASE_0_4, RELEASES } from "../support/released.ts";

type Client = Library.RaftallyClient;

const SECRET = "the secret of a cluster with every feature";
const ANCHOR = "2020-01-31T00:00:00Z";
const ALL = [""];
const subject = "acme";
const TOKENS = { policy: "tokens", subject };

let cluster: ProcessCluster;
let policies: readonly Library.Policy[];
let keys: readonly string[];

/** Add a line for each new feature. The lines run in order. */
const FEATURES: readonly ((client: Client) => Promise<unknown>)[] = [
  () => cluster.addNode("n4", "learner"),
  (c) => c.set("large", 2n ** 63n - 1n, { expires: "1d" }),
  (c) => c.increment("visits", { per: "year", zone: "Europe/Berlin" }),
  (c) => c.increment("stock", { by: 9, once: "delivery" }),
  (c) => c.increment("stock", { by: -1, min: 0, once: "cart", hold: "1d" }),
  (c) => c.increment("words", { by: 5, event: "recorded" }),
  (c) => c.increment("words", { by: 5, event: "held", hold: "1d" }),
  (c) => c.allocate("orders", 10, { event: "range" }),
  (c) => c.batch([{ key: "deleted" }, { op: "delete", key: "deleted" }]),
  () => sendToRedis("SET", "string", "text"),
  () => sendToRedis("HSET", "hash", "field", "text"),
  () => sendToRedis("LPUSH", "unsupported", "item"),
  (c) => c.policies.put("fixed", { max: 1, window: "1d", enforce: false }),
  (c) => c.policies.put("sliding", { max: 1, window: "1d", algorithm: "sliding", subjects: "ip" }),
  (c) => c.policies.put("bucket", { max: 1, window: "1d", algorithm: "bucket", burst: 2 }),
  (c) => c.policies.put("slots", { max: 1, algorithm: "concurrent" }),
  (c) => c.policies.put("tokens", { max: 5, per: "year", lateEvents: "3d", expires: "400d", notifyAt: [50] }),
  (c) => c.policies.override("bucket", subject, { max: 2, burst: 3, enforce: false }),
  (c) => c.policies.override("tokens", "other", { anchor: ANCHOR, zone: "Asia/Tokyo" }, { newPeriod: true }),
  (c) => c.plans.put("pro", { limits: { tokens: { max: 10 }, slots: { max: 2 } } }),
  (c) =>
    c.subjects.update(subject, {
      plan: "pro",
      anchor: ANCHOR,
      next: { plan: null, from: "2099-01-01T00:00:00Z" },
    }),
  (c) =>
    c.subjects.update(subject, {
      plan: "pro",
      next: { plan: "pro", from: "2099-01-01T00:00:00Z", anchor: "2099-01-01T00:00:00Z", newPeriod: true },
      asOf: new Date(),
    }),
  (c) => c.policies.update("tokens", { notifyBelow: 3, maxOverage: 1 }),
  (c) => c.policies.override("tokens", "capped", { maxOverage: 2 }),
  (c) => c.plans.put("metered", { limits: { tokens: { maxOverage: 4 } } }),
  (c) => c.grants.put("tokens", subject, "spent", { amount: 5, expires: "30d" }),
  (c) => c.usage.record({ ...TOKENS, event: "overage", by: 20, label: "large" }),
  (c) => c.usage.record({ ...TOKENS, subject: "other", event: "credit", by: -5 }),
  (c) => c.grants.put("tokens", subject, "live", { amount: 50 }),
  (c) => c.grants.put("tokens", subject, "voided", { amount: 5 }),
  (c) => c.grants.void("tokens", subject, "voided"),
  (c) => c.grants.put("tokens", subject, "mistake", { amount: 5 }),
  (c) => c.grants.void("tokens", subject, "mistake", { rebill: true }),
  (c) =>
    c.reserve(
      ["tokens", "slots", "fixed", "bucket"].map((policy) => ({ policy, subject })),
      { hold: "1h" },
    ),
  (c) => c.limit({ policy: "sliding", subject: "2001:db8::1" }),
  (c) => c.limit({ ...TOKENS, cost: 1_000 }),
  (c) => c.limit({ policy: "slots", subject, event: "seat", hold: "forever" }),
  // This leaves a blank notice before those of `later`.
  (c) => c.usage.record({ ...TOKENS, subject: "erased", event: "all", by: 5 }),
  (c) => c.usage.record({ ...TOKENS, subject: "later", event: "all", by: 5 }),
  (c) => c.subjects.update("erased", { plan: "pro", anchor: ANCHOR }),
  (c) => c.subjects.erase("erased", { force: true }),
  (c) => c.policies.update("tokens", { expires: "500d" }),
  (c) => c.policies.applyExpiry("tokens"),
  (c) => c.policies.put("login", { max: 1, window: "1m", blockFor: "1d" }),
  (c) => c.limit({ policy: "login", subject, cost: 2 }),
  (c) =>
    c.createToken("shop", {
      read: ALL,
      increment: ALL,
      limit: ALL,
      count: ALL,
      write: ALL,
      policies: ALL,
      operate: ALL,
    }),
  (c) =>
    c.createToken(
      "tenant",
      { read: ALL },
      { expires: "1d", tenant: "a", rateLimit: { requests: 9, seconds: 1 } },
    ),
  (c) => c.createToken("support", { customers: ["tokens:"] }),
  // The node refuses each message, so the list also has a failure.
  (c) => c.webhooks.add(`${cluster.node("n1").url}/hook`, { from: ANCHOR }),
  // The client of 0.1.0 cannot send a token.
  (c) => c.setAccess({ read: ALL, limit: ["fixed:"], customers: ["fixed:"] }),
];

/** Each read has the cluster version of the first release that has it, and must return at least one item. */
const READS: Readonly<
  Record<
    string,
    readonly [since: number, (client: Client, node: () => Library.NodeClient) => Promise<readonly unknown[]>]
  >
> = {
  counters: [2, (c) => collect(c.counters({ limit: 3 }))],
  sum: [2, async (c) => (await c.sum({ depth: 1 })).groups],
  query: [2, async (c) => (await c.query(["*"])).counters],
  status: [2, async (c) => (await c.status()).peers],
  members: [2, async (c) => (await c.members()).members],
  watch: [
    2,
    (c) =>
      readUntil(
        (options) => c.watch({ ...options, after: 0 }),
        (event) => event.kind === "change" && event.key === "last",
      ),
  ],
  "watch of a key": [
    2,
    (c) =>
      readUntil(
        (options) => c.watch({ ...options, key: "stock" }),
        ({ kind }) => kind === "open",
      ),
  ],
  clusterEvents: [
    2,
    (c) =>
      readUntil(
        (options) => c.clusterEvents(options),
        ({ kind }) => kind === "event",
      ),
  ],
  "status snapshots": [
    2,
    (c) =>
      readUntil(
        (options) => c.clusterEvents({ ...options, pictures: 50 }),
        ({ kind }) => kind === "picture",
      ),
  ],
  tokens: [3, async (c) => (await c.tokens()).tokens],
  holds: [4, (c) => readEach(keys, async (key) => (await c.holds(key)).holds)],
  "Redis refusals": [4, async (_, node) => (await node().status()).status.redisRefusals ?? []],
  history: [4, async (c) => (await c.history("visits", { per: "year", last: 2 })).periods],
  top: [4, async (c) => (await c.top({ per: "year", last: 2 })).keys],
  events: [5, (c) => readEach(keys, async (key) => (await c.events(key)).events)],
  smallValueKeys: [5, async (c) => (await c.smallValueKeys("")).keys],
  "policies.list": [5, (c) => c.policies.list()],
  "policies.get": [
    5,
    (c) =>
      readEach(
        policies.filter(({ name }) => name !== "slots"),
        ({ name }) => c.policies.get(name),
      ),
  ],
  "policies.overrides": [
    5,
    (c) => readEach(policies, async ({ name }) => (await c.policies.overrides(name)).overrides),
  ],
  "policies.subject": [5, (c) => readEach(policies, ({ name }) => c.policies.subject(name, subject))],
  "policies.activity": [5, async (c) => [await c.policies.activity()]],
  "usage.list": [
    5,
    (c) =>
      readEach(
        policies.filter(({ per }) => per),
        ({ name }) => collect(c.usage.list({ policy: name })),
      ),
  ],
  "usage.list by label": [6, (c) => collect(c.usage.list({ ...TOKENS, groupBy: "label" }))],
  "plans.list": [6, (c) => c.plans.list()],
  "subjects.get": [6, async (c) => (await c.subjects.get(subject)).limits],
  "subjects.search": [6, async (c) => (await c.subjects.search(subject)).subjects],
  "subjects.refusals": [6, async (c) => [await c.subjects.refusals(subject)]],
  "grants.list": [6, (c) => c.grants.list("tokens", subject)],
  "notices.follow": [
    6,
    (c) =>
      readUntil(
        ({ signal }) => c.notices.follow({ signal }),
        ({ kind }) => kind === "exhausted",
      ),
  ],
  "notices after an erasure": [
    6,
    async (c) => (await c.notices.page()).notices.filter((notice) => notice.subject === "later"),
  ],
  "low notices": [
    7,
    async (c) => (await c.notices.page({ include: "low" })).notices.filter(({ kind }) => kind === "low"),
  ],
  "plans.subjects": [7, (c) => collect(c.plans.subjects("pro"))],
  "webhooks.list": [7, (c) => c.webhooks.list()],
  "election steps": [
    8,
    (c) =>
      readUntil(
        (options) => c.clusterEvents(options),
        (event) => event.kind === "event" && event.event.election !== undefined,
      ),
  ],
  "process IDs": [9, async (_, node) => [await node().status()].filter(({ status }) => status.processId)],
};

/** The client of 0.4.0 rejects the algorithm `concurrent`. `policies.get` shows that it accepts the other policies. */
const KNOWN_FAILURES = {
  [RELEASE_0_4.commit]: { "policies.list": expect.stringContaining('"algorithm"') },
};

async function sendToRedis(...command: readonly string[]): Promise<void> {
  const redis = new RedisConnection(cluster.node("n1").redisPort);
  await redis.ask(...command);
  redis.socket.destroy();
}

async function collect<T>(stream: AsyncIterable<T>): Promise<T[]> {
  const items: T[] = [];
  for await (const item of stream) items.push(item);
  return items;
}

async function readEach<T>(items: readonly T[], read: (item: T) => Promise<unknown>): Promise<unknown[]> {
  return (await Promise.all(items.map(read))).flat();
}

/** @throws {Error} if the stream loses its connection, which is how a client treats an event that it cannot decode. */
async function readUntil<T>(
  open: (options: Library.StreamOptions & { signal: AbortSignal }) => AsyncIterable<T>,
  isLast: (event: T) => boolean,
): Promise<T[]> {
  const stop = new AbortController();
  const onConnection = (change: Library.Connection): void => {
    if (change.kind === "lost") stop.abort(change.reason);
  };
  for await (const event of open({ signal: stop.signal, onConnection })) if (isLast(event)) return [event];
  throw new Error(stop.signal.reason);
}

const options = (): Library.ClientOptions => ({
  urls: cluster.urls.slice(0, 1),
  token: operatorToken(SECRET),
  timeoutMs: 60_000,
  // The learner may lack the earliest changes, which the watch needs.
  discoverMs: 0,
});

beforeAll(async () => {
  cluster = await ProcessCluster.start({ launch: () => ({ env: { RAFTALLY_SECRET: SECRET } }) });
  const client = cluster.client(0, options());
  for (const use of FEATURES) await use(client);
  await client.increment("last");
  policies = await client.policies.list();
  keys = (await collect(client.counters())).map(({ key }) => key);
});

afterAll(() => cluster?.stop());

it.for(RELEASES)(
  "the client of release $version decodes the lists and streams of a current cluster",
  async ({ commit, clusterVersion }, context) => {
    requires(context, "history");
    const released: typeof Library = await import(join(checkOutRelease(commit), "src/client/index.ts"));
    const client = new released.RaftallyClient(options());
    const node = () => new released.NodeClient(cluster.node("n1").url, { token: operatorToken(SECRET) });
    const failures: Record<string, string> = {};
    for (const [name, [since, read]] of Object.entries(READS)) {
      if (since > clusterVersion) continue;
      try {
        if ((await read(client, node)).length === 0) failures[name] = "no items";
      } catch (error) {
        failures[name] = String(error);
      }
    }
    expect(failures).toEqual(KNOWN_FAILURES[commit] ?? {});
  },
);
