/** Gathers the reads of single counters that arrive within one turn of the event loop into one query. */

import { assert } from "../base/index.ts";
import type { ReadResult } from "../service/index.ts";

/** Counters in one query. */
const KEYS_MAX = 256;

interface Reader {
  readonly key: string;
  readonly resolve: (result: ReadResult) => void;
  readonly reject: (error: Error) => void;
}

type Ask = (query: { readonly kind: "getMany"; readonly keys: readonly string[] }) => Promise<ReadResult>;

export class Gets {
  readonly #ask: Ask;
  readonly #later: (send: () => void) => void;
  #readers: Reader[] = [];

  /** @param later calls its argument when all reads of this turn are here. */
  constructor(ask: Ask, later: (send: () => void) => void) {
    this.#ask = ask;
    this.#later = later;
  }

  read(key: string): Promise<ReadResult> {
    return new Promise((resolve, reject) => {
      if (this.#readers.length === 0) this.#later(() => this.#send());
      this.#readers.push({ key, resolve, reject });
      if (this.#readers.length === KEYS_MAX) this.#send();
    });
  }

  #send(): void {
    const readers = this.#readers;
    if (readers.length === 0) return;
    this.#readers = [];
    this.#ask({ kind: "getMany", keys: readers.map(({ key }) => key) }).then(
      (result) => answerAll(readers, result),
      (error: Error) => {
        for (const { reject } of readers) reject(error);
      },
    );
  }
}

function answerAll(readers: readonly Reader[], result: ReadResult): void {
  if (result.kind !== "answer") {
    for (const { resolve } of readers) resolve(result);
    return;
  }
  const { answer, ...rest } = result;
  assert(answer.kind === "getMany", "front end: many counters are answered as such");
  for (const [at, { key, resolve }] of readers.entries()) {
    const [value, revision = 0] = [answer.values[at], answer.revisions[at]];
    const ends = answer.ends?.[at];
    const found = value === undefined ? undefined : { key, value, revision };
    const row = found === undefined || ends === undefined ? found : { ...found, expiresAt: ends };
    resolve({ ...rest, answer: { kind: "get", row } });
  }
}
