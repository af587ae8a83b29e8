/** When the real program exits, if its output has no reader or a DNS lookup hangs. */

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { expect, it, onTestFinished } from "vitest";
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

it("a finished command exits during a lookup, with its exit code and all its output", PATIENT, async () => {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const fifo = join(directory.path, "fifo");
  execFileSync("mkfifo", [fifo]);
  // When the command prints its error, opening the FIFO blocks the only thread of the pool, so the lookup never ends.
  const preload = `
    import { lookup } from "node:dns";
    import { open } from "node:fs";
    process.stderr.write = () => {
      delete process.stderr.write;
      open(${JSON.stringify(fifo)}, () => {});
      lookup("localhost", () => {});
      process.stdout.write("x".repeat(4_000_000));
    };`;
  const main = join(import.meta.dirname, "../../src/main.ts");
  const argv = ["--import", `data:text/javascript,${encodeURIComponent(preload)}`, main, "no-such-command"];
  const child = spawn(process.execPath, argv, { env: { ...process.env, UV_THREADPOOL_SIZE: "1" } });
  onTestFinished(() => void child.kill("SIGKILL"));
  const [out, [exitCode]] = await Promise.all([text(child.stdout), once(child, "exit")]);
  expect([out.length, exitCode]).toEqual([4_000_000, 2]);
});
