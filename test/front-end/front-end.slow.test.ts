import { EventEmitter, once } from "node:events";
import { createServer, Server } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Worker } from "node:worker_threads";
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { InvariantViolation } from "../../src/base/index.ts";
import {
  connectThread,
  type FrontEnd,
  type FrontEndOptions,
  startFrontEnd,
} from "../../src/front-end/front-end.ts";
import { listenForProbes } from "../../src/front-end/index.ts";
import { LocalService } from "../../src/node/index.ts";
import { Link } from "../../src/threads/index.ts";
import { requires } from "../support/capability.ts";
import { until } from "../support/until.ts";

const MEMBER = { id: "n1", peer: "127.0.0.1:4100", api: "http://127.0.0.1:4000" };
const open: FrontEnd[] = [];

afterEach(async () => {
  await Promise.all(open.splice(0).map((frontEnd) => frontEnd.close(0)));
});

/** Of a node that is still starting. */
function startingService(): LocalService {
  return new LocalService({ id: "n1", clusterId: "c", members: [MEMBER], version: "1.2.3" });
}

/** The same, but it knows that everybody may do everything. */
function openService(): LocalService {
  const service = startingService();
  const answer = { kind: "settings", settings: new Map() } as const;
  service.read = async () => ({ kind: "answer", answer, index: 1, term: 1, ageMs: 0 });
  return service;
}

function optionsFor(port: number, fatal: Error[] = []): FrontEndOptions {
  return {
    api: {},
    server: { host: "127.0.0.1", port },
    hooks: {
      onError: () => undefined,
      onFatal: (error) => fatal.push(error),
      onLeftOut: () => undefined,
      droppedLogLines: () => 7,
    },
  };
}

async function opened(service: LocalService = startingService(), fatal: Error[] = []): Promise<FrontEnd> {
  const frontEnd = await startFrontEnd(service, optionsFor(0, fatal));
  open.push(frontEnd);
  return frontEnd;
}

async function textOf(port: number, path: string, init: RequestInit = {}): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, init);
  return `${response.status} ${await response.text()}`;
}

describe("the thread that serves HTTP", () => {
  it("serves /livez, the status and /metrics while the node is still starting, and responds to reads and writes with NO_LEADER", async () => {
    const { port } = await opened();
    expect(await textOf(port, "/livez")).toBe("200 ok\n");
    expect(await textOf(port, "/readyz")).toBeMessage("readyz while starting", 503, "[-]started");
    expect(JSON.parse((await textOf(port, "/v1/cluster")).slice(4))).toMatchObject({
      id: "n1",
      version: "1.2.3",
    });
    expect(await textOf(port, "/v1/counters/a")).toContain('"code":"NO_LEADER"');
    expect(await textOf(port, "/v1/counters/a/increment", { method: "POST" })).toContain(
      '"code":"NO_LEADER"',
    );
    expect(await textOf(port, "/metrics")).toMatch(/^raftally_log_lines_dropped_total 7$/m);
  });

  it("passes a batch of 1,000 increments to the node with its size in memory, not its smaller encoded size, for the limit on queued bytes", async () => {
    const service = openService();
    const bytes: number[] = [];
    service.writeBundle = (bundle, answer) => {
      bytes.push(bundle.bytes);
      answer({ kind: "failed", code: "OVERLOADED", detail: "", retryAfterMs: 1 });
    };
    const { port } = await opened(service);
    const operations = Array.from({ length: 1_000 }, (_, at) => ({ op: "increment", key: `k${at}` }));
    const headers = { "Content-Type": "application/json" };
    const body = JSON.stringify({ operations });
    expect(await textOf(port, "/v1/batch", { method: "POST", headers, body })).toContain("OVERLOADED");
    // The limit for waiting writes is for memory, where a change takes some 100 bytes.
    expect(bytes[0]).toBeGreaterThan(50_000);
  });

  it("streams cluster events, and unsubscribes when the client disconnects", async () => {
    const service = startingService();
    const { port } = await opened(service);
    const gone = new AbortController();
    const response = await fetch(`http://127.0.0.1:${port}/v1/cluster/events`, { signal: gone.signal });
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
    service.telemetry.report({ kind: "stopping" });
    let text = "";
    while (!text.includes("n1 stops")) text += (await reader?.read())?.value ?? "";
    gone.abort();
    // Its observer is gone with it.
    await until(() => service.telemetry.watchers === 0, "nobody is told any more");
  });

  it("fails to start with EADDRINUSE if its port is in use", async () => {
    const other = createServer().listen(0, "127.0.0.1");
    await new Promise((resolve) => other.once("listening", resolve));
    const { port } = other.address() as { readonly port: number };
    await expect(startFrontEnd(startingService(), optionsFor(port))).rejects.toMatchObject({
      name: "ListenError",
      code: "EADDRINUSE",
      message: expect.toBeMessage("port in use", port),
    });
    other.close();
  });

  it("reports a fatal error with the cause if it crashes", async () => {
    const fatal: Error[] = [];
    const worker = new Worker("throw new RangeError('out of ideas')", { eval: true, stderr: true });
    await expect(connectThread(worker, startingService(), optionsFor(0, fatal))).rejects.toThrow(
      /has exited/,
    );
    expect(fatal.map(({ message }) => message)).toEqual([
      expect.toBeMessage("thread exited", "RangeError: out of ideas"),
    ]);
  });

  it("responds with 500 and reports a fatal error if a request hits an invariant violation", async () => {
    const fatal: Error[] = [];
    const service = startingService();
    service.telemetry.measures = () => Promise.reject(new InvariantViolation("counts never fall"));
    const { port } = await opened(service, fatal);
    expect(await textOf(port, "/metrics")).toMatch(/^500 /);
    expect(fatal).toEqual([new InvariantViolation("counts never fall")]);
  });

  it("can be closed twice without an error or a hang after it has exited on its own", async () => {
    const fatal: Error[] = [];
    // Listens, as far as the main thread knows, and ends.
    const program = `const { parentPort } = require("node:worker_threads");
      parentPort.once("message", ([id]) => parentPort.postMessage([-id, 4000, undefined]));`;
    const worker = new Worker(program, { eval: true });
    const frontEnd = await connectThread(worker, startingService(), optionsFor(0, fatal));
    await until(() => fatal.length === 1, "the thread has ended");
    await frontEnd.close(0);
    await frontEnd.close(0);
  });

  it("shuts down and cuts the client's connection while a write still waits for the node's response", async () => {
    const service = openService();
    let isSubmitted = false;
    service.writeBundle = () => {
      isSubmitted = true;
    };
    const frontEnd = await startFrontEnd(service, optionsFor(0));
    const answer = textOf(frontEnd.port, "/v1/counters/a/increment", { method: "POST" });
    const isCut = expect(answer).rejects.toThrow();
    await until(() => isSubmitted, "the node has the write");
    await frontEnd.close(50);
    await isCut;
  });
});

describe("two threads that serve HTTP", () => {
  beforeEach((context) => requires(context, "linux-tcp"));

  it("complete a scrape of /metrics during a stop, although one thread has no caller", async () => {
    const service = openService();
    const gate = new EventEmitter();
    const [isScraping, mayRespond] = [once(gate, "scrape"), once(gate, "respond")];
    const measures = service.telemetry.measures.bind(service.telemetry);
    service.telemetry.measures = async () => {
      gate.emit("scrape");
      await mayRespond;
      return measures();
    };
    const terminate = vi.spyOn(Worker.prototype, "terminate");
    const call = vi.spyOn(Link.prototype, "call");
    onTestFinished(() => void vi.restoreAllMocks());
    const frontEnd = await startFrontEnd(service, { ...optionsFor(0), threads: 2 });
    const scrape = textOf(frontEnd.port, "/metrics");
    await isScraping;
    call.mockClear();
    const closed = frontEnd.close(3_600_000);
    await Promise.race(call.mock.results.map(({ value }) => value));
    await nextTurn();
    expect(terminate).not.toHaveBeenCalled();
    gate.emit("respond");
    expect(await scrape).toMatch(/^200 .*^raftally_log_lines_dropped_total 7$/ms);
    await closed;
    expect(terminate).toHaveBeenCalledTimes(2);
  });

  it("both end without a grace period, although a request never completes", async () => {
    const service = openService();
    const hasArrived = new Promise((resolve) => {
      service.writeBundle = resolve;
    });
    const frontEnd = await startFrontEnd(service, { ...optionsFor(0), threads: 2 });
    const write = textOf(frontEnd.port, "/v1/counters/a/increment", { method: "POST" });
    const isCut = expect(write).rejects.toThrow();
    await hasArrived;
    await frontEnd.close(0);
    await isCut;
  });

  it("fail to start with EADDRINUSE if their port is in use", async () => {
    const { port } = await opened();
    await expect(startFrontEnd(startingService(), { ...optionsFor(port), threads: 2 })).rejects.toMatchObject(
      {
        code: "EADDRINUSE",
      },
    );
  });
});

describe("the health probes on a separate port", () => {
  async function probes(silentMs: () => number): Promise<number> {
    const server = await listenForProbes(startingService(), {
      host: "127.0.0.1",
      port: 0,
      connectionsMax: 64,
      silentMs,
    });
    return server.port;
  }

  it("serve /livez and /readyz, and respond with 404 to other paths", async () => {
    const frontEnd = await opened();
    const port = await probes(frontEnd.silentMs);
    expect(await textOf(port, "/livez")).toBe("200 ok\n");
    expect(await textOf(port, "/livez?verbose")).toBe("200 [+]http ok\nlivez check passed\n");
    expect(await textOf(port, "/readyz?leader")).toMatch(/^503 \[-\]started failed.*\n\[-\]leads failed/);
    expect(await textOf(port, "/livez", { method: "HEAD" })).toBe("200 ");
    expect(await textOf(port, "/v1/counters")).toBeMessage("not a probe", 404);
  });

  it("fail /livez once the HTTP thread has been unresponsive for 30 s", async () => {
    expect(await textOf(await probes(() => 29_999), "/livez")).toBe("200 ok\n");
    expect(await textOf(await probes(() => 31_000), "/livez")).toBeMessage(
      "thread hangs",
      503,
      "[-]http",
      31,
    );
  });

  it("still respond to /livez with 200 after accepting a connection has failed with EMFILE", async () => {
    const listen = vi.spyOn(Server.prototype, "listen");
    onTestFinished(() => listen.mockRestore());
    const port = await probes(() => 0);
    const [server] = listen.mock.contexts as readonly Server[];
    for (let time = 0; time < 2; time++) server?.emit("error", new Error("accept EMFILE"));
    expect(await textOf(port, "/livez")).toBe("200 ok\n");
  });
});
