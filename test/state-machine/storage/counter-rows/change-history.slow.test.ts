import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  ChangeHistory,
  type CounterChange,
} from "../../../../src/state-machine/storage/counter-rows/change-history.ts";
import { CounterRows } from "../../../../src/state-machine/storage/counter-rows/counter-rows.ts";
import { cases } from "../../../support/cases.ts";
import { MemoryDisk } from "../../kits/memory-disk.ts";

const FIRST_REVISION = 7;

/** A history with its rows, and a model that forgets nothing. */
class Recorder {
  readonly history: ChangeHistory;
  revision = FIRST_REVISION;
  readonly #rows = new CounterRows(new MemoryDisk(), 0, 1);
  /** The latest change of each counter. Deleting and adding one key again and again makes a large `Map` slow. */
  readonly #latest = new Map<string, CounterChange>();

  constructor(kept?: number) {
    this.history = new ChangeHistory(this.#rows, FIRST_REVISION, kept);
  }

  change(key: string, deleted: boolean): void {
    const revision = ++this.revision;
    const value = deleted ? 0n : BigInt(2 * revision);
    const slot = this.#rows.load(key);
    if (deleted) this.#rows.delete(slot, revision);
    else this.#rows.put(slot, value, revision, undefined);
    this.history.record(slot, false);
    this.#latest.set(key, { key, value, revision, deleted });
  }

  /** Evicts all rows. They are not written to the disk, because the history never reads it. */
  evict(): void {
    this.#rows.beginFlush();
    this.#rows.endFlush();
    this.#rows.evict(0);
  }

  latestAfter(revision: number): CounterChange[] {
    const later = [...this.#latest.values()].filter((change) => change.revision > revision);
    return later.sort((a, b) => a.revision - b.revision);
  }

  /** Reads all pages as a watcher does, and checks each page. */
  read(after: number, limit: number): CounterChange[] {
    const all: CounterChange[] = [];
    for (let from = after; ;) {
      const { changes, upTo } = this.history.after(from, limit, this.revision);
      expect(changes.length).toBeLessThanOrEqual(limit);
      expect(new Set(changes.map(({ key }) => key)).size).toBe(changes.length);
      all.push(...changes);
      if (upTo === this.revision) return all;
      expect(changes).toHaveLength(limit);
      expect(upTo).toBeGreaterThan(from);
      from = upTo;
    }
  }
}

/** Drops each change that is followed by another change of the same counter. */
function withoutObsolete(changes: readonly CounterChange[]): CounterChange[] {
  const latest = new Map(changes.map((change) => [change.key, change]));
  return changes.filter((change) => latest.get(change.key) === change);
}

describe("the bounded history of counter changes that feeds change streams (watches)", () => {
  const anyStep = fc.record({
    key: fc.constantFrom("a", "b", "c", "d", "e", "f"),
    deleted: fc.boolean(),
    evicts: fc.constantFrom(false, false, true),
  });
  const anySteps = fc.array(anyStep, { maxLength: 60, size: "max" });
  const [anyKept, anyLimit] = [fc.integer({ min: 1, max: 4 }), fc.integer({ min: 1, max: 3 })];

  it("returns each counter's latest change after a given revision, or no changes if that revision is older than the history", async () => {
    await fc.assert(
      fc.property(anySteps, anyKept, anyLimit, fc.boolean(), (steps, kept, limit, mayEvict) => {
        const recorder = new Recorder(kept);
        for (const { key, deleted, evicts } of steps) {
          recorder.change(key, deleted);
          if (mayEvict && evicts) recorder.evict();
        }
        const { history, revision } = recorder;
        for (let after = 0; after <= revision + 1; after++) {
          const page = history.after(after, limit, revision);
          const expected = recorder.latestAfter(after);
          if (after < page.since) {
            expect(page).toMatchObject({ changes: [], revision });
            expect(after < FIRST_REVISION || expected.length > kept).toBe(true);
            continue;
          }
          // An obsolete change of an evicted counter may appear on an earlier page than its latest change.
          const changes = recorder.read(after, limit);
          expect(mayEvict ? withoutObsolete(changes) : changes).toEqual(expected);
        }
      }),
      { numRuns: cases(300) },
    );
  });

  it.each([
    ["stay in memory", Number.POSITIVE_INFINITY],
    ["are evicted", 1_000],
  ])(
    "keeps the last 65,536 changed counters although one hot counter changes constantly, if the counters' cached rows %s",
    (_name, evictEvery) => {
      const recorder = new Recorder();
      for (let at = 1; at <= 70_000; at++) {
        recorder.change(`k${at}`, at % 10 === 0);
        for (let count = 0; count < 2; count++) recorder.change("hot", false);
        if (at % evictEvery === 0) recorder.evict();
      }
      // The hot counter alone fills the history, so that it is compacted after the last of the other changes.
      for (let at = 1; at <= 70_000; at++) {
        recorder.change("hot", false);
        if (at % evictEvery === 0) recorder.evict();
      }
      const { since } = recorder.history.after(0, 1, recorder.revision);
      expect(since).toBeGreaterThan(FIRST_REVISION);
      const changes = withoutObsolete(recorder.read(since, 1_000));
      expect(changes.length).toBeGreaterThanOrEqual(65_536);
      const format = ({ key, value, revision, deleted }: CounterChange): string =>
        `${key} ${value} ${revision} ${deleted}`;
      expect(changes.map(format)).toEqual(recorder.latestAfter(since).map(format));
    },
  );
});
