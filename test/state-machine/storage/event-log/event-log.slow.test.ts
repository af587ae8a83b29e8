import { expect, it, vi } from "vitest";
import { hash52, Prng } from "../../../../src/base/index.ts";
import {
  applyPayload,
  decodePayload,
  EMPTY_TOTALS,
  encodePayload,
  LIMITS,
  type Operation,
  readStatement,
  TABLES,
  WorkingSet,
} from "../../../../src/state-machine/index.ts";
import { CHAINS } from "../../../../src/state-machine/storage/event-log/chains.ts";
import { RUNS, SEGMENTS } from "../../../../src/state-machine/storage/event-log/id-index.ts";
import { EVENT_LOG } from "../../../../src/state-machine/storage/event-log/log-rows.ts";
import {
  foldFilter,
  OpenSegment,
  Probe,
  SEGMENT_EVENTS_MAX,
  toWords,
} from "../../../../src/state-machine/storage/event-log/run-format.ts";
import { add, item, remove } from "../../generators/commands.ts";
import { checkContracts } from "../../kits/contracts.ts";
import { MemoryDisk } from "../../kits/memory-disk.ts";

const event = (key: string, once: string, by = 1n) => add(key, by, { once, event: {} });
const ids = (count: number) => Array.from({ length: count }, (_, at) => `e${at}`);

class Node {
  readonly disk = new MemoryDisk();
  table: WorkingSet;
  readonly #options;
  #flushSteps: (() => void)[] = [];

  constructor(bytesMax = 1e6, spareBytes = 0) {
    this.#options = { bytesMax, spareBytes, seed: 1 };
    this.table = new WorkingSet(this.disk, EMPTY_TOTALS, this.#options);
  }

  apply(operations: readonly Operation[], format: 4 | 5 = 5) {
    const entry = encodePayload({ format, elapsed: 0, time: 1, items: operations.map((one) => item(one)) });
    const outcomes = applyPayload(this.table, decodePayload(entry), LIMITS);
    checkContracts(this.table);
    return outcomes;
  }

  stepFlush(): void {
    if (this.#flushSteps.length > 0) return this.#flushSteps.shift()?.();
    const [flush, totals] = [structuredClone(this.table.beginFlush()), this.table.totals()];
    const end = (): void => {
      expect(this.disk.digestOfRows()).toBe(totals.digest);
      for (const table of TABLES)
        if (table.count) expect(this.disk.all(table)).toHaveLength(table.count(totals));
      this.table.endFlush();
    };
    this.#flushSteps = [() => this.disk.write(flush), end];
  }

  restart(): void {
    for (let left = this.#flushSteps.length + 3; left > 0; left--) this.stepFlush();
    this.table = new WorkingSet(this.disk, this.table.totals(), this.#options);
  }

  page(key: string, after: number | undefined, limit: number, isNewestFirst = false) {
    return readStatement(this.table, { kind: "statement", key, after, limit, isNewestFirst });
  }
}

function drawOperation(prng: Prng): Operation {
  const [key, once] = [
    prng.pick(["a", "a", "a", "b", "c"]),
    prng.pick(["", "\ufeff", "ü"]) + prng.between(0, prng.pick([9, 400])),
  ];
  if (prng.chance(key === "a" ? 0.001 : 0.03)) return remove(key);
  const options = prng.pick([
    {},
    { event: {} },
    { event: { at: 2 ** 41 } },
    { event: {}, max: 9n, saturate: true },
    { event: {}, expiry: { afterMs: 9, holds: true } },
  ] as const);
  return add(key, prng.pick([1n, 1n, -3n, 2n ** 54n]), { once, ...options });
}

it.each([1, 2, 3, 4])(
  "the usage event store gives the same results and pages as its previous format, despite disk writes and restarts (seed %i)",
  (seed) => {
    const prng = new Prng(seed);
    const [released, steady, restless] = [new Node(), new Node(), new Node(300)];
    for (let entry = 0; entry < 150; entry++) {
      const operations = Array.from({ length: prng.between(0, 20) }, () => drawOperation(prng));
      const expected = released.apply(operations, 4);
      for (const node of [steady, restless])
        expect(node.apply(operations, entry < 10 ? 4 : 5)).toEqual(expected);
      expect(restless.table.totals()).toEqual(steady.table.totals());
      if (prng.chance(0.1)) restless.restart();
      if (prng.chance(0.5)) prng.pick([steady, restless]).stepFlush();
      const query = [
        prng.pick(["a", "b"]),
        prng.pick([undefined, prng.between(0, 2 * entry)]),
        20,
        prng.chance(0.5),
      ] as const;
      expect(restless.page(...query)).toEqual(released.page(...query));
    }
    restless.apply(["a", "b", "c"].map((key) => remove(key)));
    for (let entry = 0; entry < 100; entry++) restless.apply([]);
    restless.restart();
    expect(TABLES.filter((table) => restless.disk.hasRows(table))).toEqual([]);
  },
);

it("with 4,200 stored usage events, a restart reads only the 104 newest, and listing a page or adding 1,000 events takes under 100 reads", () => {
  const node = new Node();
  node.apply(ids(4_200).map((id) => event("a", id)));
  const range = vi.spyOn(node.disk, "range");
  node.restart();
  expect(range.mock.results.flatMap(({ value }) => value)).toHaveLength(4_200 - 4_096);
  const get = vi.spyOn(node.disk, "get");
  for (const after of [0, 15, 16, 255, 256, 1_000, 4_095, 4_096, 4_198]) {
    get.mockClear();
    expect(node.page("a", after, 2).events.map(({ id }) => id)).toEqual([`e${after}`, `e${after + 1}`]);
    expect(get.mock.calls.length).toBeLessThan(60);
  }
  get.mockClear();
  node.apply([event("a", "e77"), ...ids(1_000).map((id) => event("a", `new ${id}`))]);
  expect(node.table.read("a")?.value).toBe(5_200n);
  expect(get.mock.calls.length).toBeLessThan(100);
});

/** Returns the numbers of the parts of runs that these events read. */
function listRunReads(node: Node, names: readonly string[]) {
  const get = vi.spyOn(node.disk, "get");
  node.apply(names.map((id) => event("a", id)));
  const reads = get.mock.calls.filter(([table]) => table === RUNS).map(([, key]) => Number(key));
  get.mockRestore();
  return reads;
}

it("checking 1,000 new event IDs takes under 100 disk reads if spare memory holds the full Bloom filters, and over 3,000 otherwise", () => {
  const [cramped, spacious] = [new Node(300), new Node(300, 8_192)];
  const [folded, whole] = [cramped, spacious].map((node) => {
    node.apply(ids(4_200).map((id) => event("a", id)));
    node.restart();
    return listRunReads(
      node,
      ids(1_000).map((id) => `new ${id}`),
    );
  });
  expect(folded?.length).toBeGreaterThan(3_000);
  expect(whole?.length).toBeLessThan(100);
  expect(spacious.table.eventLog.bytes).toBeLessThan(cramped.table.eventLog.bytes);
});

it("stops searching older index segments once it has found a duplicate event ID", () => {
  const node = new Node(300);
  node.apply(ids(4_200).map((id) => event("a", id)));
  node.restart();
  expect(listRunReads(node, ["e4199"])).toEqual([]);
  expect(Math.min(...listRunReads(node, ["e4000"]))).toBe(2_048);
  expect(node.table.read("a")?.value).toBe(4_200n);
});

it("after two counters with 100 usage events are deleted, each log entry removes only a limited number of those events from disk", () => {
  const node = new Node();
  node.apply(ids(50).flatMap((id) => [event("a", id), event("b", id)]));
  node.apply([remove("a"), remove("b")]);
  node.restart();
  expect([...node.disk.all(EVENT_LOG)].map(({ serial }) => serial)).toEqual([...Array(90).keys()]);
  node.apply(ids(40).map((id) => event("a", id)));
  expect([node.table.read("a")?.value, node.table.totals().eventRows]).toEqual([40n, 10 + 40]);
});

it("counts a new event whose hash collides with other IDs, or with the same ID of another counter", () => {
  const node = new Node();
  node.apply(ids(8).flatMap((id) => [event("a", `a${id}`), event("b", id)]));
  const collisions = vi
    .spyOn(OpenSegment.prototype, "findSerials")
    .mockImplementation(() => [...Array(16).keys()]);
  node.apply([event("a", "next")]);
  node.apply([event("a", "e0")]);
  collisions.mockRestore();
  expect(node.table.read("a")?.value).toBe(10n);
});

it.each([
  ["an event of a full index segment", EVENT_LOG, 20, "e20"],
  ["an event of the open index segment", EVENT_LOG, 35, "e35"],
  ["the head of a counter's event list", CHAINS, "a", "e20"],
  ["a Bloom filter", RUNS, 16, "e20"],
  ["a hash bucket", RUNS, 17, "e20"],
  ["an index segment", SEGMENTS, 16, "e20"],
] as const)(
  "throws instead of counting a resent event twice if %s is missing from disk",
  (_, table, key, id) => {
    const node = new Node();
    node.apply(ids(40).map((one) => event("a", one)));
    node.restart();
    node.disk.writer(table).delete(key);
    expect(() => {
      node.table = new WorkingSet(node.disk, node.table.totals(), { bytesMax: 1e6, seed: 1 });
      node.apply([event("a", id)]);
    }).toThrow(/is damaged/);
  },
);

it("a full segment of the event ID index finds all 10,000 sampled IDs, and its Bloom filter has under 0.4% false positives", () => {
  const start = 2 ** 33;
  const segment = new OpenSegment(start);
  for (let offset = 0; offset < SEGMENT_EVENTS_MAX; offset++) segment.add(start + offset, hash52([offset]));
  const parts = segment.toRun().map(toWords);
  const filter = parts[0] as DataView;
  const folded = foldFilter(filter) as DataView;
  let [found, falsePositives] = [0, 0];
  for (let sample = 0; sample < 10_000; sample++) {
    const offset = SEGMENT_EVENTS_MAX - 1 - 26 * sample;
    const probe = new Probe(hash52([offset]));
    found += Number(
      probe.mayBeIn(folded) && probe.findOffsets(parts[probe.part(start)] as DataView).includes(offset),
    );
    falsePositives += Number(new Probe(hash52([`other ${sample}`])).mayBeIn(filter));
  }
  expect(found).toBe(10_000);
  expect(falsePositives).toBeLessThan(40);
});
