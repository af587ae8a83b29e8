/** Sends the increments of this page. Each click counts once, even if it is sent several times. */

import { type Incremented, OutcomeUnknown, RaftallyClient, RaftallyError } from "../../client/index.ts";
import { type ClusterView, currentClusterId } from "../model/view.ts";
import type { ClusterStore } from "../store.ts";
import type { Access } from "./access.ts";

/** The outcome of a click. */
export type ClickResult =
  | {
      readonly kind: "counted";
      readonly key: string;
      readonly by: bigint;
      readonly value: bigint;
      /** The revision of this change. */
      readonly revision: number;
      readonly ms: number;
      /** The number of attempts after the first. */
      readonly retries: number;
      /** Whether an earlier attempt had already counted. */
      readonly replayed: boolean;
      /** The node that answered, if its address is known. */
      readonly node: string | undefined;
    }
  | { readonly kind: "failed"; readonly key: string; readonly text: string; readonly unknown: boolean };

/** The totals of this page's clicks. */
export interface ClickTotals {
  readonly sent: number;
  readonly counted: number;
  readonly refused: number;
  /** Clicks without a definite answer. They may have counted. */
  readonly unknown: number;
  /** Clicks that were sent more than once and counted once. */
  readonly retried: number;
  /** Retried clicks whose first attempt had counted. Without an idempotency key they would have counted twice. */
  readonly replayed: number;
  /** Answers with the same revision as another answer of this page. Each would be a lost count, so this is always 0. */
  readonly sameRevision: number;
}

/** Maximum time for a click, ms. Long enough for an election, and for repairing a cluster by hand. */
const CLICK_TIMEOUT_MS = 30_000;
/** The number of retries while the outcome is unknown. */
const RETRIES_MAX = 4;
/** The number of revisions to remember for finding duplicates. Two such answers would arrive close together. */
const REVISIONS_MAX = 20_000;

/** The attempts of one click. */
interface Attempts {
  /** The number of attempts, without those that were redirected. */
  count: number;
  responderUrl: string | undefined;
}

export class Writer {
  readonly #store: ClusterStore;
  readonly access: Access;
  readonly #clients = new Map<Preference, { readonly order: string; readonly client: RaftallyClient }>();
  readonly #attempts = new Map<string, Attempts>();
  /** Each with its cluster. */
  readonly #revisions = new Set<string>();
  readonly #listeners = new Set<(result: ClickResult) => void>();
  #totals: ClickTotals = {
    sent: 0,
    counted: 0,
    refused: 0,
    unknown: 0,
    retried: 0,
    replayed: 0,
    sameRevision: 0,
  };
  #waiting = 0;

  constructor(store: ClusterStore, access: Access) {
    this.#store = store;
    this.access = access;
  }

  get totals(): ClickTotals {
    return this.#totals;
  }

  /** Clicks that have not been answered yet. */
  get waiting(): number {
    return this.#waiting;
  }

  onResult(listener: (result: ClickResult) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * A client that tries the leader or a follower first. The order of the nodes is fixed, so a change of roles needs a
   * new client. It cannot rely on redirects, because browsers do not follow them from one origin to another for a page.
   */
  client(prefer: Preference = "leader"): RaftallyClient {
    const urls = rankUrls(this.#store.get(), prefer);
    const order = urls.join(" ");
    const known = this.#clients.get(prefer);
    if (known?.order === order) return known.client;
    const counting: typeof fetch = (input, init) => this.#fetch(input, init);
    const client = new RaftallyClient({ urls, fetch: counting, timeoutMs: CLICK_TIMEOUT_MS });
    this.#clients.set(prefer, { order, client });
    return client;
  }

  async increment(key: string, by: bigint): Promise<ClickResult> {
    const idempotencyKey = randomKey();
    const attempts: Attempts = { count: 0, responderUrl: undefined };
    this.#attempts.set(idempotencyKey, attempts);
    this.#waiting += 1;
    this.#totals = { ...this.#totals, sent: this.#totals.sent + 1 };
    const startMs = performance.now();
    let result: ClickResult;
    try {
      const done = await this.#incrementWithRetries(key, by, idempotencyKey);
      const ms = performance.now() - startMs;
      result = this.#recordSuccess(done, { key, by, ms, attempts });
    } catch (error) {
      result = this.#recordFailure(error, key);
    }
    this.#attempts.delete(idempotencyKey);
    this.#waiting -= 1;
    for (const listener of this.#listeners) listener(result);
    return result;
  }

  /** Retries with the same key while the outcome is unknown. The retry finds out the outcome and never counts twice. */
  async #incrementWithRetries(key: string, by: bigint, idempotencyKey: string): Promise<Incremented> {
    for (let retry = 0; ; retry++) {
      try {
        return await this.client().increment(key, { by }, { idempotencyKey });
      } catch (error) {
        if (!(error instanceof OutcomeUnknown) || retry >= RETRIES_MAX) throw error;
      }
    }
  }

  #recordSuccess(
    done: Incremented,
    {
      key,
      by,
      ms,
      attempts,
    }: { readonly key: string; readonly by: bigint; readonly ms: number; readonly attempts: Attempts },
  ): ClickResult {
    // A forwarding node may have repeated the write too. The answer then says that it was a repeat.
    const retries = Math.max(attempts.count - 1, done.replayed ? 1 : 0);
    const change = `${done.revision} ${currentClusterId(this.#store.get())}`;
    const isDuplicate = this.#revisions.has(change);
    this.#revisions.add(change);
    if (this.#revisions.size > REVISIONS_MAX) {
      for (const oldest of this.#revisions) {
        this.#revisions.delete(oldest);
        break;
      }
    }
    const { counted, retried, replayed, sameRevision } = this.#totals;
    this.#totals = {
      ...this.#totals,
      counted: counted + 1,
      retried: retried + (retries > 0 ? 1 : 0),
      replayed: replayed + (done.replayed ? 1 : 0),
      sameRevision: sameRevision + (isDuplicate ? 1 : 0),
    };
    const { nodes } = this.#store.get();
    const node = nodes.find(({ url }) => url === attempts.responderUrl)?.id;
    const { value, revision } = done;
    return { kind: "counted", key, by, value, revision, ms, retries, replayed: done.replayed, node };
  }

  #recordFailure(error: unknown, key: string): ClickResult {
    const unknown = !(error instanceof RaftallyError) || error.outcome === "unknown";
    const text = error instanceof Error ? error.message : String(error);
    this.#totals = unknown
      ? { ...this.#totals, unknown: this.#totals.unknown + 1 }
      : { ...this.#totals, refused: this.#totals.refused + 1 };
    return { kind: "failed", key, text, unknown };
  }

  /** The page's `fetch`, which also records the result of each attempt. */
  async #fetch(input: RequestInfo | URL, init?: RequestInit): Promise<Response> {
    const header = new Headers(init?.headers).get("idempotency-key");
    const attempts = header === null ? undefined : this.#attempts.get(header.replace(/^"|"$/g, ""));
    if (attempts !== undefined) attempts.count += 1;
    const response = await this.access.fetch(input, init);
    if (attempts !== undefined) {
      if (response.type === "opaqueredirect") attempts.count -= 1;
      else if (response.url !== "") attempts.responderUrl = new URL(response.url).origin;
    }
    return response;
  }
}

/**
 * The node to try first. Streams that may lag a little use a follower, because writes need the connections to the
 * leader.
 */
export type Preference = "leader" | "follower";

/** The URLs of all nodes. Live ones come first, beginning with the preferred one. */
export function rankUrls({ nodes, home }: ClusterView, prefer: Preference): readonly string[] {
  const rank = (node: ClusterView["nodes"][number]): number => {
    const alone = node.reachedBy.length === 0;
    if (!node.fresh) return 3;
    if (node.leads) return prefer === "leader" ? 0 : 1;
    return alone ? 2 : prefer === "leader" ? 1 : 0;
  };
  const known = nodes
    .filter(({ url, link }) => url !== "" && link !== "blocked")
    .toSorted((a, b) => rank(a) - rank(b))
    .map(({ url }) => url);
  return [...new Set([...known, home.url])];
}

/** 128 random bits. `crypto.randomUUID` exists only on pages loaded by HTTPS or from this machine. */
function randomKey(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
