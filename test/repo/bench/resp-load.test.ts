import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { incr, respLoad } from "../../../bench/load/resp-load.ts";
import { requires } from "../../support/capability.ts";

const TIMING = { warmupSeconds: 0.05, seconds: 0.2, signal: new AbortController().signal };
const WORK = {
  command: incr("k"),
  keys: 3,
  connections: 2,
  pipeline: 2,
  barrier: { words: ["WAITAOF"], lines: 3 },
};

/** Sends the reply to each pipeline in two parts. */
async function serve(reply: string): Promise<{ port: number; requests: string[] }> {
  const requests: string[] = [];
  const server = createServer({ noDelay: true }, (socket) => {
    socket.on("error", () => undefined);
    socket.on("data", (request) => {
      requests.push(String(request));
      socket.write(reply.slice(0, 5), () => socket.write(reply.slice(5)));
    });
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { port: (server.address() as AddressInfo).port, requests };
}

it("the Redis load generator counts each pipelined INCR, but not the WAITAOF after it", {
  timeout: 60_000,
}, async (context) => {
  requires(context, "compiler");
  const { port, requests } = await serve(":1\r\n:-1\r\n*2\r\n:1\r\n:1\r\n");
  const { acknowledged } = await respLoad(port, WORK, TIMING);
  expect(acknowledged).toBe(2 * requests.length);
  for (const request of requests)
    expect(request).toMatch(/^(\*2\r\n\$4\r\nINCR\r\n\$14\r\nk:0{11}[012]\r\n){2}\*1\r\n\$7\r\nWAITAOF\r\n$/);
});

it("the Redis load generator fails on an error reply", { timeout: 60_000 }, async (context) => {
  requires(context, "compiler");
  const { port } = await serve(":100\r\n-ERR no\r\n");
  await expect(respLoad(port, WORK, TIMING)).rejects.toThrow("ERR no");
});
