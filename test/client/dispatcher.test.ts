/** The transport without `fetch`. dispatcher.long.test.ts shows when the client chooses it. */

import { expect, it, onTestFinished, vi } from "vitest";
import { dispatchTransport, globalTransport } from "../../src/client/connection/dispatcher.ts";
import { Abort, type HttpRequest } from "../../src/client/connection/transport.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { counted, deadUrl, fakeNode, hangUp, inTurn, problem, silence } from "./fake-node.ts";

const REQUEST: HttpRequest = { method: "POST", path: "/v1/calls", headers: {}, body: '"é"' };

it("the undici transport sends a request under the base URL's path prefix, and decodes a UTF-8 character split across two response chunks", async () => {
  const node = await fakeNode((_, response) => {
    response.writeEarlyHints({ link: "</docs>; rel=preload" });
    response.writeHead(201, { "X-Twice": ["a", "b"] });
    response.write(Buffer.from('"€"').subarray(0, 2), () => response.end(Buffer.from('"€"').subarray(2)));
  });
  const { status, headers, body } = await globalTransport()(`${node.url}/raftally`, REQUEST, new Abort());
  expect([status, headers.get("x-twice"), headers.get("x-never"), body]).toEqual([201, "a, b", null, '"€"']);
  expect(node.asked).toMatchObject([
    { path: "/raftally/v1/calls", body: '"é"', headers: { "user-agent": "node" } },
  ]);
  expect(node.asked[0]?.headers).not.toHaveProperty("sec-fetch-mode");
});

it("the undici transport delivers the first chunk of an unfinished multi-call response, and fails the stream when the connection closes", async () => {
  const node = await fakeNode((_, response) => void response.write("first"));
  const { body } = await globalTransport()(node.url, { ...REQUEST, isShared: true }, new Abort());
  const reader = (body as ReadableStream<Uint8Array>).getReader();
  expect(String((await reader.read()).value)).toBe("first");
  await node.close();
  await expect(reader.read()).rejects.toMatchObject({ cause: { code: "UND_ERR_SOCKET" } });
});

it("closes the connection of an aborted request", async () => {
  let isClosed = false;
  const node = await fakeNode((asked, response) => {
    response.on("close", () => {
      isClosed = true;
    });
    silence(asked, response);
  });
  const abort = new Abort();
  const reply = globalTransport()(node.url, REQUEST, abort);
  await expect.poll(() => node.asked).toHaveLength(1);
  abort.abort();
  await expect(reply).rejects.toMatchObject({ name: "AbortError" });
  await expect.poll(() => isClosed).toBe(true);
});

it("rejects a request that is aborted before it has a connection, and does not send it later", async () => {
  let handler: { onConnect(cancel: (reason: Error) => void): void } | undefined;
  const dispatch = (_: object, given: object): void => {
    handler = given as typeof handler;
  };
  const abort = new Abort();
  const reply = dispatchTransport(() => ({ dispatch }), fetch)("http://127.0.0.1", REQUEST, abort);
  abort.abort();
  await expect(reply).rejects.toMatchObject({ name: "AbortError" });
  const reasons: Error[] = [];
  handler?.onConnect((reason) => reasons.push(reason));
  expect(reasons).toMatchObject([{ name: "AbortError" }]);
});

it("reports a refused connection as Unavailable, and a lost response as OutcomeUnknown", async () => {
  const increment = (url: string) =>
    new RaftallyClient({
      urls: [url],
      discoverMs: 0,
      timeoutMs: 1_000,
      backoffMsMin: 2_000,
      backoffMsMax: 2_000,
    }).increment("k");
  await expect(increment(await deadUrl())).rejects.toMatchObject({
    name: "Unavailable",
    cause: { cause: { code: "ECONNREFUSED" } },
  });
  await expect(increment((await fakeNode(hangUp)).url)).rejects.toMatchObject({ name: "OutcomeUnknown" });
});

it("an increment fails with Unavailable, not OutcomeUnknown, if fetch blocks the URL's port as a bad port", async () => {
  const client = new RaftallyClient({
    urls: ["http://127.0.0.1:9"],
    fetch,
    discoverMs: 0,
    timeoutMs: 1_000,
    backoffMsMin: 2_000,
    backoffMsMax: 2_000,
  });
  await expect(client.increment("k")).rejects.toMatchObject({
    name: "Unavailable",
    cause: { cause: { message: "bad port" } },
  });
});

it("passes the API token to a custom fetch function in a Headers object, as earlier releases did", async () => {
  const node = await fakeNode(inTurn(problem("TOKEN_REQUIRED"), counted("1")));
  const [tokens, sent] = [["new", "old"], [] as unknown[]];
  const client = new RaftallyClient({
    urls: [node.url],
    discoverMs: 0,
    token: () => tokens.pop() ?? "",
    fetch: (input, init) => {
      sent.push((init?.headers as Headers | undefined)?.get("authorization"));
      return fetch(input, init);
    },
  });
  await client.increment("k");
  expect(sent).toEqual(["Bearer old", "Bearer new"]);
});

it("asks a replaced fetch, such as that of Next.js 14, to bypass its cache", async () => {
  const replaced = vi.fn<typeof fetch>(async () =>
    Response.json({ key: "a", value: 1, revision: 1, index: 1, term: 1 }),
  );
  vi.stubGlobal("fetch", replaced);
  onTestFinished(() => void vi.unstubAllGlobals());
  await new RaftallyClient({ urls: ["http://localhost"], discoverMs: 0 }).get("a");
  expect(replaced.mock.lastCall?.[1]).toMatchObject({ next: { internal: true } });
});
