/** With a million subjects, each lookup and each written row is a random page of state.db. */

import { describe, expect, it, vi } from "vitest";
import { Prng } from "../../../../src/base/index.ts";
import {
  applyPayload,
  CHAINS,
  type CheckLimits,
  decodePayload,
  EMPTY_TOTALS,
  encodePayload,
  LIMITS,
  type Operation,
  type Outcome,
  outcomeOf,
  WorkingSet,
} from "../../../../src/state-machine/index.ts";
import { item, ticketAt } from "../../generators/commands.ts";
import {
  check,
  putPolicy,
  resetSubject,
  START_MS,
  withProposals,
} from "../../generators/limiter-commands.ts";
import { firstVerdict } from "../../kits/limiter-node.ts";
import { MemoryDisk } from "../../kits/memory-disk.ts";

const KEY = "p:a:2026-01";

const call = (subject: string): CheckLimits => check({ policy: "p", subject, cost: 1n });
const usage = (event: string, label: string, cost = 1n): CheckLimits => ({
  ...check({ policy: "p", subject: "a", cost, event, label }),
  isUsage: true,
});

/** Has the monthly quota `p`. Its expiry gives each period a row of limiter state. */
class Node {
  readonly disk = new MemoryDisk();
  table = new WorkingSet(this.disk, EMPTY_TOTALS, { bytesMax: 1e6, seed: 1 });
  format: 5 | 6 = 6;

  constructor() {
    this.apply(putPolicy("p", { max: 100n, unit: "month", keepMs: 1_000 }));
  }

  apply(given: Operation): Outcome {
    const operation = given.kind === "limit" ? withProposals(this.table, given, START_MS, false) : given;
    const entry = encodePayload({
      format: this.format,
      elapsed: 0,
      time: START_MS,
      items: [item(operation)],
    });
    return outcomeOf(applyPayload(this.table, decodePayload(entry), LIMITS), ticketAt(0));
  }

  /** Returns the table of each row written. */
  flush(): string[] {
    const written: string[] = [];
    const open = this.disk.writer.bind(this.disk);
    const spy = vi.spyOn(this.disk, "writer").mockImplementation((table) => ({
      ...open(table),
      put(items, append) {
        written.push(...items.map(() => table.name));
        open(table).put(items, append);
      },
    }));
    this.disk.write(this.table.beginFlush());
    this.table.endFlush();
    spy.mockRestore();
    expect(this.disk.digestOfRows()).toBe(this.table.totals().digest);
    return written;
  }

  restart(bytesMax = 1e6): void {
    this.flush();
    this.table = new WorkingSet(this.disk, this.table.totals(), { bytesMax, seed: 1 });
  }

  /** Returns the table of each lookup. A counter and its expiry take one query in SQLite. */
  lookups(operation: Operation): string[] {
    const spies = [vi.spyOn(this.disk, "get"), vi.spyOn(this.disk, "range")] as const;
    expect(this.apply(operation).kind).toBe("done");
    const tables = [
      ...spies[0].mock.calls.map(([table]) => table),
      ...spies[1].mock.calls.map(([{ table }]) => table),
    ];
    for (const spy of spies) spy.mockRestore();
    return tables
      .map(({ name }) => name)
      .filter((name) => name !== "ends")
      .sort();
  }
}

/** The subject `a` has usage, but none of its rows is cached. */
function restartedNode(): Node {
  const node = new Node();
  for (const operation of [usage("1", "small"), call("b")]) node.apply(operation);
  node.restart();
  node.apply(call("b"));
  return node;
}

describe("a quota check", () => {
  it("for an uncached subject reads only its counter and its billing period from disk, once, and writes only counter rows", () => {
    const node = restartedNode();
    node.flush();
    node.apply(call("b"));
    expect(node.lookups(call("a"))).toEqual(["counters", "periods"]);
    expect(node.lookups(call("a"))).toEqual([]);
    expect(node.flush()).toEqual(["counters", "counters"]);
  });

  it.each([
    ["does not reread the billing period from disk if the cache has room for all subjects", 30_000, false],
    ["rereads the billing period from disk if the cache is too small for all subjects", 3_000, true],
  ])("%s", (_, bytesMax, readsPeriod) => {
    const node = new Node();
    const subjects = Array.from({ length: 250 }, (_, at) => `customer-${at}`);
    for (const subject of subjects) node.apply(call(subject));
    node.restart(bytesMax);
    expect(subjects.map((subject) => firstVerdict(node.apply(call(subject))).used)).toEqual(
      subjects.map(() => 2n),
    );
    node.flush();
    expect(node.lookups(call("customer-0")).includes("periods")).toBe(readsPeriod);
  });

  it("counts only the calls since the subject's usage was reset, before and after the state is written to disk, and after a restart", () => {
    const node = restartedNode();
    node.apply(resetSubject("p", "a"));
    const used = [() => undefined, () => node.flush(), () => node.restart()].map((step) => {
      step();
      return firstVerdict(node.apply(call("a"))).used;
    });
    expect(used).toEqual([1n, 2n, 3n]);
  });
});

describe("a usage event with a label, by which a period's usage is subtotaled", () => {
  it("writes no extra row for the subtotal, and the next labeled event reads nothing from disk", () => {
    const node = restartedNode();
    node.apply(usage("1", "small"));
    node.restart();
    node.apply(call("b"));
    // The previous month may have the ID, and two pages list the neighbours. Only the first event reads the segment.
    expect(node.lookups(usage("2", "large")).join(" ")).toBe(
      "counters counters event_chains event_segments periods periods periods periods",
    );
    expect(node.lookups(usage("3", "small"))).toEqual([]);
    expect(node.flush()).toEqual([
      "counters",
      "counters",
      "event_log",
      "event_log",
      "event_chains",
      "event_segments",
    ]);
  });

  it.each([0, 1, 3, 40, 600])(
    "is included in the subtotals whether it precedes or follows an upgrade of the log format, made after %i of 600 events",
    (upgradeAt) => {
      const [prng, node, expected] = [new Prng(upgradeAt), new Node(), new Map<string, bigint>()];
      for (let at = 0; at < 600; at++) {
        node.format = at < upgradeAt ? 5 : 6;
        const label = `${prng.pick(["", '"] ü\\'])}${prng.between(0, at >> 2)}`;
        const cost = prng.pick([1n, 0n, -7n, 2n ** 53n + 1n]);
        node.apply(usage(`${at}`, label, cost));
        if (expected.has(label) || expected.size < 100)
          expected.set(label, (expected.get(label) ?? 0n) + cost);
        if (prng.chance(0.05)) node.restart();
      }
      expect(expected.size).toBe(100);
      expect(node.table.eventLog.subtotals(KEY, "label")).toEqual(expected);
      expect(node.table.eventLog.subtotals(KEY, "day").size).toBe(1);
      // Release 0.5.0 cannot read a chain that has labels.
      expect(node.table.eventLog.chain(KEY)?.firstLabels).toHaveLength(upgradeAt === 0 ? 8 : 0);
    },
  );

  it.each([
    ["alters a label", "small", "smell"],
    ["alters an amount", '",1]', '",2]'],
    ["makes an amount fractional", '",1]', '",1.5]'],
    ["truncates their JSON", "]]", "]"],
    ["empties their JSON", '[["small",1]]', ""],
  ])("has stored label subtotals whose row hash changes if corruption %s", (_, before, after) => {
    const chain = restartedNode().disk.existing(CHAINS, KEY);
    const text = String(CHAINS.encode(chain)[1]);
    expect(CHAINS.decode([KEY, text])).toEqual(chain);
    const damaged = CHAINS.decode([KEY, text.replace(before, after)]);
    expect(damaged && CHAINS.hash(damaged)).not.toBe(CHAINS.hash(chain));
  });
});
