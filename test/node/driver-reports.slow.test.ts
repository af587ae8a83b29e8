/**
 * The driver reports each finished job of the store to the reducer: exactly that job, once, and at once. The jobs of the
 * disk, of the state machine and of the snapshots finish at random moments, each kind in order.
 */

import { expect, it } from "vitest";
import { Prng } from "../../src/base/index.ts";
import type { Effects, NodeEvent } from "../../src/node/index.ts";
import { index, term } from "../../src/raft/index.ts";
import { EMPTY_TOTALS } from "../../src/state-machine/index.ts";
import type { NodeStore, PackedApplied, SnapshotManifest } from "../../src/store/index.ts";
import { cases, least } from "../support/cases.ts";
import { metaAt, scriptedDriver } from "./driver-kit.ts";

type Worker = "disk" | "state" | "snapshots";

/** What one turn asks for, under numbers that no other turn uses. */
function draw(prng: Prng, at: number): Partial<Effects> {
  const install = prng.chance(0.2) ? { install: metaAt(at) } : {};
  return {
    ...(prng.chance(0.6) ? { write: { seq: at, append: [], ...install } } : {}),
    ...(prng.chance(0.1) ? { restore: metaAt(at) } : {}),
    ...(prng.chance(0.4) ? { apply: { entries: [], wantOutcomes: false } } : {}),
    queries: [2 * at, 2 * at + 1]
      .filter(() => prng.chance(0.3))
      .map((ticket) => ({ ticket, queries: [{ kind: "get", key: `${ticket}` }] })),
    takeSnapshot: prng.chance(0.1),
  };
}

/** What an event says has been done; undefined if it says nothing of the kind. */
function claimOf(event: NodeEvent): string | undefined {
  switch (event.kind) {
    case "persisted":
      return `write ${event.seq}`;
    case "applied":
      return `state ${event.applied.index}`;
    case "queried":
      return `query ${event.ticket} at ${event.answers.index}`;
    case "snapshotTaken":
      return `snapshot ${event.snapshot.index} of ${event.bytes} bytes`;
    default:
      return undefined;
  }
}

/** A store that does nothing until it is told to. */
class LazyStore {
  readonly done: string[] = [];
  /** What was asked for and not done, oldest first. */
  readonly #jobs: Record<Worker, (() => void)[]> = { disk: [], state: [], snapshots: [] };
  #numbers = 0;
  #restored = 0;
  revision = 0;

  readonly calls: Partial<NodeStore> = {
    write: ({ seq }) => this.#ask("disk", () => [`write ${seq}`, undefined]),
    apply: () => this.#ask("state", () => this.#change()),
    restore: (meta) =>
      this.#ask("state", () => {
        this.#restored = meta.index;
        return this.#change();
      }),
    query: ([query]) =>
      this.#ask("state", () => {
        const at = index(++this.#numbers);
        const ticket = query?.kind === "get" ? query.key : "";
        return [`query ${ticket} at ${at}`, { answers: [], index: at, term: term(1) }];
      }),
    takeSnapshot: () =>
      this.#ask("snapshots", () => {
        const at = ++this.#numbers;
        return [`snapshot ${at} of ${at} bytes`, { meta: metaAt(at), bytes: at } as SnapshotManifest];
      }),
    holdSnapshot: () => "file",
    releaseSnapshot: (meta) =>
      expect(this.#restored, "a snapshot stays until the state was replaced").toBeGreaterThanOrEqual(
        meta.index,
      ),
  };

  /** Does the oldest job of a worker, if it has one. */
  work(worker: Worker): void {
    this.#jobs[worker].shift()?.();
  }

  get isIdle(): boolean {
    return Object.values(this.#jobs).every((jobs) => jobs.length === 0);
  }

  #change(): [string, PackedApplied] {
    const at = ++this.#numbers;
    this.revision = at;
    const totals = { ...EMPTY_TOTALS, revision: at };
    return [
      `state ${at}`,
      {
        index: index(at),
        outcomes: [],
        digests: [],
        background: { nextDue: Infinity, backlog: undefined },
        totals,
      },
    ];
  }

  #ask<T>(worker: Worker, act: () => [string, T]): Promise<T> {
    return new Promise((resolve) => {
      this.#jobs[worker].push(() => {
        const [what, result] = act();
        this.done.push(what);
        resolve(result);
      });
    });
  }
}

/** Says how many things were done. */
async function live(seed: number): Promise<number> {
  const prng = new Prng(seed);
  const store = new LazyStore();
  const claimed: string[] = [];
  const failures: Error[] = [];
  const driver = scriptedDriver({
    wants: Array.from({ length: 30 }, (_, at) => draw(prng, at + 1)),
    store: store.calls,
    onStep: (event) => {
      const claim = claimOf(event);
      if (claim !== undefined) claimed.push(claim);
    },
    onFatal: (error) => failures.push(error),
  });
  driver.start();
  try {
    for (let at = 0; at < 60 || !store.isIdle; at++) {
      if (prng.chance(0.4)) driver.feed({ kind: "tick" });
      else store.work(prng.pick(["disk", "state", "snapshots"]));
      await new Promise((resolve) => setImmediate(resolve));
      expect(failures).toEqual([]);
      expect(claimed).toEqual(store.done);
      expect(driver.totals.revision).toBe(store.revision);
    }
  } finally {
    driver.close();
  }
  return claimed.length;
}

it("the driver reports each finished storage operation to the node's logic exactly once and in order, whatever the random timing", async () => {
  let claims = 0;
  for (let seed = 1; seed <= cases(100); seed++) {
    claims += await live(seed).catch((cause: unknown) => {
      throw new Error(`seed ${seed}: ${cause instanceof Error ? cause.message : "?"}`, { cause });
    });
  }
  // Guards the test itself.
  expect(claims).toBeGreaterThan(least(2_000));
});
