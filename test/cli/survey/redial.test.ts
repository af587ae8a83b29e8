import { spawn } from "node:child_process";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { createServer } from "node:http";
import { type AddressInfo, connect, type Socket } from "node:net";
import { describe, expect, it, onTestFinished, type TestContext, vi } from "vitest";
import { fetchRedialing } from "../../../src/cli/survey/redial.ts";
import { requires } from "../../support/capability.ts";
import { firstOutput } from "../../support/first-output.ts";

/** Accepts no connection until its standard input ends. */
const BLOCKED_SERVER = `
  const server = require("node:http").createServer((_, response) => response.end("ok"));
  server.listen({ port: 0, host: "127.0.0.1", backlog: 1 }, () => {
    require("node:fs").writeSync(1, String(server.address().port));
    require("node:fs").readFileSync(0);
  });`;

/** Starts a server whose accept queue is full, so that Linux drops new connections. */
async function startFullServer(context: TestContext) {
  requires(context, "linux-tcp");
  const child = spawn(process.execPath, ["-e", BLOCKED_SERVER]);
  onTestFinished(() => void child.kill("SIGKILL"));
  const port = Number(await firstOutput(child));
  const dial = () => {
    const socket = connect(port, "127.0.0.1").on("error", () => undefined);
    onTestFinished(() => void socket.destroy());
    return socket;
  };
  await Promise.all([once(dial(), "connect"), once(dial(), "connect")]);
  return { url: `http://127.0.0.1:${port}/`, dial, unblock: () => child.stdin.end() };
}

function recordSockets() {
  const sockets: Socket[] = [];
  const onSocket = (message: unknown) => void sockets.push((message as { socket: Socket }).socket);
  subscribe("net.client.socket", onSocket);
  onTestFinished(() => void unsubscribe("net.client.socket", onSocket));
  return sockets;
}

describe("a CLI's HTTP request to a node whose TCP accept queue is full", () => {
  it("opens further connections while it waits, and gets its response once the node accepts again", async (context) => {
    const { url, unblock } = await startFullServer(context);
    const sockets = recordSockets();
    const reading = fetchRedialing(url);
    await expect.poll(() => sockets.length).toBeGreaterThan(2);
    unblock();
    expect(await (await reading).text()).toBe("ok");
    expect(sockets.filter(({ connecting }) => connecting)).toEqual([]);
  });

  it("still gets a response if one of its further connections is reset", async (context) => {
    const { url, unblock } = await startFullServer(context);
    const sockets = recordSockets();
    const reading = fetchRedialing(url);
    await expect.poll(() => sockets.length).toBeGreaterThan(1);
    sockets[1]?.destroy(new Error("ECONNRESET"));
    unblock();
    expect(await (await reading).text()).toBe("ok");
  });

  it("cancels its pending connection attempts when it is aborted, but not those of other reads", async (context) => {
    const { url, dial } = await startFullServer(context);
    const sockets = recordSockets();
    const abort = new AbortController();
    const reading = fetchRedialing(url, { signal: abort.signal });
    await expect.poll(() => sockets.length).toBeGreaterThan(1);
    const other = dial();
    abort.abort();
    await expect(reading).rejects.toMatchObject({ name: "AbortError" });
    expect(sockets.filter(({ destroyed }) => !destroyed)).toEqual([other]);
  });
});

it("sends a read only once to a node that has accepted it and responds late", async () => {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
  onTestFinished(() => void vi.useRealTimers());
  const fetches = vi.spyOn(globalThis, "fetch");
  onTestFinished(() => fetches.mockRestore());
  const server = createServer((_, response) => {
    vi.advanceTimersByTime(1_000);
    response.end("late");
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  const response = await fetchRedialing(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
  expect(await response.text()).toBe("late");
  expect(fetches).toHaveBeenCalledOnce();
});
