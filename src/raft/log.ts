/**
 * The log in memory: all entries after `base`, and how far they are committed and applied. The entries between
 * `diskBase` and `base` are unloaded: they are applied, and exist only on disk.
 *
 * Invariants: diskBase.index <= base.index <= applying <= committed <= last.index, and applied <= applying. `applied`
 * is below the base only while a snapshot is being restored. Entries are contiguous, and their terms never decrease.
 * The configuration in force is the last one in the log, committed or not (§6).
 */

import { assert, defined, type Hash52, InvariantViolation } from "../base/index.ts";
import { configurationProblem, isNoConfiguration } from "./configuration.ts";
import {
  before,
  type Configuration,
  chainHash,
  type Entry,
  type EntryBody,
  type EntryId,
  entryBytes,
  type Index,
  next,
  type SnapshotMeta,
  type Term,
} from "./types.ts";

interface ConfigurationAt {
  readonly index: Index;
  readonly configuration: Configuration;
}

export class RaftLog {
  #diskBase: SnapshotMeta;
  /** Earlier values of `#base` from `#diskBase` on, in ascending order. */
  #marks: SnapshotMeta[];
  #base: SnapshotMeta;
  #entries: Entry[] = [];
  #bytes = 0;
  #unappliedBytes = 0;
  #committed: Index;
  /** The last index handed to the state machine. */
  #applying: Index;
  #applied: Index;
  #configurations: ConfigurationAt[];

  /** @throws {InvariantViolation} if the base, entries and indexes recovered from disk are inconsistent. */
  constructor(
    diskBase: SnapshotMeta,
    entries: readonly Entry[],
    reached: { committed: Index; applied: Index; unloaded?: SnapshotMeta | undefined },
  ) {
    const base = reached.unloaded ?? diskBase;
    this.#diskBase = diskBase;
    this.#marks = base.index > diskBase.index ? [diskBase] : [];
    this.#base = base;
    this.#configurations = [{ index: base.configurationIndex, configuration: base.configuration }];
    const joins = diskBase.index === 0 && isNoConfiguration(base.configuration);
    assert(
      joins || configurationProblem(base.configuration) === undefined,
      "log: the base configuration is valid",
    );
    this.#committed = base.index;
    this.#applying = base.index;
    this.#applied = base.index;
    this.append(entries);
    assert(reached.applied >= base.index, "log: the state machine is older than the log's first entry");
    assert(reached.applied <= this.last.index, "log: the state machine has applied more than the log holds");
    this.commitTo(reached.committed);
    this.commitTo(reached.applied);
    this.#applying = reached.applied;
    this.appliedTo(reached.applied);
  }

  /** The position just before the first entry in memory, with the metadata needed to continue the log from there. */
  get base(): SnapshotMeta {
    return this.#base;
  }

  /** The position just before the first entry on disk. */
  get diskBase(): SnapshotMeta {
    return this.#diskBase;
  }

  /** A few known positions among the unloaded entries, in ascending order. */
  get marks(): readonly SnapshotMeta[] {
    return this.#marks;
  }

  /** The latest entry, or the position `base` if the log in memory is empty. */
  get last(): EntryId {
    return this.#entries.at(-1) ?? this.#base;
  }

  get committed(): Index {
    return this.#committed;
  }

  get applied(): Index {
    return this.#applied;
  }

  get applying(): Index {
    return this.#applying;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Bytes of the entries that the state machine has not applied. */
  get unappliedBytes(): number {
    return this.#unappliedBytes;
  }

  get configuration(): Configuration {
    return defined(this.#configurations.at(-1), "log: there is always a configuration").configuration;
  }

  /** The index of the active configuration's entry; 0 for the initial configuration. */
  get configurationIndex(): Index {
    return defined(this.#configurations.at(-1), "log: there is always a configuration").index;
  }

  /**
   * Whether the active configuration is committed. Until then, no other configuration may be appended (rule R1 in
   * DESIGN.md).
   */
  get isConfigurationCommitted(): boolean {
    return this.configurationIndex <= this.#committed;
  }

  /** The configuration at the index that the state machine has applied. */
  get appliedConfiguration(): Configuration {
    return this.#applied >= this.#base.index
      ? this.#configurationAt(this.#applied).configuration
      : this.#base.configuration;
  }

  get committedConfiguration(): Configuration {
    return this.#configurationAt(this.#committed).configuration;
  }

  #configurationAt(at: Index): ConfigurationAt {
    const found = this.#configurations.findLast((configuration) => configuration.index <= at);
    return defined(found, "log: the configuration at an index still held is known");
  }

  entry(at: Index): Entry | undefined {
    return at > this.#base.index ? this.#entries[at - this.#base.index - 1] : undefined;
  }

  /** Undefined if the entry is not in memory. */
  termAt(at: Index): Term | undefined {
    if (at === this.#base.index) return this.#base.term;
    return this.entry(at)?.term;
  }

  chainAt(at: Index): Hash52 | undefined {
    if (at === this.#base.index) return this.#base.chain;
    return this.entry(at)?.chain;
  }

  /**
   * Whether this log has the entry `id`. If so, it also has all earlier entries, by the log matching property (§5.3).
   */
  matches(id: EntryId): boolean {
    return this.termAt(id.index) === id.term;
  }

  /**
   * Finds the latest position at which this log may match a peer's log, given that the peer's entry at index `from` has
   * term `limit`. The result is the latest position up to `from` whose term is at most `limit`. Searching by term skips
   * a whole conflicting term in one round trip (§5.3, last paragraph).
   */
  findConflictByTerm(from: Index, limit: Term): EntryId {
    let at = from < this.last.index ? from : this.last.index;
    while (at > this.#base.index) {
      const found = this.termAt(at);
      if (found !== undefined && found <= limit) return { index: at, term: found };
      at = before(at);
    }
    return { index: this.#base.index, term: this.#base.term };
  }

  /** Returns as many entries from `from` on as fit in `bytesMax`, but at least one. */
  slice(from: Index, bytesMax: number): readonly Entry[] {
    assert(from > this.#base.index, "log: entries asked for are not compacted away");
    return sliceByBytes(this.#entries, from - this.#base.index - 1, bytesMax);
  }

  /** Appends entries, and verifies each one's chain hash. */
  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const last = this.last;
      assert(entry.index === last.index + 1, "log: entries are contiguous");
      assert(entry.term >= last.term, "log: terms never regress");
      const chain = chainHash(this.#lastChain(), entry, entry);
      assert(entry.chain === chain, "log: an entry does not continue the hash chain of this log");
      this.#entries.push(entry);
      this.#bytes += entryBytes(entry);
      this.#unappliedBytes += entryBytes(entry);
      if (entry.kind === "configuration") {
        assert(configurationProblem(entry.configuration) === undefined, "log: configurations are valid");
        this.#configurations.push({ index: entry.index, configuration: entry.configuration });
      }
    }
  }

  #lastChain(): Hash52 {
    return this.#entries.at(-1)?.chain ?? this.#base.chain;
  }

  /** Creates and appends a new entry, on a leader. */
  extend(at: Term, body: EntryBody): Entry {
    const id = { index: next(this.last.index), term: at };
    const entry: Entry = {
      ...body,
      index: id.index,
      term: at,
      chain: chainHash(this.#lastChain(), id, body),
    };
    this.append([entry]);
    return entry;
  }

  /** Drops the entries from index `from` on, and reverts any configuration changes among them. */
  truncateFrom(from: Index): void {
    assert(from > this.#committed, "log: a committed entry is never truncated");
    const dropped = this.#entries.splice(from - this.#base.index - 1);
    for (const entry of dropped) {
      this.#bytes -= entryBytes(entry);
      this.#unappliedBytes -= entryBytes(entry);
    }
    while ((this.#configurations.at(-1) as ConfigurationAt).index >= from) this.#configurations.pop();
    assert(this.#configurations.length > 0, "log: the base configuration survives truncation");
  }

  /** Advances the commit index. A lower value is ignored. */
  commitTo(to: Index): void {
    if (to <= this.#committed) return;
    if (to > this.last.index) throw new LostEntries();
    this.#committed = to;
  }

  /** Returns the next entries to apply, up to about `bytesMax` bytes. They are committed, and durable on this node. */
  takeUnapplied(durable: Index, bytesMax: number): readonly Entry[] {
    const limit = this.#committed < durable ? this.#committed : durable;
    if (limit <= this.#applying || bytesMax <= 0) return [];
    const entries: Entry[] = [];
    let bytes = 0;
    while (this.#applying < limit && bytes < bytesMax) {
      const entry = defined(this.entry(next(this.#applying)), "log: an unapplied entry is still in memory");
      entries.push(entry);
      bytes += entryBytes(entry);
      this.#applying = entry.index;
    }
    return entries;
  }

  appliedTo(to: Index): void {
    if (to <= this.#applied) return;
    assert(to <= this.#applying, "log: only what was handed out can have been applied");
    // Skip the entries up to `#base`. If a snapshot replaced them, `install` has already subtracted their size from
    // `#unappliedBytes`.
    const from = this.#applied > this.#base.index ? this.#applied : this.#base.index;
    for (let at = from; at < to; at = next(at)) {
      this.#unappliedBytes -= entryBytes(
        defined(this.entry(next(at)), "log: an entry being applied is still in memory"),
      );
    }
    this.#applied = to;
  }

  /** The metadata of a snapshot taken at `at`. */
  metaAt(at: Index): SnapshotMeta {
    const { index: configurationIndex, configuration } = this.#configurationAt(at);
    return {
      index: at,
      term: defined(this.termAt(at), "log: the position is still held"),
      chain: defined(this.chainAt(at), "log: the position is still held"),
      configuration,
      configurationIndex,
    };
  }

  /**
   * Returns the index up to which the log can be compacted, given a durable snapshot at index `snapshot` (rule P11 in
   * DESIGN.md). The last entries before the snapshot stay in the log, within the limits in `keep`.
   */
  compactionPoint(snapshot: Index, keep: { readonly entries: number; readonly bytes: number }): Index {
    let at = snapshot;
    let bytes = 0;
    while (at > this.#base.index && snapshot - at < keep.entries) {
      bytes += entryBytes(defined(this.entry(at), "log: entries above the base are held"));
      if (bytes > keep.bytes) break;
      at = before(at);
    }
    return at;
  }

  /** Drops the entries up to a position that a durable snapshot covers, in memory and on disk. */
  compactTo(position: SnapshotMeta): void {
    this.unloadTo(position.index);
    this.#diskBase = position;
    this.#marks = this.#marks.filter((mark) => mark.index >= position.index);
  }

  /** Drops the entries up to `at` from memory. They stay on disk. */
  unloadTo(at: Index): void {
    assert(at <= this.#applied, "log: only applied entries are compacted away");
    if (at <= this.#base.index) return;
    const meta = this.metaAt(at);
    const dropped = this.#entries.splice(0, at - this.#base.index);
    for (const entry of dropped) this.#bytes -= entryBytes(entry);
    this.#marks.push(this.#base);
    this.#base = meta;
    this.#configurations = [
      { index: meta.configurationIndex, configuration: meta.configuration },
      ...this.#configurations.filter((configuration) => configuration.index > at),
    ];
  }

  /** Replaces the whole log by a leader's snapshot (§7). */
  install(meta: SnapshotMeta): void {
    assert(meta.index > this.#committed, "log: an installed snapshot is beyond the commit index");
    this.#diskBase = meta;
    this.#marks = [];
    this.#base = meta;
    this.#entries = [];
    this.#bytes = 0;
    this.#unappliedBytes = 0;
    this.#committed = meta.index;
    this.#applying = meta.index;
    this.#configurations = [{ index: meta.configurationIndex, configuration: meta.configuration }];
  }
}

/** Returns as many entries from array index `start` on as fit in `bytesMax`, but at least one. */
export function sliceByBytes(entries: readonly Entry[], start: number, bytesMax: number): readonly Entry[] {
  let end = start;
  let bytes = 0;
  for (; end < entries.length; end++) {
    bytes += entryBytes(entries[end] as Entry);
    if (bytes > bytesMax && end > start) break;
  }
  return entries.slice(start, end);
}

/** Whether a log ending in `candidate` is at least as up-to-date as one ending in `own` (§5.4.1). */
export function isUpToDate(candidate: EntryId, own: EntryId): boolean {
  if (candidate.term !== own.term) return candidate.term > own.term;
  return candidate.index >= own.index;
}

/**
 * The log lacks committed entries. A leader sends a follower no commit index beyond what that follower has acknowledged
 * as durable, so a follower that throws this has lost acknowledged entries.
 */
export class LostEntries extends InvariantViolation {
  constructor() {
    super("log: committed entries exist - was the log of this node lost or cut?");
  }
}
