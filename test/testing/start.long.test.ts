import { execFile } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { RaftallyClient } from "../../src/client/index.ts";
import { LIMITS } from "../../src/state-machine/index.ts";
import { startTestNode, type TestNode } from "../../src/testing/index.ts";

const START = "2020-01-10T00:00:00Z";

let node: TestNode;
let client: RaftallyClient;

beforeAll(async () => {
  node = await startTestNode({ now: START });
  client = connect();
});
afterAll(() => node.stop());

function connect(
  options: { readonly token?: string; readonly exactlyOnce?: "sessions" } = {},
): RaftallyClient {
  return new RaftallyClient({ urls: [node.url], timeoutMs: 60_000, ...options });
}

function post(path: string, headers: Record<string, string> = {}, url: string = node.url): Promise<Response> {
  return fetch(`${url}${path}`, { method: "POST", headers });
}

it("gives a backup only to the test node's token", async () => {
  await expect(client.backup()).rejects.toMatchObject({ code: "TOKEN_REQUIRED" });
  const { stream, bytes } = await connect({ token: node.token }).backup();
  expect((await new Response(stream).arrayBuffer()).byteLength).toBe(bytes);
});

describe("advancing the clock of a test node", () => {
  it("resolves only after all counters and holds past their TTL have expired, even if that takes several log entries", async () => {
    await client.set("stock", 10);
    await client.increment("stock", { by: -4, once: "cart", hold: "2h" });
    for (let batch = 0; batch < 4; batch++) {
      const keys = Array.from({ length: LIMITS.expiredRemoved }, (_, at) => `ttl:${batch}:${at}`);
      await client.batch(keys.map((key) => ({ op: "increment", key, expires: "1h" })));
    }
    await node.advance("30m");
    expect((await client.get("ttl:0:0"))?.value).toBe(1n);
    await node.advance("2h");
    expect(await (await fetch(`${node.url}/v1/cluster`)).json()).toMatchObject({ counters: 1, ends: 0 });
    expect((await client.get("stock", { consistency: "stale" }))?.value).toBe(10n);
  });

  it("frees the budgets of expired holds, and starts each budget again in the next period", async () => {
    await client.policies.put("spend", { max: 100, per: "day", labels: ["key"] });
    await client.budgets.put("spend", "acme", "key=k1", { max: 10 });
    const labels = { key: "k1" };
    await client.limit({ policy: "spend", subject: "acme", cost: 3, labels });
    await client.reserve([{ policy: "spend", subject: "acme", cost: 7 }], { hold: "5m", labels });
    const remaining = [];
    for (const time of [0, "6m", "1d"]) {
      await node.advance(time);
      remaining.push((await client.budgets.list("spend", "acme"))[0]?.remaining);
    }
    expect(remaining).toEqual([0n, 7n, 10n]);
  });

  it("resolves only after plan changes scheduled up to the new time are applied and expired idempotency keys are removed", async () => {
    await client.policies.put("seats", { max: 1, per: "month" });
    await client.plans.put("trial", { limits: { seats: { max: 5 } } });
    await client.plans.put("paid", { limits: { seats: { max: 9 } } });
    const next = { plan: "paid", from: new Date((await node.now()).getTime() + 3_600_000) };
    await Promise.all(
      Array.from({ length: 300 }, (_, at) => client.subjects.update(`s${at}`, { plan: "trial", next })),
    );
    await client.increment("remembered", 1, { idempotencyKey: "r" });
    await node.advance("2h");
    const read = async (path: string): Promise<unknown> => (await fetch(node.url + path)).json();
    const [status, plan] = await Promise.all([read("/v1/cluster"), read("/v1/plans/paid")]);
    expect(plan).toMatchObject({ subjects: 300 });
    expect(status).toMatchObject({ rememberedKeys: 0 });
  });

  it.each([
    ["calendar-month quota", { max: 2, per: "month" }],
    ["monthly quota that starts on the 15th", { max: 2, per: "month", anchor: "2019-12-15T00:00:00Z" }],
    ["20-day sliding window", { max: 2, window: "20d", algorithm: "sliding" }],
    ["20-day token bucket", { max: 2, window: "20d", algorithm: "bucket" }],
  ] as const)("by 62 days makes an exhausted %s allow requests again", async (_, settings) => {
    const policy = `p${Object.values(settings).join("").replace(/\W/g, "").toLowerCase()}`;
    await client.policies.put(policy, settings);
    const check = async (): Promise<boolean> =>
      (await client.limit({ policy, subject: "a", cost: 2 })).allowed;
    expect([await check(), await check()]).toEqual([true, false]);
    await node.advance("62d");
    expect([await check(), await check()]).toEqual([true, false]);
  });

  it("by 11 minutes expires idempotency keys and client sessions, so that a retry counts again and the session is refused", async () => {
    const retry = async (): Promise<bigint> =>
      (await client.increment("keyed", 1, { idempotencyKey: "k" })).value;
    const { session } = (await (await post("/v1/sessions")).json()) as { session: number };
    expect(await retry()).toBe(1n);
    await node.advance("5m");
    expect(await retry()).toBe(1n);
    await node.advance("6m");
    expect(await retry()).toBe(2n);
    const late = await post("/v1/counters/s/increment", {
      "raftally-session": `id=${session}, seq=1, first=1`,
    });
    expect(await late.json()).toMatchObject({ code: "SESSION_EXPIRED" });
  });

  it("by an hour moves the Redis TIME forward and shortens a key's TTL by an hour, and the key expires when its TTL is used up", async () => {
    const redis = new Redis(node.redisUrl);
    onTestFinished(() => redis.disconnect());
    await redis.set("r", 1, "EX", 7_200);
    const nowS = (await node.advance("1h")).getTime() / 1_000;
    expect(await redis.ttl("r")).toBeCloseTo(3_600, -3);
    expect(Number((await redis.time())[0])).toBeCloseTo(nowS, -3);
    expect(Number(await redis.eval("return redis.call('TIME')[1]", 0))).toBeCloseTo(nowS, -3);
    await node.advance(3_600_000);
    expect(await redis.get("r")).toBeNull();
  });

  it("renews an API token's exhausted rate limit, and makes the token get 401 once its expiry time is reached", async () => {
    const operator = connect({ token: node.token });
    const { token } = await operator.createToken(
      "app",
      { count: [""] },
      { expires: "2d", rateLimit: { requests: 1, seconds: 3_600 } },
    );
    await operator.setAccess({});
    const status = async (): Promise<number> =>
      (await post("/v1/counters/t/increment", { authorization: `Bearer ${token}` })).status;
    expect([await status(), await status()]).toEqual([200, 429]);
    await node.advance("1d");
    expect(await status()).toBe(200);
    await node.advance("1d");
    expect(await status()).toBe(401);
  });

  it("throws for a malformed duration, a time in the past or a time too far ahead, and leaves the clock unchanged", async () => {
    const target = new Date("2031-05-01T00:00:00Z");
    await node.advance(target);
    for (const time of ["soon", "1M", "", -1, 0.5, Number.NaN, new Date(Number.NaN)])
      await expect(node.advance(time)).rejects.toThrow(RangeError);
    await expect(node.advance(new Date(START))).rejects.toThrow("2031-05-01");
    await expect(node.advance("9999999d")).rejects.toThrow("9000");
    expect((await node.now()).toISOString()).toMatch(/^2031-05-01T00/);
  });
});

describe("resetting a test node", () => {
  it("deletes counters, policies and tokens, and restores the initial time", async () => {
    const operator = connect({ token: node.token });
    await operator.increment("old", 1, { idempotencyKey: "old" });
    await operator.policies.put("old", { max: 1, per: "day" });
    await operator.setAccess({});
    await node.advance("31d");
    await node.reset();
    expect((await node.now()).toISOString()).toMatch(/^2020-01-10T00/);
    expect(await client.get("old")).toBeUndefined();
    expect(await client.policies.get("old")).toBeUndefined();
    expect((await client.increment("old", 2, { idempotencyKey: "old" })).value).toBe(2n);
    expect((await operator.tokens()).tokens).toEqual([]);
  });

  it("never reuses the ID of a client session from before the reset", async () => {
    const open = async (): Promise<number> =>
      ((await (await post("/v1/sessions")).json()) as { session: number }).session;
    const old = connect({ exactlyOnce: "sessions" });
    await old.increment("n");
    const before = await open();
    await node.reset();
    expect(await open()).toBeGreaterThan(before);
    expect((await old.increment("n")).value).toBe(1n);
  });
});

describe("a test node", () => {
  it("fails to start on a port in use, an unknown flag or an invalid start time, with an error that gives the reason", async () => {
    const { port } = new URL(node.url);
    await expect(startTestNode({ port: Number(port) })).rejects.toThrow(`127.0.0.1:${port}`);
    await expect(startTestNode({ args: ["--bogus"] })).rejects.toThrow("--bogus");
    await expect(startTestNode({ now: "tomorrow" })).rejects.toThrow(RangeError);
  });

  it("finishes a pending advance() when stop() is called, and then refuses HTTP requests and reset()", async () => {
    const own = await startTestNode({ args: ["--rate-limit", "1/1h"] });
    onTestFinished(() => own.stop());
    const status = async (): Promise<number> => (await post("/v1/counters/t/increment", {}, own.url)).status;
    expect([await status(), await status()]).toEqual([200, 429]);
    await Promise.all([own.advance("1h"), own.stop(), own.stop()]);
    await expect(status()).rejects.toThrow(TypeError);
    await expect(own.reset()).rejects.toThrow();
  });

  it.each([
    ["after calling stop()", "await node.stop()"],
    ["without calling stop()", ""],
  ])("leaves no process or data behind when its program exits %s", async (_, end) => {
    const directory = mkdtempSync(join(tmpdir(), "raftally-testing-"));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const program = `import { startTestNode } from "${new URL("../../src/testing/index.ts", import.meta.url)}";
      const node = await startTestNode(); await node.reset(); ${end}`;
    // The node shares the program's standard error, so this also waits for the node to exit.
    const { stderr } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], {
      env: { ...process.env, TMPDIR: directory },
    });
    expect([stderr, readdirSync(directory)]).toEqual(["", []]);
  });
});
