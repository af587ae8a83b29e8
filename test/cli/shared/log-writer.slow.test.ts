/** A slow or absent reader must not block a long-running command. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { freePortRange } from "../../../chaos/index.ts";
import { requires } from "../../support/capability.ts";
import { until } from "../../support/until.ts";
import { start } from "../processes.ts";

let directory = "";
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "raftally-log-writer-"));
});
afterEach(() => rmSync(directory, { recursive: true, maxRetries: 5 }));

/** Writes 10,000 lines of 100 bytes, says in a file how many were dropped, and leaves, if told to wait when it may. */
const WRITER = `
  import { existsSync, writeFileSync } from "node:fs";
  import { LogWriter } from ${JSON.stringify(new URL("../../../src/cli/shared/log-writer.ts", import.meta.url).href)};
  const writer = new LogWriter(1, (lines) => "missing " + lines + "\\n");
  for (let line = 0; line < 10_000; line++) writer.write(String(line).padStart(99, ".") + "\\n");
  writeFileSync(process.env.REPORT, String(writer.dropped));
  if (process.env.LEAVE !== undefined) {
    const waiting = setInterval(() => existsSync(process.env.LEAVE) && clearInterval(waiting), 10);
  }
`;

/**
 * Runs the writer by a command line of the shell, in which it is "$@".
 * @param readFrom "report": nothing is read until everything is written. A writer that waits for its reader never ends.
 */
async function write(
  commandLine: string,
  readFrom: "beginning" | "report",
): Promise<{ readonly dropped: number; readonly out: string }> {
  const report = join(directory, "report");
  const node = [process.execPath, "--input-type=module", "--eval", WRITER];
  const leave = join(directory, "leave");
  const child = spawn("sh", ["-c", commandLine, "sh", ...node], {
    stdio: ["ignore", "pipe", "inherit"],
    env: {
      ...{ PATH: process.env["PATH"], NODE: process.execPath, WRITER, REPORT: report },
      ...(readFrom === "report" ? { LEAVE: leave } : {}),
    },
  });
  const closed = once(child, "close");
  const read = (): string => {
    try {
      return readFileSync(report, "utf8");
    } catch {
      return "";
    }
  };
  if (readFrom === "report") await until(() => read() !== "", "everything is written");
  let out = "";
  child.stdout.on("data", (chunk: Buffer) => {
    out += chunk.toString("utf8");
    if (out.includes(".9999")) writeFileSync(leave, "");
  });
  await closed;
  return { dropped: Number(read()), out };
}

describe("the output of a long-running command", () => {
  it("delivers the last line of a burst of 10,000 through a pipe, and counts any lines that it drops because the pipe is full", async () => {
    const { dropped, out } = await write('"$@" | cat', "beginning");
    const lines = out.trimEnd().split("\n");
    expect(lines.filter((line) => !line.startsWith("missing")).length + dropped).toBe(10_000);
    expect(lines.at(-1)).toMatch(/\.9999$/);
  });

  it("drops the middle lines while nobody reads the pipe, and prints the number of dropped lines in their place", async () => {
    const { dropped, out } = await write('"$@"', "report");
    const lines = out.trimEnd().split("\n");
    const at = lines.indexOf(`missing ${dropped}`);
    const numbers = lines.toSpliced(at, 1).map((line) => Number(line.replaceAll(".", "")));
    const first = Array.from({ length: at }, (_, line) => line);
    const last = Array.from({ length: 10_000 - at - dropped }, (_, line) => at + dropped + line);
    expect(numbers).toEqual([...first, ...last]);
  });

  it("drops lines instead of blocking on a full disk", async () => {
    const { dropped } = await write('"$@" > /dev/full', "beginning");
    expect(dropped).toBeGreaterThan(5_000);
  });

  it("drops lines instead of blocking on a terminal that was stopped with Ctrl-S", async (context) => {
    requires(context, "terminal");
    const onTerminal = `script -qec '"$NODE" --input-type=module --eval "$WRITER"' /dev/null`;
    const { dropped } = await write(onTerminal, "report");
    expect(dropped).toBeGreaterThan(1_000);
  });
});

it("a local cluster starts and stops while its stdout and stderr pipes are full", async () => {
  const port = await freePortRange(1);
  const full = 'timeout 0.2 cat /dev/zero; timeout 0.2 cat /dev/zero >&2; exec "$@"';
  const options = ["--nodes", "1", "--port", String(port), "--data", directory];
  const { child } = start(["cluster", ...options], { under: ["sh", "-c", full, "sh"] });
  child.stdout?.pause();
  child.stderr?.pause();
  const exit = once(child, "exit");
  const isReady = async (): Promise<boolean> => {
    const answer = await fetch(`http://127.0.0.1:${port}/readyz`).catch(() => undefined);
    return answer?.status === 200;
  };
  await until(isReady, "the node is ready");
  child.kill("SIGTERM");
  expect(await exit).toEqual([0, null]);
});
