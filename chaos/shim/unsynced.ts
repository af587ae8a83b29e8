/** Finds the changes in a journal that no sync has made durable. */

import { type JournalRecord, SECTOR } from "./journal.ts";

/** A write or a truncation. A truncation removes everything from its offset on. */
export interface DataChange {
  /** The position among all changes of all processes. */
  readonly at: number;
  readonly kind: "write" | "truncate";
  readonly inode: number;
  /** The position of the old content `data`; always the start of a sector. */
  readonly offset: number;
  readonly data: Uint8Array;
  readonly oldLength: number;
  /** The ranges that a power failure may still undo. */
  ranges: readonly Range[];
  /** Whether the previous length of the file may still return. */
  lengthInDoubt: boolean;
  /** A sync after this change has failed. Its pages count as clean, so later syncs do not write them. */
  syncFailed: boolean;
}

/** A change of names. It is durable once all of its folders have been synced. */
export interface NameChange {
  readonly at: number;
  readonly kind: "create" | "unlink" | "rename" | "mkdir";
  readonly path: string;
  /** The new name of a rename. */
  readonly path2: string;
  readonly inode: number;
  /** The inode that a rename replaced, or 0. */
  readonly replaced: number;
  readonly folders: Set<string>;
}

export interface Unsynced {
  readonly data: readonly DataChange[];
  readonly names: readonly NameChange[];
  /** The total number of changes. */
  readonly changes: number;
}

/** A sync in progress. */
interface Sync {
  readonly began: number;
  readonly inode: number;
  /** Undefined for the whole file. */
  readonly range: Range | undefined;
  /** Undefined for a file. */
  readonly folder: string | undefined;
}

/** Reads the journals of a data directory. The oldest comes first. */
export function findUnsynced(journals: readonly (readonly JournalRecord[])[]): Unsynced {
  const tracker = new DurabilityTracker();
  for (const records of journals) {
    const syncs = new Map<number, Sync>();
    for (const record of records) tracker.take(record, syncs);
  }
  return tracker.result();
}

class DurabilityTracker {
  readonly #files: Map<number, DataChange[]> = new Map();
  #names: NameChange[] = [];
  #changes = 0;

  take(record: JournalRecord, syncs: Map<number, Sync>): void {
    switch (record.kind) {
      case "write":
      case "truncate":
        return this.#changeData(record, record.kind);
      case "create":
      case "unlink":
      case "rename":
      case "mkdir":
        return this.#changeName(record, record.kind);
      case "sync":
      case "syncFolder": {
        const { id, inode, offset, length, path } = record;
        const range = length === 0 ? undefined : rounded({ from: offset, to: offset + length }, SECTOR);
        const folder = record.kind === "syncFolder" ? path : undefined;
        syncs.set(id, { began: this.#changes, inode, range, folder });
        return;
      }
      case "synced":
      case "syncFailed": {
        const sync = syncs.get(record.other);
        if (sync === undefined) return;
        if (record.kind === "syncFailed") return this.#fail(sync);
        return sync.folder === undefined
          ? this.#markDurable(sync)
          : this.#markFolderDurable(sync, sync.folder);
      }
    }
  }

  result(): Unsynced {
    const data = [...this.#files.values()].flat().sort((a, b) => a.at - b.at);
    return { data, names: this.#names, changes: this.#changes };
  }

  #changeData({ inode, offset, length, oldLength, data }: JournalRecord, kind: DataChange["kind"]): void {
    const from = Math.floor(offset / SECTOR) * SECTOR;
    const to = kind === "write" ? offset + length : Math.max(from, oldLength);
    const ranges = to > from ? [rounded({ from, to }, SECTOR)] : [];
    const rest = { offset: from, data, oldLength, ranges, lengthInDoubt: true, syncFailed: false };
    const changes = this.#files.get(inode) ?? [];
    changes.push({ at: this.#changes++, kind, inode, ...rest });
    this.#files.set(inode, changes);
  }

  #changeName({ path, path2, inode, other }: JournalRecord, kind: NameChange["kind"]): void {
    const folders = new Set([folderOf(path), ...(path2 === "" ? [] : [folderOf(path2)])]);
    this.#names.push({ at: this.#changes++, kind, path, path2, inode, replaced: other, folders });
  }

  /**
   * Marks everything written before the sync began as durable. Changes after which an earlier sync failed are an
   * exception: their pages count as clean, so they stay uncertain until the sector is written again.
   */
  #markDurable({ inode, range, began }: Sync): void {
    const changes = this.#files.get(inode) ?? [];
    const before = changes.filter(({ at }) => at < began);
    const dirty = before.filter(({ syncFailed }) => !syncFailed);
    const written = dirty.flatMap(({ ranges }) => ranges);
    const settled = range === undefined ? written : written.flatMap((each) => common(each, range));
    const all = range === undefined && dirty.length === before.length;
    for (const change of before) {
      change.ranges = all ? [] : settled.reduce((left, gone) => without(left, gone), change.ranges);
      if (!change.syncFailed || dirty.length > 0) change.lengthInDoubt = false;
      // Once the length is durable, the truncated content cannot return.
      if (change.kind === "truncate" && !change.syncFailed) change.ranges = [];
    }
    const left = changes.filter(({ ranges, lengthInDoubt }) => ranges.length > 0 || lengthInDoubt);
    if (left.length > 0) this.#files.set(inode, left);
    else this.#files.delete(inode);
  }

  #fail({ inode, began, folder }: Sync): void {
    if (folder !== undefined) return;
    for (const change of this.#files.get(inode) ?? []) if (change.at < began) change.syncFailed = true;
  }

  #markFolderDurable({ began }: Sync, folder: string): void {
    for (const name of this.#names) if (name.at < began) name.folders.delete(folder);
    this.#names = this.#names.filter(({ folders }) => folders.size > 0);
  }
}

function folderOf(path: string): string {
  return path.slice(0, path.lastIndexOf("/"));
}

function common(a: Range, b: Range): readonly Range[] {
  const from = Math.max(a.from, b.from);
  const to = Math.min(a.to, b.to);
  return from < to ? [{ from, to }] : [];
}

/** Bytes from `from` up to but not including `to`. */
interface Range {
  readonly from: number;
  readonly to: number;
}

/** Extends a range to whole blocks. */
function rounded({ from, to }: Range, block: number): Range {
  return { from: Math.floor(from / block) * block, to: Math.ceil(to / block) * block };
}

/** Removes `gone` from the ranges. */
function without(ranges: readonly Range[], gone: Range): readonly Range[] {
  return ranges.flatMap(({ from, to }) => {
    if (gone.to <= from || gone.from >= to) return [{ from, to }];
    const parts = [
      { from, to: Math.min(to, gone.from) },
      { from: Math.max(from, gone.to), to },
    ];
    return parts.filter((part) => part.from < part.to);
  });
}
