/** The limit on a period's labels, and the statement of one label. */

import { describe, expect, it } from "vitest";
import { CreditBench } from "../kits/credit-kit.ts";
import type { Fields } from "../kits/limit-kit.ts";

const STATEMENT = "/v1/counters/tokens:acme:2030-01/events";

/** Records one unit for each of the labels `l<from>` to just before `l<to>`. */
async function record(api: CreditBench, round: string, [from, to]: [number, number], subject = "acme") {
  for (let first = from; first < to; first += 500) {
    const events = Array.from({ length: Math.min(500, to - first) }, (_, at) => ({
      policy: "tokens",
      subject,
      event: `${round}${first + at}`,
      label: `l${first + at}`,
    }));
    await api.ok("POST", "/v1/usage", { events });
  }
}

async function readParts(api: CreditBench): Promise<Fields[][]> {
  return (await api.usage("&groupBy=label")).map((row) => row["parts"] as Fields[]);
}

describe("a usage row grouped by label", () => {
  it("has 1,000 labels, which keep counting, and reports further ones apart from usage without a label", async () => {
    const api = await CreditBench.start();
    await record(api, "a", [0, 1_003]);
    await record(api, "b", [0, 1_001]);
    await api.record("plain", 50);
    const [parts = []] = await readParts(api);
    expect(parts.slice(0, 1_000).filter(({ used }) => used !== 2)).toEqual([]);
    expect(parts.slice(1_000)).toEqual([{ label: null, used: 54, otherLabels: 4 }]);
  });

  it.for([
    { before: 99, parts: 150, rest: undefined },
    { before: 100, parts: 101, rest: { label: null, used: 50 } },
    { before: 120, parts: 101, rest: { label: null, used: 70 } },
  ])("shows no label with only its later usage after $before labels in cluster version 11", async (row) => {
    const api = await CreditBench.start();
    api.service.logVersion = 11;
    await record(api, "a", [0, row.before]);
    api.service.logVersion = 12;
    await record(api, "b", [0, 150]);
    const [parts = []] = await readParts(api);
    expect([parts.length, parts.find(({ label }) => label === null)]).toEqual([row.parts, row.rest]);
  });

  it("is complete for each subject, although one read takes only about 1,000 subtotals", async () => {
    const api = await CreditBench.start();
    for (const subject of ["a", "b", "c", "d", "e"]) await record(api, "a", [0, 600], subject);
    expect((await readParts(api)).map(({ length }) => length)).toEqual([600, 600, 600, 600, 600]);
    const reads = api.service.reads.filter(({ query }) => query.kind === "periodLimits");
    expect(reads).toHaveLength(3);
  });
});

describe("a statement with a label", () => {
  it.for(["oldest", "newest"])(
    "lists each of its events once with order=%s, across empty pages",
    async (order) => {
      const api = await CreditBench.start();
      const wanted = [0, 1, 2, 1_999, 2_000, 6_499];
      for (let first = 0; first < 6_500; first += 500) {
        const events = Array.from({ length: 500 }, (_, at) => ({
          policy: "tokens",
          subject: "acme",
          event: `${first + at}`,
          label: wanted.includes(first + at) ? "rare" : "usual",
        }));
        await api.ok("POST", "/v1/usage", { events });
      }
      const pages: number[][] = [];
      let cursor = "";
      do {
        const page = await api.get(`${STATEMENT}?label=rare&limit=2&order=${order}${cursor}`);
        expect(page["count"]).toBe(6_500);
        pages.push((page["events"] as Fields[]).map(({ event }) => Number(event)));
        cursor = page["next"] === undefined ? "" : `&cursor=${page["next"]}`;
      } while (cursor !== "");
      expect(pages.flat()).toEqual(order === "oldest" ? wanted : wanted.toReversed());
      expect(pages).toContainEqual([]);
    },
  );

  it("refuses an event's ID beside it", async () => {
    const api = await CreditBench.start();
    expect((await api.send("GET", `${STATEMENT}?label=a&event=e`)).status).toBe(400);
  });
});
