/** Explains that a restored or recovered cluster is paused. Its nodes report that as NO_LEADER, so that clients retry. */

import { printable } from "../../base/index.ts";
import { BadResponse, NodeClient, type RaftallyError } from "../../client/index.ts";
import type { ClientValues } from "./options.ts";
import type { Terminal } from "./terminal.ts";

export const PAUSE_ADVICE =
  "raftally resume --secret-file FILE; until then every command needs the cluster secret, so restart a node that has none with any secret and --anonymous-from loopback";

/** Longer than the default --timeout, after which a command reports the pause as its error. */
const SILENT_MS_MAX = 6_000;
const PROBE_TIMEOUT_MS = 2_000;

/** Only the node's explanation tells a pause from an election. */
export function isPauseError({ message, attempts }: Pick<RaftallyError, "message" | "attempts">): boolean {
  return [message, ...attempts.map(({ result }) => result)].some((text) => text.includes("raftally resume"));
}

/** Reports a pause while a command with a long timeout waits. Returns a function that cancels the report. */
export function reportPauseLater({ url, token }: ClientValues, terminal: Terminal): () => void {
  const finished = new AbortController();
  const probe = (node: string): Promise<unknown> =>
    new NodeClient(node, { token })
      .status({ timeoutMs: PROBE_TIMEOUT_MS, signal: finished.signal })
      .catch((error: unknown) => {
        if (!(error instanceof BadResponse && error.isPaused) || finished.signal.aborted) return;
        finished.abort();
        terminal.error(`waiting: ${printable(error.message)}`);
      });
  const timer = setTimeout(() => void Promise.all(url.map(probe)), SILENT_MS_MAX).unref();
  return () => {
    clearTimeout(timer);
    finished.abort();
  };
}
