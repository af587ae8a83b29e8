/** How an import of usage divides its writes into requests, and lists the counters that it compares. */

import { setImmediate } from "node:timers/promises";
import { describe, expect, it } from "vitest";
import { toParts } from "../../../src/cli/import/batches.ts";
import { createImporter } from "./kit.ts";

const RECORD = "POST /v1/usage";
const AT = Date.parse("2030-01-05");
const refusal = (): Response =>
  Response.json({ status: 403, code: "FORBIDDEN", detail: "no" }, { status: 403 });
const SUBJECTS = Array.from({ length: 300 }, (_, at) => `customer-${at}`);
const totals = (day: number): string =>
  `tenant,date,units\n${SUBJECTS.map((subject) => `${subject},2030-01-0${day},1\n`).join("")}`;

it("a batch is divided into parts that each have all items of their keys, in order", () => {
  const parts = toParts(["a1", "b1", "c1", "a2", "d1", "c2", "a3"], (item) => item.charAt(0), 2);
  expect(parts).toEqual([["a1", "a2", "a3"], ["b1", "c1", "c2"], ["d1"]]);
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
    expect((await usage(totals(5))).exitCode).not.toBe(0);
    expect(Object.keys(await counters())).toHaveLength(175);
    expect(JSON.parse((await usage(totals(5), "--json")).out)).toMatchObject({ imported: 125 });
    expect(Object.values(await counters())).toEqual(SUBJECTS.map(() => 1));
  });
});
