/** Runs every command that accepts --timeout against a node that never responds, in virtual time. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { COMMANDS } from "../../src/cli/commands.ts";
import { runCommandLine } from "../../src/cli/index.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { createImporter } from "./import/kit.ts";
import { raftally } from "./terminal.ts";

/** The arguments of the commands whose first example does not run as it is, or that have several modes. */
const ARGUMENTS: Readonly<Record<string, readonly string[]>> = {
  "policy apply": ["DIR/policies.json"],
  "policy export": [""],
  "member add": ["URL"],
  "member remove": ["n2", "n2 --dry-run"],
  "member replace": ["n2 n4"],
  delete: ["a", "--prefix a --yes"],
  top: ["", "--once"],
  import: ["DIR/stock.csv --yes", "DIR/rows.csv --usage llm", "DIR/rows.csv --subjects --plan pro"],
  export: ["DIR/counters.csv"],
  backup: ["DIR/counts.backup", "--end-schedule"],
};
/** A node works on each request of these commands for 2 s before it responds, which the client adds to the timeout. */
const STEP_MS: Readonly<Record<string, number>> = {
  erase: 2_000,
  "policy apply-expiry": 2_000,
  rebill: 2_000,
};
/** The client does not begin a pause between retries that would end after its deadline. */
const EARLY_MS = 500;

const LINES = COMMANDS.filter(({ options }) => "timeout" in options).flatMap(({ name, examples }) => {
  const lines = ARGUMENTS[name]?.map((rest) => `${name} ${rest}`.trim());
  return (lines ?? [examples[0]?.line.replace(/^raftally /, "") ?? ""]).map((line) => ({ name, line }));
});

const realTimeout = setTimeout;

let directory: string;
/** Accepts connections, and sends nothing. */
let address: string;

beforeEach(async () => {
  const temporary = temporaryDirectory();
  directory = temporary.path;
  writeFileSync(join(directory, "rows.csv"), "customer,date,count\nacme,2030-01-05,1\n");
  writeFileSync(join(directory, "stock.csv"), "key,value\na,1\n");
  writeFileSync(join(directory, "policies.json"), '{"policies":{"api":{"max":1,"window":"1m"}}}');
  const server = createServer((socket) => socket.on("error", () => undefined).resume()).listen(
    0,
    "127.0.0.1",
  );
  await once(server, "listening");
  address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return () => {
    server.close();
    temporary.remove();
  };
});

function useVirtualTime(): void {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "setInterval", "clearInterval", "performance"] });
  const timeout = vi.spyOn(AbortSignal, "timeout").mockImplementation((ms) => {
    const controller = new AbortController();
    setTimeout(() => controller.abort(new DOMException("timed out", "TimeoutError")), ms);
    return controller.signal;
  });
  onTestFinished(() => {
    vi.useRealTimers();
    timeout.mockRestore();
    vi.unstubAllGlobals();
  });
}

/** Returns the exit code, and the virtual time at which the command gave up its last request. */
async function runUnanswered(
  line: string,
  failure: "silent" | "refused" = "silent",
): Promise<readonly [number, number]> {
  useVirtualTime();
  const startMs = performance.now();
  let lastMs: number | undefined;
  const note = (): void => {
    lastMs = performance.now() - startMs;
  };
  vi.stubGlobal("fetch", async (_: unknown, { signal }: RequestInit) => {
    note();
    if (failure === "refused") throw new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } });
    if (!signal?.aborted) await (signal ? once(signal, "abort") : new Promise(() => undefined));
    note();
    throw signal?.reason;
  });
  const url = `http://${address}`;
  const argv = line.split(" ").map((word) => (word === "URL" ? url : word.replace(/^DIR/, directory)));
  // The options come first, because an example may have `--`.
  const at = argv.includes("--") ? argv.indexOf("--") : argv.length;
  const ran = raftally(argv.toSpliced(at, 0, "--url", url));
  // Time stands still until the first request, so that loading modules and reading files take none.
  while ((await Promise.race([ran, new Promise((resolve) => realTimeout(resolve, 2))])) === undefined)
    if (lastMs !== undefined) await vi.advanceTimersToNextTimerAsync();
  const { exitCode, error } = await ran;
  return [exitCode, lastMs ?? expect.fail(`no request was sent: ${error}`)];
}

describe.each([1_000, 20_000])("with a --timeout of %i ms and a node that never responds", (timeoutMs) => {
  it.each(LINES)("raftally $line waits that long, and fails", async ({ name, line }) => {
    const [exitCode, waitedMs] = await runUnanswered(
      `${line.replace(/ --timeout \S+/, "").replace(/ -- |$/, (end) => ` --timeout ${timeoutMs}ms${end}`)}`,
    );
    expect(exitCode).not.toBe(0);
    expect(waitedMs).toBeGreaterThanOrEqual(timeoutMs - EARLY_MS);
    expect(waitedMs).toBeLessThanOrEqual(timeoutMs + (STEP_MS[name] ?? 0) + 10);
  });
});

describe.each(["import DIR/stock.csv --yes", "member remove n2"])(
  "with a node that is down, raftally %s",
  (line) => {
    it("waits for the --timeout that the user has set", async () => {
      const [, waitedMs] = await runUnanswered(`${line} --timeout 20s`, "refused");
      expect(waitedMs).toBeGreaterThan(18_000);
    });

    it("gives up after 5 s by default, because the URL may be wrong", async () => {
      const [, waitedMs] = await runUnanswered(line, "refused");
      expect(waitedMs).toBeLessThanOrEqual(5_000);
    });
  },
);

describe("an import whose requests each take less than the timeout, but longer in all,", () => {
  const ROWS = `key,value\n${Array.from({ length: 4_000 }, (_, at) => `k${at},1`).join("\n")}`;

  it("is stopped by --timeout, and a rerun counts every row once", async () => {
    const { cluster, run, counters } = await createImporter();
    useVirtualTime();
    let batches = 0;
    // The batches after the deadline never return, as if the process had ended.
    cluster.intercept = async (line, send) => {
      if (line !== "POST /v1/batch" || ++batches <= 2) return send();
      vi.advanceTimersByTime(6_000);
      return new Promise(() => undefined);
    };
    const { exitCode, error } = await run(ROWS, "--add --timeout 5s");
    expect([exitCode, error]).toEqual([1, expect.stringContaining("5s (--timeout)")]);
    vi.clearAllTimers();
    cluster.intercept = undefined;
    expect((await run(ROWS, "--add")).exitCode).toBe(0);
    const values = Object.values(await counters());
    expect([values.length, new Set(values)]).toEqual([4_000, new Set([1])]);
  });

  it("is not stopped by RAFTALLY_TIMEOUT", async () => {
    const { cluster, prepare } = await createImporter();
    useVirtualTime();
    cluster.intercept = (line, send) => {
      if (line === "POST /v1/batch") vi.advanceTimersByTime(1_500);
      return send();
    };
    expect((await raftally(prepare(ROWS, "--yes"), { RAFTALLY_TIMEOUT: "5s" })).exitCode).toBe(0);
  });
});

it("the --timeout of an import does not count the time at the prompt", async () => {
  const { prepare, counters } = await createImporter();
  useVirtualTime();
  const ask = async (): Promise<string> => {
    await vi.advanceTimersByTimeAsync(60_000);
    return "yes";
  };
  const terminal = { out: () => undefined, error: () => undefined, ask };
  expect(await runCommandLine(prepare("key,value\na,1", "--timeout 5s"), {}, terminal)).toBe(0);
  expect(await counters()).toEqual({ a: 1 });
});

it("an import whose standard input never ends exits after --timeout, and removes its copy of the input", async () => {
  const argv = ["bin/raftally.js", "import", "-", "--url", `http://${address}`, "--timeout", "500ms"];
  const child = spawn(process.execPath, argv, { env: { ...process.env, TMPDIR: directory } });
  onTestFinished(() => void child.kill("SIGKILL"));
  expect(await once(child, "exit")).toEqual([1, null]);
  expect(readdirSync(directory).filter((name) => name.startsWith("raftally-import-"))).toEqual([]);
});

it("an import from a Redis that never responds fails after the timeout of a request", async () => {
  const argv = ["import", `redis://${address}`, "--yes", "--url", `http://${address}`];
  const { exitCode, error } = await raftally(argv, { RAFTALLY_TIMEOUT: "100ms" });
  expect([exitCode, error]).toEqual([1, expect.stringContaining(`Redis at ${address}`)]);
});
