/** The client behind a load balancer that offers HTTP/2, and whose connections go silent in a failover. */

import { once } from "node:events";
import { createSecureServer } from "node:http2";
import type { AddressInfo, Socket } from "node:net";
import { getCACertificates, setDefaultCACertificates } from "node:tls";
import { Agent, getGlobalDispatcher, MockAgent, setGlobalDispatcher } from "undici";
import { expect, it, onTestFinished, vi } from "vitest";
import { fetchWhileHealthy } from "../../src/backup/snapshot-wait.ts";
import { type ClientOptions, NodeClient, RaftallyClient } from "../../src/client/index.ts";
import { Authority } from "../support/certificates.ts";
import { until } from "../support/until.ts";

const AUTHORITY = new Authority();
const COUNTED = { key: "k", value: 1, revision: 5, changed: true, index: 7, term: 2 };
const EVENTS =
  'event: open\nid: 4\ndata: {"revision":4,"index":9,"term":2}\n\n' +
  'event: change\nid: 5\ndata: {"key":"k","value":1,"revision":5,"from":4,"to":5,"deleted":false}\n\n';

const original = fetch;
const wrapper: typeof fetch = async (input, init) => await original(input, { ...init });

async function startBalancer() {
  const trusted = getCACertificates();
  setDefaultCACertificates([AUTHORITY.cert]);
  const sockets: Socket[] = [];
  const deadPorts = new Set<number | undefined>();
  /** The HTTP version of each request that got a response. */
  const versions: string[] = [];
  const server = createSecureServer({ ...AUTHORITY.issue(), allowHTTP1: true }, (request, response) => {
    if (deadPorts.has(request.socket.remotePort)) return;
    versions.push(request.httpVersion);
    if (request.url.includes("watch"))
      response.writeHead(200, { "content-type": "text/event-stream" }).write(EVENTS);
    else response.writeHead(200, { "content-type": "application/json" }).end(JSON.stringify(COUNTED));
  });
  server.on("connection", (socket: Socket) => sockets.push(socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    setDefaultCACertificates(trusted);
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return {
    url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`,
    versions,
    failOver(): void {
      for (const { remotePort } of sockets) deadPorts.add(remotePort);
    },
  };
}

function connect(url: string, options: Partial<ClientOptions> = {}): RaftallyClient {
  return new RaftallyClient({
    urls: [url],
    discoverMs: 0,
    timeoutMs: 30_000,
    attemptTimeoutMs: 1_000,
    ...options,
  });
}

function replaceGlobalDispatcher(dispatcher: Agent | MockAgent): void {
  const before = getGlobalDispatcher();
  setGlobalDispatcher(dispatcher);
  onTestFinished(async () => {
    setGlobalDispatcher(before);
    await dispatcher.close();
  });
}

const SETUPS: Readonly<Record<string, () => Partial<ClientOptions>>> = {
  "no option": () => ({}),
  "the option ca": () => ({ ca: AUTHORITY.cert }),
  "a wrapper as the option fetch": () => ({ fetch: wrapper }),
  "a wrapper as the global fetch": () => {
    vi.stubGlobal("fetch", wrapper);
    onTestFinished(() => void vi.unstubAllGlobals());
    return {};
  },
  "an interceptor": () => {
    replaceGlobalDispatcher(new Agent().compose((dispatch) => dispatch) as Agent);
    return {};
  },
};

it.for(Object.entries(SETUPS))(
  "with %s, a write and a watch continue after a failover",
  async ([, setUp]) => {
    const { url, versions, failOver } = await startBalancer();
    const client = connect(url, setUp());
    await client.increment("k");
    failOver();
    expect(await client.increment("k")).toMatchObject({ value: 1n });
    const watchOnce = async (): Promise<void> => {
      for await (const { kind } of client.watch({ key: "k", after: 4, giveUpMs: 30_000 }))
        if (kind === "change") return;
    };
    await watchOnce();
    failOver();
    await watchOnce();
    expect(new Set(versions.slice(1))).toEqual(new Set(["1.1"]));
  },
);

it.for<[string, (url: string) => { fetch?: typeof fetch }]>([
  ["no option", () => ({})],
  ["a wrapper of fetch", () => ({ fetch: wrapper })],
  ["the fetch of a backup", (url) => ({ fetch: fetchWhileHealthy(new NodeClient(url), "livez") })],
])("a NodeClient with %s leaves its dead connection after a failover", async ([, setUp]) => {
  const { url, versions, failOver } = await startBalancer();
  const node = new NodeClient(url, setUp(url));
  await node.probe("livez");
  failOver();
  await until(() => node.probe("livez", { timeoutMs: 1_000 }).catch(() => undefined), "a probe passes");
  expect(versions.at(-1)).toBe("1.1");
});

it("a wrapper keeps its own dispatcher, even if the request's options could override it", async () => {
  const { url, versions } = await startBalancer();
  const dispatcher = new Agent();
  onTestFinished(() => dispatcher.destroy());
  const client = connect(url, {
    fetch: (input, init) => fetch(input, { dispatcher, ...init } as RequestInit),
  });
  for (const key of ["a", "b", "c"]) await client.increment(key);
  expect(new Set(versions)).toEqual(new Set(["2.0"]));
});

it("a global MockAgent gets the request with its body", async () => {
  const mock = new MockAgent();
  mock.disableNetConnect();
  replaceGlobalDispatcher(mock);
  const request = { method: "POST", path: "/v1/counters/k/increment", body: /"by":7/ };
  mock.get("https://localhost").intercept(request).reply(200, COUNTED);
  expect(await connect("https://localhost").increment("k", { by: 7 })).toMatchObject({ value: 1n });
});
