import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { expectRefusal, type Headers, OPERATOR } from "../kits/kit.ts";
import { LimitBench, START } from "../kits/limit-kit.ts";

let api: LimitBench;
beforeEach(() => {
  api = new LimitBench();
});
afterEach(() => api.service.telemetry.close());

const ACME = { policy: "api", subject: "acme" };
const RULES = [
  { max: 3, window: "1m" },
  { max: 3, window: "1m", algorithm: "sliding" },
  { max: 3, window: "1m", algorithm: "bucket" },
  { max: 3, per: "day", zone: "Europe/Berlin" },
];

describe.for(RULES)("a rate limit policy with %o", (rule) => {
  beforeEach(async () => void (await api.put("api", rule)));

  it("allows max calls, and refuses the next with the exact time to wait", async () => {
    expect(await api.limit(ACME)).toMatchObject({ allowed: true, limit: 3, remaining: 2, retryAfterMs: 0 });
    expect(await api.admitted(ACME, 5)).toBe(2);
    const refusal = await api.limit(ACME);
    expect(refusal).toMatchObject({ allowed: false, used: 3, remaining: 0 });
    expect(await api.admitted({ ...ACME, subject: "other" }, 1)).toBe(1);
    api.service.time += Number(refusal["retryAfterMs"]) - 1;
    expect(await api.limit(ACME)).toMatchObject({ allowed: false, retryAfterMs: 1 });
    api.service.time += 1;
    expect(await api.limit(ACME)).toMatchObject({ allowed: true });
  });

  it("allows a subject that has used up its limit the whole limit again at the resetAt time of the response", async () => {
    const { resetAt } = await api.limit({ ...ACME, cost: 3 });
    api.goTo(String(resetAt));
    expect(await api.limit({ ...ACME, cost: 3 })).toMatchObject({ allowed: true });
  });

  it("gives a dry run the same response as the real check that follows it, and writes nothing for the dry run", async () => {
    for (let call = 0; call < 5; call++) {
      const { index } = api.service;
      const dry = await api.limit({ ...ACME, dryRun: true });
      expect(api.service.index).toBe(index);
      expect(await api.limit(ACME)).toEqual(dry);
    }
  });

  it("refuses further checks of a subject that has used up its limit without a Raft log write", async () => {
    await api.admitted(ACME, 4);
    const { index } = api.service;
    for (let call = 0; call < 20; call++)
      expect(await api.limit(ACME, { "Idempotency-Key": `k${call}` })).toMatchObject({ allowed: false });
    expect(api.service.index).toBe(index);
  });

  it("replays an allowed check for its idempotency key, even after the subject has used up its limit", async () => {
    const first = await api.limit(ACME, { "Idempotency-Key": "first" });
    await api.admitted(ACME, 4);
    const retry = await api.send("POST", "/v1/limit", ACME, { "Idempotency-Key": "first" });
    expect(retry.headers.get("idempotency-replayed")).toBe("true");
    expect(await retry.json()).toEqual(first);
  });

  it("replays an allowed check for its client session's sequence number, even after the subject has used up its limit", async () => {
    const { session } = (await (await api.send("POST", "/v1/sessions")).json()) as { session: number };
    const numbered = (seq: number): Headers => ({ "Raftally-Session": `id=${session}, seq=${seq}, first=1` });
    const first = await api.limit(ACME, numbered(1));
    await api.admitted(ACME, 4);
    const { index } = api.service;
    expect(await api.limit(ACME, numbered(2))).toMatchObject({ allowed: false });
    expect(api.service.index).toBe(index);
    expect(await api.limit(ACME, numbered(1))).toEqual(first);
  });

  it("allows a refused check that is retried with the same idempotency key after the wait, instead of replaying the refusal", async () => {
    await api.admitted(ACME, 3);
    const { retryAfterMs } = await api.limit(ACME, { "Idempotency-Key": "late" });
    api.service.time += Number(retryAfterMs);
    expect(await api.limit(ACME, { "Idempotency-Key": "late" })).toMatchObject({ allowed: true });
  });

  it("refuses a check whose cost is larger than max with retryAfterMs: null", async () => {
    expect(await api.limit({ ...ACME, cost: 4 })).toMatchObject({
      allowed: false,
      remaining: 3,
      retryAfterMs: null,
    });
  });

  it("allows a subject that has used up its limit only the difference when max is raised", async () => {
    await api.admitted(ACME, 4);
    await api.put("api", { ...rule, max: 5 });
    expect(await api.admitted(ACME, 5)).toBe(2);
    await api.put("api/subjects/acme", { max: 6 });
    expect(await api.admitted(ACME, 5)).toBe(1);
    await api.ok("DELETE", "/v1/policies/api/subjects/acme");
    expect(await api.limit(ACME)).toMatchObject({ allowed: false, limit: 5, used: 6, remaining: 0 });
  });

  it("lowers the usage to 0, not below, when a refund (negative cost) is larger than the usage", async () => {
    await api.admitted(ACME, 4);
    expect(await api.limit({ ...ACME, cost: -10 })).toMatchObject({ allowed: true, used: 0, remaining: 3 });
    expect(await api.admitted(ACME, 5)).toBe(3);
  });

  it("allows a check over the limit, and marks it as exceeded, while the policy has enforce: false", async () => {
    await api.put("api", { ...rule, enforce: false });
    expect(await api.limit({ ...ACME, cost: 3 })).not.toHaveProperty("exceeded");
    expect(await api.limit(ACME)).toMatchObject({
      allowed: true,
      exceeded: true,
      remaining: 0,
      retryAfterMs: 0,
    });
    await api.put("api", rule);
    expect(await api.limit(ACME)).toMatchObject({ allowed: false });
  });

  it("gives a subject its whole limit again after a usage reset, which leaves the stored counter values unchanged", async () => {
    await api.admitted(ACME, 4);
    const before = await api.counters();
    expect(await api.ok("POST", "/v1/policies/api/subjects/acme/reset")).toMatchObject({
      used: 0,
      remaining: 3,
    });
    expect(await api.counters()).toEqual(before);
    expect(await api.admitted(ACME, 5)).toBe(3);
    expect(await api.ok("GET", "/v1/policies/api/subjects/acme")).toMatchObject({ used: 3, limit: 3 });
  });

  it("allows only max calls too when a check sends these settings itself with a key, instead of naming the policy", async () => {
    expect(await api.admitted({ key: "logins:ada", ...rule }, 5)).toBe(3);
  });
});

describe("the rate limit algorithms", () => {
  it("refuse further calls just after a window boundary if a sliding window's limit was used up just before it", async () => {
    const call = { key: "k", max: 10, window: "6s", algorithm: "sliding" };
    api.service.time = START + 5_999;
    expect(await api.admitted(call, 20)).toBe(10);
    api.service.time += 2_000;
    expect(await api.admitted(call, 20)).toBe(0);
    api.service.time += 4_000;
    expect(await api.admitted(call, 20)).toBe(10);
  });

  it("allow exactly 7 calls an hour from a token bucket, without rounding drift", async () => {
    const call = { key: "k", max: 7, window: "1h", algorithm: "bucket", burst: 2 };
    await api.admitted(call, 2);
    for (let allowed = 0; allowed < 70; allowed++) {
      api.service.time += Number((await api.limit(call))["retryAfterMs"]);
      expect(await api.admitted(call, 1)).toBe(1);
    }
    expect(api.service.time).toBe(START + 10 * 3_600_000);
  });

  it("refill a token bucket of 100,000 a second by exactly 100 each millisecond", async () => {
    const call = { key: "k", max: 100_000, window: "1s", algorithm: "bucket" };
    await api.limit({ ...call, cost: 100_000 });
    api.service.time += 1;
    expect(await api.admitted(call, 120)).toBe(100);
  });

  it("create a listed counter for a check of a calendar period or a fixed window, but not of a sliding window or a token bucket", async () => {
    for (const [at, rule] of RULES.entries()) {
      await api.put(`p${at}`, rule);
      await api.limit({ policy: `p${at}`, subject: "acme" });
    }
    expect(await api.counters()).toEqual({ "p0:acme:window": 1, "p3:acme:2030-01-10": 1 });
  });
});

describe("a caller who has used 500 when a request's rule changes from 2,000 in a day to 100 in an hour", () => {
  const HOURLY = { key: "search:acme", max: 100, window: "1h" };
  const FRESH = { allowed: true, used: 1, resetAfterMs: 3_600_000 };
  beforeEach(async () => void (await api.limit({ ...HOURLY, max: 2_000, window: "1d", cost: 500 })));

  it("waits for the end of the running fixed window", async () => {
    expect(await api.limit(HOURLY)).toMatchObject({ allowed: false, retryAfterMs: 86_400_000 });
  });

  it("starts an hour's window if the rule has a new key", async () => {
    expect(await api.limit({ ...HOURLY, key: "hourly-search:acme" })).toMatchObject(FRESH);
  });

  it("starts an hour's window after the old counter is deleted", async () => {
    await api.ok("DELETE", "/v1/counters/search:acme");
    expect(await api.limit(HOURLY)).toMatchObject(FRESH);
  });
});

describe("several limits in one check", () => {
  const BOTH = { subject: "acme", limits: [{ policy: "second" }, { policy: "month", cost: 4 }] };
  beforeEach(async () => {
    await api.put("second", { max: 2, window: "1s", algorithm: "bucket" });
    await api.put("month", { max: 13, per: "month" });
  });

  it("are all left uncharged if one of them refuses, and the response has the longest of their waits", async () => {
    expect(await api.limit(BOTH)).toMatchObject({ allowed: true, position: 0, remaining: 1 });
    await api.limit(BOTH);
    expect(await api.limit(BOTH)).toMatchObject({
      allowed: false,
      position: 0,
      retryAfterMs: 500,
      limits: [{ allowed: false }, { allowed: true, remaining: 5 }],
    });
    api.service.time += 500;
    await api.limit(BOTH);
    expect(await api.limit(BOTH)).toMatchObject({
      allowed: false,
      position: 1,
      resetAt: "2030-02-01T00:00:00.000Z",
    });
    expect(await api.counters()).toEqual({ "month:acme:2030-01": 12 });
  });

  it("get POLICY_NOT_FOUND with the position in the list, and write nothing, if one names a missing policy", async () => {
    const { index } = api.service;
    const body = { ...BOTH, limits: [...BOTH.limits, { policy: "gone" }] };
    expect(await expectRefusal(await api.send("POST", "/v1/limit", body), "POLICY_NOT_FOUND")).toMatchObject({
      position: 2,
    });
    expect(api.service.index).toBe(index);
  });

  it("get INVALID_BODY if two of them would count in the same counter", async () => {
    const limits = [{ policy: "month" }, { key: "month:acme", max: 99, per: "month" }];
    await expectRefusal(await api.send("POST", "/v1/limit", { subject: "acme", limits }), "INVALID_BODY");
    expect(await api.counters()).toEqual({});
  });
});

describe("a limit check", () => {
  it.for<[string, object]>([
    ["the body {}", {}],
    ["a policy without a subject", { policy: "api" }],
    ["a policy together with an inline max", { ...ACME, max: 5 }],
    ["a colon in the policy's name", { ...ACME, policy: "a:b" }],
    ["a timestamp (at) on a fixed-window policy", { ...ACME, at: "2030-01-01T00:00:00Z" }],
    ["a key without max", { key: "k" }],
    ["a negative max", { key: "k", max: -1 }],
    ["both a key and a subject", { key: "k", max: 1, subject: "acme" }],
    ["both a window and a calendar period", { key: "k", max: 1, window: "1m", per: "day" }],
    ["the ambiguous window 1M", { key: "k", max: 1, window: "1M" }],
    ["a burst on a fixed window", { key: "k", max: 1, window: "1m", burst: 5 }],
    ["a TTL on a fixed window", { key: "k", max: 1, window: "1m", expires: "1d" }],
    ["a token bucket with a calendar period", { key: "k", max: 1, per: "day", algorithm: "bucket" }],
    ["a billing anchor on a daily limit", { key: "k", max: 1, per: "day", anchor: "2030-01-05" }],
    ["an empty list of limits", { limits: [] }],
    ["a list of 17 limits", { limits: Array(17).fill(ACME) }],
    ["both a policy and a list of limits", { ...ACME, limits: [ACME] }],
  ])("gets INVALID_BODY for %s", async ([, body]) => {
    await api.put("api", { max: 1, window: "1m" });
    await expectRefusal(await api.send("POST", "/v1/limit", body), "INVALID_BODY");
  });

  it("with a past timestamp counts in that timestamp's day, and gets EVENT_TOO_LATE once that day's counter has expired", async () => {
    await api.put("api", { max: 1, per: "day", expires: "2d" });
    const late = { ...ACME, at: "2030-01-08T12:00:00Z" };
    expect(await api.limit(late)).toMatchObject({ allowed: true, key: "api:acme:2030-01-08" });
    expect(await api.limit(late)).toMatchObject({ allowed: false, retryAfterMs: null });
    await expectRefusal(
      await api.send("POST", "/v1/limit", { ...ACME, at: "2030-01-07T12:00:00Z" }),
      "EVENT_TOO_LATE",
    );
  });

  it("gives each distinct subject its own counter, even empty, very long or escaped ones", async () => {
    await api.put("api", { max: 1, window: "1m" });
    const long = "é".repeat(5_000);
    const shortened = String((await api.limit({ ...ACME, subject: long }))["key"]).split(":")[1];
    const subjects = [
      "",
      ".",
      "a",
      "a:window",
      "a%3Awindow",
      "\n",
      "%0A",
      "\ud800",
      "\ufffd",
      "\ufeffa",
      `${long}x`,
      shortened,
    ];
    for (const subject of subjects) expect(await api.admitted({ ...ACME, subject }, 2)).toBe(1);
    expect(Object.keys(await api.counters())).toHaveLength(subjects.length + 1);
  });
});

describe("a token's permissions", () => {
  const AS_OPERATOR = { Authorization: `Bearer ${OPERATOR}` };
  const RULE = { max: 3, per: "day" };
  const REQUESTS = {
    check: ["POST", "/v1/limit", ACME],
    dryRun: ["POST", "/v1/limit", { ...ACME, dryRun: true }],
    session: ["POST", "/v1/sessions"],
    refund: ["POST", "/v1/limit", { ...ACME, cost: -1 }],
    event: ["POST", "/v1/limit", { ...ACME, at: "2030-01-09T00:00:00Z" }],
    rule: ["POST", "/v1/limit", { key: "api:acme", ...RULE }],
    increment: ["POST", "/v1/counters/api:acme:x/increment"],
    otherSubject: ["POST", "/v1/limit", { ...ACME, subject: "acme:x" }],
    putPolicy: ["PUT", "/v1/policies/api", RULE],
    readPolicy: ["GET", "/v1/policies/api"],
    overrides: ["GET", "/v1/policies/api/subjects"],
    override: ["PUT", "/v1/policies/api/subjects/acme", { max: 9 }],
    usage: ["GET", "/v1/policies/api/subjects/acme"],
    reset: ["POST", "/v1/policies/api/subjects/acme/reset"],
  } as const satisfies Record<string, readonly [string, string, object?]>;

  async function tokenWith(may: object): Promise<Headers> {
    await api.put("api", RULE);
    await api.put("web", RULE);
    const created = await api.send("POST", "/v1/tokens", { name: "t", may }, AS_OPERATOR);
    await api.ok("PUT", "/v1/access", { anyone: {} }, AS_OPERATOR);
    return { Authorization: `Bearer ${((await created.json()) as { token: string }).token}` };
  }

  it.for([
    [
      "allow only limit checks and opening a deduplication session, given the limit permission for the policy",
      { limit: ["api:"] },
      "check dryRun session otherSubject",
    ],
    [
      "allow only one subject's limit checks and opening a deduplication session, given the limit permission for that subject",
      { limit: ["api:acme:"] },
      "check dryRun session",
    ],
    [
      "allow only opening a deduplication session, and no check, given the limit permission for another policy",
      { limit: ["web:"] },
      "session",
    ],
    [
      "allow checks, refunds and increments but no policy access, given the count permission for the policy",
      { count: ["api:"] },
      "check dryRun session refund event rule increment otherSubject",
    ],
    [
      "allow checks, refunds and increments but no policy access, given the write permission for all keys",
      { write: [""] },
      "check dryRun session refund event rule increment otherSubject",
    ],
    [
      "allow managing a policy and its subjects but no checks, given the policies permission for it",
      { policies: ["api:"] },
      "putPolicy readPolicy overrides override usage reset",
    ],
    [
      "allow only managing one subject, given the policies permission for that subject",
      { policies: ["api:acme:"] },
      "override usage reset",
    ],
    [
      "allow managing subjects but not changing their policy, given the customers permission for it",
      { customers: ["api:"] },
      "readPolicy overrides override usage reset",
    ],
    [
      "allow no change of a policy, given the customers permission for it and the policies permission for another",
      { customers: ["api:"], policies: ["web:"] },
      "readPolicy overrides override usage reset",
    ],
    [
      "allow only managing one subject, given the customers permission for that subject",
      { customers: ["api:acme:"] },
      "override usage reset",
    ],
    [
      "allow nothing, given the customers permission for other subjects and policies",
      { customers: ["api:globex:", "web:"] },
      "",
    ],
    [
      "allow only reading a policy, its overrides and usage, given the read permission for it",
      { read: ["api:"] },
      "readPolicy overrides usage",
    ],
    [
      "allow plain increments but no checks, given the increment permission for the policy's prefix",
      { increment: ["api:"] },
      "increment",
    ],
  ] as const)("on the rate limit routes %s", async ([, may, expected]) => {
    const token = await tokenWith(may);
    const allowed: string[] = [];
    for (const [name, [method, path, body]] of Object.entries(REQUESTS)) {
      const response = await api.send(method, path, body, token);
      if (response.ok) allowed.push(name);
      else await expectRefusal(response, "NOT_ALLOWED");
    }
    expect(allowed.join(" ")).toBe(expected);
  });

  it("limit GET /v1/policies to the policies that the token may read", async () => {
    const token = await tokenWith({ read: ["web:"], limit: [""] });
    expect(await api.ok("GET", "/v1/policies", undefined, token)).toMatchObject({
      policies: [{ name: "web" }],
    });
  });

  it("keep a token that only checks limits from using another client's deduplication session, which gets SESSION_EXPIRED", async () => {
    const token = await tokenWith({ limit: [""] });
    const { session } = (await (await api.send("POST", "/v1/sessions", undefined, AS_OPERATOR)).json()) as {
      session: number;
    };
    const headers = { ...token, "Raftally-Session": `id=${session}, seq=9, first=9` };
    await expectRefusal(await api.send("POST", "/v1/limit", ACME, headers), "SESSION_EXPIRED");
  });
});

it("a limit check gets the same response whether its field order selects the fast body parser or the general one", async () => {
  const other = new LimitBench();
  const reply = async (bench: LimitBench, body: object): Promise<unknown> => {
    const { instance: _, ...fields } = (await (await bench.send("POST", "/v1/limit", body)).json()) as Record<
      string,
      unknown
    >;
    return fields;
  };
  for (const bench of [api, other]) await bench.put("api", { max: 1_000, window: "1m" });
  for (const policy of ["api", "none", ".api", "a".repeat(65)])
    for (const subject of ["", "a b", "a:b%", 'a"b', "a\\b", "größe", "\u007f", "x".repeat(600)])
      for (const cost of [undefined, 0, 7, -1, 1.5, 999_999_999_999_999])
        expect(await reply(api, { policy, subject, cost })).toEqual(
          await reply(other, { cost, subject, policy }),
        );
  for (const event of ["", "a b", 'a"b', "e".repeat(512), "e".repeat(513)])
    for (const hold of ["1ms", "30s", "5m", "5M", "0s", "99999h", "999999h", "forever"])
      expect(await reply(api, { policy: "api", subject: hold, event, hold })).toEqual(
        await reply(other, { hold, event, subject: hold, policy: "api" }),
      );
  other.service.telemetry.close();
});
