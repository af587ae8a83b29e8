/** Runs asynchronous tasks one at a time, in the order in which they were submitted. */
export class SerialQueue {
  #last: Promise<unknown> = Promise.resolve();

  run<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work);
    this.#last = result.catch(() => undefined);
    return result;
  }

  /** Resolves when all tasks submitted so far have finished. */
  async drain(): Promise<void> {
    await this.#last;
  }
}
