/** Prints a saved backup, for `raftally backup` with and without `--every`. */

import type { CheckedBackup } from "../../backup/index.ts";
import { type Json, printExact } from "../../client/index.ts";
import { printable, type Terminal } from "../shared/index.ts";

export function printManifest(
  manifest: CheckedBackup,
  file: string,
  { json, terminal }: { readonly json: boolean; readonly terminal: Terminal },
): void {
  if (json) terminal.out(printExact(manifestJson(manifest, file)));
  else for (const line of formatManifest(manifest, file)) terminal.out(line);
  if (manifest.verified) return;
  terminal.error(
    "Warning: the backup's checksums match, but its content has a newer format and was not verified. " +
      `Upgrade this command to Raftally ${printable(manifest.createdBy)} or later, which a restore needs too.`,
  );
}

function formatManifest(manifest: CheckedBackup, file: string): readonly string[] {
  const { clusterId, meta, counters, revision, digest, verified } = manifest;
  return [
    `${file}: cluster ${clusterId}, index ${meta.index} of term ${meta.term}`,
    `${counters.toLocaleString("en")} counters, revision ${revision}, digest ${digest}, ${verified ? "verified" : "checksums only"}`,
  ];
}

function manifestJson(manifest: CheckedBackup, file: string): Json {
  const { clusterId, meta, counters, revision, digest, bytes, sha256, createdBy, verified } = manifest;
  const { index, term } = meta;
  return { file, clusterId, index, term, counters, revision, digest, bytes, sha256, createdBy, verified };
}
