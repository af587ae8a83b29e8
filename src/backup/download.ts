/** Downloads a backup, for `raftally backup`, its schedule and `raftally export`. */

import { type FileHandle, open } from "node:fs/promises";
import { commandFailure, systemReason } from "../base/index.ts";
import { BadResponse, NodeClient, Refused, Unavailable } from "../client/index.ts";
import type { Output } from "./output.ts";
import { fetchWhileHealthy } from "./snapshot-wait.ts";

export interface DownloadSource {
  readonly urls: readonly string[];
  readonly token: string | undefined;
  /** Limits the search for a node and the download together. */
  readonly timeoutMs: number;
  readonly isTimeoutDefault: boolean;
}

export interface Download {
  /** The node that has sent the backup. */
  readonly node: NodeClient;
  /** When the snapshot was requested, by `performance.now()`. */
  readonly requestedMs: number;
}

/** The default --timeout is sized for a large copy, so the search for a node gets only this part of it. */
const SEARCH_TIMEOUT_MS = 600_000;

interface DownloadOptions {
  readonly output: Output;
  /** Called with the URL of the chosen node before the download starts. */
  readonly onNode?: (node: string) => void;
  readonly stop?: AbortSignal;
}

/**
 * Downloads a backup from the first ready node to the file `part`.
 * @throws {CommandFailure | Refused}
 */
export async function downloadBackup(
  { urls, token, timeoutMs, isTimeoutDefault }: DownloadSource,
  part: string,
  { output, onNode, stop }: DownloadOptions,
): Promise<Download> {
  const deadline = AbortSignal.timeout(timeoutMs);
  const signal = stop === undefined ? deadline : AbortSignal.any([deadline, stop]);
  const search = isTimeoutDefault ? AbortSignal.timeout(SEARCH_TIMEOUT_MS) : deadline;
  const { node, isReady } = await firstReady(urls, AbortSignal.any([signal, search]));
  onNode?.(node);
  if (!isReady) {
    const caveat = "the backup may be missing recent writes";
    output.warn(`No node is ready. Using ${node}, so ${caveat}. See raftally status.`);
  }
  const client = new NodeClient(node, { token });
  const send = fetchWhileHealthy(client, isReady ? "readyz" : "livez");
  const requestedMs = performance.now();
  await download(new NodeClient(node, { token, fetch: send }), part, signal);
  return { node: client, requestedMs };
}

/** The initial timeout of a health probe. It doubles after a timeout, because the nodes may just be busy. */
const PROBE_TIMEOUT_MS = 3_000;

/** Falls back to a node that passes only /livez, which can still supply the state that it has applied. */
async function firstReady(
  urls: readonly string[],
  signal: AbortSignal,
): Promise<{ readonly node: string; readonly isReady: boolean }> {
  let hasTimedOut = true;
  for (let waitMs = PROBE_TIMEOUT_MS; hasTimedOut && !signal.aborted; waitMs *= 2) {
    hasTimedOut = false;
    for (const probe of ["readyz", "livez"] as const) {
      for (const url of urls) {
        const deadline = AbortSignal.timeout(waitMs);
        const probeSignal = AbortSignal.any([signal, deadline]);
        const response = await new NodeClient(url)
          .probe(probe, { signal: probeSignal })
          .catch(() => undefined);
        if (response?.status === 200) return { node: url, isReady: probe === "readyz" };
        hasTimedOut ||= deadline.aborted;
      }
    }
  }
  throw commandFailure(
    `No node responded at ${urls.join(", ")}.`,
    "nothing was copied",
    "raftally status --url URL",
  );
}

/**
 * @throws {CommandFailure} if the download or the write to disk fails.
 * @throws {Refused} if the token does not allow backups.
 */
async function download(node: NodeClient, part: string, signal: AbortSignal): Promise<void> {
  let handle: FileHandle | undefined;
  try {
    const stream = await node.backup({ signal });
    handle = await open(part, "wx", 0o600);
    for await (const chunk of stream) await handle.write(chunk);
    await handle.sync();
  } catch (error) {
    if (error instanceof BadResponse) {
      if (error.isPaused) throw new Unavailable("NO_LEADER", error.message, []);
      if (error.status === 400) throw new Refused("MALFORMED_REQUEST", error.message, []);
      if (error.status === 401) throw new Refused("TOKEN_REQUIRED", error.message, []);
      if (error.status === 403) throw new Refused("NOT_ALLOWED", error.message, []);
      throw commandFailure(`${node.url} did not provide a backup.`, error.message, "another --url");
    }
    const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
    const why = signal.aborted ? "it took longer than --timeout" : systemReason(cause);
    throw commandFailure(
      `The backup of ${node.url} could not be copied to ${part}.`,
      why,
      "again, or another --url",
    );
  } finally {
    await handle?.close();
  }
}
