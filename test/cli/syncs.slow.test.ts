/** The syncs of the files that commands write outside the store, traced with strace. */

import { once } from "node:events";
import { mkdirSync, readdirSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { beforeAll, beforeEach, describe, expect, it } from "vitest";
import { EXECUTABLE } from "../../chaos/cluster/program.ts";
import { oldBackup } from "../store/backup-source.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { requires } from "../support/capability.ts";
import { traceSyncs } from "../support/sync-trace.ts";

const OLD = "raftally-2020-01-01T00-00-00Z.backup";

let url: string;
let bytes: Buffer;
beforeAll(async () => {
  const directory = temporaryDirectory();
  bytes = readFileSync((await oldBackup(directory.path, 4)).file);
  directory.remove();
  const server = createServer((request, response) => {
    response.end(request.method === "GET" && request.url === "/v1/backup" ? bytes : "{}");
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return () => void server.close();
});

let root: string;
let folder: string;
beforeEach((context) => {
  requires(context, "strace");
  const directory = temporaryDirectory();
  root = realpathSync(directory.path);
  folder = join(root, "saved");
  mkdirSync(folder);
  return directory.remove;
});

function save(command: string, options: readonly string[] = []) {
  return traceSyncs(root, [EXECUTABLE, command, join(folder, "a.csv"), "--url", url], options);
}

/** Runs a schedule whose first backup replaces an older one. */
function schedule(more: readonly string[], options: readonly string[] = []) {
  writeFileSync(join(folder, OLD), bytes);
  const flags = ["--every", "6h", "--keep", "1", ...more, "--url", url];
  return traceSyncs(root, [EXECUTABLE, "backup", folder, ...flags], options);
}

function failOnFolder(fault: string): readonly string[] {
  return ["-P", folder, "-e", `inject=${fault}`];
}

describe("a file's content is synced before it is named, and its name", () => {
  it("before raftally backup reports success", async () => {
    const trace = await save("backup");
    expect(trace, trace.error).toMatchObject({ exitCode: 0, violations: [] });
    expect(trace.steps.join()).toContain("name saved/a.csv,report");
  });

  it("before raftally export reports success, even without hard links", async () => {
    const trace = await save("export", ["-e", "inject=/^link:error=EPERM"]);
    expect(trace, trace.error).toMatchObject({ exitCode: 0, violations: [] });
    expect(trace.steps.join()).toContain("name saved/a.csv,report");
  });

  it("before the schedule deletes an older backup", async () => {
    const old = join(folder, OLD);
    const stopAfterPruning = `[ "$1" = ${old} ] || { while [ -e ${old} ]; do sleep 0.1; done; kill $PPID; }`;
    const trace = await schedule(["--then", stopAfterPruning]);
    expect(trace, trace.error).toMatchObject({ exitCode: 0, violations: [] });
    expect(trace.steps.join()).toMatch(new RegExp(`name saved/raftally-.*delete saved/${OLD}`));
  });

  it("before a local cluster relies on cluster.json", async () => {
    const module = new URL("../../src/cli/shared/cluster-file.ts", import.meta.url);
    const script = `(await import("${module}")).savePlan("saved", { newcomers: [] }); console.log("saved");`;
    expect(await traceSyncs(root, ["--input-type=module", "-e", script])).toMatchObject({
      steps: ["name saved/cluster.json", "report"],
      violations: [],
    });
  });
});

describe("the sync of a backup's or export's folder", () => {
  it.for([
    { command: "backup", fault: "fsync:error=EPERM" },
    { command: "export", fault: "openat:error=EACCES" },
  ])("is skipped by $command if the system refuses it with $fault", async ({ command, fault }) => {
    const { exitCode, error } = await save(command, failOnFolder(fault));
    expect(exitCode, error).toBe(0);
    expect(readdirSync(folder)).toEqual(["a.csv"]);
  });

  it("makes the schedule report an I/O error, and keep the older backup", async () => {
    const { error } = await schedule([], failOnFolder("fsync:error=EIO:signal=TERM"));
    expect(error).toContain(join(folder, "raftally-"));
    expect(readdirSync(folder).sort()).toEqual(["lock", OLD, expect.stringMatching(/\.backup$/)]);
  });
});
