/**
 * Forces garbage collections during a long stream. V8 would wait until its buffers take 64 MiB in a thread, whatever the size
 * of its heap, and has no flag for that limit.
 */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { MIB } from "../base/index.ts";

const GARBAGE_BYTES_MAX = 4 * MIB;

let collect: NodeJS.GCFunction | undefined;

function collectYoungGeneration(): void {
  if (collect === undefined) {
    // The flag gives `gc` only to contexts that are created later, in any thread.
    setFlagsFromString("--expose-gc");
    collect = runInNewContext("gc") as NodeJS.GCFunction;
  }
  collect({ type: "minor" });
}

/** Yields the chunks unchanged. A chunk that is still referenced stays valid. */
export async function* withEarlyGc<Chunk extends Uint8Array>(
  chunks: AsyncIterable<Chunk>,
): AsyncGenerator<Chunk, undefined> {
  let garbageBytes = 0;
  for await (const chunk of chunks) {
    yield chunk;
    garbageBytes += chunk.length;
    if (garbageBytes < GARBAGE_BYTES_MAX) continue;
    collectYoungGeneration();
    garbageBytes = 0;
  }
}
