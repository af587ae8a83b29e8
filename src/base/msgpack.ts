/**
 * Checks MessagePack from the network before msgpackr reads it. msgpackr also reads extensions, which can be very slow: it
 * compiles functions for records, and converts huge integers to text. No format of this program needs those. Deep nesting is
 * refused too, because a small input could exhaust the stack.
 */

const DEPTH_MAX = { arrays: 8, objects: 16 } as const;
const DEEP = "lists nested too deeply";
const CUT = "a value that ends early";

/**
 * Returns what is wrong with the bytes, or undefined if they are exactly one value made of arrays and scalars.
 * @param allowed - `objects` also allows maps, and msgpackr's encoding of `undefined`.
 */
export function plainFault(bytes: Uint8Array, allowed: "arrays" | "objects" = "arrays"): string | undefined {
  const depthMax = DEPTH_MAX[allowed];
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const end = bytes.length;
  /**
   * The number of elements still to be read at each nesting depth. The initial 1 stands for the single top-level value.
   */
  const left: number[] = [1];
  let at = 0;
  for (;;) {
    while (left.length > 0 && left[left.length - 1] === 0) left.pop();
    if (left.length === 0) return at === end ? undefined : "bytes after the value";
    left.push((left.pop() ?? 0) - 1);
    if (at >= end) return CUT;
    const step = stepOver(view, at) ?? (allowed === "objects" ? stepOverObject(view, at) : undefined);
    if (step === undefined) return "a value that is not plain";
    at += step.bytes;
    // Each array element takes at least one byte, so an impossible length is refused before any element is read.
    if (at > end || (step.elements ?? 0) > end - at) return CUT;
    if (step.elements === undefined) continue;
    if (left.length > depthMax) return DEEP;
    left.push(step.elements);
  }
}

interface Step {
  readonly bytes: number;
  /** If this token opens an array, the number of its elements. */
  readonly elements?: number;
}

/** The size in bytes of each fixed-size scalar, by its first byte; 0 for all other tokens. */
const SCALAR = new Uint8Array(256);
for (const [token, bytes] of [
  [0xc0, 1],
  [0xc2, 1],
  [0xc3, 1],
  [0xca, 5],
  [0xcb, 9],
  [0xcc, 2],
  [0xcd, 3],
  [0xce, 5],
  [0xcf, 9],
  [0xd0, 2],
  [0xd1, 3],
  [0xd2, 5],
  [0xd3, 9],
] as const) {
  SCALAR[token] = bytes;
}

/**
 * Measures the MessagePack token at offset `at`. Returns undefined for a map or an extension. If the token's length
 * field is cut off, its length counts as infinite.
 */
function stepOver(view: DataView, at: number): Step | undefined {
  const token = view.getUint8(at);
  if (token < 0x80 || token >= 0xe0) return { bytes: 1 };
  if (token < 0x90) return undefined;
  if (token < 0xa0) return { bytes: 1, elements: token - 0x90 };
  if (token < 0xc0) return { bytes: 1 + token - 0xa0 };
  const scalar = SCALAR[token] ?? 0;
  if (scalar > 0) return { bytes: scalar };
  switch (token) {
    case 0xc4: // bin 8
    case 0xd9: // str 8
      return { bytes: 2 + lengthAt(view, at + 1, 1) };
    case 0xc5:
    case 0xda:
      return { bytes: 3 + lengthAt(view, at + 1, 2) };
    case 0xc6:
    case 0xdb:
      return { bytes: 5 + lengthAt(view, at + 1, 4) };
    case 0xdc: // array 16
      return { bytes: 3, elements: lengthAt(view, at + 1, 2) };
    case 0xdd:
      return { bytes: 5, elements: lengthAt(view, at + 1, 4) };
    default:
      return undefined;
  }
}

/** Measures the token at offset `at` if it opens a map or stands for `undefined`. */
function stepOverObject(view: DataView, at: number): Step | undefined {
  const token = view.getUint8(at);
  if (token >= 0x80 && token < 0x90) return { bytes: 1, elements: 2 * (token - 0x80) };
  if (token === 0xde) return { bytes: 3, elements: 2 * lengthAt(view, at + 1, 2) };
  if (token === 0xdf) return { bytes: 5, elements: 2 * lengthAt(view, at + 1, 4) };
  return token === 0xd4 && lengthAt(view, at + 1, 2) === 0 ? { bytes: 3 } : undefined;
}

function lengthAt(view: DataView, at: number, bytes: 1 | 2 | 4): number {
  if (at + bytes > view.byteLength) return Number.POSITIVE_INFINITY;
  if (bytes === 1) return view.getUint8(at);
  return bytes === 2 ? view.getUint16(at) : view.getUint32(at);
}
