/** The counters that are on no invoice, because an increment had another `per` or `anchor` than its subject's. */

import { describe, expect, it } from "vitest";
import { ACME, CreditBench } from "../kits/credit-kit.ts";

const NOW = "2030-01-20T00:00:00Z";
const FROM = "2030-01-01T00:00:00Z";

/** acme's months start on the 15th, and close three days after their end. */
async function start(): Promise<CreditBench> {
  const api = await CreditBench.start({ lateEvents: "3d" });
  await api.passTo(NOW);
  await api.ok("PUT", ACME, { anchor: "2030-01-15" });
  return api;
}

function readRange(api: CreditBench, from: string, to: string) {
  return api.get(`/v1/usage?policy=tokens&closedFrom=${from}&closedTo=${to}`);
}

describe("an invoice run", () => {
  it.for([
    [{ per: "month" }, "2030-01", "2030-02-04T00:00:00"],
    [{ per: "month", zone: "America/Los_Angeles" }, "2030-01", "2030-02-04T00:00:00"],
    [{ per: "month", anchor: "2030-01-05" }, "2030-01@05T000000", "2030-02-08T00:00:00"],
    [{ per: "day" }, "2030-01-20", "2030-01-24T00:00:00"],
    [{ per: "week" }, "2030-W03", "2030-01-24T00:00:00"],
    [{ per: "year" }, "2030", "2031-01-04T00:00:00"],
  ] as const)("names the counter of %j only if its own period would close in the run", async (row) => {
    const [calendar, name, closesAt] = row;
    const api = await start();
    await api.increment("tokens:acme", { by: 7, at: NOW, ...calendar });
    await api.passTo("2031-03-01T00:00:00Z");
    const own = await readRange(api, `${closesAt}Z`, `${closesAt}.001Z`);
    expect(own["leftOutCounters"]).toEqual([{ subject: "acme", key: `tokens:acme:${name}`, value: 7 }]);
    // A job of 4.0.0 may stop at any warning, without storing its checkpoint.
    expect(own).not.toHaveProperty("warnings");
    expect(await readRange(api, FROM, `${closesAt}Z`)).not.toHaveProperty("leftOutCounters");
    expect(await readRange(api, `${closesAt}.001Z`, "2031-03-01T00:00:00Z")).not.toHaveProperty(
      "leftOutCounters",
    );
  });

  it("names no counter that is 0, or whose name is not that of a period", async () => {
    const api = await start();
    for (const by of [5, -5]) await api.increment("tokens:acme", { by, per: "day" });
    for (const name of ["2030-01:logins", "2030-01-notes"]) await api.increment(`tokens:acme:${name}`, {});
    await api.passTo("2030-03-01T00:00:00Z");
    const page = await readRange(api, "1970-01-01T00:00:00Z", "2030-03-01T00:00:00Z");
    expect([page["leftOut"], page["leftOutCounters"]]).toEqual([3, undefined]);
  });

  it("ends a page once its rows and its named counters reach the limit", async () => {
    const api = await start();
    await api.record("own", 5);
    for (const day of [16, 17, 18]) await api.increment(`tokens:acme:2030-01-${day}`, {});
    await api.passTo("2030-03-01T00:00:00Z");
    const path = `/v1/usage?policy=tokens&closedFrom=${FROM}&limit=2`;
    const first = await api.get(path);
    expect(first).toMatchObject({ usage: [], leftOutCounters: [{}, {}] });
    expect(await api.get(`${path}&cursor=${first["next"]}`)).toMatchObject({
      usage: [{ used: 5 }],
      leftOutCounters: [{ key: "tokens:acme:2030-01-18" }],
    });
  });
});

it("a report of the running periods counts the counters that it leaves out, and names none", async () => {
  const api = await start();
  await api.increment("tokens:acme", { per: "month" });
  expect(await api.get("/v1/usage?policy=tokens")).toEqual({ policy: "tokens", usage: [], leftOut: 1 });
});
