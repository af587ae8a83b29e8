/** `raftally rebill`, and what edits of `max` say about the bills, against the real API and state machine in this process. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { type MemoryCluster, memoryCluster } from "../client/memory-cluster.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { raftally } from "./terminal.ts";

let cluster: MemoryCluster;

/** acme has the plan `pro` and an overage of 60. globex has no plan, and an overage of 30. */
beforeEach(async () => {
  cluster = memoryCluster();
  const { policies, plans, subjects, usage } = cluster.client;
  await policies.put("tokens", { max: 10, per: "month", lateEvents: "3d" });
  await setPlan(100);
  await plans.put("large", { limits: { tokens: { max: 5_000 } } });
  await subjects.update("acme", { plan: "pro" });
  for (const [subject, by] of Object.entries({ acme: 160, globex: 40 }))
    await usage.record({ policy: "tokens", subject, by, event: "e" });
  vi.stubGlobal("fetch", cluster.fetch);
  return () => void vi.unstubAllGlobals();
});

function setPlan(max: number) {
  cluster.service.time += 1_000;
  return cluster.client.plans.put("pro", { limits: { tokens: { max } } });
}

const run = (line: string, answer?: string) =>
  raftally(line.split(" "), { RAFTALLY_URL: "http://localhost", RAFTALLY_TIMEOUT: "60s" }, answer);
const readOverages = async () =>
  (await cluster.client.usage.page({ policy: "tokens" })).usage.map(({ overage }) => overage);

describe("raftally rebill", () => {
  it("previews the changes, makes them only after a confirmation, and records them", async () => {
    for (const max of [1_000, 100]) await setPlan(max);
    const preview = await run("rebill tokens --plan pro --dry-run --yes");
    expect(preview).toMatchObject({
      exitCode: 0,
      out: expect.toBeMessage("rebill: row", "acme", "0 -> 60"),
      error: expect.toBeMessage("rebill: totals", "1 customer", "+60"),
    });
    for (const answer of [undefined, "no"])
      expect(await run("rebill tokens", answer)).toMatchObject({ exitCode: 2, out: preview.out });
    expect(await readOverages()).toEqual([0n, 30n]);
    const { out, exitCode } = await run("rebill tokens --json --reason typo", "yes");
    expect([exitCode, JSON.parse(out)]).toMatchObject([0, { subject: "acme", after: { overage: 60 } }]);
    expect(await readOverages()).toEqual([60n, 30n]);
    expect(await run("rebill tokens")).toMatchObject({ exitCode: 0, out: "" });
    expect((await run("changes --kind rebill")).out.replace(/^\S+\s+/gm, "")).toBeMessage(
      "rebill: history",
      "acme",
      "60",
      "typo",
    );
  });

  it("leaves out a subject whose upgrade was taken back, even if it is named, until it is forced", async () => {
    for (const plan of ["large", "pro"]) {
      cluster.service.time += 1_000;
      await cluster.client.subjects.update("acme", { plan });
    }
    for (const line of ["rebill tokens --yes", "rebill tokens acme --yes"])
      expect(await run(line)).toMatchObject({
        exitCode: 1,
        out: expect.toBeMessage("rebill: left out", "acme", "--force"),
      });
    expect(await readOverages()).toEqual([0n, 30n]);
    expect(await run("rebill tokens acme globex nobody --force --yes")).toMatchObject({
      exitCode: 0,
      out: expect.toBeMessage("rebill: named", "acme", "5000", "globex"),
      error: expect.stringContaining("nobody"),
    });
    expect(await readOverages()).toEqual([60n, 30n]);
  });

  it("bills the usage that a voided grant has paid for only with --force", async () => {
    const { grants, usage } = cluster.client;
    await grants.put("tokens", "acme", "order", { amount: 400 });
    await usage.record({ policy: "tokens", subject: "acme", by: 340, event: "paid" });
    await grants.void("tokens", "acme", "order");
    expect(await run("rebill tokens acme --yes")).toMatchObject({
      exitCode: 0,
      error: expect.toBeMessage("rebill: nothing without force", "--force"),
    });
    expect(await readOverages()).toEqual([0n, 30n]);
    await run("rebill tokens acme --force --yes");
    expect(await readOverages()).toEqual([400n, 30n]);
  });

  it("names a manual line, and not --force too, if a typo and a change of plan have met", async () => {
    for (const max of [1_000, 100]) await setPlan(max);
    await cluster.client.plans.put("small", { limits: { tokens: { max: 50 } } });
    await cluster.client.subjects.update("acme", { plan: "small" });
    const { exitCode, out, error } = await run("rebill tokens acme globex --yes");
    expect([exitCode, out]).toEqual([1, expect.toBeMessage("rebill: typo and downgrade", "acme", "60")]);
    expect(out + error).not.toContain("force");
  });

  it("gives the amount for a manual line if the period has closed", async () => {
    const at = new Date(cluster.service.time).toISOString();
    for (const max of [1_000, 100]) await setPlan(max);
    cluster.service.time += 60 * 86_400_000;
    expect(await run(`rebill tokens --at ${at}`)).toMatchObject({
      exitCode: 1,
      out: expect.toBeMessage("rebill: closed", "acme", "60"),
    });
  });

  it("refuses a plan together with subjects, --force without subjects, and a plan that does not exist", async () => {
    expect(await run("rebill tokens --force --yes")).toMatchObject({ exitCode: 2 });
    expect(await run("rebill tokens acme --plan pro")).toMatchObject({ exitCode: 2 });
    expect(await run("rebill tokens --plan por")).toMatchObject({
      exitCode: 1,
      error: expect.stringContaining("PLAN_NOT_FOUND"),
    });
  });
});

describe("an edit of max", () => {
  it.for([
    ["policy set tokens --max 35 --per month", "25 units"],
    ["policy update tokens --max 500", "30 units"],
    ["policy update tokens acme --max 110", "10 units"],
    ["policy override tokens acme --max 120", "20 units"],
  ] as const)("in a dry run of %s says that it writes off %s", async ([line, amount]) => {
    expect((await run(`${line} --dry-run`)).error).toBeMessage(`write-off: ${line}`, amount, "1 customer");
    expect(await readOverages()).toEqual([60n, 30n]);
  });

  it("does not scan the subjects for a script, or for a lower max", async () => {
    await run("policy update tokens --max 5 --dry-run");
    await run("policy update tokens --max 500");
    expect(cluster.sent.filter(({ line }) => line.includes("write-off"))).toEqual([]);
  });

  it("names rebill with --force when it restores an override", async () => {
    const override = (max: number) => {
      cluster.service.time += 1_000;
      return run(`policy override tokens acme --max ${max}`);
    };
    for (const max of [100, 1_000]) await override(max);
    const [, line = ""] = /"raftally (.*?)"/.exec((await override(100)).error) ?? [];
    await run(`${line.replace("SUBJECT", "acme")} --yes`);
    expect(await readOverages()).toEqual([60n, 30n]);
  });

  it("in policy apply says what a plan writes off, and names rebill when it restores the plan", async () => {
    const directory = temporaryDirectory();
    onTestFinished(() => directory.remove());
    const file = join(directory.path, "policies.json");
    const apply = (max: number, flags: string) => {
      const policies = { tokens: { max: 10, per: "month", lateEvents: "3d" } };
      writeFileSync(file, JSON.stringify({ policies, plans: { pro: { limits: { tokens: { max } } } } }));
      cluster.service.time += 1_000;
      return run(`policy apply ${file} ${flags}`);
    };
    expect((await apply(1_000, "--dry-run")).error).toBeMessage("write-off: apply", "60 units", "pro");
    await apply(1_000, "--yes");
    expect((await apply(100, "--yes")).error).toBeMessage("restored max: apply", "rebill tokens --plan pro");
  });
});
