/** Reading a counter's holds, in the apply thread and in the scan thread. */

import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { defined, Prng } from "../../src/base/index.ts";
import { readFewHolds } from "../../src/state-machine/features/counters/queries.ts";
import type { HoldsPage, HoldsRequest } from "../../src/state-machine/index.ts";
import {
  applyPayload,
  type Change,
  EMPTY_TOTALS,
  type Flush,
  type Item,
  LIMITS,
  WorkingSet,
} from "../../src/state-machine/index.ts";
import { StateStore } from "../../src/store/state/state-store.ts";
import { MemoryDisk } from "../state-machine/kits/memory-disk.ts";
import { MemoryTable } from "../state-machine/kits/memory-table.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory } from "./state-log.ts";

const ALL: HoldsRequest = { key: "seats", after: undefined, limit: 1_000 };
const IDS = ["a", "b", "c", " ", "ü", "\uffff", "\u{1f600}"];

function hold(once: string, by = -1n, afterMs = 60_000): Change {
  return { kind: "add", key: "seats", by, once, expiry: { afterMs, holds: true, renews: true } };
}

function items(changes: readonly Change[]): Item[] {
  return changes.map((operation) => ({ kind: "command", command: { operation } }));
}

function holds(count: number, afterMs?: number): Item[] {
  return items(Array.from({ length: count }, (_, at) => hold(`order-${at}`, -1n, afterMs)));
}

/** Every permanent change is 0, so the counter's value always equals its held total. */
function randomChange(random: Prng): Change {
  const id = random.pick(IDS);
  if (random.chance(0.03)) return { kind: "delete", key: "seats" };
  if (random.chance(0.03))
    return { kind: "expire", key: "seats", expiry: { afterMs: random.between(1, 60) } };
  if (random.chance(0.3)) return { kind: "resolveHold", key: "seats", id, confirms: false };
  return hold(id, BigInt(random.between(-5, 5)), random.between(1, 200));
}

it("a counter's holds read the same whether random changes are flushed to disk immediately or at random later times", () => {
  const random = new Prng(1);
  const disk = new MemoryDisk();
  const table = new WorkingSet(disk, EMPTY_TOTALS, { bytesMax: 1e9, seed: 1 });
  const flushed = new MemoryTable();
  const limits = { ...LIMITS, idsRemoved: 1, expiredRemoved: 1 };
  let flush: Flush | "written" | undefined;
  for (let time = 1; time < 10_000; time += 10) {
    const payload = { format: 2, elapsed: 10, time, items: items([randomChange(random)]) } as const;
    for (const one of [table, flushed]) applyPayload(one, payload, limits);
    if (random.chance(0.3)) {
      if (flush === "written") table.endFlush();
      else if (flush !== undefined) disk.write(flush);
      flush = flush === undefined ? table.beginFlush() : flush === "written" ? undefined : "written";
    }
    const page = defined(readFewHolds(table, ALL), "test: there are few holds");
    expect(page).toEqual(readFewHolds(flushed, ALL));
    expect(page.held).toBe(page.row?.value ?? 0n);
  }
});

describe("the holds in state.db", () => {
  let directory = "";
  let state: StateStore;
  let log: LogMaker;

  beforeEach(async () => {
    directory = makeDirectory();
    state = await StateStore.open({
      path: join(directory, "state.db"),
      clusterId: CLUSTER,
      initial: INITIAL,
      scanMs: 60_000,
    });
    log = new LogMaker(1);
  });

  afterEach(async () => {
    await state.close();
    removeDirectory(directory);
  });

  async function read(kind: "holds" | "scanHolds", request = ALL): Promise<HoldsPage | undefined> {
    const [answer] = (await state.query([{ kind, ...request }])).answers;
    if (answer?.kind !== kind) throw new Error(`got ${answer?.kind}`);
    return answer.page;
  }

  it("are listed identically from memory before a flush to disk and from the file after it, under random changes", async () => {
    const random = new Prng(2);
    expect(await read("scanHolds")).toEqual({ row: undefined, held: 0n, count: 0, holds: [], more: false });
    for (let round = 0; round < 60; round++) {
      const changes = Array.from({ length: 4 }, () => randomChange(random));
      await state.apply([log.commands(items(changes), random.between(0, 50))], false);
      const request = { key: "seats", after: random.pick([undefined, ...IDS]), limit: random.between(0, 4) };
      const unflushed = await read("holds", request);
      await state.flush();
      expect(await read("scanHolds", request)).toEqual(unflushed);
    }
  });

  it("of a counter with 1,001 holds are not listed by the thread that applies entries, but are by the background query thread", async () => {
    await state.apply([log.commands(holds(1_001))], false);
    expect(await read("holds")).toBeUndefined();
    expect(await read("scanHolds")).toMatchObject({ held: -1_001n, count: 1_001, more: true });
    expect(await read("holds")).toBeUndefined();
  });

  it("are still listed after they expire, marked as expired, until their amounts have been returned to the counter", async () => {
    await state.apply([log.commands(holds(1_002, 50)), log.commands([], 50)], false);
    const expired = { by: -1n, isExpired: true };
    const page = { row: { value: -2n }, held: -2n, count: 2, holds: [expired, expired] };
    expect(await read("scanHolds")).toMatchObject(page);
    expect(await read("holds")).toMatchObject(page);
  });

  it("of a deleted counter are not listed for a new counter with the same key, even while their rows await removal", async () => {
    const again = items([{ kind: "delete", key: "seats" }, hold("order-7", -3n)]);
    await state.apply([log.commands(holds(900)), log.commands(again)], false);
    expect((await state.totals()).ends).toBeGreaterThan(600);
    const page = { row: { value: -3n }, held: -3n, count: 1, holds: [{ id: "order-7", by: -3n }] };
    expect(await read("holds")).toMatchObject(page);
    expect(await read("scanHolds")).toMatchObject(page);
  });
});
