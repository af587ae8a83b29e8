/**
 * Decodes a response that a proxy has compressed, as the `fetch` of Node.js does. `DecompressionStream` lacks zstd, and in
 * Node.js 20 also Brotli.
 */

/** The limit of `fetch`. Each decoder allocates its own buffers. */
const CODINGS_MAX = 5;
/** `Z_SYNC_FLUSH` and `BROTLI_OPERATION_FLUSH`, which accept a body without its trailer. */
const [LENIENT_ZLIB, LENIENT_BROTLI] = [{ finishFlush: 2 }, { finishFlush: 1 }];

interface Decoder {
  on(event: "data", listener: (chunk: Uint8Array) => void): Decoder;
  on(event: "error" | "close", listener: (error: unknown) => void): Decoder;
  write(chunk: Uint8Array, onDone: () => void): void;
  end(): void;
}
type Factory = (options?: object) => Decoder;
type Zlib = Readonly<Record<`create${"Gunzip" | "Inflate" | "InflateRaw" | "BrotliDecompress"}`, Factory>> & {
  readonly createZstdDecompress?: Factory;
};
type CreateDecoder = (firstByte: number) => Decoder;

/** Unlike an import, this is invisible to the bundlers of browser builds. */
const runtime = (globalThis as { readonly process?: { getBuiltinModule?(name: string): unknown } }).process;
/** False before Node.js 20.16. */
export const CAN_DECOMPRESS: boolean = runtime?.getBuiltinModule !== undefined;

/** Returns the body unchanged if `contentEncoding` has an unknown coding. */
export function decompress(
  body: ReadableStream<Uint8Array>,
  contentEncoding: string,
): ReadableStream<Uint8Array> {
  const zlib = runtime?.getBuiltinModule?.("node:zlib") as Zlib;
  const codings = contentEncoding.toLowerCase().split(",");
  if (codings.length > CODINGS_MAX) throw new TypeError("the response has too many content encodings");
  const decoders = codings.flatMap((coding) => findDecoder(zlib, coding.trim()) ?? []);
  if (decoders.length < codings.length) return body;
  return decoders.reduceRight((stream, create) => stream.pipeThrough(toTransform(create)), body);
}

function findDecoder(zlib: Zlib, coding: string): CreateDecoder | undefined {
  if (coding === "gzip" || coding === "x-gzip") return () => zlib.createGunzip(LENIENT_ZLIB);
  if (coding === "br") return () => zlib.createBrotliDecompress(LENIENT_BROTLI);
  // Some servers omit the zlib header, whose first byte names the method 8.
  if (coding === "deflate")
    return (firstByte) => zlib[(firstByte & 15) === 8 ? "createInflate" : "createInflateRaw"](LENIENT_ZLIB);
  const { createZstdDecompress } = zlib;
  return coding === "zstd" && createZstdDecompress ? () => createZstdDecompress() : undefined;
}

function toTransform(create: CreateDecoder): TransformStream<Uint8Array, Uint8Array> {
  let decoder: Decoder | undefined;
  /** Rejects the pending step, because zlib never calls back after an error. */
  let fail: (error: unknown) => void;
  // Enqueuing throws after a cancellation, so a listener of the decoder must not do it.
  const output: Uint8Array[] = [];
  const step = async (to: TransformStreamDefaultController<Uint8Array>, run: (done: () => void) => void) => {
    await new Promise<void>((resolve, reject) => {
      fail = reject;
      run(resolve);
    });
    for (const chunk of output.splice(0)) to.enqueue(chunk);
  };
  return new TransformStream({
    transform: async (chunk, to) => {
      if (chunk[0] === undefined) return;
      decoder ??= create(chunk[0])
        .on("data", (decoded) => output.push(decoded))
        .on("error", (error) => fail(error));
      await step(to, (done) => decoder?.write(chunk, done));
    },
    flush: (to) => decoder && step(to, (done) => decoder?.on("close", done).end()),
  });
}
