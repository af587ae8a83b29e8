/** Patches, new periods, and the results, warnings and audit lines of changes to policies and overrides. */

import { beforeEach, describe, expect, it, vi } from "vitest";
import { nodeId } from "../../../src/raft/index.ts";
import { expectRefusal, OPERATOR } from "../kits/kit.ts";
import { type Fields, START } from "../kits/limit-kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const MONTHLY = { max: 100, per: "month", lateEvents: "3d" };
const CALL = { policy: "tokens", subject: "acme" };
const ACME = "tokens/subjects/acme";
const SUBSCRIBED = { max: 500, anchor: "2030-01-10T11:59:00Z", newPeriod: true };
const AS_OPERATOR = { Authorization: `Bearer ${OPERATOR}` };

const url = (path: string): string => `/v1/policies/${path}`;
const codes = ({ warnings = [] }: Fields): unknown[] => (warnings as Fields[]).map(({ code }) => code);

let api: UsageBench;
let lines: Fields[];
beforeEach(async () => {
  lines = [];
  const own = lines;
  api = new UsageBench({ onOperated: (line) => void own.push(JSON.parse(JSON.stringify(line))) });
  await api.put("tokens", MONTHLY);
  lines.length = 0;
  return () => api.service.telemetry.close();
});

describe("PATCH of a policy or a per-subject override", () => {
  it("changes only the policy fields that it names, and removes those that it sets to null", async () => {
    const before = await api.get(url("tokens"));
    const fields = { max: 0, zone: "Asia/Tokyo", anchor: "2030-01-05", expires: "400d", enforce: false };
    const warnings = [{ code: "EXPIRES_CHANGED", detail: expect.any(String) }];
    expect(await api.patch("tokens", fields)).toEqual({ ...before, ...fields, changed: true, warnings });
    const removed = await api.patch("tokens", { zone: null, anchor: null, expires: null, enforce: null });
    expect(removed).toEqual({ ...before, max: 0, changed: true });
    expect(await api.patch("tokens", {})).toEqual({ ...before, max: 0, changed: false });
  });

  it.for<[string, string]>([
    ["short", "acme"],
    ["500-character", "x".repeat(500)],
  ])("creates, changes and deletes the override of a subject with a %s name", async ([, subject]) => {
    const path = `tokens/subjects/${subject}`;
    await api.patch(path, { anchor: "2030-01-05" });
    await api.patch(path, { max: 5 });
    expect(await api.get(url("tokens/subjects"))).toEqual({
      overrides: [{ subject, max: 5, anchor: "2030-01-05" }],
    });
    expect(await api.patch(path, { max: null, anchor: null })).toEqual({ subject, changed: true });
    expect(await api.get(url("tokens"))).toMatchObject({ overrides: 0 });
  });

  it.for<[string, string, object, string]>([
    ["names an unknown policy", "none", { max: 1 }, "POLICY_NOT_FOUND"],
    ["removes max", "tokens", { max: null }, "INVALID_BODY"],
    ["sets a negative max", "tokens", { max: -1 }, "INVALID_BODY"],
    ["starts a new period for a whole policy", "tokens", SUBSCRIBED, "INVALID_BODY"],
    ["removes the period", "tokens", { per: null }, "POLICY_CONFLICT"],
    ["changes the period from month to day", "tokens", { per: "day" }, "POLICY_CONFLICT"],
    ["sets a TTL of one day on a monthly policy", "tokens", { expires: "1d" }, "POLICY_CONFLICT"],
    ["sets a burst in a monthly quota", ACME, { burst: 5 }, "POLICY_CONFLICT"],
    ["names an unknown time zone", ACME, { zone: "Mars" }, "INVALID_BODY"],
    ["starts a new period without an anchor", ACME, { ...SUBSCRIBED, anchor: null }, "INVALID_BODY"],
    ["starts a new period at a future date", ACME, { ...SUBSCRIBED, anchor: "2030-01-11" }, "INVALID_BODY"],
  ])("is refused, even in a dry run, if it %s", async ([, path, body, code]) => {
    for (const query of ["?dryRun=true", ""])
      expect(await api.refusal("PATCH", url(path + query), body)).toBe(code);
    expect(lines).toEqual([]);
  });

  it("gets NOT_ALLOWED for the policy or another subject if the token's policies permission covers only one subject", async () => {
    const may = { policies: ["tokens:acme:"], write: [""], read: [""] };
    const created = await api.send("POST", "/v1/tokens", { name: "support", may }, AS_OPERATOR);
    const { token } = (await created.json()) as Fields;
    await api.ok("PUT", "/v1/access", { anyone: {} }, AS_OPERATOR);
    const headers = { Authorization: `Bearer ${token}` };
    for (const path of ["tokens", "tokens?dryRun=true", "tokens/subjects/globex"])
      await expectRefusal(await api.send("PATCH", url(path), { max: 1 }, headers), "NOT_ALLOWED");
    await api.patch(ACME, SUBSCRIBED, headers);
    expect(await api.changes("?limit=1", AS_OPERATOR)).toMatchObject([{ by: "support", newPeriod: true }]);
  });

  it.for<[string, object]>([
    ["tokens", { max: 500 }],
    [ACME, SUBSCRIBED],
  ])(
    "at /v1/policies/%s is redirected by a follower, but forwarded if it comes from a browser",
    async ([path, body]) => {
      const { service } = api;
      const leader = { id: nodeId("n2"), url: "http://127.0.0.1:4001" };
      service.about = { role: "follower", leader };
      vi.spyOn(service, "forward").mockImplementation(service.write.bind(service));
      vi.spyOn(service, "write").mockResolvedValue({ kind: "redirect", leader: leader.id, url: leader.url });
      expect((await api.send("PATCH", url(path), body)).headers.get("location")).toBe(leader.url + url(path));
      await expectRefusal(await api.send("PATCH", url(path), body, { Origin: "null" }), "FOREIGN_ORIGIN");
      const page = { Origin: "http://127.0.0.1:4000" };
      const preflight = await api.send("OPTIONS", url(path), undefined, {
        ...page,
        "Access-Control-Request-Method": "PATCH",
      });
      expect(preflight.headers.get("access-control-allow-methods")).toContain("PATCH");
      expect(await api.patch(path, body, page)).toMatchObject({ max: 500, changed: true });
    },
  );
});

it.for<[string, string, object?]>([
  ["PUT", "tokens", { max: 5, per: "month" }],
  ["PUT", "other", { ...MONTHLY, adopt: true }],
  ["PATCH", "tokens", { max: 5 }],
  ["DELETE", "tokens"],
  ["PUT", ACME, { max: 5 }],
  ["PATCH", ACME, SUBSCRIBED],
  ["DELETE", ACME],
])(
  "gives a dry run and a retry of %s /v1/policies/%s the same response as the real request",
  async ([method, path, body]) => {
    await api.put(ACME, { zone: "Asia/Tokyo" });
    const expected = await api.ok(method, url(`${path}?dryRun=true`), body);
    expect(expected).toMatchObject({ changed: true });
    const send = () => api.ok(method, url(path), body, { "Idempotency-Key": "k" });
    expect([await send(), await send()]).toEqual([expected, expected]);
    expect(lines.slice(1).map(({ replayed }) => replayed)).toEqual([undefined, true]);
  },
);

it("refuses a subject's 33rd change of billing anchor, even in a dry run", async () => {
  const anchored = (number: number) => ({ anchor: new Date(START + number * 1_000).toISOString() });
  for (let number = 1; number <= 32; number++) await api.put(ACME, anchored(number));
  for (const query of ["?dryRun=true", ""])
    expect(await api.refusal("PUT", url(ACME + query), anchored(33))).toBe("POLICY_CONFLICT");
  expect(await api.changes("?kind=override")).toHaveLength(32);
});

describe("a PUT", () => {
  const KEPT = { zone: "Asia/Tokyo", anchor: "2030-01-05", lateEvents: "3d", notifyAt: [80], notifyBelow: 2 };
  const RULE = { max: 7, per: "month" };
  const CALENDAR = { zone: "Europe/Berlin", anchor: "2030-01-07" };

  it("keeps a policy's calendar, closing and notices", async () => {
    await api.patch("tokens", KEPT);
    expect(codes(await api.put("tokens", RULE))).toEqual([]);
    expect(await api.get(url("tokens"))).toMatchObject({ ...KEPT, ...RULE });
  });

  it.for(Object.keys(KEPT))("removes only %s if that is null", async (name) => {
    const { [name]: _, ...rest } = await api.patch("tokens", { ...KEPT, ...RULE });
    expect(await api.put("tokens", { ...RULE, [name]: null })).toEqual(rest);
  });

  it("keeps an override's calendar unless it is null, and starts no period with a kept anchor", async () => {
    await api.put(ACME, { ...CALENDAR, enforce: false });
    const stored = { subject: "acme", max: 5, changed: true };
    expect(await api.put(ACME, { max: 5 })).toEqual({ ...stored, ...CALENDAR });
    expect(await api.refusal("PUT", url(ACME), { max: 5, newPeriod: true })).toBe("INVALID_BODY");
    expect(await api.put(ACME, { max: 5, anchor: null })).toEqual({ ...stored, zone: CALENDAR.zone });
  });

  it.for<[string, string, object]>([
    ["a policy", "tokens", RULE],
    ["a new policy", "other", RULE],
    ["an override", ACME, { max: 5 }],
    ["a long subject's override", ACME + "x".repeat(500), { max: 5 }],
  ])("replays its response even if a kept field has changed since, for %s", async ([, path, body]) => {
    if (path !== "other") await api.patch(path, CALENDAR);
    const send = (sent: object) => api.send("PUT", url(path), sent, { "Idempotency-Key": "k" });
    const first = await (await send(body)).json();
    await api.patch(path, { zone: "America/Lima" });
    expect(await (await send(body)).json()).toEqual(first);
    expect(await api.patch(path, { zone: "America/Lima" })).toMatchObject({ changed: false });
    await expectRefusal(await send({ ...body, zone: "Asia/Tokyo" }), "IDEMPOTENCY_KEY_REUSED");
  });

  it.for([{ window: "1m" }, { per: "day" }])(
    "of %j is refused for that, not for a kept field",
    async (rate) => {
      await api.put("plain", RULE);
      await api.patch("tokens", KEPT);
      const refuse = async (name: string) =>
        ((await (await api.send("PUT", url(name), { max: 1, ...rate })).json()) as Fields)["detail"];
      expect(await refuse("tokens")).toBe((await refuse("plain")) ?? expect.fail());
    },
  );
});

describe("an expires below lateEvents plus one period", () => {
  it.for<[string, string, object]>([
    ["PUT", "other", { ...MONTHLY, expires: "33d" }],
    ["PUT", "tokens", { max: 1, per: "month", expires: "33d" }],
    ["PATCH", "tokens", { expires: "33d" }],
    ["PATCH", "tokens", { lateEvents: "4d" }],
  ])("is refused in a %s of %s with %j, even in a dry run", async ([method, path, body]) => {
    await api.patch("tokens", { expires: "34d" });
    for (const query of ["?dryRun=true", ""])
      expect(await api.refusal(method, url(path + query), body)).toBe("INVALID_BODY");
  });

  it("passes without lateEvents, or if the policy already has both values", async () => {
    expect(codes(await api.put("other", { max: 1, per: "month", expires: "7d" }))).toEqual([]);
    await api.storeShortExpiry(7);
    expect(await api.put("tokens", { ...MONTHLY, max: 5, expires: "7d" })).toMatchObject({ max: 5 });
    expect(await api.patch("tokens", { max: 6 })).toMatchObject({ max: 6, expires: "7d" });
    for (const patch of [{ expires: "8d" }, { lateEvents: "2d" }])
      expect(await api.refusal("PATCH", url("tokens"), patch)).toBe("INVALID_BODY");
  });
});

it("a PUT of a policy gets FIELD_DROPPED warnings if it omits a stored maxOverage, expires or blockFor", async () => {
  const [quota, window] = [
    { max: 1, per: "month" },
    { max: 1, window: "1m" },
  ];
  await api.put("credit", { ...quota, maxOverage: 5, expires: "7d" });
  expect(codes(await api.put("credit", quota))).toEqual(["FIELD_DROPPED", "FIELD_DROPPED"]);
  await api.put("login", { ...window, blockFor: "15m" });
  expect(codes(await api.put("login", window))).toEqual(["FIELD_DROPPED"]);
});

describe("a per-subject override that starts a new billing period (newPeriod)", () => {
  it.for(["PUT", "PATCH"])(
    "sent by %s ends the running period, which keeps its old limit, and a repeat of the request changes nothing and gets a warning",
    async (method) => {
      await api.record("a", 100);
      await api.ok(method, url(ACME), SUBSCRIBED);
      api.service.time += 1_000;
      await api.record("b", 7);
      await api.patch(ACME, { max: 900 });
      for (const anchor of [SUBSCRIBED.anchor, "2030-01-02"])
        expect(await api.ok(method, url(ACME), { ...SUBSCRIBED, anchor })).toMatchObject({
          max: 900,
          changed: false,
          warnings: [{ code: "NEW_PERIOD_IGNORED", detail: expect.any(String) }],
        });
      await api.passTo("2030-03-01T00:00:00Z");
      const cut = "2030-01-10T12:00:00.001Z";
      expect(await api.usage("&closedFrom=2030-01-01T00:00:00Z")).toMatchObject([
        { used: 100, limit: 100, end: cut },
        { used: 7, limit: 900, start: cut, end: "2030-02-10T11:59:00.000Z" },
      ]);
    },
  );

  it("allows checks again for a subject whose counter was incremented past its limit, and does not itself count as a check in the metrics", async () => {
    await api.limit({ ...CALL, cost: 101 });
    await api.increment("tokens:acme:2030-01", { by: 700 });
    const readMetrics = async () =>
      (await (await api.send("GET", "/metrics")).text()).match(/.*policy="tokens".*/g) ?? expect.fail();
    const before = await readMetrics();
    await api.patch(ACME, SUBSCRIBED);
    expect(await readMetrics()).toEqual(before);
    api.service.time += 1_000;
    expect(await api.limit(CALL)).toMatchObject({ allowed: true, used: 1 });
  });

  it("creates no counter, and succeeds even if a Redis string occupies the key of the running period's counter", async () => {
    await api.ok("POST", "/v1/small-values", { values: [{ key: "tokens:acme:2030-01", value: "text" }] });
    for (const path of [ACME, "tokens/subjects/globex"])
      expect(await api.patch(path, SUBSCRIBED)).toMatchObject({ changed: true });
    expect(await api.counters()).toEqual({});
  });
});

it("the audit log records a policy change, a usage reset and a counter that a string overwrites, each with the caller's name", async () => {
  await api.put("tokens", MONTHLY);
  await api.patch("tokens", { max: 5 }, AS_OPERATOR);
  await api.limit(CALL);
  await api.ok("POST", url(`${ACME}/reset`), undefined, AS_OPERATOR);
  await api.ok("POST", "/v1/counters/visits/increment");
  for (const value of ["first", "second"]) {
    const values = ["new", "visits", "tokens:acme:2030-01"].map((key) => ({ key, value }));
    await api.ok("POST", "/v1/small-values", { values }, AS_OPERATOR);
  }
  const by = "operator";
  expect(lines).toMatchObject([
    { by, request: `PATCH ${url("tokens")}` },
    { by, request: `POST ${url(ACME)}/reset` },
    { by, counters: [{ replace: "visits" }] },
  ]);
});
