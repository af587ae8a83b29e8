/** Batches the small reads of one kind that arrive in one turn of the event loop into one query. */

import { assert } from "../base/index.ts";
import type { AccessVersion, NodeService, ReadResult } from "../node/service/index.ts";
import { encodeBundle, type LimitCommand, outcomeOf, unpackOutcomes } from "../state-machine/index.ts";

type Query = Parameters<NodeService["read"]>[0];
type Answer = Extract<ReadResult, { readonly kind: "answer" }>["answer"];

const READS_MAX = 256;

/** The query for several reads, and the function that splits its response. */
interface Batch {
  readonly query: Query;
  split(answer: Answer): readonly Answer[];
}

interface PendingRead<Read> {
  readonly read: Read;
  readonly resolve: (result: ReadResult) => void;
  readonly reject: (error: Error) => void;
}

export type RunQuery = (query: Query, accessVersion: AccessVersion) => Promise<ReadResult>;

export class ReadBatcher<Read> {
  readonly #combine: (reads: readonly Read[]) => Batch;
  readonly #runQuery: RunQuery;
  readonly #defer: (send: () => void) => void;
  #pending: PendingRead<Read>[] = [];
  /** The access version that all pending reads share. */
  #accessVersion: AccessVersion;

  /** @param defer - schedules a function to run after all reads of the current event loop turn have arrived. */
  constructor(
    combine: (reads: readonly Read[]) => Batch,
    runQuery: RunQuery,
    defer: (send: () => void) => void,
  ) {
    this.#combine = combine;
    this.#runQuery = runQuery;
    this.#defer = defer;
  }

  read(read: Read, accessVersion?: AccessVersion): Promise<ReadResult> {
    if (accessVersion !== this.#accessVersion) this.#send();
    this.#accessVersion = accessVersion;
    return new Promise((resolve, reject) => {
      if (this.#pending.length === 0) this.#defer(() => this.#send());
      this.#pending.push({ read, resolve, reject });
      if (this.#pending.length === READS_MAX) this.#send();
    });
  }

  #send(): void {
    const pending = this.#pending;
    if (pending.length === 0) return;
    this.#pending = [];
    const { query, split } = this.#combine(pending.map(({ read }) => read));
    this.#runQuery(query, this.#accessVersion).then(
      (result) => {
        const results =
          result.kind === "answer" ? split(result.answer).map((answer) => ({ ...result, answer })) : [];
        for (const [at, { resolve }] of pending.entries()) resolve(results[at] ?? result);
      },
      (error: Error) => {
        for (const { reject } of pending) reject(error);
      },
    );
  }
}

export function combineGets(keys: readonly string[]): Batch {
  return {
    query: { kind: "getMany", keys },
    split(answer) {
      assert(answer.kind === "getMany", "front end: a getMany query has a getMany result");
      return keys.map((key, at) => {
        const value = answer.values[at];
        const revision = answer.revisions[at] ?? 0;
        const expiresAt = answer.ends?.[at];
        const held = answer.held?.[at];
        const small = answer.small?.[at];
        if (small !== undefined) {
          const smallRow = { key, value: 0n, revision, small, ...(expiresAt !== undefined && { expiresAt }) };
          return { kind: "get", row: undefined, smallRow };
        }
        const plain = value === undefined ? undefined : { key, value, revision };
        const found = plain === undefined || held === undefined ? plain : { ...plain, held };
        const row = found === undefined || expiresAt === undefined ? found : { ...found, expiresAt };
        return { kind: "get", row };
      });
    },
  };
}

/** @param commands - must have passed `commandProblem`. */
export function combineChecks(commands: readonly LimitCommand[]): Batch {
  const items = commands.map((command) => ({ kind: "command", command }) as const);
  return {
    query: { kind: "limits", bundle: encodeBundle({ items, commands: items.length, bytes: 0 }) },
    split(answer) {
      assert(answer.kind === "limits", "front end: a limits query has a limits result");
      const outcomes = unpackOutcomes(answer.outcomes, items);
      return answer.areCertain.map((isCertain, item) => ({
        kind: "limit",
        outcome: outcomeOf(outcomes, { item, offset: 0 }),
        isCertain,
      }));
    },
  };
}
