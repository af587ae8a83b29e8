/** A real node that is stopped while it takes a snapshot. */

import { readdirSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { freePortRange, PEER_PORT_OFFSET, type Running } from "../../../chaos/index.ts";
import { temporaryDirectory } from "../../store/real-log.ts";
import { run, start } from "../processes.ts";

const PATIENT = { timeout: 120_000 };

let directory: ReturnType<typeof temporaryDirectory>;
let port = 0;
beforeEach(async () => {
  directory = temporaryDirectory();
  port = await freePortRange(1);
});
afterEach(() => directory.remove());

const url = (): string => `http://127.0.0.1:${port}`;
const data = (): string => join(directory.path, "n1");
const snapshotFiles = (): string[] => readdirSync(join(data(), "snapshots")).sort();

async function serve(flags: readonly string[], preload = ""): Promise<Running> {
  const listen = ["--listen", `127.0.0.1:${port}`, "--listen-peer", `127.0.0.1:${port + PEER_PORT_OFFSET}`];
  const argv = ["serve", "--id", "n1", "--cluster-id", "c", "--data", data(), ...listen, ...flags];
  const node = start(argv, { node: ["--import", `data:text/javascript,${encodeURIComponent(preload)}`] });
  await node.until(/"msg":"ready"/);
  return node;
}

/** Returns a module that runs `code` in the snapshot's thread, after the copy and before `this`, its connection, is closed. */
function afterCopy(code: string): string {
  return `
    import fs from "node:fs";
    import { createRequire } from "node:module";
    import { workerData } from "node:worker_threads";
    if (typeof workerData === "string" && workerData.endsWith("state.db")) {
      const { prototype } = createRequire(${JSON.stringify(import.meta.url)})("better-sqlite3");
      const { close } = prototype;
      prototype.close = function () {
        prototype.close = close;
        ${code}
        return close.call(this);
      };
    }`;
}

async function increment(): Promise<void> {
  expect((await run(["incr", "k", "--url", url()])).exitCode).toBe(0);
}

function isListening(at: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(at, "127.0.0.1", () => {
      socket.destroy();
      resolve(true);
    }).on("error", () => resolve(false));
  });
}

it("exits with 0 during an endless snapshot, fails its backup, and keeps every count", PATIENT, async () => {
  const endlessRead = `
    this.exec("BEGIN; SELECT count(*) FROM sqlite_schema");
    fs.writeSync(2, "copying");
    this.exec("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT count(*) FROM n");`;
  const node = await serve(["--new-cluster"], afterCopy(endlessRead));
  await increment();
  const backup = run(["backup", join(directory.path, "copy"), "--url", url()]);
  await node.until(/copying/);
  await increment();
  node.child.kill("SIGTERM");
  const { exitCode, out } = await node.ended;
  expect(exitCode, out).toBe(0);
  expect(out).toContain('"event":"snapshot-abandoned"');
  expect(snapshotFiles()).toEqual(["taking.tmp"]);

  const failed = await backup;
  expect(failed.exitCode).toBe(1);
  expect(failed.error).toContain("another --url");
  expect(readdirSync(directory.path)).toEqual(["n1"]);

  await serve([]);
  expect(snapshotFiles()).toEqual([]);
  expect((await run(["get", "k", "--url", url()])).out).toBe("2\n");
  expect((await run(["backup", join(directory.path, "copy"), "--url", url()])).exitCode).toBe(0);
});

it("keeps a snapshot that ends while the node closes its files", PATIENT, async () => {
  const gate = join(directory.path, "gate");
  const waitForGate = `
    fs.writeSync(2, "copying");
    while (!fs.existsSync(${JSON.stringify(gate)})) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);`;
  const node = await serve(["--new-cluster", "--stop-timeout", "40s"], afterCopy(waitForGate));
  await increment();
  const backup = start(["backup", join(directory.path, "copy"), "--url", url()]);
  await node.until(/copying/);
  backup.child.kill("SIGKILL");
  await backup.ended;
  node.child.kill("SIGTERM");
  // The peer port closes just before the store.
  await expect.poll(() => isListening(port + PEER_PORT_OFFSET), PATIENT).toBe(false);
  writeFileSync(gate, "");
  const { exitCode, out } = await node.ended;
  expect(exitCode, out).toBe(0);
  expect(out).not.toContain("snapshot-abandoned");
  expect(snapshotFiles()).toEqual([expect.stringMatching(/\.db$/), expect.stringMatching(/\.json$/)]);
});
