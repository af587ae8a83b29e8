/**
 * All who follow changes of counters on this node. Each flush asks the state once for what has changed, whoever many
 * they are, and makes each text once for all who watch the same from the same place. With nobody there, nothing is done.
 *
 * Each watcher has looked at everything up to its position. What it has been told ends at `told`: the next event that
 * concerns it covers the revisions from there on, so that ranges tile.
 */

import type { NodeService, ReadResult } from "../service/index.ts";
import { eventText, HEARTBEAT_MS, type SseStream } from "./sse.ts";

export interface WatchLimits {
  /** Changes are sent at most this often, ms. */
  readonly flushMs: number;
  /** After this long without an event a sign of life is sent, ms. */
  readonly heartbeatMs: number;
  /** A reader for whom more bytes wait than this is cut off. */
  readonly bufferBytesMax: number;
  /** Watchers on this node; more are refused. */
  readonly watchersMax: number;
  /** Changes asked for at a time. */
  readonly changesMax: number;
}

export const WATCH_LIMITS: WatchLimits = {
  flushMs: 50,
  heartbeatMs: HEARTBEAT_MS,
  bufferBytesMax: 1_048_576,
  watchersMax: 4_096,
  changesMax: 4_096,
};

/** One counter, or those whose key begins with `prefix`. */
export type WatchFilter =
  | { readonly kind: "key"; readonly key: string }
  | { readonly kind: "prefix"; readonly prefix: string };

type ChangesResult = Extract<ReadResult, { readonly kind: "answer" }>;
type Changes = Extract<ChangesResult["answer"], { readonly kind: "changes" }>;
type WatchedChange = Changes["changes"][number];

/** Where a watcher begins. */
interface WatchStart {
  readonly filter: WatchFilter;
  /** Changes after this revision are told. */
  readonly after: number;
  /** Whether it was told of this revision by somebody else: by another node, or long ago. */
  readonly isResumed: boolean;
}

interface Watcher {
  readonly filter: WatchFilter;
  /** Names the filter: equal names, equal filters. */
  readonly name: string;
  readonly stream: SseStream;
  position: number;
  sentUpTo: number;
  /** Whether it is known that its revision exists. */
  isVerified: boolean;
}

/** A revision that no state has: only its number is asked for. */
const BEYOND = Number.MAX_SAFE_INTEGER;
/** Questions in one flush. More than one only while some watchers are far behind others. */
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

  /** From now on the reader of `stream` hears of changes. @returns to be called when it is gone. */
  add(stream: SseStream, { filter, after, isResumed }: WatchStart): () => void {
    const name = filter.kind === "key" ? `=${filter.key}` : `^${filter.prefix}`;
    const watcher = { filter, name, stream, position: after, sentUpTo: after, isVerified: !isResumed };
    this.#watchers.add(watcher);
    this.#timer ??= this.#schedule(this.limits.flushMs);
    return () => void this.#watchers.delete(watcher);
  }

  #schedule(ms: number): NodeJS.Timeout {
    return setTimeout(() => void this.#turn(), ms).unref();
  }

  async #turn(): Promise<void> {
    const beganMs = performance.now();
    try {
      await this.#flush();
    } finally {
      const tookMs = performance.now() - beganMs;
      const again = this.#watchers.size > 0;
      this.#timer = again ? this.#schedule(Math.max(1, this.limits.flushMs - tookMs)) : undefined;
    }
  }

  async #flush(): Promise<void> {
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

  /** What changed after a revision; undefined if the node cannot say now. */
  async #changes(after: number, consistency: "stale" | "linearizable"): Promise<ChangesResult | undefined> {
    const limit = this.limits.changesMax;
    const result = await this.#service.read({ kind: "changes", after, limit }, consistency);
    if (result.kind === "answer") return result;
    const isOver = result.code === "SHUTTING_DOWN" || result.code === "STATE_DIVERGED";
    // Whoever loses the stream turns to another node, and goes on there.
    if (isOver) for (const { stream } of this.#watchers) stream.end();
    return undefined;
  }

  /** Tells those whom the answer concerns, and gives back those for whom another has to be asked for. */
  #notify(watchers: readonly Watcher[], result: ChangesResult): Watcher[] {
    const { answer } = result;
    if (answer.kind !== "changes") return [];
    const cache = new EventCache(answer);
    const left: Watcher[] = [];
    for (const watcher of watchers) {
      // It is ahead of this state, which will get there.
      if (watcher.position > answer.revision) continue;
      if (watcher.position < answer.since) {
        this.#resync(watcher, result, answer.revision, "the changes since then are not remembered any more");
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

  /** A revision that this node does not have: has the cluster? */
  #verify(watcher: Watcher, revision: number): void {
    watcher.isVerified = true;
    if (watcher.position === revision) return;
    void this.#changes(BEYOND, "linearizable").then((result) => {
      // Nobody could say, for want of a leader perhaps: the next flush asks again.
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
  /** The last revision that it covers. */
  readonly to: number;
}

/** The texts of one answer, each made once. */
class EventCache {
  readonly #changes: readonly WatchedChange[];
  #byKey: Map<string, WatchedChange> | undefined;
  readonly #made: Map<string, EncodedEvents | undefined> = new Map();

  constructor({ changes }: Changes) {
    this.#changes = changes;
  }

  /** What to tell a watcher; undefined if nothing concerns it. */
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
    // Each key is there once: watchers of a thousand counters cost no more than those of one.
    this.#byKey ??= new Map(this.#changes.map((change) => [change.key, change]));
    const change = this.#byKey.get(filter.key);
    return change !== undefined && change.revision > after ? [change] : [];
  }
}

/** Events for changes in order of revision, the first of which goes on after `told`. */
function encodeEvents(changes: readonly WatchedChange[], sentUpTo: number): EncodedEvents | undefined {
  let to = sentUpTo;
  let text = "";
  for (const { key, value, revision, deleted, expired } of changes) {
    const fields = `{"key":${JSON.stringify(key)},"value":${value},"revision":${revision}`;
    const range = `,"from":${to + 1},"to":${revision},"deleted":${deleted}${expired === true ? ',"expired":true' : ""}}`;
    to = revision;
    text += eventText({ event: "change", id: String(to), data: fields + range });
  }
  return text === "" ? undefined : { bytes: Buffer.from(text), to };
}
