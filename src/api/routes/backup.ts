/** The routes that download a backup and that record when the next backup is due. */

import { z } from "zod";
import type { BackupStream } from "../../node/index.ts";
import { BACKUP_SETTING, streamBackup } from "../backup.ts";
import type { Call } from "../call.ts";
import { problemResponse } from "../problem.ts";
import { jsonBody } from "../request/body.ts";
import { expiry } from "../request/fields.ts";
import { NOT_IDEMPOTENT } from "../request/parameters.ts";
import { formatTimestamp } from "../response-bodies.ts";
import { route } from "../route.ts";
import { performWrite, type WriteResponder, writeHeaders } from "../write.ts";
import { jsonContent } from "./content.ts";

const takeBackup = route({
  method: "GET",
  path: "/v1/backup",
  permission: "operate",
  id: "takeBackup",
  tag: "Cluster",
  summary: "Download a backup of all counters",
  description:
    "Returns a consistent copy of the data of the node that receives the request. The node keeps serving " +
    "requests during the download. `raftally backup` downloads and verifies the file, and `raftally restore` " +
    "creates a new cluster from it.",
  help: "download a backup of all counters",
  responses: {
    200: {
      description: "The backup file. If the download is shorter than `Content-Length`, it was interrupted.",
      headers: [
        "Content-Length",
        "Content-Disposition",
        "Raftally-Backup-Index",
        "Raftally-Backup-Term",
        "Raftally-Backup-Digest",
        "Raftally-Backup-Sha256",
      ],
      content: { "application/octet-stream": {} },
    },
  },
  errors: ["NO_LEADER", "OVERLOADED", "SHUTTING_DOWN", "STATE_DIVERGED"],
  curl: { options: "-O -J", target: "/v1/backup" },
  noHead: true,
  async handle({ call }, { service, writeBackup, onError }) {
    // HEAD is refused, because the node would copy its state for nothing.
    if (call.method !== "GET") {
      const detail = `${call.method} does not fit /v1/backup; allowed: GET, PUT`;
      return problemResponse("METHOD_NOT_ALLOWED", { detail, allow: "GET, PUT" }, call.requestId());
    }
    const result = await service.backup();
    if (result.kind === "failed") return problemResponse(result.code, result, call.requestId());
    try {
      const file = await writeBackup(result, service.version);
      const fail = (error: unknown): boolean => {
        onError(error, call.requestId());
        return call.abortConnection();
      };
      const stream = streamBackup(file, { release: result.release, gone: call.gone, fail });
      return new Response(stream, { headers: fileHeaders(call, file) });
    } catch (error) {
      result.release();
      throw error;
    }
  },
});

function fileHeaders(call: Call, { bytes, manifest }: BackupStream): Record<string, string> {
  const { clusterId, digest, meta, sha256 } = manifest;
  return {
    "Content-Type": "application/octet-stream",
    "Content-Length": String(bytes),
    "Content-Disposition": `attachment; filename="raftally-${clusterId}-${meta.index}.backup"`,
    "Cache-Control": "no-store",
    "Raftally-Backup-Index": String(meta.index),
    "Raftally-Backup-Term": String(meta.term),
    "Raftally-Backup-Digest": String(digest),
    "Raftally-Backup-Sha256": sha256,
    "X-Request-Id": call.requestId(),
  };
}

const expectBackup = route({
  method: "PUT",
  path: "/v1/backup",
  permission: "operate",
  id: "expectBackup",
  tag: "Cluster",
  summary: "Set the time by which the next backup is due",
  description:
    "Backup jobs call this route so that a missed backup is noticed. Every node reports the time in the " +
    "metric `raftally_backup_due_timestamp_seconds`, and the alert `RaftallyBackupMissing` fires after that " +
    "time has passed.",
  help: false,
  headers: NOT_IDEMPOTENT,
  body: jsonBody({
    name: "BackupBody",
    schema: z.strictObject({ next: expiry<never>(undefined, "When the next backup is due") }),
    missing: 'this takes a body such as {"next":"7h"}',
    examples: { sevenHours: { next: "7h" } },
  }),
  responses: {
    200: {
      description: "The due time is set.",
      content: jsonContent("BackupDue", { due: { due: "2026-01-31T09:00:00.000Z" } }),
    },
  },
  errors: ["UPGRADE_PENDING"],
  curl: { options: `-X PUT --json '{"next":"7h"}'`, target: "/v1/backup" },
  handle({ call, body: { next } }, node) {
    const due = "at" in next ? next.at : Date.now() + next.afterMs;
    const operation = { kind: "setting", name: BACKUP_SETTING, value: JSON.stringify({ due }) } as const;
    const done: WriteResponder["done"] = (from, outcome) =>
      new Response(JSON.stringify({ due: formatTimestamp(due) }), { headers: writeHeaders(from, outcome) });
    return performWrite({ call, command: { operation }, responder: { positions: false, done } }, node);
  },
});

export const BACKUP_ROUTES = [takeBackup, expectBackup];
