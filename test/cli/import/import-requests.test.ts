/** How an import of usage divides its writes into requests, and lists the counters that it compares. */

import { setImmediate } from "node:timers/promises";
import { describe, expect, it } from "vitest";
import { toParts } from "../../../src/cli/import/records/batches.ts";
import { Concurrency, finishAll } from "../../../src/cli/import/records/concurrency.ts";
import { PeriodCounters } from "../../../src/cli/import/usage/period-counters.ts";
import { recordBatch } from "../../../src/cli/import/usage/send.ts";
import { OutcomeUnknown } from "../../../src/client/index.ts";
import { createImporter } from "./kit.ts";

const RECORD = "POST /v1/usage";
const INCOMPLETE = "The import is incomplete.";
const AT = Date.parse("2030-01-05");
const refusal = (): Response =>
  Response.json({ status: 403, code: "NOT_ALLOWED", detail: "no" }, { status: 403 });
const SUBJECTS = Array.from({ length: 300 }, (_, at) => `customer-${at}`);
const totals = (day: number): string =>
  `tenant,date,units\n${SUBJECTS.map((subject) => `${subject},2030-01-0${day},1\n`).join("")}`;

it("a batch is divided into parts that each have all items of their keys, in order", () => {
  const parts = toParts(["a1", "b1", "c1", "a2", "d1", "c2", "a3"], (item) => item.charAt(0), 2);
  expect(parts).toEqual([
    ["a1", "a2", "a3", "b1"],
    ["c1", "c2", "d1"],
  ]);
});

it("an import of usage for 125 subjects sends one request for each 500 rows", async () => {
  const { cluster, usage } = await createImporter();
  const rows = SUBJECTS.slice(0, 125).flatMap((subject) =>
    [1, 2, 3, 4, 5, 6, 7, 8].map((day) => `${subject},2030-01-0${day},1`),
  );
  const { out } = await usage(["tenant,date,units", ...rows].join("\n"), "--json");
  expect(JSON.parse(out)).toMatchObject({ imported: 1_000 });
  expect(cluster.sent.filter(({ line }) => line === RECORD)).toHaveLength(2);
});

describe("an import of usage for 300 subjects", () => {
  it("sends three requests at once, and reports a conflict at its line although they finish in reverse", async () => {
    const { cluster, usage } = await createImporter();
    await cluster.client.usage.record({ policy: "llm", subject: "customer-3", event: "e", at: new Date(AT) });
    const waiting: (() => void)[] = [];
    cluster.intercept = async (line, send) => {
      if (line !== RECORD) return send();
      const turn = Promise.withResolvers<void>();
      if (waiting.push(turn.resolve) === 3) waiting.pop()?.();
      await turn.promise;
      return send().finally(() => waiting.pop()?.());
    };
    const rows = SUBJECTS.map((subject) => `e,${subject},2030-01-05,2`);
    const { out, error } = await usage(["id,tenant,time,units", ...rows].join("\n"), "--json");
    expect(JSON.parse(out)).toMatchObject({ imported: 299, skipped: { bad: 1 } });
    expect(error.match(/Line [0-9]+/g)).toEqual(["Line 5"]);
  });

  it("waits for the other requests if one is refused, and a rerun counts each row once", async () => {
    const { cluster, usage, counters } = await createImporter();
    let requests = 0;
    cluster.intercept = async (line, send) => {
      if (line !== RECORD) return send();
      if (++requests === 1) return refusal();
      for (let turn = 0; turn < 100; turn++) await setImmediate();
      return send();
    };
    expect(await usage(totals(5))).toMatchObject({ exitCode: 1, error: expect.stringContaining(INCOMPLETE) });
    expect(Object.keys(await counters())).toHaveLength(175);
    expect(JSON.parse((await usage(totals(5), "--json")).out)).toMatchObject({ imported: 125 });
    expect(Object.values(await counters())).toEqual(SUBJECTS.map(() => 1));
  });

  it("reports that nothing has changed if every request is refused", async () => {
    const { cluster, usage } = await createImporter();
    cluster.intercept = async (line, send) => (line === RECORD ? refusal() : send());
    expect((await usage(totals(5))).error).toContain("nothing has changed");
  });

  it("matches the results to the rows if a batch interleaves its subjects", async () => {
    const { cluster } = await createImporter();
    const row = { line: 1, identity: "", by: 1n, at: AT, writtenAt: AT, hasZone: true, scale: 1n };
    const unused = { label: undefined, labels: undefined, traits: "", otherIds: [] };
    const batch = ["first", "second"].flatMap((event) =>
      SUBJECTS.map((subject) => ({ ...row, ...unused, subject, event })),
    );
    await recordBatch(
      cluster.client,
      { policy: "llm", listedLabels: [] },
      batch.slice(200, 201),
      () => undefined,
    );
    const results = await recordBatch(
      cluster.client,
      { policy: "llm", listedLabels: [] },
      batch,
      () => undefined,
    );
    expect(results).toEqual(batch.map((_, index) => (index === 200 ? "existing" : "imported")));
  });

  it("writes nothing if the list of the policy's periods fails", async () => {
    const { cluster, usage, counters } = await createImporter();
    await usage(totals(5));
    cluster.intercept = async (line, send) => (line.startsWith("GET /v1/counters?") ? refusal() : send());
    expect((await usage(totals(6))).exitCode).not.toBe(0);
    cluster.intercept = undefined;
    expect(Object.values(await counters())).toEqual(SUBJECTS.map(() => 1));
  });
});

it("an import of subjects is reported as incomplete if it fails within its first batch", async () => {
  const { cluster, run } = await createImporter();
  await cluster.client.plans.put("pro", { limits: { llm: { max: 20 } } });
  let hasChanged = false;
  cluster.intercept = async (_, send) => {
    if (hasChanged) return refusal();
    const response = await send();
    hasChanged ||= (await response.clone().text()).includes('"changed":true');
    return response;
  };
  const rows = SUBJECTS.map((subject) => `${subject},pro`);
  expect((await run(["customer,plan", ...rows].join("\n"), "--subjects")).error).toContain(INCOMPLETE);
});

describe("an import of subjects whose row replaces a later plan with a second update", () => {
  async function importUntil(secondResponse: Response) {
    const { cluster, run } = await createImporter();
    for (const plan of ["pro", "team"])
      await cluster.client.plans.put(plan, { limits: { llm: { max: 20 } } });
    await cluster.client.subjects.update("acme", { plan: "team" });
    let updates = 0;
    cluster.intercept = async (line, send) =>
      line.startsWith("PATCH ") && ++updates === 2 ? secondResponse : send();
    return run("customer,plan,anchor\nacme,pro,2020-01-05", "--subjects");
  }

  it("is reported as incomplete if the request is not allowed", async () => {
    expect((await importUntil(refusal())).error).toContain(INCOMPLETE);
  });

  it("counts one bad row if the plan was deleted meanwhile", async () => {
    const problem = { status: 404, code: "PLAN_NOT_FOUND", detail: "the plan is gone" };
    const { error } = await importUntil(Response.json(problem, { status: 404 }));
    expect(error).toMatch(/Line 2.*the plan is gone/);
    expect(error).not.toContain(INCOMPLETE);
  });
});

it("an import whose only request has an unknown outcome exits with 3, and a rerun counts its row once", async () => {
  const { cluster, usage, counters } = await createImporter();
  const file = "tenant,date,units\nacme,2030-01-05,1";
  cluster.intercept = async (line, send) => {
    const response = await send();
    return line === RECORD ? Response.json({ status: 500, code: "INTERNAL" }, { status: 500 }) : response;
  };
  expect(await usage(file)).toMatchObject({
    exitCode: 3,
    error: expect.stringContaining("try: the same command again"),
  });
  cluster.intercept = undefined;
  expect((await usage(file)).exitCode).toBe(0);
  expect(await counters()).toEqual({ "llm:acme:2030-01": 1 });
});

it("a group of calls fails only after its slowest call has ended", async () => {
  const ended: string[] = [];
  const call = async (item: string): Promise<void> => {
    if (item === "refused") throw new Error(item);
    ended.push(await setImmediate(item));
  };
  await expect(new Concurrency().map(["refused", "slow"], call)).rejects.toThrow("refused");
  expect(ended).toEqual(["slow"]);
});

it("concurrent calls fail with an unknown outcome even if an earlier call was refused", async () => {
  const unknown = new OutcomeUnknown(undefined, "no answer", []);
  const late = setImmediate().then(() => Promise.reject(unknown));
  await expect(finishAll([Promise.reject(new Error("refused")), late])).rejects.toBe(unknown);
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
