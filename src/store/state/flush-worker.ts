/** The thread that flushes to state.db. */

import { statSync } from "node:fs";
import { workerData } from "node:worker_threads";
import type { Database } from "better-sqlite3";
import { type FlushPiece, joinFlush } from "./flush-pieces.ts";
import type { FlushReply, FlushRequest, FlushWorkerOptions } from "./flush-thread.ts";
import { Flusher } from "./flusher.ts";
import { openToWrite } from "./sqlite-schema.ts";
import { runFlushTask } from "./state-task.ts";

const {
  path,
  walBytesMax,
  cacheBytes = Number.POSITIVE_INFINITY,
  port,
  answered,
  task,
} = workerData as FlushWorkerOptions;

/** Rows are written in key order, so few pages are revisited. */
const PAGE_CACHE_BYTES_MAX = 16_777_216;

interface Opened {
  readonly database: Database;
  readonly flusher: Flusher;
}

let opened: Opened | undefined;
/** The pieces of the next flush. */
const pieces: FlushPiece[] = [];

/**
 * How long a checkpoint waits for readers. The apply thread reads for a few milliseconds at a time, so most checkpoints
 * would fail if they did not wait.
 */
const CHECKPOINT_WAIT_MS = 100;

/** How long a healthy node may take for a flush and for a checkpoint: several times their usual duration. */
const ALLOWANCE = { ms: 1_000, msPerValue: 0.01, msPerWalByte: 1e-4 } as const;

function open(): Opened {
  const database = openToWrite(path, Math.min(cacheBytes / 8, PAGE_CACHE_BYTES_MAX));
  return { database, flusher: new Flusher(database, walBytesMax, CHECKPOINT_WAIT_MS) };
}

function handle(request: FlushRequest): void {
  if (request.kind === "release" || request.kind === "stop") {
    opened?.database.close();
    opened = undefined;
    return;
  }
  opened ??= open();
  const { flusher } = opened;
  if (request.kind === "emptyWal") return runCheckpoint(() => flusher.checkpoint("TRUNCATE"));
  if (request.kind === "flush") {
    const values = pieces.reduce((sum, piece) => sum + piece.values.length, 0);
    joinFlush(request.flush.rows, pieces.splice(0));
    runFlushTask(task, ALLOWANCE.ms + ALLOWANCE.msPerValue * values, () => flusher.flush(request.flush));
    post({ isCommitted: true });
  }
  if (flusher.isDue(request.kind === "checkpoint")) runCheckpoint(() => flusher.checkpointIfDue());
}

function runCheckpoint(run: () => void): void {
  const walBytes = statSync(`${path}-wal`, { throwIfNoEntry: false })?.size ?? 0;
  runFlushTask(task, ALLOWANCE.ms + ALLOWANCE.msPerWalByte * walBytes, run);
}

function replyTo(request: FlushRequest): FlushReply {
  try {
    handle(request);
    return {};
  } catch (error) {
    const { name, message, code, syscall } = error as NodeJS.ErrnoException;
    // `blameEntry` takes every error with the field `syscall` for an error of the storage.
    return { error: { name, message, code, ...(syscall === undefined ? {} : { syscall }) } };
  }
}

function post(reply: FlushReply): void {
  port.postMessage(reply);
  // Wake the apply thread, which may be blocked on the `answered` counter. The reply was posted first, so that thread
  // can read it immediately.
  Atomics.add(new Int32Array(answered), 0, 1);
  Atomics.notify(new Int32Array(answered), 0);
}

port.on("message", (request: FlushRequest | FlushPiece) => {
  if (request.kind === "piece") return void pieces.push(request);
  post(replyTo(request));
  if (request.kind === "stop") port.close();
});
