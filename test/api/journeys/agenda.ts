import type { MemoryNode } from "./node.ts";

/** Runs tasks in virtual time. */
export class Agenda {
  readonly #node: MemoryNode;
  readonly #tasks: { readonly time: number; readonly rank: number; run(): unknown }[] = [];

  constructor(node: MemoryNode) {
    this.#node = node;
  }

  /** @param rank - orders the tasks of one ms. */
  schedule(time: number, run: () => unknown, rank: number): void {
    this.#tasks.push({ time, rank, run });
    this.#tasks.sort((a, b) => a.time - b.time || a.rank - b.rank);
  }

  async runUntil(end: number): Promise<void> {
    for (let task = this.#tasks[0]; task !== undefined && task.time <= end; task = this.#tasks[0]) {
      this.#tasks.shift();
      if (task.time > Date.now()) await this.#node.advanceTo(task.time);
      await task.run();
    }
    await this.#node.advanceTo(end);
  }
}
