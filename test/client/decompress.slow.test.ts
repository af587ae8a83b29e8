/** Responses that a proxy has compressed. `fetch` is the reference. */

import * as zlib from "node:zlib";
import { expect, it } from "vitest";
import { ERRORS } from "../../src/base/index.ts";
import { globalTransport } from "../../src/client/connection/dispatcher.ts";
import { SharedAttempt, sendShared } from "../../src/client/connection/shared-request.ts";
import {
  Abort,
  BUFFERED_BYTES_MAX,
  fetchTransport,
  type HttpRequest,
} from "../../src/client/connection/transport.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { type Answer, fakeNode } from "./fake-node.ts";

const REQUEST: HttpRequest = { method: "POST", path: "/v1/calls", headers: {}, body: "{}" };
const TEXT = "€".repeat(50_000);
const GZIP = zlib.gzipSync(TEXT);

function encoded(coding: string, bytes: Buffer, status = 200): Answer {
  return (_, response) => {
    response.writeHead(status, { "Content-Encoding": coding });
    response.write(bytes.subarray(0, 1), () => response.end(bytes.subarray(1)));
  };
}

it.each([
  ["gzip", "gzip", GZIP, TEXT],
  ["the alias X-GZip", "X-GZip", GZIP, TEXT],
  ["gzip without its trailer", "gzip", GZIP.subarray(0, -8), TEXT],
  ["padded gzip", "gzip", Buffer.concat([GZIP, Buffer.alloc(4)]), TEXT],
  ["deflate", "deflate", zlib.deflateSync(TEXT), TEXT],
  ["Brotli", "br", zlib.brotliCompressSync(TEXT), TEXT],
  ["zstd", "zstd", zlib.zstdCompressSync(TEXT), TEXT],
  ["gzip followed by Brotli", "gzip, br", zlib.brotliCompressSync(GZIP), TEXT],
  ["an unknown coding", "gzip, other", Buffer.from("plain"), "plain"],
  ["an empty body", "gzip", Buffer.alloc(0), ""],
])(
  "decodes a response's Content-Encoding to the same body as fetch does (case: %s)",
  async (_, coding, bytes, text) => {
    const node = await fakeNode(encoded(coding, bytes));
    for (const transport of [fetchTransport(fetch), globalTransport()])
      expect((await transport(node.url, REQUEST, new Abort())).body).toBe(text);
    const own = node.asked[1]?.headers;
    expect(own).not.toHaveProperty("sec-fetch-mode");
    expect(own?.["accept-encoding"]).toBe("gzip");
  },
);

it("decodes a gzip-compressed success response and a gzip-compressed error response, and retries neither", async () => {
  const result = { key: "k", value: 5, revision: 3, changed: true, index: 7, term: 2 };
  const refusal = { ...ERRORS.EVENT_CONFLICT, code: "EVENT_CONFLICT", detail: "no" };
  const node = await fakeNode(
    encoded("gzip", zlib.gzipSync(JSON.stringify(result))),
    encoded("gzip", zlib.gzipSync(JSON.stringify(refusal)), refusal.status),
  );
  const client = new RaftallyClient({ urls: [node.url], discoverMs: 0 });
  expect(await client.increment("k")).toMatchObject({ value: 5n });
  await expect(client.increment("k")).rejects.toMatchObject({ code: "EVENT_CONFLICT" });
  expect(node.asked).toHaveLength(2);
});

/** Starts a node whose response never ends. */
async function unfinished(coding: string, bytes: Buffer) {
  let isClosed = false;
  const node = await fakeNode((_, response) => {
    response.on("close", () => {
      isClosed = true;
    });
    response.writeHead(200, { "Content-Encoding": coding }).write(bytes);
  });
  return { ...node, isClosed: () => isClosed };
}

it.each(["cancel", "abort", "disconnect"])(
  "decodes a gzip stream as it arrives, and closes the connection on %s",
  async (end) => {
    const node = await unfinished(
      "gzip",
      zlib.gzipSync("first", { finishFlush: zlib.constants.Z_SYNC_FLUSH }),
    );
    const abort = new Abort();
    const { body } = await globalTransport()(node.url, { ...REQUEST, isShared: true }, abort);
    const reader = (body as ReadableStream<Uint8Array>).getReader();
    expect(String((await reader.read()).value)).toBe("first");
    if (end === "cancel") await reader.cancel();
    else {
      await (end === "abort" ? abort.abort() : node.close());
      await expect(reader.read()).rejects.toMatchObject({
        name: end === "abort" ? "AbortError" : "TypeError",
      });
    }
    await expect.poll(node.isClosed).toBe(true);
  },
);

it.each([
  ["a damaged body", "gzip", { code: "Z_DATA_ERROR" }],
  ["six nested content encodings", "br,br,br,br,br,br", { name: "TypeError" }],
])("rejects a compressed response with %s, and closes the connection", async (_, coding, error) => {
  const node = await unfinished(coding, Buffer.from("plain"));
  await expect(globalTransport()(node.url, REQUEST, new Abort())).rejects.toMatchObject(error);
  await expect.poll(node.isClosed).toBe(true);
});

/** Returns a small body that two codings expand to `mebibytes`. */
function compressTwice(mebibytes: number): Buffer {
  return zlib.gzipSync(Buffer.concat(Array(mebibytes).fill(zlib.gzipSync(Buffer.alloc(2 ** 20, " ")))));
}

it("rejects a compressed response that expands to gigabytes with a RangeError", async () => {
  const node = await fakeNode(encoded("gzip, gzip", compressTwice(8_192)));
  for (const transport of [fetchTransport(fetch), globalTransport()])
    await expect(transport(node.url, REQUEST, new Abort())).rejects.toBeInstanceOf(RangeError);
});

it("fails a call in a multi-call request as a lost response, with a RangeError, if a line of the response decompresses to gigabytes", async () => {
  const node = await fakeNode(encoded("gzip, gzip", compressTwice(8_192)));
  const options = {
    path: "/v1/calls",
    transport: globalTransport(),
    timeoutMs: 60_000,
    signal: undefined,
  } as const;
  const result = new Promise((resolve) => {
    void sendShared(node.url, [new SharedAttempt(REQUEST, options, undefined, resolve)], options, () => {});
  });
  expect(await result).toMatchObject({ kind: "lost", cause: { name: "RangeError" } });
});

it("decompresses a streamed response of 8 GiB as it is read, beyond the size limit for buffered responses", async () => {
  const node = await fakeNode(encoded("gzip, gzip", compressTwice(8_192)));
  const { body } = await globalTransport()(node.url, { ...REQUEST, isShared: true }, new Abort());
  let bytes = 0;
  for await (const chunk of body as ReadableStream<Uint8Array>) {
    bytes += chunk.length;
    if (bytes > BUFFERED_BYTES_MAX) break;
  }
  expect(bytes).toBeGreaterThan(BUFFERED_BYTES_MAX);
});

it("fails a decompressing stream with AbortError when it is aborted, although all compressed bytes have already arrived", async () => {
  const bytes = compressTwice(8_192);
  const node = await fakeNode((_, response) =>
    response.writeHead(200, { "Content-Encoding": "gzip, gzip" }).end(bytes),
  );
  const abort = new Abort();
  const { body } = await globalTransport()(node.url, { ...REQUEST, isShared: true }, abort);
  const discard = new WritableStream({ write: abort.abort });
  await expect((body as ReadableStream).pipeTo(discard)).rejects.toMatchObject({ name: "AbortError" });
});
