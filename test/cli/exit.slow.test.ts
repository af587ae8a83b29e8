/** When the real program exits, if its output has no reader or a DNS lookup hangs. */

import { type ChildProcessWithoutNullStreams, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { expect, it, onTestFinished } from "vitest";
import { freePortRange, PEER_PORT_OFFSET } from "../../chaos/index.ts";
import { startTestNode } from "../../src/testing/index.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { start } from "./processes.ts";

const PATIENT = { timeout: 120_000 };

it(
  "without a reader, list ends quietly, but backup --every and its --then command continue",
  PATIENT,
  async () => {
    const [node, directory] = [await startTestNode(), temporaryDirectory()];
    onTestFinished(() => directory.remove());
    onTestFinished(() => node.stop());
    const at = ["--url", node.url, "--token", node.token];
    const list = start(["list", "--json", ...at]);
    list.child.stdout?.destroy();
    expect(await list.ended).toMatchObject({ exitCode: 0, error: "" });

    const then = 'echo out && echo error >&2 && touch "$1.copied"';
    const { child, ended } = start(["backup", directory.path, "--every", "1s", "--then", then, ...at]);
    child.stdout?.destroy();
    child.stderr?.destroy();
    const countCopies = (): number =>
      readdirSync(directory.path).filter((name) => name.endsWith(".copied")).length;
    await expect.poll(() => child.exitCode !== null || countCopies() >= 2, PATIENT).toBe(true);
    expect(child.exitCode).toBeNull();
    child.kill();
    expect((await ended).exitCode).toBe(0);
  },
);

/** Starts the program as "$@" of a shell script. The module `preload` calls `hang()` to begin a lookup that never ends. */
function startWithLookup(
  script: string,
  preload: string,
  argv: readonly string[],
): ChildProcessWithoutNullStreams {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const fifo = join(directory.path, "fifo");
  execFileSync("mkfifo", [fifo]);
  // Opening the FIFO blocks the only thread of the pool.
  const source = `
    import { lookup } from "node:dns";
    import { open } from "node:fs";
    function hang() {
      open(${JSON.stringify(fifo)}, () => {});
      lookup("localhost", () => {});
    }
    ${preload}`;
  const main = join(import.meta.dirname, "../../src/main.ts");
  const program = [process.execPath, "--import", `data:text/javascript,${encodeURIComponent(source)}`, main];
  const env = { ...process.env, UV_THREADPOOL_SIZE: "1", RAFTALLY_SECRET: "the-secret-of-the-exit-test" };
  const child = spawn("sh", ["-c", script, "sh", ...program, ...argv], { env, detached: true });
  onTestFinished(() => {
    const { pid, exitCode, signalCode } = child;
    if (pid !== undefined && exitCode === null && signalCode === null) process.kill(-pid, "SIGKILL");
  });
  return child;
}

it("a finished command exits during a lookup, with its exit code and all its output", PATIENT, async () => {
  const preload = `
    process.stderr.write = () => {
      delete process.stderr.write;
      hang();
      process.stdout.write("x".repeat(4_000_000));
    };`;
  const child = startWithLookup('exec "$@"', preload, ["no-such-command"]);
  const [out, [exitCode]] = await Promise.all([text(child.stdout), once(child, "exit")]);
  expect([out.length, exitCode]).toEqual([4_000_000, 2]);
});

it("after an exit during a lookup, the script's next program writes all its output", PATIENT, async () => {
  // A non-blocking pipe would take only as much of each write as fits.
  const script = `"$@"; "$1" -e 'for (const fd of [1, 2]) fs.writeSync(fd, "x".repeat(16_000_000))'`;
  const child = startWithLookup(script, "process.stderr.write = hang;", ["no-such-command"]);
  const [out, error] = await Promise.all([text(child.stdout), text(child.stderr), once(child, "exit")]);
  expect([out.length, error.length]).toEqual([16_000_000, 16_000_000]);
});

it("a node stops during a lookup while nobody reads its log", PATIENT, async () => {
  const [port, directory] = [await freePortRange(1), temporaryDirectory()];
  onTestFinished(() => directory.remove());
  // The node needs the thread pool until it has stopped, so the lookup begins when the program checks for one.
  const preload = `
    import { writeFileSync, writeSync } from "node:fs";
    const { getActiveResourcesInfo } = process;
    process.getActiveResourcesInfo = () => {
      hang();
      writeFileSync(${JSON.stringify(join(directory.path, "looked-up"))}, "");
      return getActiveResourcesInfo();
    };
    // Fill the pipe.
    try {
      for (;;) writeSync(process.stdout.fd, "x");
    } catch {}`;
  const log = join(directory.path, "log");
  const child = startWithLookup(`mkfifo "${log}"; exec "$@" 1<>"${log}" 2>&1`, preload, [
    ...[
      "serve",
      "--new-cluster",
      "--id",
      "n1",
      "--data",
      join(directory.path, "data"),
      "--cluster-id",
      "exit",
    ],
    ...["--listen", `127.0.0.1:${port}`, "--listen-peer", `127.0.0.1:${port + PEER_PORT_OFFSET}`],
  ]);
  const exit = once(child, "exit");
  await expect.poll(async () => (await fetch(`http://127.0.0.1:${port}/readyz`)).status).toBe(200);
  child.kill("SIGTERM");
  expect(await exit).toEqual([0, null]);
  expect(readdirSync(directory.path)).toContain("looked-up");
});
