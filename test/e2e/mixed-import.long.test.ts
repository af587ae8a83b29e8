/** Imports with real nodes, where the calls of an import share requests, and during an upgrade, where some nodes lack that route. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { raftally } from "../cli/terminal.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { LATEST_RELEASE } from "../support/released.ts";
import { makeLeader, OPERATOR, operator, programOf, startMixed } from "./mixed-cluster.ts";

const CUSTOMERS = 300;

it("imports customers and daily totals, and stops at a grown total, with either release as the leader", {
  timeout: 240_000,
}, async () => {
  const cluster = await startMixed(new Map([["n1", programOf(LATEST_RELEASE)]]));
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const client = operator(cluster);
  await client.policies.put("llm", { max: 10, per: "month" });
  await client.plans.put("team", { limits: { llm: { max: 99 } } });
  const day = new Date(Date.now() - 2 * 86_400_000).toISOString().slice(0, 10);
  for (const leader of ["n1", "n2"]) {
    await makeLeader(cluster, leader);
    const run = async (flags: string, header: string, cells: string) => {
      const file = join(directory.path, "rows.csv");
      const rows = Array.from({ length: CUSTOMERS }, (_, at) => `${leader}-${at},${cells}`);
      writeFileSync(file, [`customer,${header}`, ...rows].join("\n"));
      const environment = { RAFTALLY_URL: cluster.node("n3").url, RAFTALLY_TOKEN: OPERATOR };
      return raftally(["import", file, "--yes", "--json", ...flags.split(" ")], environment);
    };
    for (const imported of [CUSTOMERS, 0]) {
      const subjects = await run("--subjects --reason migration", "plan,start_date", "team,2024-01-31");
      const usage = await run("--usage llm", "date,tokens", `${day},100`);
      for (const { out, error } of [subjects, usage]) expect(out, error).toContain(`"imported":${imported},`);
    }
    expect((await run("--usage llm", "date,tokens", `${day},350`)).exitCode).toBe(1);
    const subject = `${leader}-${CUSTOMERS - 1}`;
    expect(await client.subjects.get(subject)).toMatchObject({ plan: "team", anchor: "2024-01-31" });
    const { usage } = await client.usage.page({ policy: "llm", subject, at: `${day}T00:00:00Z` });
    expect(usage.map(({ used }) => Number(used))).toEqual([100]);
  }
});
