/** How an import of usage lists the counters that it compares. */

import { describe, expect, it } from "vitest";
import { PeriodCounters } from "../../../src/cli/import/period-counters.ts";
import { createImporter } from "./kit.ts";

const AT = Date.parse("2030-01-05");
const refusal = (): Response =>
  Response.json({ status: 403, code: "FORBIDDEN", detail: "no" }, { status: 403 });
const SUBJECTS = Array.from({ length: 300 }, (_, at) => `customer-${at}`);
const totals = (day: number): string =>
  `tenant,date,units\n${SUBJECTS.map((subject) => `${subject},2030-01-0${day},1\n`).join("")}`;

describe("an import of usage for 300 subjects", () => {
  it("writes nothing if the list of the policy's periods fails", async () => {
    const { cluster, usage, counters } = await createImporter();
    await usage(totals(5));
    cluster.intercept = async (line, send) => (line.startsWith("GET /v1/counters?") ? refusal() : send());
    expect((await usage(totals(6))).exitCode).not.toBe(0);
    cluster.intercept = undefined;
    expect(Object.values(await counters())).toEqual(SUBJECTS.map(() => 1));
  });
});

it.each([
  ["one subject", 1],
  ["the whole policy", 300],
])("a list of the counters of %s has only the periods that can have the file's rows", async (_, count) => {
  const { cluster } = await createImporter();
  const base = "llm:customer-0";
  // The limits are 32 days before 5 January for a period's end, and 5 January for its start, in any time zone.
  const near = ["2029-11@03T230000", "2029-12", "2030-01", "2030-01@05T090000", "2030-01~2"];
  const far = ["2029-11", "2030-01@07T000000", "2030-01:copy", "2030-02", "notes"];
  await cluster.client.policies.delete("llm");
  for (const name of [...near, ...far]) await cluster.client.increment(`${base}:${name}`);
  await cluster.client.increment(`${base}0:2030-01`);
  const earliest = new Map(SUBJECTS.map((subject) => [subject, AT]));
  const file = { policy: "llm", per: "month", earliest, first: AT, last: AT } as const;
  const known = SUBJECTS.slice(0, count).map((subject) => ({ subject, key: `llm:${subject}:2030-01` }));
  cluster.sent.length = 0;
  const found = await new PeriodCounters(cluster.client, file).listOnce(known);
  expect(found).toEqual(near.map((name) => ({ subject: "customer-0", key: `${base}:${name}` })));
  expect(cluster.sent).toHaveLength(1);
});
