/** The names of a snapshot's files, and the manifest that makes a snapshot exist. */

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

/** What to do about a damaged snapshot. */
export const SNAPSHOT_ADVICE: string =
  "stop the node and remove this snapshot's two files (.db and .json); if the node then says that its state is " +
  `older than its log, ${LOST_ADVICE}`;

/** `<20 digits of index>-<term>`: sorts by index. */
export function snapshotName({ index, term }: EntryId): string {
  return `${String(index).padStart(20, "0")}-${term}`;
}

/** The name under which a snapshot arrives: `<20 digits of index>-<term>-<sha256>.part`. */
export function partName({ meta, sha256 }: SnapshotManifest): string {
  // The manifest came from another node and its checksum becomes the name of a file.
  assert(SHA256.test(sha256), "snapshot: a checksum is 64 hex digits");
  return `${snapshotName(meta)}-${sha256}.part`;
}

/** The index of the snapshot that arrives under this name; undefined for any other name. */
export function indexOfPart(name: string): number | undefined {
  const digits = /^(\d{20})-\d+-[0-9a-f]{64}\.part$/.exec(name)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/** The manifest as JSON, with the CRC32C of the same JSON without that field. Keeps unknown fields. */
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

/** The same for fields that were read, which may be nested too deeply to be written. @throws {MalformedJson} */
function readCrc(fields: object): number {
  try {
    return fieldsCrc(fields);
  } catch (cause) {
    throw new MalformedJson("it is nested too deeply", { cause });
  }
}

/**
 * @param file the manifest's path, for the sentence.
 * @throws {CorruptionError} if no version of Raftally wrote this.
 * @throws {NewerFormatError} if a newer one did.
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
  // Over all fields that were read: a later version may have added some.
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
