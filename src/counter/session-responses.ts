/**
 * The stored form of the responses that a session remembers. Each response is a header followed by its bytes, and the
 * responses are in no particular order.
 */

import { sessionResponse } from "./digest.ts";
import type { SessionResponse, SessionRow } from "./types.ts";

/** The size of a header: sequence number (8 bytes), fingerprint (8) and length (4). */
const HEAD_BYTES = 20;

/** The bytes of the responses that a session remembers, without headers. */
export function sessionBytes({ outcomes }: Pick<SessionRow, "outcomes">): number {
  let bytes = 0;
  for (const { outcome } of outcomes.values()) bytes += outcome.length;
  return bytes;
}

/** Encodes the responses of several sessions into one buffer. `ends` has the offset at which each session ends. */
export function packResponses(sessions: readonly SessionRow[]): { bytes: Uint8Array; ends: number[] } {
  const length = sessions.reduce((sum, row) => sum + HEAD_BYTES * row.outcomes.size + sessionBytes(row), 0);
  const bytes = new Uint8Array(length);
  const view = new DataView(bytes.buffer);
  let at = 0;
  const ends = sessions.map(({ outcomes }) => {
    for (const [seq, { fingerprint, outcome }] of outcomes) {
      // `seq` and `fingerprint` are integers below 2^53, so a double holds them exactly.
      view.setFloat64(at, seq);
      view.setFloat64(at + 8, fingerprint);
      view.setUint32(at + 16, outcome.length);
      bytes.set(outcome, at + HEAD_BYTES);
      at += HEAD_BYTES + outcome.length;
    }
    return at;
  });
  return { bytes, ends };
}

/** Decodes the responses of one session. Returns undefined if the bytes are malformed. */
export function unpackResponses(bytes: Uint8Array): SessionRow["outcomes"] | undefined {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const outcomes = new Map<number, SessionResponse>();
  let at = 0;
  while (at < bytes.length) {
    if (bytes.length - at < HEAD_BYTES) return undefined;
    const from = at + HEAD_BYTES;
    const to = from + view.getUint32(at + 16);
    if (to > bytes.length) return undefined;
    const seq = view.getFloat64(at);
    const fingerprint = view.getFloat64(at + 8);
    // Check for fractions here, because the row's hash ignores them and would not reveal such damage.
    if (!Number.isSafeInteger(seq) || !Number.isSafeInteger(fingerprint)) return undefined;
    // Copy the bytes, so that keeping one outcome does not keep the whole buffer alive.
    outcomes.set(seq, sessionResponse(fingerprint, new Uint8Array(bytes.subarray(from, to))));
    at = to;
  }
  return outcomes;
}
