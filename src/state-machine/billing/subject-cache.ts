/**
 * Caches the decoded rows of a policy's subjects. Most subjects have equal rows, and read them in the same order. Each subject
 * therefore points into a shared tree, and has the rows on the path to the root. A check then needs one lookup in a large map.
 */

/** Names one of a subject's rows. */
export type Slot = string | number;

interface Node<Row> {
  readonly slot: Slot | undefined;
  /** Undefined if the row does not exist. */
  readonly bytes: Uint8Array | undefined;
  readonly row: Row | undefined;
  readonly parent: Node<Row> | undefined;
  readonly depth: number;
  /** The latest children, which other subjects may share. */
  readonly children: Node<Row>[];
}

/** A full cache is emptied. */
const BYTES_MAX = 12_582_912;
const SUBJECT_BYTES = 60;
const NODE_BYTES = 120;
const ROW_BYTES = 400;
/** A subject with a longer path starts again at the root. */
const DEPTH_MAX = 24;
const CHILDREN_MAX = 4;

export class SubjectCache<Row> {
  readonly #decode: (slot: Slot, bytes: Uint8Array) => Row;
  readonly #root: Node<Row> = {
    slot: undefined,
    bytes: undefined,
    row: undefined,
    parent: undefined,
    depth: 0,
    children: [],
  };
  readonly #lineages = new Map<number, Map<string, Node<Row>>>();
  /** An event reads several rows of its subject. */
  #latest:
    | { readonly lineage: number; readonly subject: string; readonly node: Node<Row> | undefined }
    | undefined;
  #bytes = 0;

  constructor(decode: (slot: Slot, bytes: Uint8Array) => Row) {
    this.#decode = decode;
  }

  /** Returns undefined if the cache does not know whether the row exists. */
  find(lineage: number, subject: string, slot: Slot): { readonly row: Row | undefined } | undefined {
    if (this.#latest?.subject !== subject || this.#latest.lineage !== lineage)
      this.#latest = { lineage, subject, node: this.#lineages.get(lineage)?.get(subject) };
    let { node } = this.#latest;
    while (node !== undefined && node.slot !== slot) node = node.parent;
    return node;
  }

  /** Returns the decoded row. */
  put(lineage: number, subject: string, slot: Slot, bytes: Uint8Array | undefined): Row | undefined {
    if (this.#bytes > BYTES_MAX) {
      this.#lineages.clear();
      this.#root.children.length = 0;
      this.#bytes = 0;
    }
    const subjects = this.#lineages.get(lineage) ?? new Map<string, Node<Row>>();
    const last = subjects.get(subject);
    if (last === undefined) this.#bytes += SUBJECT_BYTES + subject.length;
    const parent = last === undefined || last.depth === DEPTH_MAX ? this.#root : last;
    const node =
      parent.children.find((child) => child.slot === slot && areEqual(child.bytes, bytes)) ??
      this.#addChild(parent, slot, bytes);
    this.#lineages.set(lineage, subjects.set(subject, node));
    this.#latest = { lineage, subject, node };
    return node.row;
  }

  #addChild(parent: Node<Row>, slot: Slot, given: Uint8Array | undefined): Node<Row> {
    // The given bytes may be part of a large buffer.
    const bytes = given && new Uint8Array(given);
    const node = {
      slot,
      bytes,
      row: bytes && this.#decode(slot, bytes),
      parent,
      depth: parent.depth + 1,
      children: [],
    };
    if (parent.children.push(node) > CHILDREN_MAX) parent.children.shift();
    this.#bytes += NODE_BYTES + (bytes === undefined ? 0 : ROW_BYTES + bytes.length);
    return node;
  }
}

function areEqual(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false;
  return a.length === b.length;
}
