import { expect, it } from "vitest";
import { CreditBench } from "../kits/credit-kit.ts";
import type { Fields } from "../kits/limit-kit.ts";

it("groups usage by label or by UTC day, and lists each event with its label", async () => {
  const api = await CreditBench.start({ zone: "Asia/Tokyo" });
  await api.record("a", 1, { label: "small" });
  await api.record("b", 2, { label: "large", at: "2030-01-05T23:00:00Z" });
  await api.record("c", 4, { label: "small" });
  await api.record("d", 8, { at: "2030-01-02T00:00:00Z" });
  await api.check(16);
  await api.reserve("e", 32);
  const byLabel = [
    { label: "large", used: 2 },
    { label: "small", used: 5 },
    { label: null, used: 24 },
  ];
  expect(await api.usage("&groupBy=label")).toMatchObject([{ used: 31, parts: byLabel }]);
  const byDay = [
    { day: "2030-01-02", used: 8 },
    { day: "2030-01-05", used: 2 },
    { day: "2030-01-10", used: 5 },
    { day: null, used: 16 },
  ];
  expect(await api.usage("&groupBy=day")).toMatchObject([{ parts: byDay }]);
  const { events } = await api.get("/v1/counters/tokens:acme:2030-01/events");
  expect((events as Fields[]).map(({ label }) => label)).toEqual(["small", "large", "small", undefined]);
});

it("has at most 50 rows in a page grouped by day", async () => {
  const api = await CreditBench.start();
  const events = Array.from({ length: 103 }, (_, at) => ({
    policy: "tokens",
    subject: `s${at}`,
    event: "e",
  }));
  await api.ok("POST", "/v1/usage", { events });
  expect(await api.usage("&groupBy=label")).toHaveLength(103);
  expect((await api.get("/v1/usage?policy=tokens&groupBy=day&limit=1000"))["usage"]).toHaveLength(50);
});

it("a usage report with subject= lists only that subject's periods, and a token for that subject gets 403 for all others", async () => {
  const api = await CreditBench.start({ lateEvents: "1d" });
  for (const month of ["02", "03"]) {
    for (const subject of ["a", "acme", "acme2", "acme:x"]) await api.check(1, subject);
    await api.passTo(`2030-${month}-05T00:00:00Z`);
  }
  const closed = "&closedFrom=2030-01-01T00:00:00Z&limit=1";
  expect(await api.usage(`${closed}&subject=acme`)).toMatchObject([
    { key: "tokens:acme:2030-01" },
    { key: "tokens:acme:2030-02" },
  ]);
  const path = `/v1/usage?policy=tokens${closed}`;
  const { next } = await api.get(path);
  expect(await api.refusal("GET", `${path}&subject=acme&cursor=${next}`)).toBe("INVALID_QUERY");
  const tokens = await api.tokens({ read: ["tokens:acme:"] });
  expect(await api.statuses(tokens, "GET", `${path}&subject=acme`)).toEqual([200]);
  for (const other of ["", "&subject=acme2", "&subject=acme:x"])
    expect(await api.statuses(tokens, "GET", path + other)).toEqual([403]);
});

it("reports an IP address's usage by its network, and only to a token that may read that network", async () => {
  const api = await CreditBench.start({ subjects: "ip" });
  await api.check(3, "::1");
  expect(await api.usage("&subject=::2")).toMatchObject([{ used: 3 }]);
  const tokens = await api.tokens({ read: ["tokens:%3A%3A2:"] }, { read: ["tokens:"] });
  expect(await api.statuses(tokens, "GET", "/v1/usage?policy=tokens&subject=::2")).toEqual([403, 200]);
});

it("a daily history of a subject whose policy counts monthly is refused, and other empty histories are not", async () => {
  const api = await CreditBench.start();
  await api.check(1);
  await api.increment("tokens:daily", { per: "day" });
  const status = async (key: string, per: string) =>
    (await api.send("GET", `/v1/counters/${key}/history?per=${per}&from=2030-01&to=2030-01`)).status;
  expect([await status("tokens:acme", "day"), await status("tokens:idle", "month")]).toEqual([400, 200]);
  for (const key of ["tokens:daily", "other:acme"]) expect(await status(key, "day")).toBe(200);
});
