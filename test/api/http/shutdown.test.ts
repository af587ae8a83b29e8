/** The sockets are real, and the clock moves only when a test moves it. A shutdown that waits for no reason therefore hangs. */

import { once } from "node:events";
import { connect } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { shutDown } from "../../../src/api/http/shutdown.ts";
import { Slices } from "../../../src/api/http/slices.ts";
import { type ApiServer, serveApi } from "../../../src/api/index.ts";
import { Authority } from "../../support/certificates.ts";
import { until } from "../../support/until.ts";
import { expectWaiting } from "../kits/accept-queue.ts";
import { type Bench, INCREMENT, makeBench, RawConnection } from "../kits/kit.ts";

const [GRACE_MS, STEP_MS] = [2_000, 500];
const WRITE = `POST ${INCREMENT} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n`;
const AUTHORITY = new Authority();

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] }));
afterEach(() => void vi.useRealTimers());

/** Moves the clock, and gives the server enough turns of the event loop to take every step that is due. */
async function pass(ms: number): Promise<void> {
  await vi.advanceTimersByTimeAsync(ms);
  for (let turn = 0; turn < 20; turn++) await nextTurn();
}

/** Returns the Connection header of the successful response. */
async function write(connection: RawConnection): Promise<string> {
  const { status, head } = await connection.send(WRITE).answer();
  expect(status).toBe(200);
  return /^connection: close\r?$/im.test(head) ? "close" : "keep-alive";
}

describe.each(["HTTP", "HTTPS"])("an %s server that shuts down", (scheme) => {
  let bench: Bench;
  let server: ApiServer;
  beforeEach(async () => {
    bench = makeBench();
    const certificate = { ...AUTHORITY.issue(), expiresMs: Number.POSITIVE_INFINITY };
    const tls = scheme === "HTTPS" ? { certificate, only: true } : undefined;
    server = await serveApi(bench.api, { host: "127.0.0.1", port: 0, tls });
  });
  afterEach(async () => {
    const closed = server.close(0);
    for (let step = 0; step < 3; step++) await pass(GRACE_MS);
    await closed;
  });

  function open(): RawConnection {
    const options = { host: "127.0.0.1", port: server.port, servername: "localhost", ca: AUTHORITY.cert };
    return new RawConnection(scheme === "HTTPS" ? connectTls(options) : server.port);
  }

  async function openUsed(): Promise<RawConnection> {
    const connection = open();
    expect(await write(connection)).toBe("keep-alive");
    return connection;
  }

  async function isListening(): Promise<boolean> {
    const socket = connect(server.port, "127.0.0.1");
    const [{ status }] = await Promise.allSettled([once(socket, "connect")]);
    socket.destroy();
    return status === "fulfilled";
  }

  /** Begins the shutdown, and writes until the port closes at the time limit. */
  async function closePortUnderLoad(): Promise<void> {
    await openUsed();
    void server.close(GRACE_MS, STEP_MS);
    for (const ms of [200, 200, 99]) {
      await pass(ms);
      await openUsed();
    }
    await pass(1);
  }

  it("serves as usual until no request has come for 250 ms", async () => {
    const connection = await openUsed();
    const closed = server.close(GRACE_MS, STEP_MS);
    await pass(100);
    expect(await write(connection)).toBe("keep-alive");
    await pass(249);
    expect(await isListening()).toBe(true);
    await pass(1);
    await closed;
  });

  it("closes its port after 500 ms if requests continue", async () => {
    await closePortUnderLoad();
    expect(await isListening()).toBe(false);
  });

  it("serves the connections in its accept queue, with Connection: close", async (context) => {
    context.skip(process.platform !== "linux", "needs the accept queue of Linux");
    const connection = await openUsed();
    void server.close(GRACE_MS, 100);
    await pass(99);
    await write(connection);
    const responses = Array.from({ length: 30 }, () => write(open()));
    await expectWaiting(server.port, 30);
    vi.advanceTimersByTime(1);
    expect(await Promise.all(responses)).toEqual(Array(30).fill("close"));
    expect(bench.service.counter("hits")?.value).toBe(32n);
  });

  it("closes its port only after a short turn of the event loop, because connections arrive during a long one", async () => {
    const closed = server.close(GRACE_MS, Number.POSITIVE_INFINITY);
    let wasListening: boolean | undefined;
    for (let turn = 0; wasListening === undefined; turn++) {
      if (turn === 20)
        void isListening().then((is) => {
          wasListening = is;
        });
      vi.advanceTimersByTime(1);
      await nextTurn();
    }
    expect(wasListening).toBe(true);
    await closed;
  });

  it("keeps idle connections after its port has closed, until no request has come for 250 ms", async () => {
    const [first, second, unused] = [await openUsed(), await openUsed(), await openUsed()];
    await closePortUnderLoad();
    expect(await write(first)).toBe("close");
    await pass(249);
    expect(await write(second)).toBe("close");
    await pass(250);
    await unused.untilClosed();
  });

  it("closes idle connections 1 s after its port if requests continue", async () => {
    const unused = await openUsed();
    const pool = await Promise.all(Array.from({ length: 5 }, openUsed));
    await closePortUnderLoad();
    for (const connection of pool) {
      await pass(199);
      expect(await write(connection)).toBe("close");
    }
    await pass(5);
    await unused.untilClosed();
  });

  it("ends a watch when its port closes, before the idle connections", async () => {
    const idle = await openUsed();
    let stream = "";
    open()
      .send("GET /v1/watch HTTP/1.1\r\nHost: localhost\r\n\r\n")
      .socket.on("data", (chunk) => {
        stream += chunk;
      });
    await until(() => stream.startsWith("HTTP/1.1 200"), "the watch is open");
    await closePortUnderLoad();
    await until(() => stream.endsWith("0\r\n\r\n"), "the watch has ended");
    expect(await write(idle)).toBe("close");
  });

  it("does not wait if only probes have come for 250 ms", async () => {
    const connection = await openUsed();
    await pass(250);
    await connection.send("GET /readyz HTTP/1.1\r\nHost: localhost\r\n\r\n").answer();
    await server.close(GRACE_MS, STEP_MS);
    expect(await isListening()).toBe(false);
  });

  it("does not wait without a time for its steps, as at a single node", async () => {
    await openUsed();
    await server.close(GRACE_MS);
    expect(await isListening()).toBe(false);
  });
});

describe("a shutdown in a flood that never lets the accept queue empty", () => {
  it("holds handlers for 500 ms at a time, and runs them before it cuts the connections", async () => {
    const beganMs = performance.now();
    const times: Record<string, number> = {};
    const record = (event: string): void => {
      times[event] ??= performance.now() - beganMs;
    };
    const slices = new Slices();
    let onDrained: (() => void) | undefined;
    const close = (callback?: () => void): void => {
      record("port closed");
      onDrained = callback;
    };
    const port = {
      listener: { queueMs: 1, close },
      traffic: { slices, lastRequestMs: Number.POSITIVE_INFINITY },
      endKeepAlive: () => record("keep-alive ended"),
      endStreams: () => undefined,
      closeIdle: () => record("idle closed"),
      closeAll: () => {
        record("all closed");
        onDrained?.();
      },
    };
    const closed = shutDown(port, GRACE_MS, STEP_MS);
    for (let ms = 100; ms <= 3_000; ms += 100) {
      await pass(100);
      if ([400, 500, 2_000].includes(ms)) slices.run(() => record(`request of ${ms}`));
    }
    await closed;
    expect(times).toEqual({
      "request of 400": 400,
      "request of 500": 1_000,
      "port closed": 1_000,
      "keep-alive ended": 1_000,
      "request of 2000": 2_500,
      "idle closed": 2_500,
      "all closed": 3_000,
    });
  });
});
