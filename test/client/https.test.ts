/** The client over https: which certificate authorities it trusts, and how it explains a rejected certificate. */

import { once } from "node:events";
import { createServer } from "node:https";
import { type AddressInfo, connect, createServer as createRelay } from "node:net";
import { describe, expect, it, onTestFinished } from "vitest";
import { serveApi } from "../../src/api/index.ts";
import { RaftallyClient, Unavailable } from "../../src/client/index.ts";
import { makeBench } from "../api/kits/kit.ts";
import { Authority, type CertificateWishes } from "../support/certificates.ts";
import { type Asked, counted, fakeNode } from "./fake-node.ts";

const AUTHORITY = new Authority();
const DAY_MS = 86_400_000;

/** @returns the URL of a node with such a certificate. */
async function node(wishes: CertificateWishes = {}): Promise<string> {
  const tls = { certificate: { ...AUTHORITY.issue(wishes), expiresMs: 0 }, only: true };
  const server = await serveApi(makeBench().api, { host: "127.0.0.1", port: 0, tls });
  onTestFinished(() => server.close(0));
  return `https://localhost:${server.port}`;
}

async function failureOf(url: string, ca?: string): Promise<Error> {
  const client = new RaftallyClient({ urls: [url], discoverMs: 0, ...(ca === undefined ? {} : { ca }) });
  return client.increment("a").then(
    () => expect.fail("it was accepted"),
    (error: Error) => error,
  );
}

describe("a client that is given the CA certificate", () => {
  it("increments, watches and reads a counter over https", async () => {
    const client = new RaftallyClient({ urls: [await node()], ca: AUTHORITY.cert, discoverMs: 0 });
    expect(await client.increment("a")).toMatchObject({ value: 1n });
    const signal = AbortSignal.timeout(60_000);
    for await (const event of client.watch({ key: "a", after: 0, signal })) {
      if (event.kind === "change") break;
    }
    expect(await client.get("a")).toMatchObject({ value: 1n });
  });

  it.each([
    ["has expired", { begins: new Date(0), ends: new Date(DAY_MS) }, "certificate expired"],
    ["is for another name", { names: ["n1.example"] }, "certificate for another name"],
    ["is not valid yet", { begins: new Date(Date.now() + DAY_MS) }, "certificate not valid yet"],
  ])("fails with Unavailable and an explanation if the node's certificate %s", async (_, wishes, name) => {
    const error = await failureOf(await node(wishes), AUTHORITY.cert);
    expect(error).toBeInstanceOf(Unavailable);
    expect(error).toBeMessage(name);
  });
});

describe("a client that does not trust the node's CA", () => {
  it.each([
    ["none", undefined],
    ["another", new Authority("another").cert],
  ])(
    "fails with Unavailable and a message that explains the untrusted certificate (configured CA: %s)",
    async (_, ca) => {
      const error = await failureOf(await node(), ca);
      // Nothing was sent, so it is certain that nothing has changed.
      expect(error).toBeInstanceOf(Unavailable);
      expect(error).toBeMessage("untrusted authority");
    },
  );
});

it("a write whose response is a damaged TLS record is retried with the same key", async () => {
  const keys: unknown[] = [];
  const server = createServer(AUTHORITY.issue(), ({ headers }, response) => {
    keys.push(headers["idempotency-key"]);
    counted("1")({} as Asked, response);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const relay = createRelay((socket) => {
    const isFirst = keys.length === 0;
    const upstream = connect((server.address() as AddressInfo).port, "127.0.0.1");
    socket
      .on("error", () => undefined)
      .on("close", () => upstream.destroy())
      .pipe(upstream);
    upstream
      .on("error", () => undefined)
      .on("data", (record: Buffer) => {
        // OpenSSL reports a wrong version in a record's header like a port without TLS.
        socket.write(isFirst && keys.length === 1 ? record.fill(0xfc, 1, 2) : record);
      });
  });
  await once(relay.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    relay.close();
    server.close().closeAllConnections();
  });
  const urls = [`https://127.0.0.1:${(relay.address() as AddressInfo).port}`];
  const client = new RaftallyClient({
    urls,
    ca: AUTHORITY.cert,
    discoverMs: 0,
    timeoutMs: 60_000,
    attemptTimeoutMs: 30_000,
  });
  expect(await client.increment("a", {}, { idempotencyKey: "k" })).toMatchObject({ value: 1n });
  expect(keys).toEqual(['"k"', '"k"']);
});

it("a write to a port without TLS fails with Unavailable", async () => {
  const { url } = await fakeNode(counted("1"));
  expect(await failureOf(url.replace("http:", "https:"), AUTHORITY.cert)).toBeInstanceOf(Unavailable);
});

it("the constructor refuses a file name as `ca`, and `ca` together with a custom fetch", () => {
  const urls = ["https://localhost:1"];
  expect(() => new RaftallyClient({ urls, ca: "/etc/ca.pem" })).toThrow(
    expect.toBeMessage("file name as ca"),
  );
  expect(() => new RaftallyClient({ urls, ca: AUTHORITY.cert, fetch })).toThrow(
    expect.toBeMessage("fetch and ca"),
  );
});

it("explains the mistake when an https URL points to a node that serves only http", async () => {
  const server = await serveApi(makeBench().api, { host: "127.0.0.1", port: 0 });
  onTestFinished(() => server.close(0));
  const error = await failureOf(`https://127.0.0.1:${server.port}`);
  expect(error).toBeMessage("http instead of https");
});
