/** `raftally policy apply --adopt` after a deletion, against the real API and state machine in this process. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { type MemoryCluster, memoryCluster } from "../client/memory-cluster.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { type Ran, raftally } from "./terminal.ts";

const TOKENS = { max: 100, per: "month", lateEvents: "3d" } as const;

let cluster: MemoryCluster;

beforeEach(async () => {
  cluster = memoryCluster();
  vi.stubGlobal("fetch", cluster.fetch);
  await cluster.client.policies.put("tokens", TOKENS);
  await cluster.client.policies.override("tokens", "low", { max: 30 });
  await cluster.client.policies.override("tokens", "high", { max: 500 });
  await record("low", 100);
  await record("high", 100);
  return () => void vi.unstubAllGlobals();
});

function run(line: string): Promise<Ran> {
  return raftally(line.split(" "), { RAFTALLY_URL: "http://localhost", RAFTALLY_TIMEOUT: "60s" });
}

/** @param day - of 2030, such as "03-20". */
function moveTo(day: string): void {
  cluster.service.time = Date.parse(`2030-${day}`);
}

function record(subject: string, by: number, day = "03-10T12:15:00Z") {
  const at = new Date(`2030-${day}`);
  return cluster.client.usage.record({ policy: "tokens", subject, event: `${day} ${by}`, by, at });
}

async function readMarch(subject: string) {
  const { usage } = await cluster.client.usage.page({
    policy: "tokens",
    subject,
    at: "2030-03-25T00:00:00Z",
  });
  return usage[0];
}

/** Returns the command that applies the export. */
async function saveExport(flags: string, edit = (text: string): string => text): Promise<string> {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const file = join(directory.path, "tokens.json");
  writeFileSync(file, edit((await run(`policy export tokens ${flags}`)).out));
  return `policy apply ${file} --adopt`;
}

/** Deletes the policy on 20 March. */
async function deletePolicy(edit?: (text: string) => string): Promise<string> {
  const line = await saveExport("--overrides", edit);
  moveTo("03-20");
  await cluster.client.policies.delete("tokens");
  moveTo("03-21");
  return line;
}

async function undo(line: string): Promise<void> {
  const { exitCode, out, error } = await run(line);
  expect(exitCode, `${out}\n${error}`).toBe(0);
}

describe("the undo of a deleted policy", () => {
  it("keeps the overage of a lower override, even after a second deletion", async () => {
    await undo(await deletePolicy());
    expect(await readMarch("low")).toMatchObject({ limit: 30n, included: 30n, overage: 70n });
    const line = await deletePolicy();
    await undo(line);
    expect(await readMarch("low")).toMatchObject({ overage: 70n });
    expect(await cluster.client.policies.get("tokens")).toMatchObject({ overrides: 2 });
    expect(await run(line)).toMatchObject({ exitCode: 0, out: "" });
  });

  it("keeps that overage if a queued event arrives as soon as the policy exists", async () => {
    const line = await deletePolicy();
    cluster.intercept = async (sent, send) => {
      const response = await send();
      if (sent === "PUT /v1/policies/tokens") await record("low", 1, "03-20T12:00:00Z");
      return response;
    };
    await undo(line);
    expect(await readMarch("low")).toMatchObject({ used: 101n, overage: 71n });
  });

  it("gives a higher override to an event in a month that has ended since the deletion", async () => {
    const line = await deletePolicy();
    moveTo("04-02");
    await undo(line);
    await record("high", 300, "03-25");
    expect(await readMarch("high")).toMatchObject({ limit: 500n, used: 400n, overage: 0n });
  });

  it("keeps the invoice of a month that has closed since the deletion", async () => {
    const line = await deletePolicy();
    moveTo("04-10");
    await undo(line);
    expect(await readMarch("low")).toMatchObject({ limit: 30n, overage: 70n });
  });

  it("leaves the usage from before a lower override included", async () => {
    await cluster.client.policies.override("tokens", "late", { max: 500 });
    await record("late", 200);
    moveTo("03-12");
    await cluster.client.policies.override("tokens", "late", { max: 30 });
    await record("late", 5, "03-12");
    await undo(await deletePolicy());
    expect(await readMarch("late")).toMatchObject({ included: 200n, overage: 5n });
  });

  it.each([
    [{ anchor: "2030-02-22" }, "2030-04-22T00:00:00.000Z"],
    [{ zone: "Asia/Tokyo" }, "2030-03-31T15:00:00.000Z"],
  ])("counts an event from the time between in the periods of %o", async (calendar, end) => {
    await cluster.client.policies.override("tokens", "own", calendar);
    const line = await deletePolicy();
    moveTo("03-28");
    await undo(line);
    await record("own", 1, "03-25");
    expect(await readMarch("own")).toMatchObject({ used: 1n, end });
  });

  it("does not bring back an override that the file lacks", async () => {
    await undo(await deletePolicy((text) => text.replace('"high"', '"other"')));
    const { overrides } = await cluster.client.policies.overrides("tokens");
    expect(overrides.map(({ subject }) => subject)).toEqual(["low", "other"]);
    expect(await readMarch("high")).toMatchObject({ limit: 100n });
  });

  it("creates no policy if an override fails, and is completed by a rerun", async () => {
    const line = await deletePolicy();
    const problem = { code: "INVALID_BODY", outcome: "not-applied" };
    cluster.intercept = async (sent, send) =>
      sent.endsWith("/low") ? Response.json(problem, { status: 400 }) : send();
    expect((await run(line)).exitCode).toBe(1);
    expect(await cluster.client.policies.get("tokens")).toBeUndefined();
    cluster.intercept = undefined;
    moveTo("03-22");
    await undo(line);
    expect(await cluster.client.policies.get("tokens")).toMatchObject({ overrides: 2 });
    expect(await readMarch("low")).toMatchObject({ overage: 70n });
  });

  it("changes nothing in a dry run", async () => {
    await undo(`${await deletePolicy()} --dry-run`);
    expect(await cluster.client.policies.put("tokens", TOKENS, { adopt: true })).toMatchObject({
      overrides: 0,
    });
  });
});

it("the overage under a plan that had to lose the deleted policy returns with --plans and a rebill", async () => {
  const { plans, policies, subjects } = cluster.client;
  await policies.put("api", { max: 5, window: "1m" });
  await plans.put("small", { limits: { tokens: { max: 30 }, api: { max: 9 } } });
  await subjects.update("member", { plan: "small", anchor: "2030-02-11" });
  moveTo("03-12");
  await record("member", 100, "03-12");
  const before = await readMarch("member");
  expect(before).toMatchObject({ overage: 70n });
  const line = await saveExport("--overrides --plans");
  moveTo("03-20");
  await plans.put("small", { limits: { api: { max: 9 } } });
  await policies.delete("tokens");
  moveTo("03-21");
  await undo(line);
  await undo("rebill tokens --plan small --yes");
  expect(await readMarch("member")).toMatchObject({ start: before?.start, end: before?.end, overage: 70n });
});

it("--adopt gives overrides to a policy that has never existed", async () => {
  await undo(await deletePolicy((text) => text.replace('"tokens"', '"fresh"')));
  expect(await cluster.client.policies.get("fresh")).toMatchObject({ overrides: 2 });
});

describe("an override with deletedPer", () => {
  const restore = (subject: string, options = {}) =>
    cluster.client.policies.override("tokens", subject, { max: 7 }, { deletedPer: "month", ...options });

  it("applies from now on if the policy exists", async () => {
    moveTo("04-02");
    await restore("low");
    expect(await readMarch("low")).toMatchObject({ limit: 30n });
    expect(await cluster.client.policies.subject("tokens", "low")).toMatchObject({ limit: 7n });
  });

  it("is refused for another per, and with newPeriod", async () => {
    await deletePolicy();
    await expect(restore("low", { deletedPer: "day" })).rejects.toMatchObject({ code: "POLICY_NOT_FOUND" });
    await expect(restore("low", { newPeriod: true })).rejects.toMatchObject({ code: "INVALID_BODY" });
  });

  it("is removed and uncounted by an erasure before the adoption", async () => {
    await deletePolicy();
    for (const subject of ["low", "high"]) await restore(subject);
    await cluster.client.subjects.erase("low", { force: true });
    await cluster.client.policies.put("tokens", TOKENS, { adopt: true });
    expect(await cluster.client.policies.get("tokens")).toMatchObject({ overrides: 1 });
    expect((await cluster.client.policies.overrides("tokens")).overrides).toEqual([
      { subject: "high", max: 7n },
    ]);
  });
});
