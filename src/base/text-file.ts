/**
 * Helpers for reading text files that an editor or a Windows shell may have saved as UTF-16 or with a byte order mark.
 */

/** An encoding name as `TextDecoder` accepts it. `TextDecoder` also removes the byte order mark. */
type TextEncoding = "utf-8" | "utf-16le" | "utf-16be";

/**
 * Detects the encoding of a text that begins with an ASCII character, like JSON. UTF-16 has a byte order mark or a zero
 * byte beside that character (RFC 4627, section 3). Everything else is UTF-8.
 */
export function encodingOf({ 0: first, 1: second }: Uint8Array): TextEncoding {
  if (first === undefined || second === undefined) return "utf-8";
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return "utf-16le";
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return "utf-16be";
  return "utf-8";
}

/** On failure, `fault` is a clause that can be used inside an error message. */
type JsonText =
  | { readonly ok: true; readonly value: unknown }
  | { readonly ok: false; readonly fault: string };

/** Parses JSON. On failure, `fault` quotes at most one character of the text, because the text may contain a secret. */
export function parseJson(text: string): JsonText {
  if (text.trim() === "") return { ok: false, fault: "it is empty" };
  try {
    return { ok: true, value: JSON.parse(text) as unknown };
  } catch (error) {
    return { ok: false, fault: `it is not JSON${placeOf(String(error))}` };
  }
}

/**
 * Describes where a JSON syntax error is, based on the message of `JSON.parse`. Only V8's wording is recognised; other
 * messages give an empty string.
 */
function placeOf(message: string): string {
  const [, line, column] = /\(line ([0-9]+) column ([0-9]+)\)/.exec(message) ?? [];
  if (line !== undefined) return ` from line ${line}, column ${column} on`;
  if (message.includes("end of JSON")) return ", or cut off at its end";
  const [, character] = /Unexpected token '(.)'/su.exec(message) ?? [];
  return character === undefined ? "" : `: unexpected "${character}"`;
}
