/**
 * Simulates a power failure after all processes are dead: undoes a random part of the changes that were not durable.
 * chaos/DESIGN.md lists what is modelled.
 */

import {
  closeSync,
  fstatSync,
  ftruncateSync,
  linkSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  rmSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import type { Random } from "../random.ts";
import { readJournals, SECTOR } from "./journal.ts";
import { type DataChange, findUnsynced, type NameChange, type Unsynced } from "./unsynced.ts";

/**
 * How much is lost. `all`: everything that is not known to be durable. `order`: everything after one moment, and the
 * change at that moment may be torn. `some`: a random part of each block and each name. `little`: the same, but rarely.
 */
export type LossMode = "all" | "order" | "some" | "little";

export const LOSS_MODES: readonly LossMode[] = ["all", "order", "some", "little"];

export interface PowerLoss {
  readonly mode: LossMode;
  /** The size of the blocks that reach the disk as a whole, in bytes: 512 or 4096. */
  readonly block: number;
  /** Writes and truncations that were not durable. */
  readonly unsynced: number;
  /** How many of them were undone, at least in part. */
  readonly undoneWrites: number;
  /** How many of them were undone in part only. */
  readonly torn: number;
  /** Changes of names that were undone. */
  readonly undoneNames: number;
}

interface PowerLossOptions {
  /** The watched folder. */
  readonly root: string;
  /** The folder with the shim's journals. It is empty afterwards, because everything on disk is then durable. */
  readonly journal: string;
  readonly random: Random;
  /** Random by default. */
  readonly mode?: LossMode;
}

/** Call this only when no process writes below the root. */
export function losePower({
  root,
  journal,
  random,
  mode = random.pick(LOSS_MODES),
}: PowerLossOptions): PowerLoss {
  const unsynced = findUnsynced(readJournals(journal));
  const block = random.chance(0.5) ? SECTOR : 8 * SECTOR;
  const chosen = new Cuts(unsynced, mode, random);
  const keep = join(journal, "inodes");
  const undoneNames = applyNames(root, keep, chosen.names());
  const paths = pathsByInode(root);
  const outcome = { undoneWrites: 0, torn: 0 };
  for (const [inode, changes] of byInode(unsynced.data)) {
    const path = paths.get(inode);
    if (path === undefined) continue;
    const plan: SectorPlan = {
      changes,
      block,
      cut: (touching) => chosen.block(touching),
      length: chosen.length(changes),
      random,
      tears: mode !== "all",
      garbage: random.chance(0.25),
    };
    const { undoneWrites, torn } = applySectors(path, plan);
    outcome.undoneWrites += undoneWrites;
    outcome.torn += torn;
  }
  clear(journal);
  return { mode, block, unsynced: unsynced.data.length, ...outcome, undoneNames };
}

/** Clears the journals. Everything that is now on disk counts as durable. */
function clear(journal: string): void {
  for (const name of readdirSync(journal)) rmSync(join(journal, name), { recursive: true });
}

function byInode(changes: readonly DataChange[]): ReadonlyMap<number, readonly DataChange[]> {
  const files = new Map<number, DataChange[]>();
  for (const change of changes) {
    const file = files.get(change.inode) ?? [];
    file.push(change);
    files.set(change.inode, file);
  }
  return files;
}

/** Chooses a cut for each block, file length and group of names. Changes before the cut survive. */
class Cuts {
  readonly #unsynced: Unsynced;
  readonly #mode: LossMode;
  readonly #random: Random;
  /** The cut of mode `order`. */
  readonly #orderCut: number;

  constructor(unsynced: Unsynced, mode: LossMode, random: Random) {
    this.#unsynced = unsynced;
    this.#mode = mode;
    this.#random = random;
    const { data, names } = unsynced;
    const all = [...data, ...names].map(({ at }) => at);
    this.#orderCut = all.length === 0 ? 0 : random.pick(all);
  }

  /** The cut of a block that these changes have touched. */
  block(touching: readonly DataChange[]): number {
    return this.#cut(touching.map(({ at }) => at));
  }

  /** The new length of a file; undefined if it does not change. */
  length(changes: readonly DataChange[]): number | undefined {
    const doubtful = changes.filter(({ lengthInDoubt }) => lengthInDoubt);
    const cut = this.#cut(doubtful.map(({ at }) => at));
    return doubtful.find(({ at }) => at >= cut)?.oldLength;
  }

  /**
   * The changes of names to undo. Changes connected by a rename are undone together. The others are undone
   * independently, or in order, as on most file systems.
   */
  names(): readonly NameChange[] {
    const { names } = this.#unsynced;
    const ordered = this.#random.chance(0.5);
    const groups = ordered ? [names] : groupByName(names);
    return groups.flatMap((group) => {
      const cut = this.#cut(group.map(({ at }) => at));
      return group.filter(({ at }) => at >= cut);
    });
  }

  /** One of these positions, or infinity to keep everything. */
  #cut(positions: readonly number[]): number {
    switch (this.#mode) {
      case "all":
        return 0;
      case "order":
        return this.#orderCut;
      case "some":
        return this.#random.pick([...positions, Infinity]);
      case "little":
        return this.#random.chance(0.1) ? this.#random.pick([...positions, Infinity]) : Infinity;
    }
  }
}

/** Groups changes so that no two groups have a name in common. */
function groupByName(names: readonly NameChange[]): readonly (readonly NameChange[])[] {
  let groups: { readonly paths: ReadonlySet<string>; readonly changes: readonly NameChange[] }[] = [];
  for (const change of names) {
    const touched = [change.path, ...(change.path2 === "" ? [] : [change.path2])];
    const joined = groups.filter(({ paths }) => touched.some((path) => paths.has(path)));
    groups = groups.filter((group) => !joined.includes(group));
    groups.push({
      paths: new Set([...joined.flatMap(({ paths }) => [...paths]), ...touched]),
      changes: [...joined.flatMap(({ changes }) => changes), change].sort((a, b) => a.at - b.at),
    });
  }
  return groups.map(({ changes }) => changes);
}

/**
 * Restores the names as they were before these changes.
 * @param root the folder with all names.
 * @param keep the folder in which the shim has kept the inodes that lost a name.
 * @returns the number of names that changed.
 */
function applyNames(root: string, keep: string, changes: readonly NameChange[]): number {
  const wanted = before(changes);
  const now = pathsByInode(root);
  const staging = join(keep, "staging");
  mkdirSync(staging, { recursive: true });
  // Link every inode elsewhere before changing any name, because two names may have been swapped.
  for (const inode of new Set([...wanted.values()])) {
    if (inode === 0) continue;
    const held = now.get(inode) ?? join(keep, String(inode));
    linkSync(held, join(staging, String(inode)));
  }
  let changed = 0;
  for (const [path, inode] of wanted) {
    if (inodeAt(path) === inode) continue;
    changed += 1;
    rmSync(path, { recursive: true, force: true });
    // The folder does not exist if its creation was undone too.
    if (inode !== 0 && inodeAt(path.slice(0, path.lastIndexOf("/"))) !== 0)
      linkSync(join(staging, String(inode)), path);
  }
  rmSync(staging, { recursive: true });
  return changed;
}

/** The inode of each name before the changes; 0 for none. Only the first change of a name matters. */
function before(changes: readonly NameChange[]): ReadonlyMap<string, number> {
  const names = new Map<string, number>();
  const first = (path: string, inode: number): void => {
    if (!names.has(path)) names.set(path, inode);
  };
  for (const { kind, path, path2, inode, replaced } of changes) {
    first(path, kind === "create" || kind === "mkdir" ? 0 : inode);
    if (kind === "rename") first(path2, replaced);
  }
  return names;
}

function inodeAt(path: string): number {
  return lstatSync(path, { throwIfNoEntry: false })?.ino ?? 0;
}

/** The path of each file below `root`, by inode. */
function pathsByInode(root: string): ReadonlyMap<number, string> {
  const paths = new Map<number, string>();
  for (const entry of readdirSync(root, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile()) paths.set(inodeAt(path), path);
  }
  return paths;
}

interface SectorPlan {
  /** The uncertain changes of this file, in order. */
  readonly changes: readonly DataChange[];
  readonly block: number;
  /** Chooses the cut for a block that these changes have touched. */
  readonly cut: (touching: readonly DataChange[]) => number;
  /** The new length of the file; undefined to keep it. */
  readonly length: number | undefined;
  readonly random: Random;
  /** Whether a sector may also contain the beginning of the next write. */
  readonly tears: boolean;
  /** Whether space that was never written contains random bytes instead of zeros. */
  readonly garbage: boolean;
}

interface SectorOutcome {
  readonly undoneWrites: number;
  readonly torn: number;
}

/** The probability that the sector at the cut is torn. */
const TORN_SECTOR = 0.1;

/** Writes old content back into one file, block by block. */
function applySectors(path: string, plan: SectorPlan): SectorOutcome {
  const fd = openSync(path, "r+");
  try {
    const length = fstatSync(fd).size;
    const undone = new Map<DataChange, { lost: number; kept: number }>();
    for (const change of plan.changes) undone.set(change, { lost: 0, kept: 0 });
    for (const sectors of blocksOf(plan)) {
      const cut = plan.cut([...new Set(sectors.flatMap(({ touching }) => touching))]);
      for (const { at, touching } of sectors) {
        for (const change of touching) {
          const count = undone.get(change);
          if (count !== undefined) count[change.at >= cut ? "lost" : "kept"] += 1;
        }
        undoSector(fd, plan, { at, lost: touching.filter((change) => change.at >= cut) });
      }
    }
    const wanted = plan.length ?? length;
    if (fstatSync(fd).size !== wanted) ftruncateSync(fd, wanted);
    const counts = [...undone.values()].filter(({ lost }) => lost > 0);
    const shortened = wanted === length ? 0 : 1;
    return {
      undoneWrites: Math.max(counts.length, shortened),
      torn: counts.filter(({ kept }) => kept > 0).length,
    };
  } finally {
    closeSync(fd);
  }
}

interface Sector {
  readonly at: number;
  /** The uncertain changes of this sector, in order. */
  readonly touching: DataChange[];
}

/** The uncertain sectors, grouped by block. */
function blocksOf({ changes, block }: SectorPlan): readonly (readonly Sector[])[] {
  const sectors = new Map<number, Sector>();
  const blocks = new Map<number, Sector[]>();
  for (const change of changes) {
    for (const { from, to } of change.ranges) {
      for (let at = from; at < to; at += SECTOR) {
        const known = sectors.get(at);
        if (known !== undefined) {
          known.touching.push(change);
          continue;
        }
        const sector = { at, touching: [change] };
        sectors.set(at, sector);
        const number = Math.floor(at / block);
        blocks.set(number, [...(blocks.get(number) ?? []), sector]);
      }
    }
  }
  return [...blocks.values()];
}

function undoSector(
  fd: number,
  plan: SectorPlan,
  { at, lost }: { readonly at: number; readonly lost: readonly DataChange[] },
): void {
  const [first, second] = lost;
  if (first === undefined) return;
  const old = oldSector(first, at, plan);
  if (plan.tears && plan.random.chance(TORN_SECTOR)) {
    // The change at the cut was partly written, so the sector begins with its result.
    const next = second === undefined ? sectorNow(fd, at) : oldSector(second, at, plan);
    old.set(next.subarray(0, plan.random.below(SECTOR)));
  }
  writeSync(fd, old, 0, SECTOR, at);
}

/** The content of a sector before a change. Beyond the old end of the file it is zeros or random bytes. */
function oldSector({ offset, data, oldLength }: DataChange, at: number, plan: SectorPlan): Uint8Array {
  const sector = new Uint8Array(SECTOR);
  const unwritten = at >= Math.ceil(oldLength / plan.block) * plan.block;
  if (plan.garbage && unwritten) {
    for (let byte = 0; byte < SECTOR; byte++) sector[byte] = plan.random.below(256);
    return sector;
  }
  const from = at - offset;
  if (from < data.length) sector.set(data.subarray(Math.max(0, from), from + SECTOR));
  return sector;
}

function sectorNow(fd: number, at: number): Uint8Array {
  const sector = new Uint8Array(SECTOR);
  readSync(fd, sector, 0, SECTOR, at);
  return sector;
}
