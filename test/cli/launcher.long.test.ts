/** The work of bin/raftally.js before it parses the command line: Node.js flags, signals, a missing build. */

import { spawn, spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { EXECUTABLE, freePortRange } from "../../chaos/index.ts";
import { NODE_FLAGS } from "../../src/base/index.ts";
import { requires } from "../support/capability.ts";

function temporary(): string {
  const directory = mkdtempSync(join(tmpdir(), "raftally-launcher-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

it("bin/raftally.js starts and prints its version if its shebang line is run by the env of BusyBox", (context) => {
  requires(context, "busybox");
  // Linux hands over what follows the interpreter as one argument (execve(2)).
  const [, rest = ""] = /^#!\/usr\/bin\/env (.*)\n/.exec(readFileSync(EXECUTABLE, "utf8")) ?? [];
  const env = { PATH: `${dirname(process.execPath)}:${process.env["PATH"]}` };
  const { status, stdout } = spawnSync("busybox", ["env", rest, EXECUTABLE, "--version"], {
    env,
    encoding: "utf8",
  });
  expect({ status, stdout }).toEqual({ status: 0, stdout: expect.stringMatching(/^raftally \d/) });
});

it("bin/raftally.js exits with 1 and a one-line error if the package was installed without a build", () => {
  const place = join(temporary(), "node_modules", "raftally");
  cpSync(dirname(EXECUTABLE), join(place, "bin"), { recursive: true });
  writeFileSync(join(place, "package.json"), '{"type":"module"}');
  const program = join(place, "bin", "raftally.js");
  const { status, stderr } = spawnSync(process.execPath, [program, "--version"], { encoding: "utf8" });
  expect({ status, stderr }).toEqual({
    status: 1,
    stderr: "raftally was installed from source but not built: reinstall it with --ignore-scripts=false.\n",
  });
});

describe("a node started through bin/raftally.js", () => {
  const founding = ["--id", "n1", "--cluster-id", "hup", "--new-cluster", "--founding-wait", "0s"];

  /** Starts `raftally serve` by a line of the shell, in which $@ is that command, and waits until it is ready. */
  async function start(shell: string, line: string) {
    const port = await freePortRange(1);
    const env = { PATH: `${dirname(process.execPath)}:${process.env["PATH"]}` };
    const listen = ["--listen", `127.0.0.1:${port}`, "--listen-peer", `127.0.0.1:${port + 100}`];
    const args = [EXECUTABLE, "serve", ...founding, ...listen, "--data", join(temporary(), "data")];
    const node = spawn(shell, ["-c", line, shell, ...args], { env, stdio: ["ignore", "pipe", "pipe"] });
    let log = "";
    for (const stream of [node.stdout, node.stderr]) stream.on("data", (text) => (log += text));
    const ended = new Promise((resolve) => node.once("close", (code, signal) => resolve(code ?? signal)));
    await expect.poll(() => log).toContain("ready");
    const pid = Number(/"pid":(\d+)/.exec(log)?.[1]);
    onTestFinished(() => {
      if (node.exitCode === null) process.kill(pid, "SIGKILL");
    });
    return { pid, ended, log: () => log };
  }

  it.each([
    ["nohup", "bash", 'nohup "$@"; exit $?'],
    ["a shell that ignores SIGHUP", "sh", `trap "" HUP; "$@"; exit $?`],
  ])("survives SIGHUP under %s, and still stops cleanly on SIGTERM", async (_how, shell, line) => {
    const { pid, ended, log } = await start(shell, line);
    process.kill(pid, "SIGHUP");
    // If it had heard the first signal, it would take this one for the second, and exit at once.
    process.kill(pid, "SIGTERM");
    expect(await ended).toBe(0);
    expect(log()).toContain("SIGTERM");
    expect(log()).not.toContain("SIGHUP");
  });

  it("runs with the Node.js flags that the script sets for servers, and exits with 0 on a SIGHUP that its shell does not ignore", async () => {
    const { pid, ended, log } = await start("bash", '"$@"; exit $?');
    expect(
      readFileSync(`/proc/${pid}/cmdline`, "latin1")
        .split("\0")
        .slice(1, 1 + NODE_FLAGS.length),
    ).toEqual(NODE_FLAGS);
    process.kill(pid, "SIGHUP");
    expect(await ended).toBe(0);
    expect(log()).toContain("SIGHUP");
  });
});
