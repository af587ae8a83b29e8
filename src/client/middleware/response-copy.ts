/** Copies a handler's response. Deno and Bun know more about a response than its headers show, and a copy can lose that. */

type Buffered = Blob | ArrayBuffer;

const IS_BUN = "Bun" in globalThis;
/** The codings that the runtime's `fetch` decodes, and whose headers its server then omits. */
const DECODED = IS_BUN ? ["gzip", "br", "deflate", "zstd"] : "Deno" in globalThis ? ["gzip", "br"] : [];

/** Whether `fetch` has decoded the body, but kept the headers of the encoded body. */
export function isDecoded(response: Response): boolean {
  if (DECODED.length === 0 || response.type !== "basic") return false;
  return DECODED.includes(response.headers.get("Content-Encoding") ?? "");
}

/** The copy has mutable headers, unlike a redirect or a fetched response. @param body - replaces the body. */
export function copyResponse(response: Response, body?: ReadableStream<Uint8Array> | Buffered): Response {
  const copy = new Response(body ?? response.body, response);
  // Bun derives these headers from the original body when it sends the response.
  if (IS_BUN && body === undefined) return copy;
  if (IS_BUN && !copy.headers.has("Content-Type"))
    copy.headers.set("Content-Type", "text/plain;charset=utf-8");
  if (isDecoded(response))
    for (const name of ["Content-Encoding", "Content-Length"]) copy.headers.delete(name);
  return copy;
}

const bodies = new WeakMap<Response, Promise<Buffered>>();

/** Buffers the body, which can be read only once, so that the same response can be copied for every visitor. */
export async function copyReusable(response: Response): Promise<Response> {
  // One clone per visitor would lengthen a chain of streams without limit.
  const body = bodies.get(response) ?? readBody(response.clone());
  bodies.set(response, body);
  const buffered = await body;
  return copyResponse(response, response.body === null ? undefined : buffered);
}

/** Only a blob keeps the type of a file in Bun, but Deno sends a blob without its length. */
function readBody(response: Response): Promise<Buffered> {
  return IS_BUN ? response.blob() : response.arrayBuffer();
}
