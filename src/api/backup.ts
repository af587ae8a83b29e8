/** Backups: a consistent copy of this node's counters, while the node keeps serving. */

import type { BackupStream } from "../node/index.ts";
import type { Backup, NodeService } from "../service/index.ts";
import { formatTimestamp } from "./answers.ts";
import { type ApiHandler, Call, jsonTextOf, type Route } from "./call.ts";
import type { NodeAccess } from "./forward.ts";
import { refuseConditions, refuseRetries } from "./headers.ts";
import { parseJson } from "./json.ts";
import { ProblemError, problemResponse } from "./problem.ts";
import { backupBody, check, memberOf } from "./schemas.ts";
import { refuseParameters } from "./target.ts";
import { commandOf, headersOf, perform, type WriteAccess, type WriteAnswer } from "./writes.ts";

/** Writes a backup file. A parameter, so that tests need no store. */
export type BackupWriter = (backup: Backup, createdBy: string) => BackupStream | Promise<BackupStream>;

/** The store's own format. The store is loaded with the first backup: it takes a third of the time of a start. */
export async function writeBackupFile({ manifest, path }: Backup, createdBy: string): Promise<BackupStream> {
  const { writeBackup } = await import("../node/index.ts");
  return writeBackup(manifest, path, createdBy);
}

interface BackupOptions {
  readonly write: BackupWriter;
  /** The file could not be read to its end, under this request id. */
  readonly onError: (error: unknown, requestId: string) => void;
}

/** Without HEAD, which would make the node copy its state for nothing. */
export function backupRoutes({ service, toLeader }: NodeAccess, options: BackupOptions): readonly Route[] {
  const writer = { service, toLeader };
  return [
    { method: "GET", path: "/v1/backup", handler: backupHandler(service, options), noHead: true },
    { method: "PUT", path: "/v1/backup", handler: dueHandler(writer) },
  ];
}

/** PUT /v1/backup: whoever makes backups says when the next one is due. A metric shows it, on every node. */
function dueHandler(writer: WriteAccess): ApiHandler {
  return async function expectBackup(context): Promise<Response> {
    const call = new Call(context);
    refuseParameters(call.target);
    refuseConditions(call);
    refuseRetries(call);
    const text = await jsonTextOf(call);
    if (text === undefined) throw new ProblemError("INVALID_BODY", 'this takes a body such as {"next":"7h"}');
    const { next } = check(backupBody, parseJson(text), "backup");
    const due = "at" in next ? next.at : Date.now() + next.afterMs;
    const operation = { kind: "setting", name: BACKUP_SETTING, value: JSON.stringify({ due }) } as const;
    const done: WriteAnswer["done"] = (from, outcome) =>
      new Response(JSON.stringify({ due: formatTimestamp(due) }), { headers: headersOf(from, outcome) });
    return perform(
      { call, command: commandOf(operation, undefined), answer: { positions: false, done } },
      writer,
    );
  };
}

const BACKUP_SETTING = "backup";

/** When the next backup is due, Unix ms; undefined if nobody has said. */
export async function backupDueMs(service: Pick<NodeService, "read">): Promise<number | undefined> {
  const result = await service.read({ kind: "settings" }, "stale");
  if (result.kind === "failed" || result.answer.kind !== "settings") return undefined;
  const text = result.answer.settings.get(BACKUP_SETTING);
  const due = text === undefined ? undefined : memberOf(JSON.parse(text), "due");
  return typeof due === "number" ? due : undefined;
}

function backupHandler(service: NodeService, { write, onError }: BackupOptions): ApiHandler {
  return async function sendBackup(context): Promise<Response> {
    const call = new Call(context);
    refuseParameters(call.target);
    if (call.method !== "GET") {
      const detail = `${call.method} does not fit /v1/backup; allowed: GET, PUT`;
      return problemResponse("METHOD_NOT_ALLOWED", { detail, allow: "GET, PUT" }, call.requestId());
    }
    const result = await service.backup();
    if (result.kind === "failed") return problemResponse(result.code, result, call.requestId());
    try {
      const file = await write(result, service.version);
      const fail = (error: unknown): boolean => {
        onError(error, call.requestId());
        return call.breakOff();
      };
      const stream = streamOf(file, { release: result.release, gone: call.gone, fail });
      return new Response(stream, { headers: fileHeaders(call, file) });
    } catch (error) {
      result.release();
      throw error;
    }
  };
}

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

interface StreamDuties {
  release(): void;
  readonly gone: AbortSignal;
  /** Hears that the file cannot be read. Returns whether that has broken the connection off. */
  fail(error: unknown): boolean;
}

/**
 * Streams the file at the pace of the client. The snapshot is released after the last chunk, when the client is gone, and
 * when reading fails, which breaks the connection.
 */
function streamOf(file: BackupStream, { release, gone, fail }: StreamDuties): ReadableStream<Uint8Array> {
  const chunks = file[Symbol.asyncIterator]();
  let isOver = false;
  const end = (): void => {
    if (isOver) return;
    isOver = true;
    gone.removeEventListener("abort", leave);
    release();
  };
  const stop = async (): Promise<void> => {
    try {
      // Closes the file that the chunks are read from.
      await chunks.return?.();
    } finally {
      end();
    }
  };
  // No client is left to report a failed close to.
  const leave = (): void => void stop().catch(() => undefined);
  gone.addEventListener("abort", leave);
  if (gone.aborted) leave();
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    try {
      const { done, value } = await chunks.next();
      if (done !== true) return controller.enqueue(value);
      end();
      controller.close();
    } catch (error) {
      end();
      if (fail(error)) controller.close();
      else controller.error(error);
    }
  };
  return new ReadableStream<Uint8Array>({ pull, cancel: stop }, { highWaterMark: 0 });
}
