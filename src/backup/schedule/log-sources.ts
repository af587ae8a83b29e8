/** The nodes from which a backup schedule reads the log. They take turns, so that each of them retains its segments. */

import { printable } from "../../base/index.ts";
import { BadResponse, type LogPage, type LogQuery, NodeClient, NoResponse } from "../../client/index.ts";

/** The timeout doubles while pages time out, because a segment of 8 MiB can take long on a slow link. */
const TIMEOUT_MS = { min: 2_000, max: 64_000 } as const;
/** A node that has failed is probed in the background this often, so that a frozen node does not delay every third poll. */
const PROBE_MS = 5_000;

export interface Connection {
  readonly url: readonly string[];
  readonly token?: string | undefined;
}

export interface SourcePage {
  readonly node: NodeClient;
  readonly page: LogPage;
}

interface Failure {
  readonly reason: string;
  /** True if the node has refused the request, as opposed to being unavailable. */
  readonly isRefusal: boolean;
  readonly timedOut: boolean;
  probedMs: number;
}

function describeFailure(url: string, error: BadResponse | NoResponse): string {
  return error instanceof NoResponse ? error.message : `${url}: ${printable(error.message)}`;
}

export class LogSources {
  readonly #connection: () => Connection;
  readonly #failures: Map<string, Failure> = new Map();
  #turn = 0;
  #timeoutMs: number = TIMEOUT_MS.min;

  constructor(connection: () => Connection) {
    this.#connection = connection;
  }

  /** Why the nodes that have failed did so. */
  get problems(): readonly string[] {
    return [...this.#failures.values()].map(({ reason }) => reason).sort();
  }

  /** Asks one node after another, until the caller stops iterating. */
  async *read(query: LogQuery, stop: AbortSignal): AsyncGenerator<SourcePage, void, void> {
    const { url: urls, token } = this.#connection();
    const nodes = urls.map((url) => new NodeClient(url, { token }));
    const healthy = nodes.filter(({ url }) => !this.#failures.has(url));
    const failed = nodes.filter(({ url }) => this.#failures.has(url));
    for (const node of failed) this.#probe(node, stop);
    const turn = this.#turn++ % Math.max(1, healthy.length);
    const unavailable = failed.filter(({ url }) => this.#failures.get(url)?.isRefusal === false);
    let hasResponse = false;
    for (const node of [...healthy.slice(turn), ...healthy.slice(0, turn), ...unavailable]) {
      const page = await this.#request(node, query, stop);
      if (page === undefined) continue;
      hasResponse = true;
      if (page.index === page.applied) this.#timeoutMs = TIMEOUT_MS.min;
      yield { node, page };
    }
    const hasTimeout = [...this.#failures.values()].some(({ timedOut }) => timedOut);
    if (!hasResponse && hasTimeout) this.#timeoutMs = Math.min(2 * this.#timeoutMs, TIMEOUT_MS.max);
  }

  #probe(node: NodeClient, stop: AbortSignal): void {
    const failure = this.#failures.get(node.url);
    if (failure === undefined || performance.now() - failure.probedMs < PROBE_MS) return;
    failure.probedMs = performance.now();
    void this.#request(node, {}, stop);
  }

  async #request(node: NodeClient, query: LogQuery, signal: AbortSignal): Promise<LogPage | undefined> {
    const timeoutMs = query.after === undefined ? TIMEOUT_MS.min : this.#timeoutMs;
    try {
      const page = await node.backupLog(query, { timeoutMs, signal });
      this.#failures.delete(node.url);
      return page;
    } catch (error) {
      if (!(error instanceof BadResponse || error instanceof NoResponse)) throw error;
      const isRefusal = error instanceof BadResponse && error.status < 500;
      this.#failures.set(node.url, {
        reason: describeFailure(node.url, error),
        isRefusal,
        timedOut: error instanceof NoResponse && error.timedOut,
        probedMs: performance.now(),
      });
      return undefined;
    }
  }
}
