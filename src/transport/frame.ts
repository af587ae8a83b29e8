/**
 * Framing: splits a byte stream into messages.
 *
 *   0        4        8                    8 + length
 *   ├────────┼────────┼────────── … ───────┤
 *   │ length │ crc32c │ payload            │     both numbers are unsigned, big-endian
 *   └────────┴────────┴────────── … ───────┘
 *
 * `length` is the size of the payload, from 1 up to the current limit (which is small during the
 * handshake). It comes first, so that an oversized frame is refused after four bytes. Memory is
 * allocated only for bytes that have arrived, never for the claimed length.
 *
 * `crc32c` covers the payload. TCP's own checksum misses about one damaged segment in 65,536, and
 * does not protect data inside network cards and kernels. The next frame cannot be found after a
 * bad one, so any error closes the connection.
 */

import { crc32c } from "../base/index.ts";

export const FRAME_HEADER_BYTES = 8;

export function toFrame(payload: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(FRAME_HEADER_BYTES + payload.length);
  frame.set(payload, FRAME_HEADER_BYTES);
  return sealFrame(frame);
}

/**
 * Fills in the header of `frame`. The payload must already be at offset {@link FRAME_HEADER_BYTES}.
 */
export function sealFrame(frame: Buffer): Buffer {
  frame.writeUInt32BE(frame.length - FRAME_HEADER_BYTES, 0);
  frame.writeUInt32BE(crc32c(frame.subarray(FRAME_HEADER_BYTES)), 4);
  return frame;
}

/** Receives a payload, which is valid only during the call. Returning false stops the reader. */
type OnPayload = (payload: Uint8Array) => boolean;

export class FrameReader {
  readonly #limit: number;
  /** Buffers an incomplete frame. The first `#held` bytes are valid. */
  #partial: Buffer = Buffer.alloc(0);
  #held = 0;
  #stopped = false;

  /** @param limit - the longest payload that is accepted, in bytes. */
  constructor(limit: number) {
    this.#limit = limit;
  }

  /** The number of bytes allocated to buffer an incomplete frame. */
  get heldBytes(): number {
    return this.#partial.length;
  }

  /**
   * Consumes a chunk, and calls `onPayload` for every frame that it completes, in order.
   * @returns an error message if the stream is invalid, after which nothing more is read.
   */
  push(chunk: Buffer, onPayload: OnPayload): string | undefined {
    let at = 0;
    while (!this.#stopped) {
      if (at === chunk.length) return undefined;
      if (this.#held === 0) {
        // Fast path: frames that are entirely inside the chunk are read without copying.
        const size = this.#frameSize(chunk, at);
        if (typeof size === "string") return this.#stop(size);
        if (size !== undefined && chunk.length - at >= size) {
          const fault = this.#take(chunk, at, size, onPayload);
          if (fault !== undefined) return this.#stop(fault);
          at += size;
          continue;
        }
      }
      at += this.#hold(chunk.subarray(at));
      const held = this.#partial.subarray(0, this.#held);
      const size = this.#frameSize(held);
      if (typeof size === "string") return this.#stop(size);
      if (size === undefined || held.length < size) continue;
      const fault = this.#take(held, 0, size, onPayload);
      if (fault !== undefined) return this.#stop(fault);
      this.#partial = Buffer.alloc(0);
      this.#held = 0;
    }
    return undefined;
  }

  /**
   * Returns the total size of the frame at offset `at`. Returns undefined if the length field is incomplete,
   * and an error message if the length is invalid.
   */
  #frameSize(bytes: Buffer, at: number = 0): number | string | undefined {
    if (bytes.length - at < 4) return undefined;
    const length = bytes.readUInt32BE(at);
    if (length === 0) return "a frame without a payload";
    if (length > this.#limit) return `a frame of ${length} bytes exceeds the limit of ${this.#limit}`;
    return FRAME_HEADER_BYTES + length;
  }

  #take(bytes: Buffer, at: number, size: number, onPayload: OnPayload): string | undefined {
    const payload = bytes.subarray(at + FRAME_HEADER_BYTES, at + size);
    if (crc32c(payload) !== bytes.readUInt32BE(at + 4)) return "a frame whose checksum is wrong";
    if (!onPayload(payload)) this.#stopped = true;
    return undefined;
  }

  /** Buffers the bytes that belong to the current frame, and returns how many it consumed. */
  #hold(bytes: Buffer): number {
    const known = this.#frameSize(this.#partial.subarray(0, this.#held));
    // Until the frame's length is known, take only the four bytes of the length field, so that no part of the next
    // frame is buffered.
    const goal = typeof known === "number" ? known : 4;
    const taken = Math.min(bytes.length, goal - this.#held);
    const needed = this.#held + taken;
    if (needed > this.#partial.length) {
      // Grow by doubling. A frame that arrives slowly is then not copied over and over, and memory
      // stays proportional to the bytes received.
      const grown = Buffer.alloc(
        Math.min(Math.max(needed, 2 * this.#partial.length, 64), Math.max(goal, 64)),
      );
      this.#partial.copy(grown, 0, 0, this.#held);
      this.#partial = grown;
    }
    bytes.copy(this.#partial, this.#held, 0, taken);
    this.#held = needed;
    return taken;
  }

  #stop(fault: string): string {
    this.#stopped = true;
    this.#partial = Buffer.alloc(0);
    this.#held = 0;
    return fault;
  }
}
