/** The thread that commits to state.db. */

import { workerData } from "node:worker_threads";
import type { Database } from "better-sqlite3";
import type { CommitReply, CommitRequest, CommitWorkerOptions } from "./commit-thread.ts";
import { Committer } from "./committer.ts";
import { openToWrite } from "./sqlite-schema.ts";

const { path, walBytesMax, port, answered } = workerData as CommitWorkerOptions;

interface Opened {
  readonly database: Database;
  readonly committer: Committer;
}

let opened: Opened | undefined;

/**
 * How long a checkpoint waits for readers. The apply thread reads for a few milliseconds at a time, so most checkpoints
 * would fail if they did not wait.
 */
const CHECKPOINT_WAIT_MS = 100;

function open(): Opened {
  const database = openToWrite(path);
  // A 16 MiB page cache is enough: rows are written in key order, so few pages are revisited.
  database.pragma("cache_size = -16384");
  return { database, committer: new Committer(database, walBytesMax, CHECKPOINT_WAIT_MS) };
}

function handle(request: CommitRequest): void {
  if (request.kind === "release" || request.kind === "stop") {
    opened?.database.close();
    opened = undefined;
    return;
  }
  opened ??= open();
  const { committer } = opened;
  if (request.kind === "emptyWal") return void committer.checkpoint("TRUNCATE");
  if (request.kind === "commit") committer.commit(request.commit);
  committer.checkpointIfDue(request.kind === "checkpoint");
}

function replyTo(request: CommitRequest): CommitReply {
  try {
    handle(request);
    return {};
  } catch (error) {
    const { name, message, code, syscall } = error as NodeJS.ErrnoException;
    return { error: { name, message, code, ...(syscall === undefined ? {} : { syscall }) } };
  }
}

port.on("message", (request: CommitRequest) => {
  const reply = replyTo(request);
  port.postMessage(reply);
  // Wake the apply thread, which may be blocked on the `answered` counter. The reply was posted first, so that thread
  // can read it immediately.
  Atomics.add(new Int32Array(answered), 0, 1);
  Atomics.notify(new Int32Array(answered), 0);
  if (request.kind === "stop") port.close();
});
