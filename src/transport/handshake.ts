/**
 * The handshake: what each side says and proves before the first packet.
 *
 *     acceptor → dialler   challenge   json
 *     dialler → acceptor   hello       mac ‖ json        mac = HMAC(secret, "hello", challenge, json)
 *     acceptor → dialler   answer      mac ‖ json        mac = HMAC(secret, "answer", challenge, hello, json)
 *
 * Each is the payload of one frame of at most 4 KB. HMAC-SHA256 runs over `raftally handshake <purpose>\n`, then for
 * each part its length in decimal, `\n`, and the part itself. So a mac (32 bytes) covers the exact bytes of
 * everything said so far: nothing can be replayed (both sides add a nonce), reflected (the purposes differ) or
 * changed on the way, and what a stranger sends is never parsed. The answer to a hello with a wrong mac has a mac of
 * zeros, which does not help to guess the secret.
 *
 * JSON, because versions far apart must be able to hold this conversation. Each side ignores fields that it does not
 * know, though the mac covers them. An unknown reason for a refusal counts as `malformed`, with its sentence.
 *
 * From version 3 on, what follows is encrypted (encryption.ts) with a key that only these two sides can compute:
 * HMAC(secret, "encryption", challenge, hello, answer). So nobody can read the link, change it or take it over. Links of version
 * 2 are not encrypted. Nobody on the way can make two newer nodes speak version 2, because both have proved their versions.
 */

import { createHmac, timingSafeEqual } from "node:crypto";
import { FIRST_VERSION, NEWEST_VERSION } from "../base/index.ts";
import { type NodeId, nodeId } from "../raft/index.ts";
import { parseAddress } from "./address.ts";
import { isIncarnation, isNodeName } from "./codec.ts";
import type { RosterStatus } from "./roster.ts";
import { type Secret, secretsIn } from "./secret.ts";
import type { HandshakeRefusal } from "./types.ts";

/** The longest payload of a handshake frame, in bytes. */
export const HANDSHAKE_BYTES_MAX = 4096;

const MAC_BYTES = 32;
const NO_MAC: Buffer = Buffer.alloc(MAC_BYTES);
const NONCE = /^[0-9a-f]{32}$/;

/** The versions of the protocol that a side speaks, both ends included. */
export interface Versions {
  readonly min: number;
  readonly max: number;
}

/** What this program speaks. The rules for a new version are in codec.ts. */
export const VERSIONS: Versions = { min: FIRST_VERSION, max: NEWEST_VERSION };

interface Challenge extends Versions {
  readonly nonce: string;
}

export interface Hello extends Versions {
  readonly clusterId: string;
  readonly from: NodeId;
  readonly fromIncarnation: string;
  readonly to: NodeId;
  /** Null before the first contact. */
  readonly toIncarnation: string | null;
  readonly nonce: string;
  /** How often the dialler will ping, in ms. */
  readonly keepaliveMs: number;
  /** Where the dialler can be dialled; undefined if it does not say so. */
  readonly address?: string | undefined;
}

export type HandshakeReply =
  | {
      readonly kind: "welcome";
      readonly version: number;
      readonly from: NodeId;
      readonly incarnation: string;
    }
  | { readonly kind: "refused"; readonly refusal: HandshakeRefusal; readonly detail: string };

/** Why a handshake is refused, with a sentence for the log. */
export interface RefusedHandshake {
  readonly refusal: HandshakeRefusal;
  readonly detail: string;
}

/** What a mac is for. Nothing sealed for one purpose passes for another. */
export type SealPurpose = "hello" | "answer" | "join" | "joinAnswer";

export function encodeJson(value: object): Buffer {
  return Buffer.from(JSON.stringify(value));
}

/** `json` with the proof in front that its author knows `secret` and saw `transcript`. */
export function seal(secret: string, purpose: SealPurpose, parts: readonly Uint8Array[]): Buffer {
  const json = parts.at(-1) ?? NO_MAC;
  return Buffer.concat([computeMac(secret, purpose, parts), json]);
}

/** An answer without proof, for a dialler that has proved nothing. */
export function unsealed(json: Uint8Array): Buffer {
  return Buffer.concat([NO_MAC, json]);
}

/** The JSON of a sealed payload, and whether its mac is right for the transcript. */
export function unseal(
  secret: string,
  purpose: SealPurpose,
  transcript: readonly Uint8Array[],
  payload: Uint8Array,
): { readonly json: Uint8Array; readonly proved: boolean } {
  const json = payload.subarray(MAC_BYTES);
  if (payload.length < MAC_BYTES) return { json, proved: false };
  const mac = computeMac(secret, purpose, [...transcript, json]);
  return { json, proved: timingSafeEqual(mac, payload.subarray(0, MAC_BYTES)) };
}

/** Like {@link unseal}, with the one of several secrets for which the mac is right; undefined if it is for none. */
export function unsealAny(
  secret: Secret,
  purpose: SealPurpose,
  transcript: readonly Uint8Array[],
  payload: Uint8Array,
): { readonly json: Uint8Array; readonly secret: string | undefined } {
  const proved = secretsIn(secret).find((one) => unseal(one, purpose, transcript, payload).proved);
  return { json: payload.subarray(MAC_BYTES), secret: proved };
}

/**
 * The key that encrypts a connection, from everything that both sides said in its handshake. So nobody who changed a word of
 * it, such as the versions, has the same key.
 */
export function deriveKey(secret: string, transcript: readonly Uint8Array[]): Buffer {
  return computeMac(secret, "encryption", transcript);
}

/** Each part is preceded by its length, so that no two lists of parts have the same bytes. */
function computeMac(
  secret: string,
  purpose: SealPurpose | "encryption",
  parts: readonly Uint8Array[],
): Buffer {
  const hmac = createHmac("sha256", secret).update(`raftally handshake ${purpose}\n`);
  for (const part of parts) hmac.update(`${part.length}\n`).update(part);
  return hmac.digest();
}

export function decodeChallenge(json: Uint8Array): Challenge | undefined {
  const value = parse(json);
  const versions = parseVersions(value);
  const { nonce } = value;
  if (versions === undefined || !isNonce(nonce)) return undefined;
  return { ...versions, nonce };
}

export function decodeHello(json: Uint8Array): Hello | undefined {
  const value = parse(json);
  const versions = parseVersions(value);
  if (versions === undefined) return undefined;
  const { clusterId, from, fromIncarnation, to, toIncarnation, nonce, keepaliveMs, address } = value;
  if (typeof clusterId !== "string" || !isNodeName(from) || !isNodeName(to)) return undefined;
  if (!isIncarnation(fromIncarnation) || !isNonce(nonce)) return undefined;
  if (toIncarnation !== null && !isIncarnation(toIncarnation)) return undefined;
  if (typeof keepaliveMs !== "number" || !(keepaliveMs >= 1 && keepaliveMs <= 600_000)) return undefined;
  const fields = { clusterId, from: nodeId(from), fromIncarnation, to: nodeId(to), toIncarnation, nonce };
  // An address that cannot be used is as good as none.
  const usable = typeof address === "string" && parseAddress(address) !== undefined;
  return { ...versions, ...fields, keepaliveMs, ...(usable ? { address } : {}) };
}

const REFUSALS: Readonly<Record<HandshakeRefusal, true>> = {
  version: true,
  cluster: true,
  incarnation: true,
  unknownNode: true,
  removed: true,
  wrongNode: true,
  secret: true,
  malformed: true,
};

export function decodeHandshakeReply(json: Uint8Array): HandshakeReply | undefined {
  const value = parse(json);
  const { kind, version, from, incarnation, refusal, detail } = value;
  if (kind === "welcome") {
    if (!isVersion(version) || !isNodeName(from) || !isIncarnation(incarnation)) return undefined;
    return { kind, version, from: nodeId(from), incarnation };
  }
  if (kind !== "refused" || typeof refusal !== "string" || typeof detail !== "string") return undefined;
  // A reason that only a newer node knows is still a refusal; its sentence says the rest.
  return { kind, refusal: isRefusal(refusal) ? refusal : "malformed", detail };
}

/** The newest version that both sides speak, or undefined if there is none. */
export function commonVersion(a: Versions, b: Versions): number | undefined {
  const newest = Math.min(a.max, b.max);
  return newest >= Math.max(a.min, b.min) ? newest : undefined;
}

/** Whether links of this version are encrypted. */
export function isEncrypted(version: number): boolean {
  return version > FIRST_VERSION;
}

/** What an acceptor knows when it judges a hello. */
export interface Acceptor {
  readonly clusterId: string;
  readonly id: NodeId;
  readonly incarnation: string;
  readonly versions: Versions;
  /** What this node knows of the dialler. */
  rosterStatus(id: NodeId, incarnation: string): RosterStatus;
}

/**
 * Why a proved hello is refused; undefined if it is not. The dialler's own incarnation is checked afterwards, against
 * the pins. `wrongNode`: the dialler looks for another node, or for this one with another data directory.
 */
export function checkHello(hello: Hello, self: Acceptor): RefusedHandshake | undefined {
  if (commonVersion(hello, self.versions) === undefined) {
    return {
      refusal: "version",
      detail: `${self.id} speaks protocol versions ${self.versions.min} to ${self.versions.max}, and ${hello.from} ${hello.min} to ${hello.max}.`,
    };
  }
  if (hello.clusterId !== self.clusterId) {
    const detail = `${self.id} belongs to cluster ${self.clusterId}, and ${hello.from} to cluster ${hello.clusterId}.`;
    return { refusal: "cluster", detail };
  }
  if (hello.to !== self.id) {
    return { refusal: "wrongNode", detail: `This is node ${self.id}, not ${hello.to}.` };
  }
  if (hello.toIncarnation !== null && hello.toIncarnation !== self.incarnation) {
    const detail = `This is node ${self.id} with incarnation ${self.incarnation}, not ${hello.toIncarnation}: its data directory is not the one that ${hello.from} knows.`;
    return { refusal: "wrongNode", detail };
  }
  const status = self.rosterStatus(hello.from, hello.fromIncarnation);
  if (status === "removed") {
    return { refusal: "removed", detail: `${hello.from} was removed from cluster ${self.clusterId}.` };
  }
  if (status === "unknown" || (status === "admissible" && !mayBeUnknownPeer(hello))) {
    return { refusal: "unknownNode", detail: `${self.id} knows no node ${hello.from}.` };
  }
  return undefined;
}

/** The other incarnation with which a proved dialler of this cluster knows this node's id; undefined if it does not. */
export function conflictingIncarnation(
  { clusterId, to, toIncarnation }: Hello,
  self: Acceptor,
): string | undefined {
  const meansThis = clusterId === self.clusterId && to === self.id;
  return meansThis && toIncarnation !== self.incarnation ? (toIncarnation ?? undefined) : undefined;
}

/**
 * A guest must say its address, because no configuration has it. It must also know this node's incarnation: a node that
 * does not is about to form a cluster, and must not count a member of another one.
 */
function mayBeUnknownPeer({ address, toIncarnation }: Hello): boolean {
  return address !== undefined && toIncarnation !== null;
}

/** The fields in `json`; none if it is no object, so that the checks of the fields fail. */
export function parse(json: Uint8Array): Record<string, unknown> {
  try {
    const value: unknown = JSON.parse(Buffer.from(json.buffer, json.byteOffset, json.length).toString());
    return isObject(value) ? value : {};
  } catch {
    return {};
  }
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function isVersion(value: unknown): value is number {
  return Number.isSafeInteger(value) && typeof value === "number" && value >= 1;
}

export function isNonce(value: unknown): value is string {
  return typeof value === "string" && NONCE.test(value);
}

function isRefusal(value: string): value is HandshakeRefusal {
  return Object.hasOwn(REFUSALS, value);
}

export function parseVersions({ min, max }: Record<string, unknown>): Versions | undefined {
  return isVersion(min) && isVersion(max) && min <= max ? { min, max } : undefined;
}
