import { Readable } from "node:stream";
import { expect, it } from "vitest";
import { MIB } from "../../src/base/index.ts";
import { withEarlyGc } from "../../src/threads/index.ts";

const CHUNK_BYTES = MIB / 4;

/** Each chunk is a new buffer that is filled with its number. */
async function* numberedChunks(count: number) {
  for await (const number of Readable.from(Array(count).keys())) yield Buffer.alloc(CHUNK_BYTES, number);
}

it("a stream of 128 MiB leaves only its latest chunks in memory", async () => {
  // Frees the buffers of earlier tests, which would raise the baseline.
  for await (const chunk of withEarlyGc(numberedChunks(48))) expect(chunk.length).toBe(CHUNK_BYTES);
  const before = process.memoryUsage().arrayBuffers;
  let peak = 0;
  for await (const _ of withEarlyGc(numberedChunks(512)))
    peak = Math.max(peak, process.memoryUsage().arrayBuffers - before);
  expect(peak).toBeLessThan(24 * MIB);
});

it("chunks that the reader keeps stay whole and in order", async () => {
  const chunks = await Array.fromAsync(withEarlyGc(numberedChunks(40)));
  expect(Buffer.concat(chunks).equals(Buffer.concat(await Array.fromAsync(numberedChunks(40))))).toBe(true);
});
