/**
 * One node leads and follows by turns, and sometimes a snapshot replaces its state. Whatever the node remembers, each
 * write gets the outcome of its own entry.
 */

import { describe, expect, it } from "vitest";
import { defined, Prng } from "../../src/base/index.ts";
import {
  type Add,
  applyPayload,
  type CounterRow,
  Foresight,
  type Item,
  type ItemOutcome,
  LIMITS,
  type Totals,
} from "../../src/counter/index.ts";
import { ApplyQueue } from "../../src/node/decide/apply-queue.ts";
import { type Entry, index, term } from "../../src/raft/index.ts";
import { MemoryTable } from "../counter/memory-table.ts";
import { cases, least } from "../support/cases.ts";

const KEYS = ["a", "b", "c"] as const;

/** What an entry holds and gives, and the totals after it. */
interface Truth {
  readonly items: readonly Item[];
  readonly time: number;
  readonly outcomes: readonly ItemOutcome[];
  readonly totals: Totals;
  /** The counters after it. */
  readonly rows: ReadonlyMap<string, CounterRow | undefined>;
}

/** What the state machine was asked for. */
interface Job {
  readonly last: number;
  /** Undefined for a snapshot. */
  readonly entries: readonly Entry[] | undefined;
  readonly wantOutcomes: boolean;
}

/** A question about counters. */
interface Look {
  readonly keys: readonly string[];
}

class Life {
  readonly #prng: Prng;
  readonly #table = new MemoryTable();
  /** The log of the cluster: entry i stands at i - 1. */
  readonly #log: Truth[] = [];
  /** Entries of this node's own whose writes have no answer. */
  readonly #open = new Set<number>();
  readonly #jobs: (Job | Look)[] = [];
  /** Entries that are committed and not handed out. */
  #committed: Entry[] = [];
  readonly #machine: ApplyQueue;
  #leads = false;
  /** The cluster's, ms. */
  #time = 1;
  /** How far the state machine has applied. */
  #applied = 0;
  foretold = 0;
  restored = 0;
  looks = 0;

  constructor(seed: number) {
    this.#prng = new Prng(seed);
    const writes = {
      awaits: (at: number) => this.#open.has(at),
      entryAt: (at: number) => (this.#open.has(at) ? this.#truth(at) : undefined),
      gave: (at: number, outcomes: readonly ItemOutcome[]) => {
        this.foretold += 1;
        this.#answer(at, outcomes);
      },
    };
    // In some lives there is hardly any memory for what is known.
    this.#machine = new ApplyQueue(0, writes, new Foresight(this.#prng.chance(0.5) ? 100 : 100_000));
  }

  step(): void {
    const prng = this.#prng;
    const dice = prng.real();
    if (dice < 0.25) this.#commitSome();
    else if (dice < 0.5) this.#handOut();
    else if (dice < 0.8) this.#work();
    else if (dice < 0.9) this.#machine.tick();
    else if (dice < 0.95) this.#leads = prng.chance(0.7);
    else this.#restore();
  }

  /** All that was asked for is done, and nobody waits any more. */
  expiry(): void {
    this.#machine.tick();
    this.#machine.prepareBackup();
    this.#handOut();
    while (this.#jobs.length > 0) this.#work();
    expect(this.#committed).toEqual([]);
    expect([...this.#open]).toEqual([]);
  }

  #truth(at: number): Truth {
    return defined(this.#log[at - 1], "test: the entry is in the log");
  }

  #answer(at: number, outcomes: readonly ItemOutcome[]): void {
    if (!this.#open.delete(at)) return;
    expect(outcomes).toEqual(this.#truth(at).outcomes);
  }

  #item(): Item {
    const prng = this.#prng;
    const key = prng.pick(KEYS);
    if (prng.chance(0.93))
      return { kind: "run", key, by: BigInt(prng.between(1, 3)), count: prng.between(1, 3) };
    // Few, for while there are ends less is foretold.
    const operation = prng.chance(0.2)
      ? this.#passing(key)
      : prng.pick([
          { kind: "set", key, value: BigInt(prng.between(0, 9)) },
          { kind: "delete", key },
        ] as const);
    return { kind: "command", command: { operation } };
  }

  /** Gives a counter an end, or holds something: it goes or changes without a command. */
  #passing(key: string): Add {
    const afterMs = this.#prng.between(0, 20);
    if (this.#prng.chance(0.5)) return { kind: "add", key, by: 1n, expiry: { afterMs } };
    return {
      kind: "add",
      key,
      by: 2n,
      once: `m${this.#prng.between(1, 9)}`,
      expiry: { afterMs, holds: true },
    };
  }

  /** The cluster commits an entry. */
  #commit(): Entry {
    const items = Array.from({ length: this.#prng.between(1, 2) }, () => this.#item());
    if (this.#leads && this.#prng.chance(0.8)) this.#propose(items);
    this.#time += this.#prng.between(0, 3);
    const time = this.#time;
    const outcomes = applyPayload(this.#table, { format: 2, elapsed: 0, time, items }, LIMITS);
    const rows = new Map(KEYS.map((key) => [key, this.#table.read(key)]));
    this.#log.push({ items, time, outcomes, totals: this.#table.totals(), rows });
    const at = { index: index(this.#log.length), term: term(1), chain: 0 };
    return { kind: "command", ...at, data: new Uint8Array(), crc: 0 };
  }

  #propose(items: readonly Item[]): void {
    this.#machine.proposed(items);
    for (const { queries } of this.#machine.takeLookups()) {
      const [query] = queries;
      if (query?.kind !== "getMany") throw new Error("test: it asks for values alone");
      this.#jobs.push({ keys: query.keys });
      // The state may answer while the entry is still on its way to a majority.
      while (this.#prng.chance(0.7) && this.#jobs.length > 0) this.#work();
    }
  }

  /** The state machine may be busy. */
  #commitSome(): void {
    for (let count = this.#prng.between(0, 2); count > 0; count--) {
      const entry = this.#commit();
      this.#committed.push(entry);
      if (this.#leads) this.#open.add(entry.index);
    }
    this.#machine.committed();
  }

  #handOut(): void {
    const entries = this.#committed;
    this.#committed = [];
    const apply = this.#machine.handOut(entries, { nowMs: 0, isStateValid: true, mayDefer: this.#leads });
    if (apply !== undefined) this.#jobs.push({ last: this.#machine.handedOut, ...apply });
  }

  /** Others count, and this node gets their snapshot. */
  #restore(): void {
    this.restored += 1;
    for (let times = this.#prng.between(1, 3); times > 0; times--) this.#commit();
    const last = this.#log.length;
    this.#committed = [];
    // The writes in entries that the snapshot covers end with an unknown outcome.
    this.#open.clear();
    this.#machine.beginRestore(last, 0);
    this.#jobs.push({ last, entries: undefined, wantOutcomes: false });
  }

  /** The state machine does the oldest thing that it was asked for. */
  #work(): void {
    const job = this.#jobs.shift();
    if (job === undefined) return;
    if ("keys" in job) return this.#look(job);
    const [first] = job.entries ?? [];
    if (first !== undefined)
      expect(first.index, "an entry follows the last applied one").toBe(this.#applied + 1);
    this.#applied = job.last;
    const outcomes = job.wantOutcomes
      ? (job.entries ?? []).map((entry) => this.#truth(entry.index).outcomes)
      : [];
    const { totals } = this.#truth(job.last);
    const indexes = this.#machine.applyDone({ index: index(job.last), outcomes, digests: [], totals });
    for (const [at, entry] of indexes.entries())
      if (job.wantOutcomes) this.#answer(entry, outcomes[at] ?? []);
  }

  #look({ keys }: Look): void {
    this.looks += 1;
    const rows = keys.map((key) => this.#log[this.#applied - 1]?.rows.get(key));
    const answer = {
      kind: "getMany" as const,
      values: rows.map((row) => row?.value),
      revisions: rows.map((row) => row?.revision ?? 0),
      ends: rows.map((row) => row?.expiresAt),
    };
    this.#machine.lookupDone({ answers: [answer], index: index(this.#applied), term: term(1) });
  }
}

describe("what a node tells of its state before the state machine has done it", () => {
  it("is what the log gives, whoever led meanwhile and whatever a snapshot has replaced", () => {
    let [foretold, restored, looks] = [0, 0, 0];
    for (let seed = 1; seed <= cases(500); seed++) {
      const life = new Life(seed);
      try {
        for (let at = 0; at < 120; at++) life.step();
        life.expiry();
      } catch (error) {
        throw new Error(`seed ${seed}: ${error instanceof Error ? error.message : "?"}`, { cause: error });
      }
      foretold += life.foretold;
      restored += life.restored;
      looks += life.looks;
    }
    // Guards the test itself.
    expect(foretold).toBeGreaterThan(least(1_500));
    expect(restored).toBeGreaterThan(least(1_000));
    expect(looks).toBeGreaterThan(least(1_000));
  });
});
