import { expect, it } from "vitest";
import { CreditBench } from "../kits/credit-kit.ts";
import type { Headers } from "../kits/kit.ts";
import type { Fields } from "../kits/limit-kit.ts";

/** Makes one notice for each letter, a second apart. */
async function notify(api: CreditBench, subjects: string): Promise<void> {
  for (const subject of subjects) {
    api.service.time += 1_000;
    await api.check(80, subject);
  }
}

async function start(subjects = ""): Promise<CreditBench> {
  const api = await CreditBench.start({ notifyAt: [80, 100] });
  await notify(api, subjects);
  return api;
}

async function read(api: CreditBench, after?: Fields, limit = 100, headers: Headers = {}) {
  const path = `/v1/notices?limit=${limit}${after ? `&cursor=${after["cursor"]}` : ""}`;
  const page = await api.ok("GET", path, undefined, headers);
  const notices = page["notices"] as Fields[];
  return { ...page, notices, subjects: notices.map(({ subject }) => subject).join("") };
}

it("usage that passes 80% or 100% of the quota stores one alert each, again after a new limit or period, and holds trigger none", async () => {
  const api = await start();
  await api.reserve("e0", 100);
  for (const [at, by] of [70, 35, -40, 40].entries()) await api.record(`e${at}`, by);
  await api.put("tokens/subjects/acme", { max: 200 });
  await api.check(55);
  await api.passTo("2030-02-01T00:00:00Z");
  await api.check(160);
  expect((await read(api)).notices).toMatchObject([
    { kind: "threshold", policy: "tokens", subject: "acme", percent: 80, used: 105, limit: 100 },
    { percent: 100, used: 105 },
    { percent: 80, used: 160, limit: 200, key: "tokens:acme:2030-01" },
    { percent: 80, key: "tokens:acme:2030-02" },
  ]);
});

it("spending the last credit grant stores one credit-exhausted alert, and another once a new grant is spent too", async () => {
  const api = await CreditBench.start({ max: 0 });
  for (const id of "ab") await api.grant(id, 5);
  for (const [at, by] of [5, 5, -1, 1].entries()) await api.record(`e${at}`, by);
  await api.grant("c", 5);
  await api.check(5);
  expect((await read(api)).notices).toMatchObject([10, 15].map((used) => ({ kind: "exhausted", used })));
});

async function readLow(api: CreditBench): Promise<unknown> {
  const { notices } = await read(api);
  return notices.filter(({ kind }) => kind === "low").map(({ remaining }) => remaining);
}

it("credit that falls below notifyBelow stores one low-credit alert, and another only after a new grant or period", async () => {
  const api = await CreditBench.start({ max: 0, notifyBelow: 100, maxOverage: 500 });
  await api.grant("a", 1_000);
  await api.reserve("hold", 950);
  for (const [at, by] of [900, 10, 10, -50, 50].entries()) await api.record(`e${at}`, by);
  expect(await readLow(api)).toEqual([90]);
  await api.grant("b", 100);
  for (const by of [80, 30]) await api.record(`f${by}`, by);
  await api.passTo("2030-02-01T00:00:00Z");
  await api.check(5);
  expect(await readLow(api)).toEqual([90, 70, 65]);
});

it("a low-credit alert fires when unused quota plus credit fall below the threshold, but not for a subject that never had either", async () => {
  const api = await CreditBench.start({ notifyBelow: 60 });
  await api.grant("a", 50);
  await api.put("tokens/subjects/other", { max: 0 });
  await api.record("e", 5, { subject: "other" });
  for (const cost of [90, 1]) await api.check(cost);
  await api.patch("tokens", { max: 200 });
  for (const cost of [50, 55]) await api.check(cost);
  expect(await readLow(api)).toEqual([59, 54]);
});

it.each([
  ["stores an alert if there is no monthly quota", 0, [50]],
  ["stores no alert if this month's quota of 100 is unused", 100, []],
])(
  "a late usage event that leaves 50 credits, with a low-credit threshold of 100, %s",
  async (_, max, expected) => {
    const api = await CreditBench.start({ max, notifyBelow: 100 });
    await api.grant("a", 1_000);
    await api.passTo("2030-02-01T00:00:00Z");
    await api.record("e", max + 950, { at: "2030-01-31T00:00:00Z" });
    expect(await readLow(api)).toEqual(expected);
  },
);

it("GET /v1/notices lists low-credit alerts", async () => {
  const api = await CreditBench.start({ notifyAt: [50], notifyBelow: 30 });
  await notify(api, "ab");
  const { notices } = await read(api);
  expect(notices.map(({ kind }) => kind)).toEqual(["threshold", "low", "threshold", "low"]);
});

it.for([
  [11, [650, 700]],
  [10, []],
] as const)(
  "in cluster version %i, usage that is above a threshold since a new limit notifies once for each of the limits %j",
  async ([version, limits]) => {
    const api = await start();
    api.service.logVersion = version;
    await api.patch("tokens", { max: 1_000 });
    await api.check(600);
    for (const max of [650, 700, 650]) {
      await api.patch("tokens", { max });
      for (const cost of [1, 1]) await api.check(cost);
    }
    expect((await read(api)).notices).toMatchObject(limits.map((limit) => ({ percent: 80, limit })));
  },
);

it("a cursor into the list of usage alerts, from a page or a single alert, continues at the same position on another replica", async () => {
  const [api, replica] = [await start("a:c"), await start("a:c")];
  const first = await read(api, undefined, 2);
  expect(first).toMatchObject({ subjects: "a:", more: true, gap: false });
  expect(await read(replica, first.notices[0])).toMatchObject({ subjects: ":c", gap: false });
  const last = await read(replica, first, 1);
  expect(last).toMatchObject({ subjects: "c", more: false, gap: false });
  expect(await read(api, last)).toEqual({ ...last, notices: [], subjects: "" });
  expect(await api.refusal("GET", "/v1/notices?cursor=x")).toBe("INVALID_QUERY");
});

it("the list of usage alerts returns gap: true once if alerts after the cursor have expired unread, and otherwise gap: false", async () => {
  const api = await start();
  const empty = await read(api);
  await notify(api, "ab");
  const [a, b] = (await read(api)).notices;
  await api.passTo("2030-02-10T00:00:00Z");
  for (const after of [undefined, b])
    expect(await read(api, after)).toMatchObject({ subjects: "", gap: false });
  const page = await read(api, a);
  expect(page).toMatchObject({ gap: true, more: false });
  await notify(api, "c");
  expect(await read(api, page)).toMatchObject({ subjects: "c", gap: false });
  expect(await read(api, empty)).toMatchObject({ subjects: "c", gap: true });
});

it.each([
  ["nothing if no alert is new", ""],
  ["the one alert stored since", "x"],
  ["the two alerts stored since", "xy"],
  ["the three alerts stored since", "xyz"],
])(
  "after a restore from a backup has lost two usage alerts, a cursor from before it returns gap: true and lists %s",
  async (_, subjects) => {
    const [lost, restored] = [await start("abcde"), await start("abc")];
    const before = await read(lost);
    restored.service.time = lost.service.time;
    await notify(restored, subjects);
    expect(await read(restored, before.notices[2])).toMatchObject({ subjects, gap: false });
    const page = await read(restored, before);
    expect(page).toMatchObject({ subjects, gap: true });
    await notify(restored, "n");
    expect(await read(restored, page)).toMatchObject({ subjects: "n", gap: false });
  },
);

it("a token lists only the usage alerts of subjects that it may read, and its cursor moves past the others", async () => {
  const api = await start("abcd");
  const [token] = await api.tokens({ read: ["tokens:c:"], policies: ["tokens:d:"], limit: [""] });
  const first = await read(api, undefined, 2, token);
  expect(first).toMatchObject({ subjects: "", more: true });
  expect(await read(api, first, 2, token)).toMatchObject({ subjects: "cd", more: false });
});
