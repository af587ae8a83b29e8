import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { expectRefusal } from "../kits/kit.ts";
import { type Fields, LimitBench } from "../kits/limit-kit.ts";

let api: LimitBench;
beforeEach(() => {
  api = new LimitBench();
});
afterEach(() => api.service.telemetry.close());

const ACME = { policy: "api", subject: "acme" };
const MINUTE = { max: 100, window: "1m" };
const PATH = "/v1/policies/api";

describe("a policy", () => {
  it("is read back as it was written", async () => {
    const body = { max: 5, per: "month", zone: "Europe/Berlin", anchor: "2030-01-31", expires: "400d" };
    const policy = {
      name: "api",
      ...body,
      algorithm: "fixed",
      enforce: true,
      subjectMode: "text",
      overrides: 0,
    };
    expect(await api.put("api", body)).toEqual({ ...policy, changed: true });
    expect(await api.put("api", body)).toEqual({ ...policy, changed: false });
    expect(await api.ok("GET", PATH)).toEqual(policy);
    expect(await api.ok("GET", "/v1/policies")).toEqual({ policies: [policy] });
  });

  it("with max 2^63 - 1 is read back with that exact value", async () => {
    const init = { method: "PUT", headers: { "Content-Type": "application/json" } };
    await api.bench.api.request(PATH, { ...init, body: '{"max":9223372036854775807,"window":"90m"}' });
    expect(await (await api.send("GET", PATH)).text()).toContain(
      '"max":9223372036854775807,"algorithm":"fixed","window":"1h30m"',
    );
  });

  it.for<[string, object]>([
    ["neither a window nor a period", { max: 1 }],
    ["both a window and a period", { ...MINUTE, per: "day" }],
    ["a time zone on a fixed window", { ...MINUTE, zone: "UTC" }],
    ["a billing anchor on a daily period", { max: 1, per: "day", anchor: "2030-01-01" }],
  ])(
    "is refused with INVALID_BODY if it has %s",
    async ([, body]) => void (await expectRefusal(await api.send("PUT", PATH, body), "INVALID_BODY")),
  );

  it.for([
    { ...MINUTE, window: "2m" },
    { ...MINUTE, algorithm: "sliding" },
    { max: 100, per: "minute" },
  ])(
    "with a fixed 1m window gets POLICY_CONFLICT if a PUT changes its window or algorithm to %j",
    async (body) => {
      await api.put("api", MINUTE);
      for (const path of [PATH, `${PATH}?dryRun=true`])
        await expectRefusal(await api.send("PUT", path, body), "POLICY_CONFLICT");
    },
  );

  it("is not created by a PUT with dryRun=true, which still reports changed: true", async () => {
    expect(await api.put("api?dryRun=true", MINUTE)).toMatchObject({ changed: true });
    await expectRefusal(await api.send("GET", PATH), "POLICY_NOT_FOUND");
  });

  it("leaves its counters when it is deleted, and can be re-created over them only with adopt: true", async () => {
    await api.put("api", MINUTE);
    await api.put("api/subjects/acme", { max: 500 });
    await api.limit({ ...ACME, cost: 7 });
    expect(await api.ok("DELETE", PATH)).toEqual({ changed: true });
    expect(await api.ok("DELETE", PATH)).toEqual({ changed: false });
    await expectRefusal(await api.send("POST", "/v1/limit", ACME), "POLICY_NOT_FOUND");
    await expectRefusal(await api.send("PUT", PATH, MINUTE), "POLICY_CONFLICT");
    await api.put("api", { ...MINUTE, adopt: true });
    expect(await api.limit(ACME)).toMatchObject({ limit: 100, used: 8 });
    expect(await api.ok("GET", `${PATH}/subjects`)).toEqual({ overrides: [] });
  });
});

describe("per-subject overrides of a policy", () => {
  beforeEach(async () => void (await api.put("api", MINUTE)));

  it("are listed in pages, with their subjects as they were sent", async () => {
    const subjects = ["a:b", "a%3Ab", "x/y", "\n", "ü".repeat(300)];
    for (const subject of subjects) await api.put(`api/subjects/${encodeURIComponent(subject)}`, { max: 1 });
    const listed: unknown[] = [];
    for (let query: string | undefined = ""; query !== undefined;) {
      const page = await api.ok("GET", `${PATH}/subjects?limit=2${query}`);
      listed.push(...(page["overrides"] as Fields[]).map(({ subject }) => subject));
      query = page["next"] === undefined ? undefined : `&cursor=${page["next"]}`;
    }
    expect(listed.toSorted()).toEqual(subjects.toSorted());
    expect(await api.ok("GET", PATH)).toMatchObject({ overrides: 5 });
    for (const subject of subjects) expect(await api.limit({ ...ACME, subject })).toMatchObject({ limit: 1 });
  });

  it("refuse every check of a subject with max: 0, and allow its checks over the limit with enforce: false", async () => {
    await api.put("api/subjects/acme", { max: 0 });
    expect(await api.limit(ACME)).toMatchObject({ allowed: false, retryAfterMs: null });
    await api.put("api/subjects/acme", { max: 0, enforce: false });
    expect(await api.limit(ACME)).toMatchObject({ allowed: true, exceeded: true });
  });

  it.for([{ burst: 5 }, { zone: "UTC" }, { anchor: "2030-01-05" }])(
    "get POLICY_CONFLICT for a field that their fixed-window policy does not support: %j",
    async (body) => {
      await expectRefusal(await api.send("PUT", `${PATH}/subjects/acme`, body), "POLICY_CONFLICT");
    },
  );
});

describe.for(["api", "api/subjects/acme"])(
  "a change of billing anchor or time zone through PUT /v1/policies/%s",
  (path) => {
    const MONTHLY = { max: 10, per: "month" };
    const DAILY = { max: 10, per: "day" };
    const change = (rule: object, calendar: object) =>
      api.put(path, path === "api" ? { ...rule, ...calendar } : calendar);

    it("moves the reset time at once for a subject that has no usage in the running period", async () => {
      await api.put("api", MONTHLY);
      await api.limit({ ...ACME, subject: "other" });
      await change(MONTHLY, { anchor: "2029-06-15" });
      expect(await api.limit(ACME)).toMatchObject({
        key: "api:acme:2029-12@15T000000",
        resetAt: "2030-01-15T00:00:00.000Z",
      });
    });

    it("takes effect for a subject with usage only when its running period ends, and a short period then leads up to the new billing day", async () => {
      await api.put("api", MONTHLY);
      await api.limit({ ...ACME, cost: 10 });
      await change(MONTHLY, { anchor: "2029-06-15" });
      api.goTo("2030-01-20T00:00:00Z");
      expect(await api.limit(ACME)).toMatchObject({ allowed: false, resetAt: "2030-02-01T00:00:00.000Z" });
      api.goTo("2030-02-01T00:00:00Z");
      expect(await api.limit(ACME)).toMatchObject({ used: 1, resetAt: "2030-02-15T00:00:00.000Z" });
      const keyAt = async (at: string) => (await api.limit({ ...ACME, cost: 0, at }))["key"];
      expect(await keyAt("2029-06-14T00:00:00Z")).toBe("api:acme:2029-06");
      expect(await keyAt("2029-12-20T00:00:00Z")).toBe("api:acme:2029-12@15T000000");
      expect(await keyAt("2030-01-31T23:59:59Z")).toBe("api:acme:2030-01");
      expect(await keyAt("2030-02-01T00:00:00Z")).toBe("api:acme:2030-01@15T000000");
    });

    it("counts a call that is backdated to before the change in the new billing period, if its timestamp lies in that period", async () => {
      await api.put("api", MONTHLY);
      await change(MONTHLY, { anchor: "2029-06-15" });
      await api.limit({ ...ACME, cost: 10 });
      expect(await api.limit({ ...ACME, at: "2030-01-02T00:00:00Z" })).toMatchObject({
        allowed: false,
        key: "api:acme:2029-12@15T000000",
      });
      expect(await api.limit(ACME)).toMatchObject({ allowed: false, resetAt: "2030-01-15T00:00:00.000Z" });
    });

    it("leaves a subject that has used up its quota refused until the original reset time, even after four changes", async () => {
      await api.put("api", MONTHLY);
      await api.limit({ ...ACME, cost: 10 });
      for (const calendar of [
        { anchor: "2030-01-11" },
        { zone: "Asia/Tokyo" },
        {},
        { anchor: "2030-01-12" },
      ]) {
        await change(MONTHLY, calendar);
        api.service.time += 86_400_000;
        expect(await api.limit(ACME)).toMatchObject({
          allowed: false,
          used: 10,
          resetAt: "2030-02-01T00:00:00.000Z",
        });
      }
    });

    it("makes a daily limit reset at the new zone's midnight, and its counter key still ends in just the date", async () => {
      await api.put("api", DAILY);
      await change(DAILY, { zone: "Europe/Berlin" });
      const expected = { key: "api:acme:2030-01-10", resetAt: "2030-01-10T23:00:00.000Z" };
      expect(await api.limit(ACME)).toMatchObject({ ...expected, used: 1 });
      expect(await api.limit(ACME)).toMatchObject({ ...expected, used: 2 });
      api.goTo("2030-01-10T23:00:00Z");
      expect(await api.limit(ACME)).toMatchObject({ key: "api:acme:2030-01-11", used: 1 });
    });

    it("counts the hours between the old and the new zone's midnight under the key DATE~2, if the subject already has a counter for DATE", async () => {
      await api.put("api", DAILY);
      await api.limit({ ...ACME, cost: 10 });
      await change(DAILY, { zone: "America/New_York" });
      expect(await api.limit(ACME)).toMatchObject({ allowed: false, resetAt: "2030-01-11T00:00:00.000Z" });
      api.goTo("2030-01-11T00:00:00Z");
      expect(await api.limit(ACME)).toMatchObject({ used: 1, resetAt: "2030-01-11T05:00:00.000Z" });
      api.goTo("2030-01-11T05:00:00Z");
      await api.limit(ACME);
      expect(await api.counters()).toEqual({
        "api:acme:2030-01-10": 10,
        "api:acme:2030-01-10~2": 1,
        "api:acme:2030-01-11": 1,
      });
    });
  },
);

it("a subject's used-up quota still resets at the same time after the override that set its billing anchor is deleted", async () => {
  await api.put("api", { max: 10, per: "month" });
  await api.put("api/subjects/acme", { anchor: "2029-06-05T09:30:00+02:00", zone: "Europe/Berlin" });
  await api.limit({ ...ACME, cost: 10 });
  await api.ok("DELETE", `${PATH}/subjects/acme`);
  expect(await api.limit(ACME)).toMatchObject({ allowed: false, resetAt: "2030-02-05T08:30:00.000Z" });
  expect(await api.ok("GET", `${PATH}/subjects`)).toEqual({ overrides: [] });
});
