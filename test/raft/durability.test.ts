/** What has reached the disk, step by step; `counting.test.ts` shows what holds for all histories. */

import { describe, expect, it } from "vitest";
import { DurabilityTracker } from "../../src/raft/durability.ts";
import { index, type LogWrite, nodeId, term } from "../../src/raft/index.ts";
import { RaftLog } from "../../src/raft/log.ts";
import { buildConfiguration, buildLog } from "./builders.ts";
import { initialMeta } from "./initial-meta.ts";

const BASE = initialMeta(buildConfiguration(["a", "b", "c"]));

/** A node in term 1 with this log, all of it durable. */
function node(terms: readonly number[]): {
  readonly durability: DurabilityTracker;
  readonly log: RaftLog;
  take(of?: number, vote?: string): LogWrite | undefined;
  extend(count: number): void;
} {
  const log = new RaftLog(BASE, buildLog(BASE, terms), { committed: index(0), applied: index(0) });
  const durability = new DurabilityTracker(
    { term: term(1), vote: undefined, commit: index(0) },
    log.last.index,
  );
  return {
    durability,
    log,
    take: (of = 1, vote) =>
      durability.take({ term: term(of), vote: vote === undefined ? undefined : nodeId(vote), log }),
    extend: (count) => {
      for (let at = 0; at < count; at++) log.extend(term(1), { kind: "noop" });
    },
  };
}

describe("the next disk write that the Raft core requests", () => {
  it("contains each new entry, term or vote once, and is not requested if nothing changed", () => {
    const { take, extend } = node([1, 1]);
    expect(take()).toBeUndefined();
    extend(2);
    expect(take()).toMatchObject({ seq: 1, append: [{ index: 3 }, { index: 4 }] });
    expect(take()).toBeUndefined();
    expect(take(1, "b")).toMatchObject({ seq: 2, append: [], hardState: { term: 1, vote: "b" } });
    expect(take(2)).toMatchObject({ seq: 3, hardState: { term: 2, vote: undefined } });
    expect(take(2)).toBeUndefined();
  });

  it("saves a new commit index together with new entries, but is not requested for a new commit index alone", () => {
    const { take, extend, log } = node([1, 1]);
    log.commitTo(index(1));
    expect(take()).toBeUndefined();
    extend(1);
    expect(take()?.hardState).toEqual({ term: 1, vote: undefined, commit: 1 });
    extend(1);
    expect(take()?.hardState).toBeUndefined();
  });

  it("after two truncations and an append truncates once, from the lower index, and appends the new entry", () => {
    const { take, log, durability } = node([1, 1, 1, 1]);
    for (const from of [4, 2]) {
      log.truncateFrom(index(from));
      durability.truncated(index(from));
    }
    log.extend(term(1), { kind: "noop" });
    expect(take()).toMatchObject({ truncateFrom: 2, append: [{ index: 2 }] });
  });

  it("is numbered consecutively, and a write of entries alone does not count as the latest write of the term or vote", () => {
    const { take, extend, durability } = node([1]);
    expect([durability.latestSeq, durability.hardStateSeq, durability.persistedSeq]).toEqual([0, 0, 0]);
    take(2);
    extend(1);
    take(2);
    expect([durability.latestSeq, durability.hardStateSeq]).toEqual([2, 1]);
  });
});

describe("tracking which log writes are durable", () => {
  it("does not lower the durable index when an earlier write is acknowledged late", () => {
    const { take, extend, durability } = node([1]);
    extend(1);
    take();
    extend(1);
    take(2);
    durability.persisted(2);
    expect([durability.durable, durability.durableTerm, durability.persistedSeq]).toEqual([3, 2, 2]);
    durability.persisted(1);
    expect([durability.durable, durability.durableTerm, durability.persistedSeq]).toEqual([3, 2, 2]);
    expect(() => durability.persisted(3)).toThrow(expect.toBeMessage("unissued write"));
  });

  it("reports a term as durable only after the write that contains it", () => {
    const { take, extend, durability } = node([1]);
    extend(1);
    take();
    take(2);
    durability.persisted(1);
    expect(durability.durableTerm).toBe(1);
    durability.persisted(2);
    expect(durability.durableTerm).toBe(2);
  });

  it("does not count truncated entries as durable when their pending write completes", () => {
    const { take, extend, durability, log } = node([1]);
    extend(3);
    take();
    log.truncateFrom(index(3));
    durability.truncated(index(3));
    log.extend(term(2), { kind: "noop" });
    take();
    durability.persisted(1);
    expect(durability.durable).toBe(2);
    durability.persisted(2);
    expect(durability.durable).toBe(3);
  });

  it("lowers the durable index when durable entries are truncated", () => {
    const { take, extend, durability, log } = node([1]);
    extend(3);
    take();
    durability.persisted(1);
    expect(durability.durable).toBe(4);
    log.truncateFrom(index(3));
    durability.truncated(index(3));
    expect(durability.durable).toBe(2);
    expect(take()).toMatchObject({ truncateFrom: 3, append: [] });
  });

  it("reports the age of the oldest pending write as the disk's waiting time", () => {
    const { take, extend, durability } = node([1]);
    durability.tick();
    expect(durability.waitingTicks).toBe(0);
    extend(1);
    take();
    durability.tick();
    take(2);
    durability.tick();
    expect(durability.waitingTicks).toBe(2);
    durability.persisted(1);
    expect(durability.waitingTicks).toBe(1);
    durability.persisted(2);
    expect(durability.waitingTicks).toBe(0);
  });
});

describe("the log writes for a snapshot", () => {
  const meta = { ...BASE, index: index(3), term: term(1), chain: 7 };

  it("report a received snapshot as installing until its write is durable, and then as installed exactly once", () => {
    const { take, durability, log } = node([1, 1, 1, 1]);
    expect(durability.installing).toBe(false);
    log.install(meta);
    durability.installed(meta);
    expect([durability.installing, durability.durable]).toEqual([true, 2]);
    expect(take()).toMatchObject({ install: { index: 3 }, append: [] });
    expect([durability.installing, durability.takeInstalled()]).toEqual([true, undefined]);
    durability.persisted(1);
    expect([durability.installing, durability.durable]).toEqual([false, 3]);
    expect(durability.takeInstalled()).toBe(meta);
    expect(durability.takeInstalled()).toBeUndefined();
  });

  it("drop a pending truncation and compaction when a received snapshot is installed", () => {
    const { take, durability, log } = node([1, 1, 1, 1]);
    durability.compacted({ ...BASE, index: index(1) });
    log.truncateFrom(index(2));
    durability.truncated(index(2));
    log.install(meta);
    durability.installed(meta);
    const write = take();
    expect(write).toMatchObject({ install: { index: 3 } });
    expect([write?.truncateFrom, write?.compact]).toEqual([undefined, undefined]);
  });

  it("consist of exactly one write, without entries, when the log is compacted", () => {
    const { take, durability } = node([1, 1]);
    const compacted = { ...BASE, index: index(1) };
    durability.compacted(compacted);
    expect(take()).toMatchObject({ compact: compacted, append: [] });
    expect(take()).toBeUndefined();
  });
});
