import { createRequire } from "node:module";
import type * as Encoding from "@exodus/bytes/encoding-lite.js";

/** Decodes UTF-8, or UTF-16 with a byte order mark. Returns undefined if the bytes are not valid. */
export function decodeText(bytes: Uint8Array): string | undefined {
  // An import would make every command start a tenth slower, and few read such a file.
  const library: typeof Encoding = createRequire(import.meta.url)("@exodus/bytes/encoding-lite.js");
  try {
    return new library.TextDecoder(library.getBOMEncoding(bytes) ?? "utf-8", { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}
