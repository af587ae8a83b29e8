/**
 * The stored form of the responses that a session remembers. Each response is a header followed by its bytes, and the
 * responses are in no particular order. If the session has a tenant, its name is stored before the responses, in the
 * form of a response with the sequence number `TENANT_SEQ`.
 */

import { crc32c, type Hash52, hash52 } from "../../../base/index.ts";
import type { SessionResponse, SessionRow } from "../../types.ts";

/** The size of a header: sequence number (8 bytes), fingerprint (8) and length (4). */
const HEAD_BYTES = 20;
/** No request has a negative sequence number. */
const TENANT_SEQ = -1;

/** The bytes of the responses that a session remembers, without headers. */
export function sessionBytes({ outcomes }: Pick<SessionRow, "outcomes">): number {
  let bytes = 0;
  for (const { outcome } of outcomes.values()) bytes += outcome.length;
  return bytes;
}

/** Encodes the responses of several sessions into one buffer. `ends` has the offset at which each session ends. */
export function packResponses(sessions: readonly SessionRow[]): { bytes: Uint8Array; ends: number[] } {
  const length = sessions.reduce((sum, row) => sum + packedBytes(row), 0);
  const bytes = new Uint8Array(length);
  const view = new DataView(bytes.buffer);
  let at = 0;
  const ends = sessions.map(({ tenant, outcomes }) => {
    if (tenant !== undefined) {
      view.setFloat64(at, TENANT_SEQ);
      view.setUint32(at + 16, tenant.length);
      at += HEAD_BYTES;
      for (let unit = 0; unit < tenant.length; unit++) bytes[at++] = tenant.charCodeAt(unit);
    }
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

/** The name of a tenant is ASCII, so it takes one byte per character. */
function packedBytes(row: SessionRow): number {
  const tenantBytes = row.tenant === undefined ? 0 : HEAD_BYTES + row.tenant.length;
  return tenantBytes + HEAD_BYTES * row.outcomes.size + sessionBytes(row);
}

/** Decodes the tenant and the responses of one session. Returns undefined if the bytes are malformed. */
export function unpackResponses(bytes: Uint8Array): Pick<SessionRow, "tenant" | "outcomes"> | undefined {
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
    outcomes.set(seq, sessionResponse(seq, fingerprint, new Uint8Array(bytes.subarray(from, to))));
    at = to;
  }
  const name = outcomes.get(TENANT_SEQ);
  if (name === undefined) return { outcomes };
  // The row's hash does not cover this unused fingerprint.
  if (name.fingerprint !== 0) return undefined;
  outcomes.delete(TENANT_SEQ);
  return { tenant: Array.from(name.outcome, (byte) => String.fromCharCode(byte)).join(""), outcomes };
}

export function sessionResponse(seq: number, fingerprint: Hash52, outcome: Uint8Array): SessionResponse {
  return { fingerprint, outcome, hash: hash52([seq, fingerprint, outcome.length, crc32c(outcome)]) };
}
