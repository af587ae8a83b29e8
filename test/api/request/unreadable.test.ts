/** Bodies that Windows programs and shells have mangled. An unambiguous body is applied, and any other gets an explanation. */

import { gzipSync } from "node:zlib";
import { beforeEach, describe, expect, it } from "vitest";
import {
  type Bench,
  type Detail,
  expectRefusal,
  get,
  INCREMENT,
  makeBench,
  matching,
  message,
  post,
} from "../kits/kit.ts";

let bench: Bench;
beforeEach(() => {
  bench = makeBench();
});

const MARK = "\ufeff";

describe("a UTF-8 byte-order mark before a request body", () => {
  it.each([
    ["POST", INCREMENT, '{"by":5}', "hits", 5n],
    ["PUT", "/v1/counters/hits", '{"value":7}', "hits", 7n],
    ["POST", "/v1/counters/hits/allocate", '{"count":3}', "hits", 3n],
    ["POST", "/v1/batch", '{"operations":[{"key":"hits","by":2}]}', "hits", 2n],
    ["POST", "/increment", '{"key":"hits","value":4}', "hits", 4n],
    ["POST", "/api/v1/increment", '{"key":"hits","value":4}', "hits", 4n],
    ["POST", "/items", '[{"id":"a","tenant":"acme"}]', "items:acme", 1n],
    ["POST", "/metrics", '{"labels":["hits"],"increment":6}', "hits", 6n],
    ["POST", INCREMENT, "", "hits", 1n],
  ])("is ignored, and the write is applied: %s %s %s", async (method, path, body, key, value) => {
    const headers = { "Content-Type": "application/json" };
    const response = await bench.api.request(path, { method, headers, body: MARK + body });
    expect(response.status).toBe(200);
    expect(bench.service.counter(key)?.value).toBe(value);
  });
});

describe("an unparsable request body", () => {
  const utf16 = Buffer.from('{"by":5}', "utf16le");
  it.each<[string, string | Uint8Array, Detail]>([
    [
      "UTF-16 with a byte-order mark",
      Buffer.concat([Buffer.from([0xff, 0xfe]), utf16]),
      message("not UTF-8"),
    ],
    [
      "UTF-16 whose zeros curl -d has dropped",
      Buffer.from('\xff\xfe{"by":5}', "latin1"),
      message("not UTF-8"),
    ],
    ["big-endian UTF-16", Buffer.concat([Buffer.from([0xfe, 0xff]), utf16.swap16()]), message("not UTF-8")],
    ["UTF-16 without a byte-order mark", Buffer.from('{"by":5}', "utf16le"), /; got \{<U\+0000>/],
    ["Latin-1 text instead of UTF-8", Buffer.from('{"once":"caf\xe9"}', "latin1"), message("not UTF-8")],
    ["gzip without Content-Encoding", gzipSync('{"by":5}'), message("not UTF-8")],
    [
      "no quotes around a field name, because PowerShell removed them",
      "{by:5}",
      message("no quotes", "{by:5}"),
    ],
    ["stripped quotes in a body that was cut at a space", "{by:", message("no quotes", "{by:")],
    [
      "stripped quotes in a list",
      "[{id:order-17,tenant:acme}]",
      message("no quotes", "[{id:order-17,tenant:acme}]"),
    ],
    ["single quotes that cmd.exe left", "'{by:5}'", message("single quotes around", "'{by:5}'")],
    ["single-quoted field names", "{'by': 5}", message("single quotes inside", "{'by': 5}")],
    ["single quotes around valid JSON", `'{"by":5}'`, message("single quotes around", "'{\"by\":5}'")],
    ["backslashes that a shell left", '{\\"by\\":5}', message("backslashes")],
    ["curly quotes from a word processor", "{“by”:5}", message("typographic quotes")],
    ["a no-break space", '{"by":\u00a05}', /'<U\+00A0>'.*; got \{"by":<U\+00A0>5\}$/],
    ["a second byte-order mark", `${MARK}${MARK}{}`, /; got <U\+FEFF>\{\}$/],
    ["nothing but a space", " ", message("blank body")],
    ["form encoding", "by=5", /; got by=5$/],
    [
      "over 200 bytes of invalid JSON, of which the message quotes only the start",
      `{"by":5,${"x".repeat(200)}`,
      /; got \{"by":5,x{72}…$/,
    ],
  ])(
    "gets INVALID_JSON with a message that explains the problem if it has %s",
    async (_name, body, detail) => {
      await expectRefusal(await post(bench, INCREMENT, { body }), "INVALID_JSON", detail);
      const elsewhere = await post(bench, "/increment", { body, headers: { "Content-Type": "text/plain" } });
      expect(await elsewhere.json()).toMatchObject({
        code: "INVALID_JSON",
        error: matching(detail),
      });
      expect(bench.service.index).toBe(0);
    },
  );

  it("of 1 MB gets INVALID_JSON without hanging the server", async () => {
    // A scan that restarts at each character needs minutes for each of these bodies.
    const spaces = " ".repeat(500_000);
    for (const body of [`${spaces}x${spaces}x`, `{${"a".repeat(1_000_000)}"`, `'${spaces}${spaces}`]) {
      await expectRefusal(await post(bench, INCREMENT, { body }), "INVALID_JSON");
    }
  });

  it("with Content-Encoding: gzip gets 415, even on a route that accepts any Content-Type", async () => {
    const headers = { "Content-Type": "text/plain", "Content-Encoding": "gzip" };
    const response = await post(bench, "/increment", { body: gzipSync("{}"), headers });
    expect(response.status).toBe(415);
    expect(await response.json()).toMatchObject({
      error: message("Content-Encoding"),
    });
    expect((await get(bench, "/v1/counters")).status).toBe(200);
  });
});
