/** The periods that sign-ups and trials get, and requests that repeat a plan. */

import { beforeEach, describe, expect, it } from "vitest";
import { NEWEST_VERSION } from "../../../src/base/index.ts";
import type { Headers } from "../kits/kit.ts";
import type { Fields } from "../kits/limit-kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

/** Such as "01-10T10:00", in 2030. */
const at = (time: string): string => `2030-${time}:00.000Z`;
const PATH = "/v1/subjects/acme";
const START = at("02-05T10:00");
const END = at("03-07T10:00");

let api: UsageBench;
const assign = (body: object, headers: Headers = {}): Promise<Fields> => api.ok("PATCH", PATH, body, headers);
const check = (cost: number, policy = "tokens"): Promise<Fields> =>
  api.limit({ policy, subject: "acme", cost });
const periods = async () =>
  (await api.usage(`&since=${at("01-01T00:00")}`)).map(({ start, end, used }) => [start, end, used]);

beforeEach(async () => {
  api = new UsageBench();
  await api.put("tokens", { max: 5, per: "month", lateEvents: "3d" });
  await api.put("weekly", { max: 5, per: "week" });
  for (const [name, max] of Object.entries({ small: 100, pro: 1_000 }))
    await api.ok("PUT", `/v1/plans/${name}`, { limits: { tokens: { max }, weekly: { max } } });
  await api.passTo(START);
  return () => api.service.telemetry.close();
});

describe("a plan with an anchor", () => {
  const SIGN_UP = { plan: "pro", anchor: START };
  const [KEPT, STARTED] = [{ used: 5 }, { used: 0, remaining: 1_000 }];

  it.for([
    ["starts a period", SIGN_UP, STARTED],
    ["starts a period with asOf", { ...SIGN_UP, asOf: START }, STARTED],
    ["keeps the period with newPeriod false", { ...SIGN_UP, newPeriod: false }, KEPT],
    ["keeps the period if the anchor is in the future", { ...SIGN_UP, anchor: at("02-06T10:00") }, KEPT],
    ["keeps the period if the anchor is on its boundary", { ...SIGN_UP, anchor: "2030-01-01" }, KEPT],
  ] as const)("that follows usage %s", async ([, body, expected]) => {
    await check(5);
    await api.passTo(at("02-05T10:01"));
    await assign(body);
    await api.passTo(at("02-05T10:02"));
    expect(await check(0)).toMatchObject(expected);
  });

  it("keeps the period if the request has only the anchor", async () => {
    await assign({ plan: "pro" });
    await check(5);
    await api.passTo(at("02-05T10:01"));
    await assign({ anchor: START });
    await api.passTo(at("02-05T10:02"));
    expect(await check(0)).toMatchObject(KEPT);
  });

  it("upgrades, and keeps the usage, if it repeats the anchor", async () => {
    await assign({ plan: "small", anchor: START });
    await api.passTo(at("02-10T00:00"));
    await check(70);
    expect(await assign(SIGN_UP)).toEqual({ subject: "acme", ...SIGN_UP, changed: true });
    expect(await check(0)).toMatchObject({ used: 70, remaining: 930 });
  });

  it.for([
    ["starts a period if that equals from", { anchor: END }, true],
    [
      "starts a period if that date begins at from in the zone",
      { anchor: "2030-03-07", from: at("03-06T23:00") },
      true,
    ],
    ["starts none with newPeriod false", { anchor: END, newPeriod: false }, undefined],
    ["starts none if that differs from from", { anchor: at("03-01T00:00") }, undefined],
  ] as const)("in next %s", async ([, fields, expected]) => {
    const { next } = await assign({
      plan: "small",
      zone: "Europe/Berlin",
      next: { plan: "pro", from: END, ...fields },
    });
    expect((next as Fields)["newPeriod"]).toBe(expected);
  });

  it("starts no period before cluster version 11, and its retry after the upgrade gets the same response", async () => {
    const body = { ...SIGN_UP, next: { plan: "small", from: END, anchor: END } };
    const headers = { "Idempotency-Key": "sign-up-of-acme-2030" };
    api.service.logVersion = 10;
    await check(5);
    await api.passTo(at("02-05T10:01"));
    const first = await assign(body, headers);
    expect(first["next"]).toEqual(body.next);
    api.service.logVersion = NEWEST_VERSION;
    expect(await assign(body, headers)).toEqual(first);
    // This request has the operation that a node of 1.1.0 makes of `body`.
    const plain = { ...body, newPeriod: false, next: { ...body.next, newPeriod: false } };
    expect(await assign(plain, headers)).toEqual(first);
    await api.passTo(at("02-05T10:02"));
    expect(await check(0)).toMatchObject(KEPT);
  });
});

describe("a sign-up whose anchor is the time of its delivery", () => {
  const KEPT = { anchor: START, changed: false, warnings: [{ code: "ANCHOR_KEPT" }] };
  async function deliver(time: string, fields: object = {}, path = PATH): Promise<Fields> {
    await api.passTo(at(time));
    return await api.ok("PATCH", path, { plan: "pro", anchor: at(time), ...fields });
  }
  async function remaining(): Promise<unknown> {
    await api.passTo(new Date(api.service.time + 1_000).toISOString());
    return (await check(0))["remaining"];
  }

  it.for([{}, { asOf: at("02-05T09:59") }])(
    "gives one allowance in three deliveries with %j",
    async (fields) => {
      await deliver("02-05T10:00", fields);
      for (const time of ["02-05T11:00", "02-08T09:59"]) {
        await check(400);
        await check(400, "weekly");
        expect(await deliver(time, fields, `${PATH}?dryRun=true`)).toMatchObject(KEPT);
        expect(await deliver(time, fields)).toMatchObject(KEPT);
      }
      expect(await remaining()).toBe(200);
      expect(await check(0, "weekly")).toMatchObject({ remaining: 200 });
      expect(await periods()).toEqual([[START, at("03-05T10:00"), 800]]);
    },
  );

  it("keeps one of two anchors that arrive at once", async () => {
    await api.passTo(at("02-05T10:01"));
    const responses = await Promise.all(
      [START, at("02-05T10:01")].map((anchor) => assign({ plan: "pro", anchor })),
    );
    expect(responses.map(({ anchor }) => anchor)).toEqual([START, START]);
  });

  it("does not cover the overage of the period before the first anchor", async () => {
    await api.passTo(at("02-05T10:05"));
    await api.record("free", 25, { at: at("02-05T10:02") });
    for (const time of ["02-05T10:05", "02-05T11:00"]) await deliver(time, { asOf: START });
    expect(await api.usage(`&since=${at("01-01T00:00")}`)).toMatchObject([{ overage: 20 }]);
  });

  it.for([
    ["three days later", "02-08T10:00", {}, 1_000],
    ["with newPeriod", "02-06T10:00", { newPeriod: true }, 1_000],
    ["with that anchor as asOf", "02-06T10:00", { asOf: at("02-06T10:00") }, 1_000],
    ["with another plan", "02-06T10:00", { plan: "small" }, 100],
    ["with newPeriod false", "02-06T10:00", { newPeriod: false }, 600],
  ] as const)("moves the anchor if it is sent %s", async ([, time, fields, expected]) => {
    await deliver("02-05T10:00");
    await check(400);
    const { anchor, warnings } = await deliver(time, fields);
    expect([anchor, warnings, await remaining()]).toEqual([at(time), undefined, expected]);
  });

  it("moves the anchor before cluster version 12", async () => {
    api.service.logVersion = 11;
    await deliver("02-05T10:00");
    expect(await deliver("02-05T11:00")).toMatchObject({ anchor: at("02-05T11:00") });
  });

  it("is recognized if the anchors are dates", async () => {
    await deliver("02-05T10:00", { anchor: "2030-02-05" });
    expect(await deliver("02-06T01:00", { anchor: "2030-02-06" })).toMatchObject({
      ...KEPT,
      anchor: "2030-02-05",
    });
  });

  describe("with a trial in next", () => {
    const until = (from: string) => ({ plan: "small", next: { plan: "pro", from, anchor: from } });
    const LATER_END = at("03-08T10:00");

    it("keeps the anchor and the usage, and stores the later end", async () => {
      await deliver("02-05T10:00", until(at("02-19T10:00")));
      await check(100);
      const repeat = await deliver("02-06T10:00", until(at("02-20T10:00")));
      expect(repeat).toMatchObject({ ...KEPT, changed: true, next: { from: at("02-20T10:00") } });
      await api.passTo(at("02-20T09:00"));
      expect(await remaining()).toBe(0);
      await api.passTo(at("02-20T10:00"));
      expect(await remaining()).toBe(1_000);
    });

    it("keeps the first end before cluster version 13", async () => {
      api.service.logVersion = 12;
      await deliver("02-05T10:00", until(END));
      expect(await deliver("02-06T10:00", until(LATER_END))).toMatchObject({ ...KEPT, next: { from: END } });
    });
  });

  it("schedules a cancellation if no change is scheduled", async () => {
    const next = { plan: null, from: END };
    await deliver("02-05T10:00");
    expect(await deliver("02-06T10:00", { next })).toMatchObject({ ...KEPT, next, changed: true });
  });

  it("schedules a cancellation whose asOf precedes the delivery of the sign-up", async () => {
    const next = { plan: null, from: END };
    for (const time of ["02-05T10:00", "02-05T10:30"]) await deliver(time, { asOf: at("02-05T09:00") });
    const cancelled = await deliver("02-05T11:00", { next, asOf: at("02-05T09:30") });
    expect(cancelled).toMatchObject({ ...KEPT, next, changed: true });
  });

  it("does not undo a cancellation with a later asOf", async () => {
    const signUp = { next: null, asOf: at("02-05T09:59") };
    const next = { plan: null, from: END };
    await deliver("02-05T10:00", signUp);
    await check(400);
    await api.passTo(at("02-05T12:00"));
    await assign({ next, asOf: at("02-05T12:00") });
    expect(await deliver("02-06T10:00", signUp)).toMatchObject({ anchor: START, next, changed: false });
    expect(await remaining()).toBe(600);
  });

  it.for([
    ["alone", {}],
    ["with the plan and an anchor", { plan: "pro", anchor: at("02-05T12:00") }],
  ] as const)("takes back a cancellation that was sent %s, and keeps the period", async ([, fields]) => {
    await deliver("02-05T10:00");
    await check(400);
    await api.passTo(at("02-05T12:00"));
    await assign({ ...fields, next: { plan: null, from: END } });
    await assign({ zone: "UTC" });
    const resumed = await deliver("02-06T10:00", { next: null });
    expect(resumed).toMatchObject({ ...KEPT, changed: true });
    expect([resumed["next"], await remaining()]).toEqual([undefined, 600]);
  });

  describe("after a trial of the same plan is used up", () => {
    const TRIAL = { next: { plan: null, from: at("02-19T10:00") } };
    const PAID_AT = at("02-06T10:00");
    async function useUpTrial(fields: object = {}): Promise<void> {
      await deliver("02-05T10:00", { ...TRIAL, ...fields });
      await check(1_000);
    }

    it.for([
      ["removes next", { next: null }],
      ["removes next by its asOf", { asOf: at("02-06T09:59") }],
      ["changes the plan of next", { next: { plan: "small", from: END } }],
    ] as const)("starts one paid month in two deliveries if it %s", async ([, fields]) => {
      await useUpTrial();
      expect(await deliver("02-06T10:00", fields)).not.toHaveProperty("warnings");
      await api.passTo(at("02-06T10:30"));
      await api.record("paid", 300);
      expect(await deliver("02-06T11:00", fields)).toMatchObject({ ...KEPT, anchor: PAID_AT });
      expect(await remaining()).toBe(700);
      const rows = await api.usage(`&since=${at("01-01T00:00")}`);
      expect(rows).toMatchObject([
        { used: 1_000, overage: 0 },
        { used: 300, overage: 0 },
      ]);
    });

    it.for([
      ["removes next", null],
      ["changes the plan of next", { plan: "small", from: END }],
    ] as const)("keeps the paid month if both arrive again, and the payment %s", async ([, next]) => {
      await useUpTrial();
      await deliver("02-06T10:00", { next });
      await api.passTo(at("02-06T10:30"));
      await api.record("paid", 1_200);
      for (const day of ["02-07", "02-08"]) {
        for (const time of ["11:00", "11:01"])
          expect(await deliver(`${day}T${time}`, TRIAL)).toMatchObject({ anchor: PAID_AT, ...TRIAL });
        const paid = await deliver(`${day}T12:00`, { next });
        expect([paid["anchor"], paid["next"] ?? null]).toEqual([PAID_AT, next]);
      }
      expect(await remaining()).toBe(0);
      expect(await api.usage(`&since=${at("01-01T00:00")}`)).toMatchObject([
        { used: 1_000, overage: 0 },
        { end: at("03-06T10:00"), used: 1_200, overage: 200 },
      ]);
    });

    it.for([
      ["arrived twice", [{}, { anchor: at("02-05T11:00") }]],
      ["has the anchor of an earlier plan", [{ plan: "small", next: null }, {}]],
      ["has moved an old anchor of its plan", [{ anchor: at("01-20T10:00"), next: null }, {}]],
    ] as const)("starts the paid month if the trial %s", async ([, requests]) => {
      await api.passTo(at("02-05T11:00"));
      for (const fields of requests) await assign({ plan: "pro", anchor: START, ...TRIAL, ...fields });
      await check(1_000);
      expect(await deliver("02-06T10:00", { next: null })).toMatchObject({ anchor: PAID_AT });
      expect(await remaining()).toBe(1_000);
    });

    it.for([
      ["with the sign-up", TRIAL],
      ["after the sign-up", { next: null }],
    ] as const)(
      "starts the paid month if its end was stored %s before cluster version 13",
      async ([, fields]) => {
        api.service.logVersion = 12;
        await useUpTrial(fields);
        await assign(TRIAL);
        api.service.logVersion = NEWEST_VERSION;
        expect(await deliver("02-06T10:00", { next: null })).toMatchObject({ anchor: PAID_AT });
        expect(await remaining()).toBe(1_000);
      },
    );

    it("stays a trial if a sign-up with an earlier asOf arrives", async () => {
      await useUpTrial({ asOf: at("02-05T09:59") });
      const outdated = await deliver("02-06T10:00", { next: null, asOf: at("02-05T09:00") });
      expect(outdated).toMatchObject({ anchor: START, ...TRIAL, changed: false });
      expect(await remaining()).toBe(0);
    });

    it("is refused if it has neither next nor asOf", async () => {
      await useUpTrial();
      await api.passTo(PAID_AT);
      expect(await api.refusal("PATCH", PATH, { plan: "pro", anchor: PAID_AT })).toBe("PLAN_CONFLICT");
    });

    it("stays paid if the trial's request arrives again with its earlier asOf", async () => {
      const trial = { ...TRIAL, asOf: at("02-05T09:59") };
      await useUpTrial(trial);
      await deliver("02-06T10:00", { next: null, asOf: at("02-06T09:59") });
      expect(await deliver("02-06T11:00", trial)).toEqual({
        subject: "acme",
        plan: "pro",
        anchor: PAID_AT,
        changed: false,
        warnings: ["ANCHOR_KEPT", "OUTDATED_CHANGE"].map((code) => expect.objectContaining({ code })),
      });
    });

    it("counts as a repeat before cluster version 13", async () => {
      api.service.logVersion = 12;
      await useUpTrial();
      expect(await deliver("02-06T10:00", { next: null })).toMatchObject({ ...KEPT, changed: true });
      expect(await remaining()).toBe(0);
    });
  });

  it.for([
    ["keeps its usage", {}, 600],
    ["gets a new allowance with newPeriod", { newPeriod: true }, 1_000],
  ] as const)(
    "of a two-day pass, bought again at hour 47, lasts two more days and %s",
    async ([, fields, left]) => {
      await deliver("02-05T10:00", { next: { plan: null, from: at("02-07T10:00") } });
      await check(400);
      await deliver("02-07T09:00", { next: { plan: null, from: at("02-09T09:00") }, ...fields });
      await api.passTo(at("02-09T08:59"));
      expect(await remaining()).toBe(left);
      await api.passTo(at("02-09T09:00"));
      expect(await api.get(PATH)).not.toHaveProperty("plan");
    },
  );
});

describe("while a change is scheduled", () => {
  const next = { plan: null, from: END };
  beforeEach(() => assign({ plan: "pro", next }).then(() => undefined));

  it("repeating the plan is refused, even in a dry run", async () => {
    for (const path of [PATH, `${PATH}?dryRun=true`])
      expect(await api.refusal("PATCH", path, { plan: "pro" })).toBe("PLAN_CONFLICT");
    expect(await api.get(PATH)).toMatchObject({ plan: "pro", next });
  });

  it.for([{ plan: "small" }, { plan: null }, { plan: "pro", next: null }, { plan: "pro", asOf: START }])(
    "%j cancels the change",
    async (body) => expect(await assign(body)).not.toHaveProperty("next"),
  );

  it("repeating the plan cancels the change before cluster version 11", async () => {
    api.service.logVersion = 10;
    expect(await assign({ plan: "pro" })).not.toHaveProperty("next");
  });

  it("repeating the plan succeeds once the change is due", async () => {
    await api.passTo(END);
    expect(await assign({ plan: "pro" })).toMatchObject({ plan: "pro", changed: true });
  });
});

describe("a trial from 5 February", () => {
  const trial = (end: string, anchor = end) => ({
    plan: "small",
    anchor: START,
    asOf: START,
    next: { plan: "pro", from: end, anchor, newPeriod: true },
  });
  const start = async (body: object): Promise<void> => {
    await assign(body);
    await check(100);
  };
  const remainingAt = async (time: string, policy?: string): Promise<unknown> => {
    await api.passTo(at(time));
    return (await check(0, policy))["remaining"];
  };

  it("of 30 days has one allowance and one usage row, despite a repeated webhook and a late event", async () => {
    await start(trial(END));
    expect(await remainingAt("03-06T00:00")).toBe(0);
    await assign(trial(END));
    expect(await check(0)).toMatchObject({ remaining: 0 });
    expect(await remainingAt("03-09T00:00")).toBe(1_000);
    await api.record("late", 7, { at: at("03-06T12:00") });
    expect(await periods()).toEqual([[START, END, 107]]);
  });

  it.for([
    ["03-08T11:00", 0],
    ["03-08T11:01", 100],
  ] as const)("until %s has %i left on 6 March", async ([end, expected]) => {
    await start(trial(at(end)));
    expect(await remainingAt("03-06T00:00")).toBe(expected);
  });

  it("renews its weekly quota", async () => {
    await start(trial(END));
    await check(100, "weekly");
    expect(await remainingAt("02-13T00:00", "weekly")).toBe(100);
  });

  it("renews on 5 March before cluster version 11", async () => {
    api.service.logVersion = 10;
    await start(trial(END));
    expect(await remainingAt("03-06T00:00")).toBe(100);
  });

  it("renews on 5 March if the scheduled change keeps the anchor", async () => {
    await assign({ plan: "small", anchor: START, asOf: START });
    await start({ next: trial(END, START).next });
    expect(await remainingAt("03-06T00:00")).toBe(100);
  });

  it("renews on 5 March if its period was stored before the schedule", async () => {
    await start({ plan: "small", anchor: START, asOf: START });
    await assign(trial(END));
    expect(await remainingAt("03-06T00:00")).toBe(100);
  });

  it("still ends on 7 March if the schedule is dropped, and the next period has a whole allowance", async () => {
    await start(trial(END));
    await assign({ next: null });
    expect([await remainingAt("03-06T00:00"), await remainingAt("03-08T00:00")]).toEqual([0, 100]);
  });

  it("ends at an early conversion", async () => {
    await start(trial(END));
    const anchor = at("03-06T00:00");
    await api.passTo(anchor);
    await assign({ plan: "pro", anchor, asOf: anchor });
    expect(await check(1)).toMatchObject({ remaining: 999 });
    expect(await periods()).toEqual([
      [START, anchor, 100],
      [anchor, at("04-06T00:00"), 1],
    ]);
  });

  it("does not stretch the month before it for a late event", async () => {
    await assign(trial(at("03-03T10:00")));
    await api.record("late", 3, { at: at("02-05T09:00") });
    expect(await periods()).toEqual([[at("02-01T00:00"), START, 3]]);
  });
});
