/**
 * Caches the decoded rows of a policy's subjects. Most subjects have equal rows, and read them in the same order. Each subject
 * therefore points into a shared tree, and has the rows on the path to the root. A check then needs one lookup in a large map.
 */

import { PackedMap } from "../tables/packed-map.ts";
import type { WorkingSetOptions } from "../tables/table.ts";

/** Names one of a subject's rows. */
export type Slot = string | number;

interface Node<Row> {
  readonly number: number;
  readonly slot: Slot | undefined;
  /** Undefined if the row does not exist. */
  readonly bytes: Uint8Array | undefined;
  readonly row: Row | undefined;
  readonly parent: Node<Row> | undefined;
  readonly depth: number;
  /** The latest children, which other subjects may share. */
  readonly children: Node<Row>[];
}

/* The cache is emptied when it exceeds either limit. */
/** The memory for subjects, relative to that of the working set. The default of 128 MiB then covers a million short names. */
const SUBJECTS_SHARE = 1 / 3;
const TREE_BYTES_MAX = 12_582_912;

const NODE_BYTES = 140;
const ROW_BYTES = 400;
/** A subject with a longer path starts again at the root. */
const DEPTH_MAX = 24;
/** Subjects whose anchors are dates have 31 calendars, which all part at the root. */
const CHILDREN_MAX = 64;

export class SubjectCache<Row> {
  readonly #decode: (slot: Slot, bytes: Uint8Array) => Row;
  readonly #options: WorkingSetOptions;
  readonly #root: Node<Row> = {
    number: 0,
    slot: undefined,
    bytes: undefined,
    row: undefined,
    parent: undefined,
    depth: 0,
    children: [],
  };
  #nodes = [this.#root];
  /** The number of each subject's node. */
  #subjects: PackedMap;
  /** The subject of the last lookup. One event reads several rows of the same subject. */
  #latest: { readonly lineage: number; readonly subject: string; readonly position: number } | undefined;
  #treeBytes = 0;

  constructor(options: WorkingSetOptions, decode: (slot: Slot, bytes: Uint8Array) => Row) {
    this.#decode = decode;
    this.#options = options;
    this.#subjects = new PackedMap(options.seed);
  }

  /** Returns undefined if the cache does not know whether the row exists. The caller must then {@link put} it. */
  find(lineage: number, subject: string, slot: Slot): { readonly row: Row | undefined } | undefined {
    let node = this.#nodes[this.#subjects.get(this.#open(lineage, subject))];
    while (node !== undefined && node.slot !== slot) node = node.parent;
    return node;
  }

  /** Returns the decoded row. */
  put(lineage: number, subject: string, slot: Slot, bytes: Uint8Array | undefined): Row | undefined {
    if (this.#treeBytes > TREE_BYTES_MAX || this.#subjects.bytes > this.#options.bytesMax * SUBJECTS_SHARE)
      this.#clear();
    const position = this.#open(lineage, subject);
    const last = this.#nodes[this.#subjects.get(position)] as Node<Row>;
    const parent = last.depth === DEPTH_MAX ? this.#root : last;
    const node =
      parent.children.find((child) => child.slot === slot && areEqual(child.bytes, bytes)) ??
      this.#addChild(parent, slot, bytes);
    this.#subjects.set(position, node.number);
    return node.row;
  }

  #open(lineage: number, subject: string): number {
    if (this.#latest?.subject !== subject || this.#latest.lineage !== lineage)
      this.#latest = { lineage, subject, position: this.#subjects.open(`${lineage}:${subject}`) };
    return this.#latest.position;
  }

  #clear(): void {
    this.#subjects = new PackedMap(this.#options.seed);
    this.#latest = undefined;
    this.#nodes = [this.#root];
    this.#root.children.length = 0;
    this.#treeBytes = 0;
  }

  #addChild(parent: Node<Row>, slot: Slot, given: Uint8Array | undefined): Node<Row> {
    // The given bytes may be part of a large buffer.
    const bytes = given && new Uint8Array(given);
    const node = {
      number: this.#nodes.length,
      slot,
      bytes,
      row: bytes && this.#decode(slot, bytes),
      parent,
      depth: parent.depth + 1,
      children: [],
    };
    this.#nodes.push(node);
    if (parent.children.push(node) > CHILDREN_MAX) parent.children.shift();
    this.#treeBytes += NODE_BYTES + (bytes === undefined ? 0 : ROW_BYTES + bytes.length);
    return node;
  }
}

function areEqual(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false;
  return a.length === b.length;
}
