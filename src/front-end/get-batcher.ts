/** Batches the single-counter reads that arrive in one turn of the event loop into one query. */

import { assert } from "../base/index.ts";
import type { AccessVersion, ReadResult } from "../service/index.ts";

const KEYS_MAX = 256;

interface PendingGet {
  readonly key: string;
  readonly resolve: (result: ReadResult) => void;
  readonly reject: (error: Error) => void;
}

type RunQuery = (
  query: {
    readonly kind: "getMany";
    readonly keys: readonly string[];
  },
  accessVersion: AccessVersion,
) => Promise<ReadResult>;

export class GetBatcher {
  readonly #runQuery: RunQuery;
  readonly #defer: (send: () => void) => void;
  #pending: PendingGet[] = [];
  /** The access version that all pending reads share. */
  #accessVersion: AccessVersion;

  /** @param defer - schedules a function to run after all reads of the current event loop turn have arrived. */
  constructor(runQuery: RunQuery, defer: (send: () => void) => void) {
    this.#runQuery = runQuery;
    this.#defer = defer;
  }

  read(key: string, accessVersion?: AccessVersion): Promise<ReadResult> {
    if (accessVersion !== this.#accessVersion) this.#send();
    this.#accessVersion = accessVersion;
    return new Promise((resolve, reject) => {
      if (this.#pending.length === 0) this.#defer(() => this.#send());
      this.#pending.push({ key, resolve, reject });
      if (this.#pending.length === KEYS_MAX) this.#send();
    });
  }

  #send(): void {
    const gets = this.#pending;
    if (gets.length === 0) return;
    this.#pending = [];
    this.#runQuery({ kind: "getMany", keys: gets.map(({ key }) => key) }, this.#accessVersion).then(
      (result) => resolveAll(gets, result),
      (error: Error) => {
        for (const { reject } of gets) reject(error);
      },
    );
  }
}

function resolveAll(gets: readonly PendingGet[], result: ReadResult): void {
  if (result.kind !== "answer") {
    for (const { resolve } of gets) resolve(result);
    return;
  }
  const { answer, ...rest } = result;
  assert(answer.kind === "getMany", "front end: a getMany query has a getMany result");
  for (const [at, { key, resolve }] of gets.entries()) {
    const [value, revision = 0] = [answer.values[at], answer.revisions[at]];
    const expiresAt = answer.ends?.[at];
    const held = answer.held?.[at];
    const plain = value === undefined ? undefined : { key, value, revision };
    const found = plain === undefined || held === undefined ? plain : { ...plain, held };
    const row = found === undefined || expiresAt === undefined ? found : { ...found, expiresAt };
    resolve({ ...rest, answer: { kind: "get", row } });
  }
}
