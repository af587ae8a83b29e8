/** The counts of limit checks, in `/metrics` and in `GET /v1/limit/activity`. */

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { Metrics } from "../../../src/api/index.ts";
import { LimitCounts } from "../../../src/api/metrics/limit-counts.ts";
import { hashOfToken } from "../../../src/node/access/index.ts";
import type { ResponseBody } from "../../../src/node/schemas/index.ts";
import { nodeId } from "../../../src/raft/index.ts";
import { POLICIES_MAX, type Verdict } from "../../../src/state-machine/index.ts";
import { parseExposition } from "../kits/exposition.ts";
import { type Bench, expectRefusal, get, type Headers, makeBench, post } from "../kits/kit.ts";
import { OWN } from "../kits/memory-service.ts";

let bench: Bench;

beforeEach(async () => {
  vi.useFakeTimers({ toFake: ["performance"] });
  bench = makeBench();
  bench.service.time = Date.now();
  await putPolicy("api", { max: 2 });
});

afterEach(() => {
  vi.useRealTimers();
  bench.service.telemetry.close();
});

async function putPolicy(name: string, settings: object): Promise<void> {
  const { status } = await bench.api.request(`/v1/policies/${name}`, {
    method: "PUT",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ window: "1h", ...settings }),
  });
  expect(status).toBe(200);
}

async function check(body: object, times = 1, headers: Headers = {}): Promise<void> {
  for (let call = 0; call < times; call++)
    await post(bench, "/v1/limit", { body: JSON.stringify(body), headers });
}

/** The series that are not 0, by `POLICY OUTCOME`. */
function parseChecks(text: string): Record<string, number> {
  const samples = parseExposition(text).get("raftally_limit_checks_total")?.samples ?? [];
  const counted = samples.filter(({ value }) => value > 0);
  return Object.fromEntries(
    counted.map(({ labels, value }) => [`${labels["policy"]} ${labels["outcome"]}`, value]),
  );
}

async function scrape(headers: Headers = {}): Promise<string> {
  return (await get(bench, "/metrics", headers)).text();
}

async function activity(query = "", headers: Headers = {}): Promise<ResponseBody<"LimitActivity">> {
  const response = await get(bench, `/v1/limit/activity${query}`, headers);
  expect(response.status).toBe(200);
  return (await response.json()) as ResponseBody<"LimitActivity">;
}

/** Requires tokens, and returns the headers of a token with these permissions. */
async function signIn(name: string, may: object): Promise<Headers> {
  const settings = { access: { may: {} }, [`token:${name}`]: { hash: hashOfToken(name), may } };
  for (const [setting, value] of Object.entries(settings))
    await bench.service.write({
      operation: { kind: "setting", name: setting, value: JSON.stringify(value) },
    });
  await vi.waitFor(async () => {
    vi.advanceTimersByTime(1_000);
    expect((await get(bench, "/metrics")).status).toBe(401);
  });
  return { Authorization: `Bearer ${name}` };
}

function verdict(isExceeded: boolean): Verdict {
  const times = { windowMs: undefined, resetAt: undefined, retryAfterMs: isExceeded ? 1 : 0 };
  return { isExceeded, isEnforced: true, capacity: 1n, used: 1n, counter: undefined, ...times };
}

function refuse(counts: LimitCounts, policy: string, subject: string): void {
  counts.count([{ policy, subject, cost: 1n }], [verdict(true)]);
}

const ACME = { policy: "api", subject: "acme" };

describe("the metric of limit checks", () => {
  it("counts each policy's checks as allowed, refused, or exceeded (over an unenforced limit), including refusals that need no log write", async () => {
    await putPolicy("trial", { max: 1, enforce: false });
    await check(ACME, 3);
    const { index } = bench.service;
    await check(ACME, 4);
    expect(bench.service.index).toBe(index);
    await check({ policy: "trial", subject: "acme" }, 4);
    await check({ key: "logins:ada", max: 1, window: "1h" }, 2);
    await check({ key: "logins:bob", max: 1, window: "1h" });
    const text = await scrape();
    expect(parseChecks(text)).toEqual({
      "api allowed": 2,
      "api refused": 5,
      "trial allowed": 1,
      "trial exceeded": 3,
      "(rule) allowed": 2,
      "(rule) refused": 1,
    });
    expect(text).not.toMatch(/acme|logins/);
  });

  it("does not count dry runs, usage resets, replayed retries or checks of unknown policies", async () => {
    await check(ACME, 3, { "Idempotency-Key": "one" });
    await check({ ...ACME, dryRun: true });
    await check({ ...ACME, dryRun: true, cost: 9 });
    await check({ policy: "unknown", subject: "acme" });
    expect((await post(bench, "/v1/policies/api/subjects/acme/reset")).status).toBe(200);
    expect((await get(bench, "/v1/policies/api/subjects/acme")).status).toBe(200);
    const text = await scrape();
    expect(parseChecks(text)).toEqual({ "api allowed": 1 });
    expect(text).not.toContain('policy="unknown"');
  });

  it("counts a refused check of several policies as refused only for the policy that was over its limit", async () => {
    await putPolicy("wide", { max: 100 });
    await check({ subject: "acme", limits: [{ policy: "wide" }, { policy: "api" }] }, 3);
    expect(parseChecks(await scrape())).toEqual({ "wide allowed": 2, "api allowed": 2, "api refused": 1 });
  });

  it("hides the names of policies from a caller who may not read every key", async () => {
    await putPolicy("other", { max: 1 });
    await check(ACME);
    await check({ policy: "other", subject: "acme" });
    const narrow = await signIn("narrow", { read: ["views:"] });
    expect(parseChecks(await scrape(narrow))).toEqual({ "(hidden) allowed": 2 });
    const wide = await signIn("wide", { read: [""] });
    expect(parseChecks(await scrape(wide))).toEqual({ "api allowed": 1, "other allowed": 1 });
  });

  it("sums the checks of all front-end threads", async () => {
    const other = new Metrics(bench.service);
    const metrics = new Metrics(bench.service, { others: async () => [structuredClone(other.use())] });
    for (const { limits } of [other, other, metrics]) refuse(limits, "api", "acme");
    expect(parseChecks(await metrics.text(true))).toEqual({ "api refused": 3 });
    expect((await metrics.limitActivity()).map(({ subjects }) => subjects[0]?.refused)).toEqual([2, 1]);
  });
});

describe("GET /v1/limit/activity", () => {
  it("lists the most often refused subjects first, with their names unescaped, and marks a name that it has truncated", async () => {
    await putPolicy("trial", { max: 0, enforce: false });
    await check({ policy: "api", subject: "2001:db8::1%\n", cost: 3 }, 2);
    await check({ policy: "api", subject: `a:${"x".repeat(1_000)}`, cost: 3 }, 4);
    await check({ policy: "trial", subject: "acme" }, 3);
    await check({ key: "logins:ada", max: 0, window: "1h" });
    const trial = { policy: "trial", subject: "acme", refused: 0, exceeded: 3 };
    expect(await activity()).toEqual({
      policies: [
        { allowed: 0, refused: 1, exceeded: 0 },
        { policy: "api", allowed: 0, refused: 6, exceeded: 0 },
        { policy: "trial", allowed: 0, refused: 0, exceeded: 3 },
      ],
      subjects: [
        { policy: "api", subject: expect.stringMatching(/^a:x+$/), shortened: true, refused: 4, exceeded: 0 },
        trial,
        { policy: "api", subject: "2001:db8::1%\n", refused: 2, exceeded: 0 },
        { subject: "logins:ada", refused: 1, exceeded: 0 },
      ],
      missing: [],
    });
    expect((await activity("?policy=trial")).subjects).toEqual([trial]);
  });

  it("drops a policy's call counts after one minute and a refused subject after five, while /metrics keeps its totals", async () => {
    await check(ACME, 3);
    vi.advanceTimersByTime(59_000);
    expect((await activity()).policies).toHaveLength(1);
    vi.advanceTimersByTime(1_000);
    expect(await activity()).toMatchObject({ policies: [], subjects: [ACME] });
    vi.advanceTimersByTime(240_000);
    expect((await activity()).subjects).toEqual([]);
    expect(parseChecks(await scrape())).toEqual({ "api allowed": 2, "api refused": 1 });
  });

  it("adds the other nodes' check counts to its own, and lists a node that cannot be queried as missing", async () => {
    await check(ACME, 3);
    const other = new LimitCounts();
    refuse(other, "api", "acme");
    bench.service.known = [OWN, { ...OWN, id: nodeId("n2") }];
    bench.service.othersActivity = [other.activity(), other.activity()];
    expect(await activity()).toMatchObject({
      policies: [{ allowed: 2, refused: 3 }],
      subjects: [{ ...ACME, refused: 3 }],
      missing: [],
    });
    bench.service.refuseMembers = { kind: "failed", code: "MEMBER_UNREACHABLE", detail: "", retryAfterMs: 1 };
    expect(await activity()).toMatchObject({ subjects: [{ refused: 1 }], missing: ["n2"] });
  });

  it.each([
    [
      "only one policy and its subjects if the token may read only that policy",
      { read: ["api:"] },
      ["api"],
      ["acme", "acme:2"],
    ],
    [
      "only one policy and its subjects if the token may manage only that policy",
      { policies: ["api:"] },
      ["api"],
      ["acme", "acme:2"],
    ],
    [
      "only one subject, and no policy totals, if the token may read only that subject",
      { read: ["api:acme:"] },
      [],
      ["acme"],
    ],
    [
      "only the key of a limit without a policy if the token may read only that key",
      { read: ["logins:"] },
      [],
      ["logins:ada"],
    ],
    [
      "no policy and no subject if the token may write all keys but read only unrelated keys",
      { read: ["views:"], write: [""] },
      [],
      [],
    ],
  ])("shows %s", async (_, may, policies, subjects) => {
    await putPolicy("api2", { max: 0 });
    await check({ ...ACME, cost: 3 }, 2);
    await check({ policy: "api", subject: "acme:2", cost: 3 });
    await check({ policy: "api2", subject: "globex" });
    await check({ key: "logins:ada", max: 0, window: "1h" });
    const seen = await activity("", await signIn("some", may));
    expect(seen.policies.flatMap(({ policy }) => policy ?? [])).toEqual(policies);
    expect(seen.subjects.map(({ subject }) => subject)).toEqual(subjects);
    await expectRefusal(await get(bench, "/v1/limit/activity"), "TOKEN_REQUIRED");
  });
});

describe("the limit statistics of one thread", () => {
  it("rank an often refused subject first, even if it first appears amid 20,000 subjects that are each refused once", () => {
    const counts = new LimitCounts();
    for (let call = 0; call < 20_000; call++) {
      refuse(counts, "api", `visitor-${call}`);
      if (call >= 10_000 && call % 20 === 0) refuse(counts, "api", "bot");
    }
    const [first, second] = counts.activity().subjects;
    expect(first?.subject).toBe("bot");
    expect(first?.refused).toBeGreaterThan(490);
    expect(first?.refused).toBeLessThanOrEqual(500);
    expect(second?.refused ?? 1).toBe(1);
  });

  it("keep a steadily used policy, and stay at their maximum size, when more policies are checked than they can hold", () => {
    const counts = new LimitCounts();
    for (let at = 0; at < 2 * POLICIES_MAX + 10; at++) {
      refuse(counts, "steady", "acme");
      refuse(counts, `p${at}`, "acme");
      vi.advanceTimersByTime(1);
    }
    const { policies } = counts.activity();
    expect(policies).toHaveLength(2 * POLICIES_MAX);
    expect(policies[0]).toMatchObject({ policy: "steady", total: { refused: 2 * POLICIES_MAX + 10 } });
  });
});
