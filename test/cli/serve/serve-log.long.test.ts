/** What a node writes into its log about itself and about requests. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { freePortRange, type Running } from "../../../chaos/index.ts";
import { textLine } from "../../../src/cli/serve/log.ts";
import { start } from "../processes.ts";

let directory = "";
let port = 0;
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "raftally-log-"));
  port = await freePortRange(1);
});
afterEach(() => rmSync(directory, { recursive: true, maxRetries: 5 }));

const url = (): string => `http://127.0.0.1:${port}`;

type Line = Readonly<Record<string, unknown>>;

function serve(...more: readonly string[]): Running {
  const listen = ["--listen", `127.0.0.1:${port}`, "--listen-peer", `127.0.0.1:${port + 100}`];
  const data = ["--data", join(directory, "n1")];
  return start(["serve", "--id", "n1", "--cluster-id", "c", "--new-cluster", ...data, ...listen, ...more]);
}

function linesOf(node: Running): readonly Line[] {
  return node
    .text()
    .split("\n")
    .filter((line) => line.startsWith("{"))
    .map((line) => JSON.parse(line) as Line);
}

function lineOf(node: Running, message: string): Line | undefined {
  return linesOf(node).find(({ msg }) => msg === message);
}

describe("a node's log", () => {
  it("has the node ID, role and term on its lines, without duplicate fields", async () => {
    const node = serve();
    await node.until(/"event":"leader"/);
    await node.until(/"msg":"ready"/);
    const elected = linesOf(node).find(({ event }) => event === "leader");
    expect(elected).toMatchObject({ node: "n1", role: "leader", term: 1, level: "info" });
    node.child.kill("SIGTERM");
    await node.ended;
    expect(lineOf(node, "stopping")).toMatchObject({ node: "n1", role: "leader", term: 1 });
    for (const line of linesOf(node)) expect(Object.keys(line)).toEqual([...new Set(Object.keys(line))]);
  });

  it("records each request with its X-Request-Id at the debug level", async () => {
    const node = serve("--log-level", "debug");
    await node.until(/"msg":"ready"/);
    await node.until(/"event":"leader"/);
    const given = await fetch(`${url()}/v1/counters/nobody?consistency=stale`, {
      headers: { "X-Request-Id": "order-17" },
    });
    expect(given.headers.get("x-request-id")).toBe("order-17");
    const made = await fetch(`${url()}/livez`);
    await node.until(/\/livez/);
    const requests = linesOf(node).filter(({ msg }) => msg === "request");
    expect(requests.find(({ requestId }) => requestId === "order-17")).toMatchObject({
      node: "n1",
      method: "GET",
      target: "/v1/counters/nobody?consistency=stale",
      status: 404,
      ms: expect.any(Number),
      role: expect.any(String),
      term: expect.any(Number),
    });
    expect(requests.find(({ target }) => target === "/livez")).toMatchObject({
      requestId: made.headers.get("x-request-id"),
      status: 200,
    });
    node.child.kill("SIGTERM");
    expect((await node.ended).exitCode).toBe(0);
  });

  it("has no line for an HTTP request at the default log level", async () => {
    const node = serve();
    await node.until(/"msg":"ready"/);
    await fetch(`${url()}/livez`);
    node.child.kill("SIGTERM");
    await node.ended;
    expect(lineOf(node, "request")).toBeUndefined();
  });
});

describe("a node whose log output is not read", () => {
  /** More log than a pipe and the node's own memory take. */
  async function flood(): Promise<void> {
    const target = `${url()}/livez?verbose=`.padEnd(540, "x");
    for (let round = 0; round < 20; round++) {
      const answers = await Promise.all(Array.from({ length: 50 }, () => fetch(target)));
      await Promise.all(answers.map((answer) => answer.arrayBuffer()));
    }
  }

  async function count(): Promise<unknown> {
    const signal = AbortSignal.timeout(5_000);
    const answer = await fetch(`${url()}/v1/counters/a/increment`, { method: "POST", signal });
    return ((await answer.json()) as { readonly value: unknown }).value;
  }

  async function dropped(): Promise<number> {
    const text = await (await fetch(`${url()}/metrics`)).text();
    return Number(/^raftally_log_lines_dropped_total (\d+)$/m.exec(text)?.[1]);
  }

  it("keeps serving requests, and reports the number of dropped lines once reading resumes", async () => {
    const node = serve("--log-level", "debug");
    await node.until(/"event":"leader"/);
    expect([await count(), await dropped()]).toEqual([1, 0]);
    node.child.stdout?.pause();
    await flood();
    expect(await count()).toBe(2);
    expect(await dropped()).toBeGreaterThan(10);
    node.child.stdout?.resume();
    const gap = await node.until(/"event":"log-dropped","lines":(\d+)/);
    expect(Number(gap[1])).toBe(await dropped());
    node.child.kill("SIGTERM");
    const { exitCode, out } = await node.ended;
    expect(exitCode).toBe(0);
    // Whole lines, of which the last one says how it ended.
    expect(
      out
        .trimEnd()
        .split("\n")
        .map((line) => (JSON.parse(line) as Line)["msg"])
        .at(-1),
    ).toBe("stopped");
  });

  it("keeps serving and stops cleanly after the reader closes the pipe", async () => {
    const node = serve("--log-level", "debug");
    await node.until(/"event":"leader"/);
    node.child.stdout?.destroy();
    node.child.stderr?.destroy();
    await flood();
    expect(await count()).toBe(1);
    expect(await dropped()).toBeGreaterThan(10);
    node.child.kill("SIGTERM");
    expect((await node.ended).exitCode).toBe(0);
  });
});

it("formats a log line for a terminal as time, level and message, followed by the other fields", () => {
  const line = {
    level: "info",
    time: "2026-11-21T07:51:33.263Z",
    node: "n1",
    role: "leader",
    term: 7,
    msg: "n1 leads",
  };
  expect(textLine(JSON.stringify(line))).toBe("2026-11-21 07:51:33.263 info  n1 leads role=leader term=7");
});
