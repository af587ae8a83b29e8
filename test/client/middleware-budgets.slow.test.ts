/** The middleware with labels and budgets, against the real API and state machine, in virtual time. */

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import {
  fetchRateLimit,
  type LimitOptions,
  type PolicyLimit,
  type PolicySettings,
  type RaftallyClient,
  type RateLimitOptions,
  Unavailable,
} from "../../src/client/index.ts";
import type { RequestLabels } from "../../src/client/middleware/request-labels.ts";
import { type Decision, requestLimiter } from "../../src/client/middleware/request-limiter.ts";
import { failure } from "./kit.ts";
import { memoryCluster } from "./memory-cluster.ts";

let nowMs = 0;
beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
  vi.spyOn(performance, "now").mockImplementation(() => nowMs);
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

function advance(ms: number): void {
  for (let left = ms; left > 0; left--) {
    nowMs += 1;
    vi.advanceTimersByTime(1);
  }
}

const K1 = { project: "web", key: "k1" };
const K2 = { project: "web", key: "k2" };

interface Setup {
  readonly budgets: Readonly<Record<string, number>>;
  readonly policy?: Partial<PolicySettings>;
  readonly options?: Partial<RateLimitOptions<[RequestLabels], unknown>>;
}

/** The subject has a quota of 10 a day. */
async function start({ budgets, policy, options }: Setup) {
  const { client } = memoryCluster();
  await client.policies.put("api", { max: 1_000, window: "1h" });
  await client.policies.put("spend", { max: 10, per: "day", labels: ["project", "key"], ...policy });
  for (const [name, max] of Object.entries(budgets)) await client.budgets.put("spend", "acme", name, { max });
  const link = {
    isDown: false,
    /** Delays a check. */
    before: (_options: LimitOptions): unknown => undefined,
    async limit(limits: PolicyLimit | PolicyLimit[], given: LimitOptions) {
      if (link.isDown) throw new Unavailable("UNREACHABLE", "timeout", []);
      await link.before(given);
      return client.limit(limits, { ...given, timeoutMs: 60_000 });
    },
  };
  const decide = requestLimiter<[RequestLabels]>(link as unknown as RaftallyClient, {
    policy: "spend",
    subject: () => "acme",
    labels: (labels) => labels,
    onError: () => undefined,
    ...options,
  });
  /** Sends one request after another, and returns how many were served. `#` in the key is the request's number. */
  const served = async (count: number, labels: typeof K1): Promise<number> => {
    const decisions: Decision[] = [];
    for (let at = 0; at < count; at++)
      decisions.push(await decide({ ...labels, key: labels.key.replace("#", `${at}`) }));
    return countServed(decisions);
  };
  return { client, link, decide, served };
}

function countServed(decisions: readonly Decision[]): number {
  expect(decisions.filter(({ refusal }) => refusal?.status === 503)).toEqual([]);
  return decisions.filter(({ refusal }) => refusal === undefined).length;
}

describe("the middleware with labels", () => {
  it("refuses a spent key with the budget's headers and result, and serves another key", async () => {
    const { client } = await start({ budgets: { "key=7": 1 } });
    const handle = fetchRateLimit(
      client,
      {
        policy: ["api", "spend"],
        subject: () => "acme",
        labels: async ({ headers }) => ({ project: null, key: Number(headers.get("key")) }),
        refuse: ({ budget }) => new Response(budget?.name, { status: 402 }),
        timeoutMs: 60_000,
      },
      () => new Response("served"),
    );
    const send = async (key: string) => {
      const response = await handle(new Request("http://localhost", { headers: { key } }));
      const remaining = /"spend";r=(\d+)/.exec(response.headers.get("RateLimit") ?? "")?.[1];
      return [await response.text(), remaining, response.headers.get("Retry-After")];
    };
    expect([await send("7"), await send("7"), await send("8")]).toEqual([
      ["served", "0", null],
      ["key=7", "0", "42300"],
      ["served", "8", null],
    ]);
  });

  it("counts concurrent requests under their own labels", async () => {
    const { client, decide } = await start({ budgets: { "key=k1": 9, "key=k2": 9 } });
    await Promise.all([K1, K2, K1, K1, K2].map((labels) => decide(labels)));
    expect(await client.budgets.list("spend", "acme")).toMatchObject([{ used: 3n }, { used: 2n }]);
  });

  it("checks a request's second pass again only if its labels differ", async () => {
    const { client } = await start({ budgets: { "key=k1": 9, "key=k2": 9 } });
    const options = { policy: "spend", subject: () => "acme", labels: (labels: RequestLabels) => labels };
    const patient = { ...options, timeoutMs: 60_000 };
    const decide = requestLimiter<[RequestLabels]>(client, patient, () => options);
    for (const labels of [K1, { key: "k1", project: "web" }, K2]) await decide(labels);
    expect(await client.budgets.list("spend", "acme")).toMatchObject([{ used: 1n }, { used: 1n }]);
  });

  it("fails a request that lacks a listed name even if it fails open, and serves the others", async () => {
    const { decide, served } = await start({ budgets: {}, options: { fail: "open" } });
    for (let round = 0; round < 5; round++)
      expect(await failure(decide({ ...K1, key: undefined }))).toMatchObject({ code: "POLICY_CONFLICT" });
    expect(await served(11, K1)).toBe(10);
  });

  it.each([
    ["an empty value", { key: "" }],
    ["a value of 65 bytes", { key: `${"€".repeat(21)}ab` }],
    ["a line break", { key: "k1\n" }],
    ["a repeated header", { key: ["k1", "k1"] }],
    ["NaN", { key: Number.NaN }],
    ["an invalid name", { Key: "k1" }],
    ["six names", { a: 1, b: 1, c: 1, d: 1, e: 1, f: 1 }],
    ["a Map", new Map([["key", "k1"]])],
  ])("fails a request with %s even if it fails open in an outage", async (_, labels) => {
    const { link, decide } = await start({ budgets: {}, options: { fail: "open" } });
    link.isDown = true;
    expect(await decide({ key: `${"€".repeat(21)}a` })).toEqual({ headers: {} });
    expect(await failure(decide(labels as RequestLabels))).toBeInstanceOf(RangeError);
  });
});

describe("in an outage, the middleware", () => {
  it.each([
    ["one policy", "spend"],
    ["a list", ["api", "spend"]],
  ])("refuses a spent key, and gives the other keys the rest of the quota, in %s", async (_, policy) => {
    const { link, decide, served } = await start({ budgets: { "key=k1": 2 }, options: { policy } });
    expect(await served(3, K1)).toBe(2);
    link.isDown = true;
    nowMs += 300_000;
    const { headers, refusal } = await decide(K1);
    expect(headers["RateLimit"]).toContain('"spend";r=0;t=42000');
    expect(headers["Retry-After"]).toBe("42000");
    expect(refusal?.result).toMatchObject({ limit: 10n, budget: { name: "key=k1", allowed: false } });
    expect(await served(20, K2)).toBe(8);
  });

  it("gives the other keys the prepaid credit that a spent key has left", async () => {
    const { client, link, served } = await start({ budgets: { "key=k1": 2 }, policy: { max: 0 } });
    await client.grants.put("spend", "acme", "top-up", { amount: 7 });
    expect(await served(3, K1)).toBe(2);
    link.isDown = true;
    expect(await served(20, K2)).toBe(5);
  });

  it("applies a budget, but no quota, if the policy is not enforced", async () => {
    const { link, served } = await start({
      budgets: { "key=k1": 12, "key=k2": 15 },
      policy: { enforce: false },
    });
    expect([await served(1, K2), await served(13, K1)]).toEqual([1, 12]);
    link.isDown = true;
    expect([await served(1, K1), await served(20, K2)]).toEqual([0, 14]);
  });

  it("refuses a key that was spent before the process started, and serves the other keys", async () => {
    const { link, served } = await start({ budgets: { "key=k1": 0 }, policy: { max: 0, enforce: false } });
    expect(await served(1, K1)).toBe(0);
    link.isDown = true;
    expect([await served(1, K1), await served(3, K2)]).toEqual([0, 3]);
  });

  it.each([
    ["the quota", {}, 9],
    ["the total budget", { total: 5 }, 4],
    ["their project's budget", { "project=web": 3 }, 2],
  ])("gives ever new keys only the rest of %s", async (_, budgets, expected) => {
    const { link, served } = await start({ budgets });
    await served(1, K1);
    link.isDown = true;
    expect(await served(30, { project: "web", key: "new#" })).toBe(expected);
  });

  it.each([
    ["allowed", 10, 59],
    ["refused", 0, 60],
  ])(
    "gives another key only the rest of total, after a tighter budget has %s a key",
    async (_, max, rest) => {
      const { link, served } = await start({ budgets: { total: 60, "key=k1": max }, policy: { max: 500 } });
      await served(1, K1);
      link.isDown = true;
      expect(await served(100, K2)).toBe(rest);
    },
  );

  it.each([
    ["deleted", undefined, 8],
    ["raised", 7, 5],
  ])("follows a total that was %s beside a key's tighter budget", async (_, max, rest) => {
    const { client, link, served } = await start({ budgets: { total: 4, "key=k1": 2 } });
    await served(1, K1);
    if (max === undefined) await client.budgets.delete("spend", "acme", "total");
    else await client.budgets.put("spend", "acme", "total", { max });
    await served(1, K1);
    link.isDown = true;
    expect(await served(20, K2)).toBe(rest);
  });

  it("remembers a project's budget after a result that names a key's budget with less left", async () => {
    const { link, served } = await start({ budgets: { "project=web": 5, "key=k1": 1 } });
    await served(1, K2);
    await served(1, K1);
    link.isDown = true;
    expect(await served(20, K2)).toBe(4);
  });

  it.each([
    ["deleted", undefined, 7],
    ["raised above another budget", 6, 3],
  ])("forgets a spent budget that a later result has shown to be %s", async (_, projectMax, expected) => {
    const { client, link, served } = await start({ budgets: { "key=k1": 2 } });
    await served(3, K1);
    if (projectMax === undefined) await client.budgets.delete("spend", "acme", "key=k1");
    else {
      await client.budgets.put("spend", "acme", "key=k1", { max: 100 });
      await client.budgets.put("spend", "acme", "project=web", { max: projectMax });
    }
    await served(1, K1);
    link.isDown = true;
    expect(await served(20, K1)).toBe(expected);
  });

  it("gives a spent key its whole budget in the next period", async () => {
    const { link, served } = await start({ budgets: { "key=k1": 2 } });
    await served(3, K1);
    link.isDown = true;
    nowMs += 12 * 3_600_000;
    expect(await served(5, K1)).toBe(2);
  });

  it("serves a spent key if it fails open", async () => {
    const { link, served } = await start({ budgets: { "key=k1": 2 }, options: { fail: "open" } });
    await served(3, K1);
    link.isDown = true;
    expect(await served(5, K1)).toBe(5);
  });

  it("learns a budget from the long probe that corrects a guessed quota", async () => {
    const options = { subject: ({ project }: RequestLabels) => (project === "web" ? "acme" : "small") };
    const { client, link, served } = await start({ budgets: { "key=k1": 2 }, options });
    await client.policies.override("spend", "small", { max: 1 });
    await served(1, { project: "app", key: "k3" });
    await client.limit({ policy: "spend", subject: "acme", cost: 2, labels: K1 });
    link.before = ({ timeoutMs = 0 }) =>
      timeoutMs < 2_500 && Promise.reject(new Unavailable("UNREACHABLE", "slow", []));
    expect(await served(5, K1)).toBe(1);
    expect(await served(3, K2)).toBe(3);
  });
});

describe("a flood with one key", () => {
  it.each([
    ["an enforced", true],
    ["an unenforced", false],
  ])("gets exactly its budget in %s policy, and does not delay another key", async (_, enforce) => {
    const { link, decide } = await start({ budgets: { "key=k1": 200 }, policy: { max: 1_000, enforce } });
    const gate = Promise.withResolvers<void>();
    const first = decide(K1);
    link.before = () => gate.promise;
    const flood = [first, ...Array.from({ length: 499 }, () => decide(K1))];
    await first;
    link.before = () => undefined;
    expect(countServed([await decide(K2)])).toBe(1);
    link.before = () => gate.promise;
    advance(300);
    gate.resolve();
    expect(countServed(await Promise.all(flood))).toBe(200);
  });
});
