/**
 * The wire format of request connections. A payload is one MessagePack array:
 *
 *   dialler → acceptor    [0, 0]          ping
 *                         [2, id, body]   a request; `id` increases with each request on a connection
 *                         [3, id]         the dialler has cancelled the request
 *   acceptor → dialler    [1, 0]          pong
 *                         [4, id, body]   a response that is followed by more (a stream)
 *                         [5, id, body]   the last or only response
 *                         [6, id]         the acceptor has dropped the request, and sends no more responses
 *
 * A body consists of plain objects, arrays, scalars, bytes and `undefined`. Its meaning is up to the node.
 */

import { Packr, RESERVE_START_SPACE, Unpackr } from "msgpackr";
import { plainFault } from "../base/index.ts";
import { FRAME_HEADER_BYTES, sealFrame } from "./frame.ts";

export const PING = 0;
export const PONG = 1;
export const REQUEST = 2;
export const CANCEL = 3;
export const PART = 4;
export const END = 5;
export const ABORT = 6;

export type RequestMessage = readonly [code: number, id: number, body?: unknown];

const packr = new Packr({ useRecords: false });
// Bytes are copied, because they outlive the network buffer. Each decoded Uint8Array has an ArrayBuffer of its own.
const unpackr = new Unpackr({ useRecords: false, mapsAsObjects: true, copyBuffers: true });

export function encodeRequestFrame(message: RequestMessage): Buffer {
  return sealFrame(packr.pack(message, RESERVE_START_SPACE + FRAME_HEADER_BYTES));
}

/** Decodes a payload, or returns an error message. Never throws, whatever the input. */
export function decodeRequestMessage(payload: Uint8Array): RequestMessage | string {
  const fault = plainFault(payload, "objects");
  if (fault !== undefined) return fault;
  try {
    // Given a Buffer, msgpackr would return bytes as Buffers too.
    const value: unknown = unpackr.unpack(
      new Uint8Array(payload.buffer, payload.byteOffset, payload.byteLength),
    );
    return isMessage(value) ? value : "a message without a kind and an id";
  } catch (error) {
    return `msgpackr: ${String(error)}`;
  }
}

function isMessage(value: unknown): value is RequestMessage {
  return Array.isArray(value) && Number.isSafeInteger(value[0]) && Number.isSafeInteger(value[1]);
}
