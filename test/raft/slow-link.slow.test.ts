/**
 * A follower returns behind a slow link while clients keep writing. Three cores run with the product's settings in
 * virtual time. All entries share one buffer, so the test can use realistic sizes.
 */

import { describe, expect, it } from "vitest";
import { defined } from "../../src/base/index.ts";
import { RAFT_SETTINGS, TICK_MS } from "../../src/node/start.ts";
import {
  type EntriesToLoad,
  type Entry,
  type Event,
  entryBytes,
  index,
  type Message,
  type NodeId,
  nodeId,
  Raft,
  type Ready,
  type SnapshotMeta,
  term,
} from "../../src/raft/index.ts";
import { buildConfiguration } from "./builders.ts";
import { initialMeta } from "./initial-meta.ts";

const MB = 1_000_000;
const MIB = 1_048_576;
const TICKS_PER_SECOND = 1_000 / TICK_MS;
const STATE_BYTES = 150 * MB;
const WRITE_BYTES_PER_SECOND = 2.5 * MB;
/** As in the node and the transport. */
const SNAPSHOT_EVERY_BYTES = 64 * MIB;
const SEGMENT_BYTES = 8 * MIB;
const QUEUE_BYTES_MAX = 32 * MIB;

const [A, B, C] = [nodeId("a"), nodeId("b"), nodeId("c")];
const INITIAL = initialMeta(buildConfiguration(["a", "b", "c"], [], []));

function bytesOf(entries: readonly Entry[]): number {
  return entries.reduce((sum, entry) => sum + entryBytes(entry), 0);
}

/** a leads and b keeps up. Everything from a to c shares one link. Disks and state machines take no time. */
class SlowLink {
  snapshotsReceived = 0;
  /** The most log that the leader held in memory, and the most that waited for the link. */
  memoryBytesMax = 0;
  queueBytesMax = 0;
  /** The speed of the link; 0 while c is down. */
  bytesPerSecond = 0;
  readonly #data: Uint8Array;
  readonly #nodes = new Map<NodeId, Raft>();
  /** The leader's log on disk, by index. */
  readonly #disk = new Map<number, Entry>();
  #queue: { readonly message: Message; bytes: number }[] = [];
  #transfer: { readonly snapshot: SnapshotMeta; bytes: number } | undefined;
  #events: [NodeId, Event][] = [];
  #unwrittenBytes = 0;
  #bytesSinceSnapshot = 0;
  #proposals = 0;

  constructor(dataBytes: number) {
    this.#data = new Uint8Array(dataBytes);
    const hardState = { term: term(0), vote: undefined, commit: index(0) };
    for (const self of [A, B, C]) {
      const empty = { hardState, base: INITIAL, snapshot: undefined, entries: [], applied: index(0) };
      this.#nodes.set(self, new Raft({ self, seed: 1, ...empty, settings: RAFT_SETTINGS }));
    }
    while (!this.node(A).isLeader) this.#step(A, { kind: "tick" });
  }

  node(id: NodeId): Raft {
    return defined(this.#nodes.get(id), "test: the node exists");
  }

  get lagBytes(): number {
    return (this.node(A).committed - this.node(C).applied) * this.#data.length;
  }

  run(seconds: number): void {
    for (let tick = 0; tick < seconds * TICKS_PER_SECOND; tick++) {
      this.#write();
      this.#transmit();
      for (const id of [A, B, C]) this.#step(id, { kind: "tick" });
    }
  }

  #write(): void {
    const data = this.#data;
    this.#unwrittenBytes += WRITE_BYTES_PER_SECOND / TICKS_PER_SECOND;
    for (; this.#unwrittenBytes >= data.length; this.#unwrittenBytes -= data.length) {
      this.#step(A, { kind: "propose", id: ++this.#proposals, data, crc: 0 });
      this.#bytesSinceSnapshot += data.length;
    }
    const { first, last, applied } = this.node(A).status();
    this.memoryBytesMax = Math.max(this.memoryBytesMax, (last - first) * data.length);
    if (this.#bytesSinceSnapshot < SNAPSHOT_EVERY_BYTES) return;
    this.#bytesSinceSnapshot = 0;
    const { term: at, chain } = defined(this.#disk.get(applied), "test: applied entries are on disk");
    this.#step(A, { kind: "snapshotTaken", snapshot: { ...INITIAL, index: applied, term: at, chain } });
  }

  #transmit(): void {
    let budget = this.bytesPerSecond / TICKS_PER_SECOND;
    for (let head = this.#queue[0]; head !== undefined && budget > 0; head = this.#queue[0]) {
      const part = Math.min(budget, head.bytes);
      budget -= part;
      head.bytes -= part;
      if (head.bytes > 0) break;
      this.#queue.shift();
      this.#step(C, { kind: "receive", message: head.message });
    }
    const transfer = this.#transfer;
    if (transfer === undefined) return;
    transfer.bytes -= budget;
    if (transfer.bytes > 0) return this.#step(A, { kind: "snapshotProgress", to: C });
    this.#transfer = undefined;
    this.snapshotsReceived++;
    this.#step(A, { kind: "snapshotSent", to: C, ok: true });
    this.#step(C, { kind: "snapshotReceived", snapshot: transfer.snapshot });
  }

  /** Processes an event and everything that follows from it without using the slow link. */
  #step(id: NodeId, event: Event): void {
    this.#events.push([id, event]);
    for (let next = this.#events.shift(); next !== undefined; next = this.#events.shift()) {
      const raft = this.node(next[0]);
      raft.step(next[1]);
      this.#carryOut(next[0], raft.ready());
    }
  }

  #carryOut(id: NodeId, { write, send, restore, apply, sendSnapshot, loadEntries }: Ready): void {
    if (id === A) for (const entry of write?.append ?? []) this.#disk.set(entry.index, entry);
    if (write?.compact !== undefined) this.#deleteCompacted(write.compact);
    if (write !== undefined) this.#events.push([id, { kind: "persisted", seq: write.seq }]);
    const applied = apply.at(-1) ?? restore;
    if (applied !== undefined) this.#events.push([id, { kind: "applied", index: applied.index }]);
    for (const message of send) this.#send(message);
    for (const { snapshot } of sendSnapshot) this.#transfer = { snapshot, bytes: STATE_BYTES };
    for (const load of loadEntries) this.#load(load);
  }

  #deleteCompacted(base: SnapshotMeta): void {
    const from = Math.min(base.index + 1, this.node(A).retention?.from ?? Number.POSITIVE_INFINITY);
    for (const at of this.#disk.keys()) if (at < from) this.#disk.delete(at);
  }

  #load({ to, from, through }: EntriesToLoad): void {
    const length = Math.min(through - from + 1, Math.ceil(SEGMENT_BYTES / this.#data.length));
    const entries = Array.from({ length }, (_, at) =>
      defined(this.#disk.get(from + at), "test: it is retained"),
    );
    this.#events.push([A, { kind: "entriesLoaded", to, from, entries }]);
  }

  #send(message: Message): void {
    if (this.bytesPerSecond === 0 && (message.from === C || message.to === C)) return;
    if (message.from !== A || message.to !== C) {
      this.#events.push([message.to, { kind: "receive", message }]);
      return;
    }
    const bytes = 50 + (message.kind === "append" ? bytesOf(message.entries) : 0);
    const queued = this.#queue.reduce((sum, waiting) => sum + waiting.bytes, bytes);
    this.queueBytesMax = Math.max(this.queueBytesMax, queued);
    if (queued <= QUEUE_BYTES_MAX) this.#queue.push({ message, bytes });
  }
}

describe("a follower that returns after an outage, while the state is 150 MB and clients write 2.5 MB/s", () => {
  it.each([
    { link: 4 * MB, entry: 100_000 },
    { link: 3 * MB, entry: 1_000_000 },
  ])(
    "catches up with one snapshot over a link of $link bytes/s, with log entries of $entry bytes",
    ({ link, entry }) => {
      const cluster = new SlowLink(entry);
      cluster.run(50);
      cluster.bytesPerSecond = link;
      // The link has to carry the state, the log since the snapshot, and all new writes. Allow it 10% more time.
      const seconds = (STATE_BYTES + SNAPSHOT_EVERY_BYTES) / (link - WRITE_BYTES_PER_SECOND);
      cluster.run(1.1 * seconds);
      expect(cluster.snapshotsReceived).toBe(1);
      expect(cluster.lagBytes).toBeLessThanOrEqual(2 * entry);
      expect(cluster.node(A).retention).toBeUndefined();
      expect(cluster.memoryBytesMax).toBeLessThan(
        SNAPSHOT_EVERY_BYTES + RAFT_SETTINGS.trailingBytesMax + 2 * entry,
      );
      expect(cluster.queueBytesMax).toBeLessThan(RAFT_SETTINGS.inflightBytesMax + 8 * MB);
    },
  );
});
