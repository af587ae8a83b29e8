/** Snapshot file names and manifests. A snapshot counts as complete once its manifest exists. */

import { assert, crc32c } from "../../base/index.ts";
import type { EntryId } from "../../raft/index.ts";
import { CorruptionError, LOST_ADVICE, NewerFormatError } from "../errors.ts";
import {
  configurationText,
  countField,
  MalformedJson,
  parseJsonText,
  parseObject,
  parsePosition,
  stringField,
} from "../json.ts";
import type { LocalSnapshot, SnapshotManifest } from "../types.ts";

const FORMAT = 1;
const encoder = new TextEncoder();
const SHA256 = /^[0-9a-f]{64}$/;

export const SNAPSHOT_ADVICE: string =
  "stop the node and remove this snapshot's two files (.db and .json); if the node then says that its state is " +
  `older than its log, ${LOST_ADVICE}`;

/**
 * Returns a snapshot's file name without the extension: `<index>-<term>`. The index is padded to 20 digits, so that
 * names sort by index.
 */
export function snapshotName({ index, term }: EntryId): string {
  return `${String(index).padStart(20, "0")}-${term}`;
}

/** The file name of a snapshot that is being received: `<20 digits of index>-<term>-<sha256>.part`. */
export function partName({ meta, sha256 }: SnapshotManifest): string {
  // Validate the checksum, because it comes from another node and becomes part of a file name.
  assert(SHA256.test(sha256), "snapshot: a checksum is 64 hex digits");
  return `${snapshotName(meta)}-${sha256}.part`;
}

/** Parses the snapshot index from the name of a `.part` file. Returns undefined for any other name. */
export function indexOfPart(name: string): number | undefined {
  const digits = /^(\d{20})-\d+-[0-9a-f]{64}\.part$/.exec(name)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/** Encodes the manifest as JSON, with a `crc` field that holds the CRC32C of the other fields. Preserves unknown fields. */
export function encodeManifest({ manifest, origin }: LocalSnapshot): Uint8Array {
  const { format, clusterId, meta: position, bytes, sha256, digest, ...unknown } = manifest;
  const { index, term, chain, configuration, configurationIndex } = position;
  const text = configurationText(configuration);
  const meta = { index, term, chain, configuration: JSON.parse(text) as unknown, configurationIndex };
  const fields = { format, origin, clusterId, meta, bytes, sha256, digest, ...unknown };
  return encoder.encode(`${JSON.stringify({ ...fields, crc: fieldsCrc(fields) }, undefined, 2)}\n`);
}

function fieldsCrc(fields: object): number {
  return crc32c(encoder.encode(JSON.stringify(fields)));
}

/**
 * Computes the CRC of a manifest's fields as they were read from disk.
 * @throws {MalformedJson} if the fields are nested too deeply for `JSON.stringify`.
 */
function readCrc(fields: object): number {
  try {
    return fieldsCrc(fields);
  } catch (cause) {
    throw new MalformedJson("it is nested too deeply", { cause });
  }
}

/**
 * @param file - the manifest's path, used in error messages.
 * @throws {CorruptionError} if the manifest is invalid.
 * @throws {NewerFormatError} if a newer version of Raftally wrote it.
 */
export function decodeManifest(file: string, bytes: Uint8Array): LocalSnapshot {
  try {
    return parseManifest(file, new TextDecoder().decode(bytes));
  } catch (error) {
    if (!(error instanceof MalformedJson)) throw error;
    throw new CorruptionError({ file, found: error.message, advice: SNAPSHOT_ADVICE, cause: error });
  }
}

function parseManifest(file: string, text: string): LocalSnapshot {
  const fields = parseObject(parseJsonText(text), "the manifest");
  const format = countField(fields, "format");
  if (format > FORMAT) throw new NewerFormatError(file, `format ${format} is above ${FORMAT}`);
  if (format !== FORMAT) throw new MalformedJson(`format ${format} never existed`);
  const origin = stringField(fields, "origin");
  if (origin !== "taken" && origin !== "received") throw new MalformedJson("origin is not known");
  const sha256 = stringField(fields, "sha256");
  if (!SHA256.test(sha256)) throw new MalformedJson("sha256 is not 64 hex digits");
  const { crc, ...checked } = Object.fromEntries(fields);
  // The CRC covers unknown fields too, because a later version may have added some.
  if (crc !== readCrc(checked)) throw new MalformedJson("its fields do not match their checksum");
  const { origin: _, ...kept } = checked;
  const known: SnapshotManifest = {
    format,
    clusterId: stringField(fields, "clusterId"),
    meta: parsePosition(fields.get("meta")),
    bytes: countField(fields, "bytes"),
    sha256,
    digest: countField(fields, "digest"),
  };
  return { manifest: { ...kept, ...known }, origin };
}
