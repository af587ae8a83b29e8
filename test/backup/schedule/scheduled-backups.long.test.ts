/** `raftally backup --every`, as a process of its own, against a server that has the backup of a real node. */

import { spawn, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { afterEach, expect, it } from "vitest";
import { EXECUTABLE } from "../../../chaos/index.ts";
import { durationMs } from "../../../src/base/index.ts";
import { operatorToken } from "../../../src/node/access/index.ts";
import { readBackup } from "../../../src/store/index.ts";
import { raftally } from "../../cli/terminal.ts";
import { oldBackup } from "../../store/backup-source.ts";
import { temporaryDirectory } from "../../store/real-log.ts";
import { until } from "../../support/until.ts";

const ends: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

interface Served {
  readonly url: string;
  readonly announced: unknown[];
  readonly recorded: unknown[];
  /** The `Authorization` header of each download. */
  readonly credentials: unknown[];
  bytes: Buffer;
  isReady: boolean;
}

async function serve(bytes: Buffer): Promise<Served> {
  const served: Served = { url: "", announced: [], recorded: [], credentials: [], bytes, isReady: true };
  const server = createServer((request, response) => {
    if (request.url === "/readyz" && !served.isReady) response.statusCode = 503;
    if (request.url === "/v1/backup" && request.method === "GET")
      served.credentials.push(request.headers.authorization);
    if (request.method !== "PUT")
      return void response.end(request.url === "/v1/backup" ? served.bytes : "ok");
    let text = "";
    request.on("data", (chunk: Buffer) => {
      text += chunk.toString();
    });
    request.on("end", () => {
      const isRecord = request.url === "/v1/backup/last";
      (isRecord ? served.recorded : served.announced).push(JSON.parse(text));
      response.end("{}");
    });
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  ends.push(() => server.close());
  return Object.assign(served, { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` });
}

it("backup --every verifies each backup, runs --then, keeps the newest, and continues after a corrupt download", async () => {
  const directory = temporaryDirectory();
  ends.push(() => directory.remove());
  const { file } = await oldBackup(directory.path, 40);
  const served = await serve(readFileSync(file));
  const folder = join(directory.path, "backups of 'shop'");
  const list = join(directory.path, "handed on");
  const flags = ["--every", "1s", "--keep", "2", "--then", `basename "$1" >> '${list}'`, "--url", served.url];
  const child = spawn(process.execPath, [EXECUTABLE, "backup", folder, ...flags], {
    stdio: ["ignore", "pipe", "pipe"],
  });
  let said = "";
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (chunk: Buffer) => {
      said += chunk.toString();
    });
  const ended = new Promise((resolve) => child.once("exit", resolve));
  ends.push(() => child.kill("SIGKILL"));

  const handed = (): readonly string[] =>
    existsSync(list) ? readFileSync(list, "utf8").trim().split("\n") : [];
  await until(() => handed().length >= 3 && served.announced.length >= 3, "three backups");
  const { next } = served.announced[0] as { next: string };
  expect(durationMs(next)).toSatisfy((ms: number) => ms > 300_000 && ms <= 601_000);
  expect(served.recorded[0]).toEqual({ index: expect.any(Number), counters: 2, ageMs: expect.any(Number) });
  expect(said).not.toContain("dashboard");

  // One that is damaged on its way is none, and the next one comes all the same.
  const whole = served.bytes;
  served.bytes = Buffer.concat([whole.subarray(0, -60), Buffer.alloc(60)]);
  const [, what] = await until(() => /^(.*)\n {2}why: /m.exec(said) ?? undefined, "a damaged backup");
  expect(what).toBeMessage("backup: unreadable");
  served.bytes = whole;
  const before = handed().length;
  await until(() => handed().length > before, "the next one");

  child.kill("SIGTERM");
  expect(await ended).toBe(0);
  const kept = readdirSync(folder).filter((name) => name.endsWith(".backup"));
  expect(kept).toEqual(handed().toSorted().slice(-kept.length));
  // The stop may interrupt the last backup's pruning.
  expect(kept.length).toBeOneOf([2, 3]);
  expect(await readBackup(join(folder, kept[0] ?? ""))).toMatchObject({ counters: 2 });
});

it("backup --every that is stopped during a download says so, and leaves no part of the backup", async () => {
  const directory = temporaryDirectory();
  ends.push(() => directory.remove());
  let isDownloading = false;
  const server = createServer((request, response) => {
    if (request.url === "/v1/backup" && request.method === "GET") isDownloading = response.write("RFTLY");
    else response.end("ok");
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  ends.push(() => server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const child = spawn(process.execPath, [
    EXECUTABLE,
    "backup",
    directory.path,
    "--every",
    "1h",
    "--url",
    url,
  ]);
  ends.push(() => child.kill("SIGKILL"));
  const said = Array.fromAsync(child.stderr.setEncoding("utf8"));
  await until(() => isDownloading, "the download");
  child.kill("SIGTERM");
  expect((await said).join("").trim().split("\n").at(-1)).toBeMessage("backup: stopped during a download");
  expect((await said).join("")).not.toContain("--timeout");
  expect(readdirSync(directory.path).filter((name) => name.includes(".backup"))).toEqual([]);
});

it("backup --every authenticates with the new secret after --secret-file changes, and keeps that secret if the file is then deleted", async () => {
  const directory = temporaryDirectory();
  ends.push(() => directory.remove());
  const { file } = await oldBackup(directory.path, 1);
  const { url, credentials } = await serve(readFileSync(file));
  const secretFile = join(directory.path, "secret");
  const [first, second] = ["the first secret of the cluster", "the second secret of the cluster"];
  writeFileSync(secretFile, first);
  const flags = ["--every", "1s", "--secret-file", secretFile, "--url", url];
  const child = spawn(process.execPath, [EXECUTABLE, "backup", join(directory.path, "backups"), ...flags]);
  ends.push(() => child.kill("SIGKILL"));
  const laterCredentials = async (): Promise<unknown> => {
    // The next download may have read the file already.
    const index = credentials.length + 1;
    await until(() => credentials.length > index || child.exitCode !== null, "two more backups");
    return credentials[index];
  };
  expect(await laterCredentials()).toBe(`Bearer ${operatorToken(first)}`);
  writeFileSync(secretFile, second);
  expect(await laterCredentials()).toBe(`Bearer ${operatorToken(second)}`);
  rmSync(secretFile);
  expect(await laterCredentials()).toBe(`Bearer ${operatorToken(second)}`);
});

it("backup --every reads a --secret-file that is a named pipe once, and reuses the secret for the next backup", async () => {
  const directory = temporaryDirectory();
  ends.push(() => directory.remove());
  const { file } = await oldBackup(directory.path, 1);
  const { url, credentials } = await serve(readFileSync(file));
  const [pipe, secret] = [join(directory.path, "secret"), "the secret of the cluster in a pipe"];
  expect(spawnSync("mkfifo", [pipe]).status).toBe(0);
  // Opening a pipe blocks, so only processes that can be killed open it.
  const writer = spawn("sh", ["-c", 'printf %s "$1" > "$2"', "sh", secret, pipe]);
  ends.push(() => writer.kill("SIGKILL"));
  const flags = ["--every", "1s", "--secret-file", pipe, "--url", url];
  const child = spawn(process.execPath, [EXECUTABLE, "backup", join(directory.path, "backups"), ...flags]);
  ends.push(() => child.kill("SIGKILL"));
  await until(() => credentials.length >= 2 || child.exitCode !== null, "two backups");
  expect(credentials.slice(0, 2)).toEqual(Array(2).fill(`Bearer ${operatorToken(secret)}`));
});

it("backup --every backs up at once despite a future-dated backup, removes partial files, and exits on SIGTERM while --then hangs", async () => {
  const directory = temporaryDirectory();
  ends.push(() => directory.remove());
  const { file } = await oldBackup(directory.path, 40);
  const { url } = await serve(readFileSync(file));
  const folder = join(directory.path, "backups");
  const future = "raftally-2999-01-01T00-00-00Z.backup";
  const left = ["raftally-2020-01-01T00-00-00Z.backup.part", ".raftally-trial-x"];
  mkdirSync(join(folder, ".raftally-trial-x"), { recursive: true });
  for (const name of [future, left[0] ?? ""]) writeFileSync(join(folder, name), "x");
  const flags = ["--every", "6h", "--keep", "1", "--then", "echo handed; sleep 600", "--url", url];
  const child = spawn(process.execPath, [EXECUTABLE, "backup", folder, ...flags]);
  ends.push(() => child.kill("SIGKILL"));
  let said = "";
  child.stdout.on("data", (chunk: Buffer) => {
    said += chunk.toString();
  });
  const ended = new Promise((resolve) => child.once("exit", resolve));
  await until(() => said.includes("handed"), "the command");
  // The self-test has a scratch directory for a moment.
  const listNames = (): string[] => readdirSync(folder).filter((name) => !name.startsWith("lock"));
  await expect.poll(listNames).toEqual([expect.stringMatching(/\.backup$/), future]);
  child.kill("SIGTERM");
  expect(await ended).toBe(0);
});

it("backup from a node that is not ready succeeds with a warning that writes may be missing, and leaves no temporary files", async () => {
  const directory = temporaryDirectory();
  ends.push(() => directory.remove());
  const { file } = await oldBackup(directory.path, 40);
  const served = await serve(readFileSync(file));
  const folder = join(directory.path, "mine");
  mkdirSync(folder);
  const backup = (name: string): Promise<{ readonly exitCode: number; readonly error: string }> =>
    raftally(["backup", join(folder, name), "--url", served.url]);
  expect((await backup("a.backup")).error).toBeMessage("backup: progress", served.url);
  served.isReady = false;
  expect(await backup("b.backup")).toMatchObject({
    exitCode: 0,
    error: expect.toBeMessage("backup: no ready node", served.url, served.url),
  });
  expect(readdirSync(folder).toSorted()).toEqual(["a.backup", "b.backup"]);
});

it("backup --every exits with 1 if its target is a file instead of a directory", async () => {
  const directory = temporaryDirectory();
  ends.push(() => directory.remove());
  const { file } = await oldBackup(directory.path, 1);
  const { status, stderr } = spawnSync(process.execPath, [EXECUTABLE, "backup", file, "--every", "6h"], {
    encoding: "utf8",
    // The program would warn about the variables of the test run.
    env: {},
  });
  expect([status, stderr]).toEqual([1, expect.toBeMessage("backup: folder is a file", file)]);
  expect(stderr).not.toContain("    at ");
});

it.each([
  ["--keep", "2"],
  ["--then", "true"],
  ["--then-log", "true"],
])("backup refuses %s without --every", async (...option) => {
  const { exitCode, error } = await raftally(["backup", "shop.backup", ...option]);
  expect([exitCode, error]).toEqual([
    2,
    expect.stringContaining("--keep, --then and --then-log need --every"),
  ]);
});
