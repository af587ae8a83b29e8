import { connect } from "node:net";
import { setImmediate } from "node:timers/promises";
import { expect, it, onTestFinished, vi } from "vitest";
import { serveApi } from "../../../src/api/index.ts";
import type { ScanQuery } from "../../../src/store/types.ts";
import { makeBench } from "../../api/kits/kit.ts";
import { serveRestricted } from "../../redis/restricted.ts";

async function serveHttp() {
  const { api, service } = makeBench();
  const server = await serveApi(api, { host: "127.0.0.1", port: 0, onError: () => undefined });
  onTestFinished(() => server.close(0));
  return { service, server };
}

const serveRedis = () => serveRestricted({ anonymous: { read: [""] } });

function send(port: number, request: string) {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
  onTestFinished(() => void vi.useRealTimers());
  const socket = connect(port, "127.0.0.1");
  socket.write(request);
  return socket;
}

async function pollUntil(condition: () => boolean): Promise<void> {
  while (!condition()) {
    vi.advanceTimersByTime(100);
    await setImmediate();
  }
}

it.each([
  ["HTTP", serveHttp, "GET /v1/sum HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n"],
  ["Redis", serveRedis, "SCAN 0 MATCH *a\r\n"],
] as const)(
  "cancels a running query over many keys when its client closes the %s connection",
  async (_, serve, request) => {
    const { service, server } = await serve();
    const read = service.read.bind(service);
    let scan: ScanQuery | undefined;
    service.read = (query, ...rest) => {
      if (query.kind !== "sum" && query.kind !== "scan") return read(query, ...rest);
      scan = query;
      return new Promise(() => undefined);
    };
    const socket = send(server.port, request);
    await pollUntil(() => scan !== undefined);
    vi.advanceTimersByTime(500);
    expect(scan?.cancelled?.[0]).toBe(0);
    socket.destroy();
    await pollUntil(() => scan?.cancelled?.[0] === 1);
  },
);

it("stops reading pages for KEYS when its client closes the connection", async () => {
  const { service, server } = await serveRedis();
  const read = service.read.bind(service);
  let pages = 0;
  service.read = async (query, ...rest) => {
    if (query.kind !== "list") return read(query, ...rest);
    await setImmediate();
    const rows = [{ key: `k${++pages}`, value: 1n, revision: 1 }];
    return {
      kind: "answer",
      answer: { kind: "list", rows, more: pages < 50_000 },
      index: 1,
      term: 1,
      ageMs: 0,
    };
  };
  const socket = send(server.port, "KEYS *\r\n");
  await pollUntil(() => pages > 10);
  socket.end();
  await pollUntil(() => socket.readableLength > 0);
  expect(String(socket.read())).toMatch(/^-ERR/);
});
