/**
 * Decodes a response that a proxy has compressed, as the `fetch` of Node.js does. `DecompressionStream` lacks zstd.
 */

/** The limit of `fetch`. Each decoder allocates its own buffers. */
const CODINGS_MAX = 5;
/** `Z_SYNC_FLUSH` and `BROTLI_OPERATION_FLUSH`, which accept a body without its trailer. */
const LENIENT_ZLIB = { finishFlush: 2 };
const LENIENT_BROTLI = { finishFlush: 1 };

interface Decoder extends AsyncIterable<Uint8Array> {
  on(event: "error", listener: () => void): Decoder;
  destroy(error?: unknown): void;
  write(chunk: Uint8Array, onDone: () => void): void;
  end(): void;
}
type Factory = (options?: object) => Decoder;
type Zlib = Readonly<
  Record<`create${"Gunzip" | "Inflate" | "BrotliDecompress" | "ZstdDecompress"}`, Factory>
>;

/** Unlike an import, this is invisible to the bundlers of browser builds. */
const runtime = (globalThis as { readonly process?: { getBuiltinModule?(name: string): unknown } }).process;

/** Returns the body unchanged if `contentEncoding` has an unknown coding. */
export function decompress(
  body: ReadableStream<Uint8Array>,
  contentEncoding: string,
  signal: AbortSignal,
): ReadableStream<Uint8Array> {
  const zlib = runtime?.getBuiltinModule?.("node:zlib") as Zlib;
  const codings = contentEncoding.toLowerCase().split(",");
  if (codings.length > CODINGS_MAX) throw new TypeError("the response has too many content encodings");
  const decoders = codings.flatMap((coding) => findDecoder(zlib, coding.trim()) ?? []);
  if (decoders.length < codings.length) return body;
  return decoders.reduceRight((stream, create) => decode(stream, create, signal), body);
}

function findDecoder(zlib: Zlib, coding: string): Factory | undefined {
  if (coding === "gzip" || coding === "x-gzip") return () => zlib.createGunzip(LENIENT_ZLIB);
  if (coding === "br") return () => zlib.createBrotliDecompress(LENIENT_BROTLI);
  if (coding === "deflate") return () => zlib.createInflate(LENIENT_ZLIB);
  return coding === "zstd" ? zlib.createZstdDecompress : undefined;
}

/** Decodes only as much as is read, because a few bytes can expand to gigabytes. */
function decode(
  source: ReadableStream<Uint8Array>,
  create: Factory,
  signal: AbortSignal,
): ReadableStream<Uint8Array> {
  const reader = source.getReader();
  let decoder: Decoder | undefined;
  let output: AsyncIterator<Uint8Array> | undefined;
  const stop = (reason?: unknown): void => {
    decoder?.destroy(reason);
    void reader.cancel().catch(() => undefined);
  };
  const feed = async (to: Decoder, first: Uint8Array): Promise<void> => {
    for (let chunk: Uint8Array | undefined = first; chunk; chunk = (await reader.read()).value)
      await new Promise<void>((resolve) => to.write(chunk, resolve));
    to.end();
  };
  const start = async (): Promise<AsyncIterator<Uint8Array> | undefined> => {
    const { value } = await reader.read();
    signal.throwIfAborted();
    if (value?.[0] === undefined) return value && start();
    // The iterator reports the errors, even those from before its first use.
    decoder = create().on("error", () => stop());
    feed(decoder, value).catch(stop);
    return decoder[Symbol.asyncIterator]();
  };
  signal.addEventListener("abort", () => stop(signal.reason));
  return new ReadableStream(
    {
      pull: async (to) => {
        output ??= await start();
        const chunk = await output?.next();
        if (chunk?.done === false) return to.enqueue(chunk.value);
        stop();
        to.close();
      },
      cancel: () => stop(),
    },
    { highWaterMark: 0 },
  );
}
