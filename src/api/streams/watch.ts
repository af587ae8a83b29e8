/**
 * Sends counter changes to the watchers on this node. Each poll reads the changes once, however many watchers
 * there are, and encodes the events once for all watchers with the same filter and position. Without watchers nothing
 * runs.
 *
 * A watcher has two revisions. `position` is the last revision that was checked against its filter, and `sentUpTo` is
 * the last revision that its events have covered. The next event starts right after `sentUpTo`, so the revision ranges
 * of the events have no gaps.
 */

import type { NodeService, ReadResult } from "../../node/service/index.ts";
import { heldField } from "../steps/response-bodies.ts";
import { eventText, HEARTBEAT_MS, type SseStream } from "./sse.ts";

export interface WatchLimits {
  /** Changes are sent at most this often, ms. */
  readonly pollMs: number;
  readonly heartbeatMs: number;
  /** A watcher is disconnected if more bytes than this are waiting to be sent to it. */
  readonly bufferBytesMax: number;
  readonly watchersMax: number;
  readonly changesMax: number;
}

export const WATCH_LIMITS: WatchLimits = {
  pollMs: 50,
  heartbeatMs: HEARTBEAT_MS,
  bufferBytesMax: 1_048_576,
  watchersMax: 4_096,
  changesMax: 4_096,
};

/** Selects one counter, or all counters whose key begins with `prefix`. */
export type WatchFilter =
  { readonly kind: "key"; readonly key: string } | { readonly kind: "prefix"; readonly prefix: string };

type ChangesResult = Extract<ReadResult, { readonly kind: "answer" }>;
type Changes = Extract<ChangesResult["answer"], { readonly kind: "changes" }>;
type WatchedChange = Changes["changes"][number];

interface WatchStart {
  readonly filter: WatchFilter;
  /** The watcher receives the changes after this revision. */
  readonly after: number;
  /**
   * Whether the client supplied `after` to resume an earlier stream. Such a revision may come from another node or be
   * very old, so it must be verified.
   */
  readonly isResumed: boolean;
}

interface Watcher {
  readonly filter: WatchFilter;
  /** Identifies the filter. Two watchers have the same name exactly if they have the same filter. */
  readonly name: string;
  readonly stream: SseStream;
  position: number;
  sentUpTo: number;
  /** Whether the cluster is known to have reached the revision in `position`. */
  isVerified: boolean;
}

/** A revision that is never reached. Reading the changes after it returns only the current revision. */
const BEYOND = Number.MAX_SAFE_INTEGER;
/**
 * The maximum number of reads each time that changes are sent to the watchers. A second read is needed only while some
 * watchers are far behind the others.
 */
const READS_MAX = 3;

export class WatchHub {
  readonly #service: NodeService;
  readonly limits: WatchLimits;
  readonly #watchers: Set<Watcher> = new Set();
  #timer: NodeJS.Timeout | undefined;

  constructor(service: NodeService, limits: WatchLimits) {
    this.#service = service;
    this.limits = limits;
  }

  /**
   * Starts sending changes to `stream`.
   * @returns a function that removes the watcher.
   */
  add(stream: SseStream, { filter, after, isResumed }: WatchStart): () => void {
    const name = filter.kind === "key" ? `=${filter.key}` : `^${filter.prefix}`;
    const watcher = { filter, name, stream, position: after, sentUpTo: after, isVerified: !isResumed };
    this.#watchers.add(watcher);
    this.#timer ??= this.#schedule(this.limits.pollMs);
    return () => void this.#watchers.delete(watcher);
  }

  #schedule(ms: number): NodeJS.Timeout {
    return setTimeout(() => void this.#turn(), ms).unref();
  }

  async #turn(): Promise<void> {
    const beganMs = performance.now();
    try {
      await this.#poll();
    } finally {
      const tookMs = performance.now() - beganMs;
      const again = this.#watchers.size > 0;
      this.#timer = again ? this.#schedule(Math.max(1, this.limits.pollMs - tookMs)) : undefined;
    }
  }

  async #poll(): Promise<void> {
    const { revision } = await this.#service.status();
    let waiting: Watcher[] = [];
    for (const watcher of this.#watchers) {
      if (watcher.position < revision) waiting.push(watcher);
      else if (!watcher.isVerified) this.#verify(watcher, revision);
    }
    for (let reads = 0; reads < READS_MAX && waiting.length > 0; reads++) {
      const lowest = waiting.reduce((low, { position }) => Math.min(low, position), BEYOND);
      const answer = await this.#changes(lowest, "stale");
      if (answer === undefined) return;
      waiting = this.#notify(waiting, answer);
    }
  }

  /** Reads the changes after a revision. Returns undefined if the node cannot serve the read at the moment. */
  async #changes(after: number, consistency: "stale" | "linearizable"): Promise<ChangesResult | undefined> {
    const limit = this.limits.changesMax;
    const result = await this.#service.read({ kind: "changes", after, limit }, consistency);
    if (result.kind === "answer") return result;
    const isOver = result.code === "SHUTTING_DOWN" || result.code === "STATE_DIVERGED";
    // This node is shutting down, or its state differs from the other replicas. End the streams, so that the clients
    // resume at another node.
    if (isOver) for (const { stream } of this.#watchers) stream.end();
    return undefined;
  }

  /** Sends each watcher the changes that match its filter. Returns the watchers that need a further read. */
  #notify(watchers: readonly Watcher[], result: ChangesResult): Watcher[] {
    const { answer } = result;
    if (answer.kind !== "changes") return [];
    const cache = new EventCache(answer);
    const left: Watcher[] = [];
    for (const watcher of watchers) {
      // The watcher is ahead of this node, which has yet to catch up.
      if (watcher.position > answer.revision) continue;
      if (watcher.position < answer.since) {
        this.#resync(
          watcher,
          result,
          answer.revision,
          "the changes since that revision are no longer available",
        );
      } else if (watcher.position >= answer.upTo && answer.upTo < answer.revision) left.push(watcher);
      else {
        const text = cache.of(watcher);
        watcher.position = answer.upTo;
        watcher.isVerified = true;
        if (text === undefined) continue;
        watcher.sentUpTo = text.to;
        watcher.stream.send(text.bytes);
      }
    }
    return left;
  }

  #resync(watcher: Watcher, { index, term }: ChangesResult, revision: number, reason: string): void {
    const data = JSON.stringify({ revision, index, term, reason });
    watcher.position = revision;
    watcher.sentUpTo = revision;
    watcher.isVerified = true;
    watcher.stream.send(eventText({ event: "resync", id: String(revision), data }));
  }

  /**
   * Handles a watcher whose revision is ahead of this node. Checks that the cluster has reached that revision, and
   * otherwise sends a `resync` event, which tells the client to read its counters again.
   */
  #verify(watcher: Watcher, revision: number): void {
    watcher.isVerified = true;
    if (watcher.position === revision) return;
    void this.#changes(BEYOND, "linearizable").then((result) => {
      // The read failed, perhaps because there is no leader. The next poll tries again.
      if (result === undefined) watcher.isVerified = false;
      if (result?.answer.kind !== "changes" || watcher.stream.isOver) return;
      const latest = result.answer.revision;
      if (watcher.position <= latest) return;
      this.#resync(watcher, result, latest, "the cluster has never been at this revision");
    });
  }
}

interface EncodedEvents {
  readonly bytes: Uint8Array;
  /** The last revision that these events cover. */
  readonly to: number;
}

/** Encodes the changes of one read as events, once for each combination of filter and position. */
class EventCache {
  readonly #changes: readonly WatchedChange[];
  #byKey: Map<string, WatchedChange> | undefined;
  readonly #made: Map<string, EncodedEvents | undefined> = new Map();

  constructor({ changes }: Changes) {
    this.#changes = changes;
  }

  /** Returns the events for a watcher, or undefined if no change concerns it. */
  of({ filter, name, position, sentUpTo }: Watcher): EncodedEvents | undefined {
    const id = `${position} ${sentUpTo} ${name}`;
    const made = this.#made.get(id);
    if (made !== undefined || this.#made.has(id)) return made;
    const text = encodeEvents(this.#matching(filter, position), sentUpTo);
    this.#made.set(id, text);
    return text;
  }

  #matching(filter: WatchFilter, after: number): readonly WatchedChange[] {
    if (filter.kind === "prefix") {
      const { prefix } = filter;
      return this.#changes.filter(({ key, revision }) => revision > after && key.startsWith(prefix));
    }
    // Each key occurs at most once in the changes, so they can be indexed by key. Watching 1,000 different counters
    // then costs no more than watching one.
    this.#byKey ??= new Map(this.#changes.map((change) => [change.key, change]));
    const change = this.#byKey.get(filter.key);
    return change !== undefined && change.revision > after ? [change] : [];
  }
}

/**
 * Encodes changes, which must be in revision order, as events. The range of the first event starts after `sentUpTo`.
 */
function encodeEvents(changes: readonly WatchedChange[], sentUpTo: number): EncodedEvents | undefined {
  let to = sentUpTo;
  let text = "";
  for (const { key, value, held, revision, deleted, expired } of changes) {
    const fields = `{"key":${JSON.stringify(key)},"value":${value}${heldField(held)},"revision":${revision}`;
    const range = `,"from":${to + 1},"to":${revision},"deleted":${deleted}${expired === true ? ',"expired":true' : ""}}`;
    to = revision;
    text += eventText({ event: "change", id: String(to), data: fields + range });
  }
  return text === "" ? undefined : { bytes: Buffer.from(text), to };
}
