/** Sends the increments of this page. Each click counts once, even if it is sent several times. */

import {
  type Incremented,
  OutcomeUnknown,
  RaftallyClient,
  RaftallyError,
  Refused,
} from "../../client/index.ts";
import { type ClusterView, currentClusterId, hasWorkingUrl } from "../model/view.ts";
import type { ClusterStore } from "../store.ts";
import type { Access } from "./access.ts";

export type ClickResult =
  | {
      readonly kind: "counted";
      readonly key: string;
      readonly by: bigint;
      readonly value: bigint;
      readonly revision: number;
      readonly term: number;
      readonly ms: number;
      /** The number of attempts after the first. */
      readonly retries: number;
      /** Whether an earlier attempt had already counted. */
      readonly replayed: boolean;
    }
  | { readonly kind: "failed"; readonly key: string; readonly text: string; readonly unknown: boolean };

export interface ClickTotals {
  readonly sent: number;
  readonly counted: number;
  readonly refused: number;
  /** Clicks whose outcome is unknown: they may or may not have been counted. */
  readonly unknown: number;
  /** Clicks that were sent more than once and counted once. */
  readonly retried: number;
  /**
   * The number of responses that had the same revision as an earlier response. Every applied increment gets its own
   * revision, so a duplicate would mean a lost increment. This must stay 0.
   */
  readonly sameRevision: number;
  /** Clicks that counted again when the page repeated them with their idempotency key. This must stay 0. */
  readonly countedTwice: number;
}

/** The timeout of an increment, ms. It is long enough for an election, and for the user to restart nodes by hand. */
const CLICK_TIMEOUT_MS = 30_000;
/** The number of retries while the outcome is unknown. */
const RETRIES_MAX = 4;
/**
 * How many recent revisions are kept, to detect two responses with the same revision. Older revisions are not needed,
 * because such responses would arrive close together.
 */
const REVISIONS_MAX = 20_000;
/** A click that is older than this many ms is not repeated, because its idempotency key may have expired. */
const REPEAT_AGE_MS_MAX = 60_000;

interface Click {
  readonly key: string;
  readonly by: bigint;
  readonly idempotencyKey: string;
  readonly clusterId: string | undefined;
  /** By the wall clock, because `performance.now` stops while the computer sleeps. */
  readonly sentAt: number;
}

interface Attempts {
  /** The number of requests sent, not counting redirected requests. */
  count: number;
}

/** Called when a click is sent. The returned function is called with the click's result. */
type SendListener = () => (result: ClickResult) => void;

export class Writer {
  readonly #store: ClusterStore;
  readonly access: Access;
  readonly #clients = new Map<Preference, { readonly order: string; readonly client: RaftallyClient }>();
  readonly #attempts = new Map<string, Attempts>();
  /**
   * The revisions of recent responses. Each is stored with the cluster ID, because a new cluster at the same URLs would
   * reuse the same revisions.
   */
  readonly #revisions = new Set<string>();
  readonly #listeners = new Set<(result: ClickResult) => void>();
  #totals: ClickTotals = {
    sent: 0,
    counted: 0,
    refused: 0,
    unknown: 0,
    retried: 0,
    sameRevision: 0,
    countedTwice: 0,
  };
  #isRepeating = false;
  #waiting = 0;
  readonly #onSend: SendListener | undefined;

  constructor(store: ClusterStore, access: Access, onSend?: SendListener) {
    this.#onSend = onSend;
    this.#store = store;
    this.access = access;
  }

  get totals(): ClickTotals {
    return this.#totals;
  }

  get waiting(): number {
    return this.#waiting;
  }

  onResult(listener: (result: ClickResult) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Returns a client that tries the leader or a follower first. A client's order of nodes is fixed, so a new client is
   * created when the roles change. The order matters because a browser cannot follow a node's redirect to the leader,
   * which is another origin.
   */
  client(prefer: Preference = "leader"): RaftallyClient {
    const urls = rankUrls(this.#store.get(), prefer);
    const order = urls.join(" ");
    const known = this.#clients.get(prefer);
    if (known?.order === order) return known.client;
    const counting: typeof fetch = (input, init) => this.#fetch(input, init);
    // Discovery is off, because an advertised URL may be unreachable from the page or lead to another cluster.
    const client = new RaftallyClient({ urls, fetch: counting, timeoutMs: CLICK_TIMEOUT_MS, discoverMs: 0 });
    this.#clients.set(prefer, { order, client });
    return client;
  }

  async increment(key: string, by: bigint): Promise<ClickResult> {
    const idempotencyKey = randomKey();
    const attempts: Attempts = { count: 0 };
    this.#attempts.set(idempotencyKey, attempts);
    this.#waiting += 1;
    this.#totals = { ...this.#totals, sent: this.#totals.sent + 1 };
    const startMs = performance.now();
    const sentAt = Date.now();
    const finish = this.#onSend?.();
    const clusterId = currentClusterId(this.#store.get());
    let result: ClickResult;
    try {
      const done = await this.#incrementWithRetries(key, by, idempotencyKey);
      const ms = performance.now() - startMs;
      await this.#checkRevision(done.revision, clusterId);
      result = this.#recordSuccess(done, { key, by, ms, attempts });
      if (attempts.count > 1 || done.replayed)
        void this.#checkRepeat(done, { key, by, idempotencyKey, clusterId, sentAt });
    } catch (error) {
      result = this.#recordFailure(error, key);
    }
    this.#attempts.delete(idempotencyKey);
    this.#waiting -= 1;
    finish?.(result);
    for (const listener of this.#listeners) listener(result);
    return result;
  }

  /**
   * Retries with the same idempotency key while the outcome is unknown, so that the increment is never counted twice.
   */
  async #incrementWithRetries(key: string, by: bigint, idempotencyKey: string): Promise<Incremented> {
    for (let retry = 0; ; retry++) {
      try {
        return await this.client().increment(key, { by }, { idempotencyKey });
      } catch (error) {
        if (!(error instanceof OutcomeUnknown) || retry >= RETRIES_MAX) throw error;
      }
    }
  }

  /** @param clusterId - the cluster that the page knew when it sent the click. */
  async #checkRevision(revision: number, clusterId: string | undefined): Promise<void> {
    const change = `${revision} ${clusterId}`;
    const isRepeated = this.#revisions.has(change);
    this.#revisions.add(change);
    if (this.#revisions.size > REVISIONS_MAX)
      this.#revisions.delete(this.#revisions.keys().next().value ?? "");
    if (isRepeated && (await this.#isSameCluster(clusterId)))
      this.#totals = { ...this.#totals, sameRevision: this.#totals.sameRevision + 1 };
  }

  /** The page cannot see whether a lost attempt has counted, so it sends a retried click once more, and expects the same response. */
  async #checkRepeat(
    done: Incremented,
    { key, by, idempotencyKey, clusterId, sentAt }: Click,
  ): Promise<void> {
    const isOld = (): boolean => Date.now() - sentAt > REPEAT_AGE_MS_MAX;
    if (this.#isRepeating || isOld()) return;
    this.#isRepeating = true;
    const repeating = this.client().increment(key, { by }, { idempotencyKey });
    const { revision } = await repeating.catch(() => done);
    this.#isRepeating = false;
    if (revision === done.revision || isOld()) return;
    if (await this.#isSameCluster(clusterId))
      this.#totals = { ...this.#totals, countedTwice: this.#totals.countedTwice + 1 };
  }

  /** A new cluster can respond before its first status snapshot arrives. */
  async #isSameCluster(clusterId: string | undefined): Promise<boolean> {
    const status = await this.client()
      .status()
      .catch(() => undefined);
    return clusterId === undefined || status?.clusterId === clusterId;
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
    // A node that forwards the write to the leader may have retried it too. Only `replayed` reveals such a retry.
    const retries = Math.max(attempts.count - 1, done.replayed ? 1 : 0);
    const { counted, retried } = this.#totals;
    this.#totals = {
      ...this.#totals,
      counted: counted + 1,
      retried: retried + (retries > 0 ? 1 : 0),
    };
    const { value, revision, term } = done;
    return { kind: "counted", key, by, value, revision, term, ms, retries, replayed: done.replayed };
  }

  #recordFailure(error: unknown, key: string): ClickResult {
    const unknown = !(error instanceof RaftallyError) || error.outcome === "unknown";
    const outage = unknown
      ? "No node confirmed a click, so it may or may not have counted."
      : "No node accepted a click, so it did not count.";
    const text = error instanceof Refused ? error.message : outage;
    this.#totals = unknown
      ? { ...this.#totals, unknown: this.#totals.unknown + 1 }
      : { ...this.#totals, refused: this.#totals.refused + 1 };
    return { kind: "failed", key, text, unknown };
  }

  /** Sends a request, and counts the attempt for the click that it belongs to. */
  async #fetch(input: RequestInfo | URL, init?: RequestInit): Promise<Response> {
    const header = new Headers(init?.headers).get("idempotency-key");
    const attempts = header === null ? undefined : this.#attempts.get(header.replace(/^"|"$/g, ""));
    if (attempts !== undefined) attempts.count += 1;
    const response = await this.access.fetch(input, init);
    if (attempts !== undefined && response.type === "opaqueredirect") attempts.count -= 1;
    return response;
  }
}

/**
 * The kind of node to try first. Streams that may lag a little use a follower, to leave the browser's few connections
 * to the leader free for writes. `home` is only the address of the page.
 */
export type Preference = "leader" | "follower" | "home";

/** The URLs at which nodes have responded: first the preferred kind of node, then other live nodes, then silent nodes. */
export function rankUrls({ nodes, home }: ClusterView, prefer: Preference): readonly string[] {
  if (prefer === "home") return [home.url];
  const rank = (node: ClusterView["nodes"][number]): number => {
    const alone = node.reachedBy.length === 0;
    if (!node.fresh) return 3;
    if (node.leads) return prefer === "leader" ? 0 : 1;
    return alone ? 2 : prefer === "leader" ? 1 : 0;
  };
  const known = nodes
    .filter(hasWorkingUrl)
    .toSorted((a, b) => rank(a) - rank(b))
    .map(({ url }) => url);
  return [...new Set([...known, home.url])];
}

/**
 * Returns 128 random bits in hex. `crypto.randomUUID` is available only on pages served over HTTPS or from localhost.
 */
export function randomKey(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
