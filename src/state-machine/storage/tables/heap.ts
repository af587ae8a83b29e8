/** A binary min-heap from which any node can be removed. */

export interface HeapNode {
  /** The node's position in its heap, or -1 if it is in none. Only the heap changes this field. */
  position: number;
}

export class Heap<Node extends HeapNode> {
  readonly #nodes: Node[] = [];
  readonly #isBefore: (a: Node, b: Node) => boolean;

  constructor(isBefore: (a: Node, b: Node) => boolean) {
    this.#isBefore = isBefore;
  }

  get first(): Node | undefined {
    return this.#nodes[0];
  }

  /** The nodes that pass a test, in no order. If a node passes, all nodes before it must pass too. */
  leading(passes: (node: Node) => boolean): Node[] {
    const found = this.#nodes.slice(0, 1).filter(passes);
    for (const { position } of found)
      found.push(...this.#nodes.slice(2 * position + 1, 2 * position + 3).filter(passes));
    return found;
  }

  add(node: Node): void {
    this.#siftUp(node, this.#nodes.length);
  }

  /** Does nothing if the node is in no heap. */
  remove(node: Node): void {
    const { position } = node;
    if (position < 0) return;
    node.position = -1;
    const last = this.#nodes.pop() as Node;
    if (last === node) return;
    this.#siftUp(last, position);
    this.#siftDown(last, last.position);
  }

  #siftUp(node: Node, from: number): void {
    let at = from;
    while (at > 0) {
      const parent = this.#nodes[(at - 1) >> 1] as Node;
      if (!this.#isBefore(node, parent)) break;
      this.#place(parent, at);
      at = (at - 1) >> 1;
    }
    this.#place(node, at);
  }

  #siftDown(node: Node, from: number): void {
    const nodes = this.#nodes;
    let at = from;
    for (let child = 2 * at + 1; child < nodes.length; child = 2 * at + 1) {
      if (child + 1 < nodes.length && this.#isBefore(nodes[child + 1] as Node, nodes[child] as Node)) child++;
      if (!this.#isBefore(nodes[child] as Node, node)) break;
      this.#place(nodes[child] as Node, at);
      at = child;
    }
    this.#place(node, at);
  }

  #place(node: Node, at: number): void {
    this.#nodes[at] = node;
    node.position = at;
  }
}
