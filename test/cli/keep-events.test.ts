/** `keepEvents` on the command line, against the real API and state machine in this process. It is 10 March 2030. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { readStatementLines } from "../../src/dashboard/subjects/statement-csv.ts";
import { OPERATOR } from "../api/kits/kit.ts";
import { type MemoryCluster, memoryCluster, syncClock } from "../client/memory-cluster.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { type Ran, raftally } from "./terminal.ts";

const NOVEMBER = "tokens:acme:2029-11";
const OLD_ROWS = "id,tenant,time,units\na,acme,2029-11-05T00:00:00Z,3\nb,acme,2029-11-06T00:00:00Z,4";
const ENVIRONMENT = { RAFTALLY_URL: "http://localhost", RAFTALLY_TOKEN: OPERATOR, RAFTALLY_TIMEOUT: "60s" };

let cluster: MemoryCluster;
let file: string;

const run = (line: string, answer?: string): Promise<Ran> => raftally(line.split(" "), ENVIRONMENT, answer);

function importUsage(content: string, flags: string = "--yes"): Promise<Ran> {
  writeFileSync(file, content);
  return run(`import ${file} --usage tokens ${flags}`);
}

async function passOneSecond(): Promise<void> {
  cluster.service.time += 1_000;
  await cluster.client.delete("tick");
}

async function dropNovember(): Promise<void> {
  await run("policy update tokens --late-events 3d --keep-events 60d");
  await run("policy apply-expiry tokens --yes");
  await passOneSecond();
}

beforeEach(async () => {
  const directory = temporaryDirectory();
  file = join(directory.path, "input");
  cluster = memoryCluster();
  syncClock(cluster);
  vi.stubGlobal("fetch", cluster.fetch);
  await cluster.client.policies.put("tokens", { max: 100, per: "month" });
  await importUsage(OLD_ROWS);
  return () => {
    vi.unstubAllGlobals();
    directory.remove();
  };
});

it("raftally policy apply-expiry drops events only after a confirmation", async () => {
  const { error } = await run("policy update tokens --late-events 3d --keep-events 60d");
  expect(error).toContain("raftally policy apply-expiry tokens");
  expect(await run("policy apply-expiry tokens", "no")).toMatchObject({
    exitCode: 2,
    error: expect.toBeMessage("apply-expiry: drops events", "keepEvents", "1 period"),
  });
  await passOneSecond();
  expect((await cluster.client.events(NOVEMBER)).events).toHaveLength(2);
  const { out } = await run("policy apply-expiry tokens --json", "yes");
  expect(JSON.parse(out)).toEqual({ policy: "tokens", updated: 0, removed: 0, dropped: 1 });
  await passOneSecond();
  expect(await cluster.client.events(NOVEMBER, { event: "a" })).toMatchObject({
    dropped: 2,
    state: "unknown",
  });
});

describe("a period that has dropped its events", () => {
  beforeEach(dropNovember);

  it("has its totals in raftally events", async () => {
    expect((await run(`events ${NOVEMBER} --event a`)).out).toBeMessage(
      "events: dropped",
      "7 recorded",
      "dropped 2 events",
      "unknown",
    );
  });

  it("gives the dashboard no statement to download, because its rows would not add up", async () => {
    const reading = readStatementLines(cluster.client, NOVEMBER, new AbortController().signal);
    await expect(reading).rejects.toThrow("keepEvents");
  });

  it("stops an import of its rows, which --skip-bad-rows skips", async () => {
    const content = `${OLD_ROWS}\nc,acme,2030-03-05T00:00:00Z,5`;
    const listValues = async (): Promise<bigint[]> =>
      (await cluster.client.list({ prefix: "tokens:" })).counters.map(({ value }) => value);
    expect(await importUsage(content)).toMatchObject({
      exitCode: 1,
      error: expect.stringContaining("keepEvents"),
    });
    expect(await listValues()).toEqual([7n]);
    expect(await importUsage(content, "--yes --skip-bad-rows")).toMatchObject({ exitCode: 0 });
    expect(await listValues()).toEqual([7n, 5n]);
  });
});

describe("raftally policy apply", () => {
  function apply(fields: object): Promise<Ran> {
    writeFileSync(file, JSON.stringify({ policies: { tokens: { max: 5, per: "month", ...fields } } }));
    return run(`policy apply ${file} --yes`);
  }

  it("keeps an omitted keepEvents, and removes it for null", async () => {
    await dropNovember();
    await apply({});
    expect(await cluster.client.policies.get("tokens")).toMatchObject({ max: 5n, keepEvents: "60d" });
    await apply({ keepEvents: null });
    expect(await cluster.client.policies.get("tokens")).not.toHaveProperty("keepEvents");
  });
});
