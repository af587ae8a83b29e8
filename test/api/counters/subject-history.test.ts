/** The history of `POLICY:SUBJECT`. The time starts on 10 January 2030. */

import { expect, it } from "vitest";
import { CreditBench } from "../kits/credit-kit.ts";
import type { Fields } from "../kits/limit-kit.ts";

async function history(api: CreditBench, query: string): Promise<unknown[]> {
  const { periods } = await api.get(`/v1/counters/tokens:acme/history?${query}`);
  return (periods as Fields[]).map(({ period, start, value }) => [period, start, value]);
}

it("follows a subject from calendar months to the months of its anchor, and has 0 for unused ones", async () => {
  const api = await CreditBench.start();
  await api.ok("PUT", "/v1/plans/pro", { limits: { tokens: { max: 1_000 } } });
  await api.record("a", 5);
  api.goTo("2030-01-20T00:00:05Z");
  await api.ok("PATCH", "/v1/subjects/acme", {
    plan: "pro",
    anchor: "2030-01-20T00:00:00Z",
    asOf: "2030-01-20T00:00:00Z",
  });
  api.goTo("2030-01-21T00:00:00Z");
  await api.record("b", 7);
  api.goTo("2030-03-25T00:00:00Z");
  await api.record("c", 9);
  const periods = [
    ["2029-12", "2029-12-01T00:00:00.000Z", 0],
    ["2030-01", "2030-01-01T00:00:00.000Z", 5],
    ["2030-01@20T000000", "2030-01-20T00:00:00.000Z", 7],
    ["2030-02@20T000000", "2030-02-20T00:00:00.000Z", 0],
    ["2030-03@20T000000", "2030-03-20T00:00:00.000Z", 9],
  ];
  expect(await history(api, "per=month&from=2029-12&to=2030-03")).toEqual(periods);
  expect(await history(api, "per=month&last=4&to=2030-03&anchor=2030-01-20")).toEqual(periods.slice(1));
  expect(await history(api, "per=month&from=2030-01-21&to=2030-01-21&consistency=stale")).toEqual([
    periods[2],
  ]);
});

it("has the days of the policy's time zone, in which it also reads the dates", async () => {
  const api = await CreditBench.start({ per: "day", zone: "Pacific/Auckland" });
  api.goTo("2030-01-10T12:00:00Z");
  await api.record("a", 5);
  const day = ["2030-01-11", "2030-01-10T11:00:00.000Z", 5];
  expect(await history(api, "per=day&last=1&to=2030-01-10T12:00:01Z")).toEqual([day]);
  expect(await history(api, "per=day&from=2030-01-11&to=2030-01-11")).toEqual([day]);
});

it("has both periods with one name after a change of time zone", async () => {
  const api = await CreditBench.start({ zone: "Asia/Tokyo" });
  await api.record("a", 5);
  await api.patch("tokens", { zone: "America/Los_Angeles" });
  api.goTo("2030-01-31T20:00:00Z");
  await api.record("b", 7);
  const counters = await api.counters();
  expect(Object.keys(counters).join()).toContain("~");
  const { periods, total } = await api.get(
    "/v1/counters/tokens:acme/history?per=month&from=2030-01&to=2030-01",
  );
  const values = (periods as Fields[]).map(({ period, value }) => [`tokens:acme:${period}`, value]);
  expect([Object.fromEntries(values), total]).toEqual([counters, 12]);
});

it("reads more used periods than one scan returns", async () => {
  const api = await CreditBench.start({ per: "minute" });
  const events = Array.from({ length: 250 }, (_, at) => ({
    policy: "tokens",
    subject: "acme",
    event: `e${at}`,
    at: new Date(Date.parse("2030-01-09T00:00:00Z") + 120_000 * at).toISOString(),
  }));
  await api.ok("POST", "/v1/usage", { events });
  const body = await api.get("/v1/counters/tokens:acme/history?per=minute&from=2030-01-09&to=2030-01-09");
  expect([body["total"], (body["periods"] as Fields[]).length]).toEqual([250, 1_440]);
});

it("tells a token of another subject nothing about the anchor", async () => {
  const api = await CreditBench.start({ anchor: "2030-01-07" });
  await api.record("a", 5);
  const [own, other] = await api.tokens({ read: ["tokens:acme:"] }, { read: ["tokens:globex:"] });
  const read = (headers = {}) =>
    api.send("GET", "/v1/counters/tokens:acme/history?per=month&last=1&to=2030-01", undefined, headers);
  expect(await (await read(own)).json()).toMatchObject({ total: 5 });
  const refused = await read(other);
  expect([refused.status, await refused.text()]).toEqual([403, expect.not.stringContaining("@07")]);
});

it("has the counters of the request's anchor if only increments with that anchor have counted", async () => {
  const api = await CreditBench.start();
  const period = { per: "month", anchor: "2030-01-05", at: "2030-01-09T00:00:00Z" };
  await api.ok("POST", "/v1/counters/tokens:acme/increment", { by: 4, ...period });
  expect(await history(api, "per=month&anchor=2030-01-05&last=1&to=2030-01-10")).toEqual([
    [expect.stringMatching(/^2030-01@05/), "2030-01-05T00:00:00.000Z", 4],
  ]);
});
