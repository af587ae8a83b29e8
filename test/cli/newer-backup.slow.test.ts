/** The commands that download a backup, against a node whose state has a newer format. */

import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { encodeHeader, encodeTrailer, TRAILER_BYTES } from "../../src/store/snapshots/backup-format.ts";
import { inspectBackup } from "../../src/store/snapshots/backup-read.ts";
import { oldBackup } from "../store/backup-source.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { until } from "../support/until.ts";
import { start } from "./processes.ts";
import { raftally } from "./terminal.ts";

const VERSION = "9.8.7";
const USER_VERSION_OFFSET = 60;

async function newerNode() {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const { file } = await oldBackup(directory.path, 4);
  const manifest = await inspectBackup(file);
  const state = readFileSync(file).subarray(-manifest.bytes - TRAILER_BYTES, -TRAILER_BYTES);
  state.writeUInt32BE(99, USER_VERSION_OFFSET);
  const sha256 = createHash("sha256").update(state).digest("hex");
  const body = Buffer.concat([encodeHeader({ ...manifest, sha256, createdBy: VERSION }), state]);
  const bytes = Buffer.concat([body, encodeTrailer(createHash("sha256").update(body).digest())]);
  const requests: string[] = [];
  const server = createServer(({ method, url }, response) => {
    requests.push(`${method} ${url}`);
    response.end(method === "GET" && url === "/v1/backup" ? bytes : "{}");
  }).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const folder = join(directory.path, "saved");
  mkdirSync(folder);
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, bytes, folder, requests };
}

describe("a backup from a node with a newer storage format", { timeout: 120_000 }, () => {
  it("is saved by raftally backup with a warning if it is intact, and is discarded with exit code 1 if its checksum is wrong", async () => {
    const { url, bytes, folder } = await newerNode();
    const saved = await raftally(["backup", join(folder, "intact"), "--url", url, "--json"]);
    expect(saved).toMatchObject({ exitCode: 0, error: expect.stringContaining(VERSION) });
    expect(JSON.parse(saved.out)).toMatchObject({ verified: false, counters: 2 });
    expect(readFileSync(join(folder, "intact")).equals(bytes)).toBe(true);

    bytes.writeUInt8(bytes.readUInt8(9_000) ^ 1, 9_000);
    expect((await raftally(["backup", join(folder, "damaged"), "--url", url])).exitCode).toBe(1);
    expect(readdirSync(folder)).toEqual(["intact"]);
  });

  it("is saved by backup --every, which then still tells the node when the next backup is due", async () => {
    const { url, bytes, folder, requests } = await newerNode();
    const job = start(["backup", folder, "--every", "6h", "--url", url]);
    await until(() => requests.includes("PUT /v1/backup"), "the announcement");
    job.child.kill("SIGTERM");
    expect((await job.ended).error).toContain(VERSION);
    const names = readdirSync(folder).filter((name) => name !== "lock");
    expect(names.map((name) => readFileSync(join(folder, name)).equals(bytes))).toEqual([true]);
  });

  it("makes raftally export fail and name the version that it needs", async () => {
    const { url } = await newerNode();
    const exported = await raftally(["export", "--url", url]);
    expect(exported).toMatchObject({ exitCode: 1, out: "", error: expect.stringContaining(VERSION) });
  });
});
