/** The counter list without a browser: its URL, its reads against the real API, and the measuring of busy keys. */

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { createApi } from "../../src/api/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { RateMeter, VALUES_MAX } from "../../src/dashboard/counters/busiest-meter.ts";
import {
  type Busiest,
  ChangeFeed,
  TURN_EVENTS_MAX,
  TURN_MS,
} from "../../src/dashboard/counters/list-feed.ts";
import {
  KeyPager,
  MERGED_COUNTERS_HARD_MAX,
  MERGED_COUNTERS_MAX,
} from "../../src/dashboard/counters/list-pager.ts";
import {
  findScope,
  listAddress,
  parseListQuery,
  prefixSearch,
} from "../../src/dashboard/counters/list-query.ts";
import { type Listing, readRanking, readTree, type Source } from "../../src/dashboard/counters/list-reads.ts";
import type { WatchListener } from "../../src/dashboard/live/watcher.ts";
import { MemoryService } from "../api/kits/memory-service.ts";

async function sourceWith(
  counters: readonly (readonly [string, number | bigint])[],
): Promise<Source & { readonly client: RaftallyClient }> {
  const api = createApi(new MemoryService(), { onFatal: () => undefined });
  const client = new RaftallyClient({
    urls: ["http://127.0.0.1:4000"],
    fetch: async (input, init) => api.request(String(input), init),
    discoverMs: 0,
  });
  for (let at = 0; at < counters.length; at += 1_000) {
    await client.batch(counters.slice(at, at + 1_000).map(([key, value]) => ({ op: "set", key, value })));
  }
  return { client, signal: new AbortController().signal };
}

function numbered(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${prefix}${String(at).padStart(4, "0")}`);
}

const keysOf = ({ rows }: Listing): string[] => rows.map(({ key }) => key);

describe("the search of the dashboard's counter list", () => {
  it("keeps its text, order, page and expanded groups when it is written to a URL and parsed again", () => {
    const query = { search: "a+b &c/%[x]*", order: "tree", page: 3, open: ["a:", "a:#:"] } as const;
    expect(parseListQuery(new URL(listAddress(query), "http://localhost").searchParams)).toEqual(query);
  });

  it("replaces invalid parameters with their defaults", () => {
    expect(listAddress(parseListQuery(new URLSearchParams("page=-1&order=size")))).toBe("/counters");
  });

  it.for([
    ["all keys, lists just the searched prefix", "items:", [""], ["items:"], undefined],
    [
      "overlapping prefixes, lists each prefix once if the search is empty",
      "",
      ["b:", "a:x", "a:", "b:"],
      ["a:", "b:"],
      undefined,
    ],
    [
      "two prefixes, lists just the searched prefix if it lies inside one of them",
      "a:x",
      ["a:", "b:"],
      ["a:x"],
      undefined,
    ],
    ["two prefixes, lists nothing for a search outside both", "c", ["a:", "b:"], [], undefined],
    ["two prefixes, applies a glob that starts with * to both", "*:1", ["a:", "b:"], ["a:", "b:"], "*:1"],
    [
      "two prefixes, applies a glob only to the prefix that the glob starts with",
      "b:?x",
      ["a:", "b:"],
      ["b:"],
      "b:?x",
    ],
    [
      "all keys, matches escaped brackets in a glob literally, as part of the prefix",
      prefixSearch("a[0]:"),
      [""],
      ["a[0]:"],
      "a\\[0\\]:*",
    ],
  ] as const)("for a token that may read %s", ([, search, readable, prefixes, match]) => {
    expect(findScope(search, readable)).toEqual({ prefixes, match });
  });
});

describe("paging through the counter list", () => {
  const scope = findScope("", ["a:", "b:", "c:", "d:", "e:"]);
  const readable = [...numbered("a:", 50), ...numbered("c:", 1_020), ...numbered("d:", 30)];
  const valueAt = (at: number): bigint => 2n ** 62n + BigInt((at * 37) % readable.length);
  const fill = () => sourceWith([...readable.map((key, at) => [key, valueAt(at)] as const), ["cc", 1]]);

  it("shows each readable key once, and a direct link to a page gives the same rows", async () => {
    const source = await fill();
    const pager = new KeyPager(scope);
    for (let page = 1; page <= 23; page++) {
      const expected = [readable.slice((page - 1) * 50, page * 50), page < 22];
      for (const listing of [await pager.read(source, page), await new KeyPager(scope).read(source, page)]) {
        expect([keysOf(listing), listing.hasMore], `page ${page}`).toEqual(expected);
      }
    }
  });

  it("repeats no key when earlier keys are created while the user pages", async () => {
    const source = await fill();
    const pager = new KeyPager(scope);
    const second = keysOf(await pager.read(source, 2));
    await source.client.increment("a:", 1);
    expect(keysOf(await pager.read(source, 3))).toEqual(readable.slice(100, 150));
    expect(keysOf(await pager.read(source, 2))).toEqual(second);
  });

  it("sorts the counters of several prefixes into one order by value, ascending or descending, without rounding 64-bit values", async () => {
    const source = await fill();
    const ascending = readable.map((_, at) => 2n ** 62n + BigInt(at));
    for (const [order, values] of [
      ["smallest", ascending],
      ["largest", ascending.toReversed()],
    ] as const) {
      const { rows, hasMore } = await readRanking(source, scope, { order, page: 2 });
      expect([rows.map(({ value }) => value), hasMore]).toEqual([values.slice(50, 100), true]);
    }
  });
});

describe("the per-period counters of one key in the counter list", () => {
  const periods = (base: string, count: number, stepMs: number, length: number): string[] =>
    Array.from({ length: count }, (_, at) => {
      const start = new Date(Date.UTC(2026, 0, 1) + at * stepMs).toISOString().replace(":", "");
      return `${base}:${start.slice(0, length)}`;
    });
  const days = (base: string, count: number): string[] => periods(base, count, 86_400_000, 10);
  const minutes = (base: string, count: number): string[] => periods(base, count, 60_000, 15);
  const fill = (keys: readonly string[]) => sourceWith(keys.map((key, value) => [key, value]));
  const names = ({ rows }: Listing): string[] =>
    rows.map(({ key, periods }) => (periods ? `${periods.base} ×${periods.count}` : key));

  /** Serves sorted ASCII keys, because the real API would take seconds to store so many. */
  function listOnly(keys: readonly string[]): Source {
    const list = async ({ cursor = "0", limit = 0 }) => {
      const end = Number(cursor) + limit;
      const counters = keys.slice(Number(cursor), end).map((key) => ({ key, value: 1n, revision: 1 }));
      return { counters, ageMs: 0, cursor: end < keys.length ? String(end) : undefined };
    };
    return { client: { list } as unknown as Source["client"], signal: new AbortController().signal };
  }

  it('collapse into one row with the latest period\'s value, unless the suffix could be an ID (user:2025) or the user searches for "key:"', async () => {
    const others = ["user:2025", "user:2026", "v", "v:2026-01-01:home", "v:2026-W01"];
    const source = await fill([...others, ...days("v", 3)]);
    const listing = await new KeyPager(findScope("", [""])).read(source, 1);
    expect(names(listing)).toEqual(["user:2025", "user:2026", "v", "v ×4", "v:2026-01-01:home"]);
    expect(listing.rows[3]).toMatchObject({ key: "v:2026-01-03", value: 7n });
    const searched = await new KeyPager(findScope("v:", [""])).read(source, 1);
    expect(names(searched)).toEqual([...days("v", 3), ...others.slice(3)].sort());
  });

  it("are never split between pages, and a direct link to a page gives the same rows", async () => {
    // In UTF-16, the emoji would come first.
    const bases = [...numbered("\uff41", 50), ...numbered("😀", 70)];
    const count = (at: number): number => (at === 99 ? 1_200 : 1 + (at % 7));
    const source = await fill(bases.flatMap((base, at) => days(base, count(at))));
    const rows = bases.map((base, at) => `${base} ×${count(at)}`);
    const scope = findScope("", [""]);
    const pager = new KeyPager(scope);
    for (const page of [1, 2, 3, 4]) {
      for (const listing of [await pager.read(source, page), await new KeyPager(scope).read(source, page)]) {
        expect([names(listing), listing.hasMore]).toEqual([rows.slice(page * 50 - 50, page * 50), page < 3]);
      }
    }
  });

  it("are split across pages only if there are more than the hard limit of counters that one row may merge", async () => {
    const [many, tooMany] = [MERGED_COUNTERS_MAX + 1, MERGED_COUNTERS_HARD_MAX + 1];
    const source = listOnly([...minutes("a", many), ...minutes("b", tooMany + 9), "c"]);
    const pager = new KeyPager(findScope("", [""]));
    const pages = [await pager.read(source, 1), await pager.read(source, 2), await pager.read(source, 3)];
    expect(pages.map(names)).toEqual([[`a ×${many}`], [`b ×${tooMany}`], ["b ×9", "c"]]);
    expect(pages.map(({ rows }) => rows[0]?.periods?.isCut)).toEqual([undefined, true, undefined]);
  });
});

describe("the tree of counters", () => {
  it("lists the children of expanded groups only, with sums for each group and in total", async () => {
    const source = await sourceWith([
      ["items", 1],
      ["items:", 2],
      ["items:acme", 4],
      ["items:eu:fr", 8],
      ["x:y:z", 16],
    ]);
    const { rows, totals } = await readTree(source, [""], ["items:", "x:y:"]);
    expect(rows.map(({ kind, key, value, parents }) => [kind, key, value, parents])).toEqual([
      ["counter", "items", 1n, []],
      ["group", "items:", 14n, []],
      ["counter", "items:", 2n, ["items:"]],
      ["counter", "items:acme", 4n, ["items:"]],
      ["group", "items:eu:", 8n, ["items:"]],
      ["group", "x:", 16n, []],
    ]);
    expect(totals).toEqual({ counters: 5, sum: 31n });
  });

  it("ends an expanded group of 1,001 counters with a `more` row, because the node returns only some of them", async () => {
    const source = await sourceWith(numbered("a:", 1_001).map((key) => [key, 1]));
    const { rows } = await readTree(source, [""], ["a:"]);
    expect(rows.at(-1)).toMatchObject({ kind: "more", key: "a:", parents: ["a:"] });
  });
});

describe("the meter that ranks the busiest keys", () => {
  const record = (meter: RateMeter, key: string, ...values: readonly number[]): void => {
    for (const value of values) meter.record({ key, value: BigInt(value), deleted: false });
  };

  it("ranks keys by their increases plus decreases, not by value, and drops keys that left the window", () => {
    const meter = new RateMeter(2, 0);
    record(meter, "large", 1e9, 1e9 + 2);
    record(meter, "gauge", 5, 9, 5);
    record(meter, "once", 1e6);
    const ranking = meter.endTurn(2_000, false).map(({ key, up, down }) => [key, up, down]);
    expect(ranking).toEqual([
      ["gauge", 2, 2],
      ["large", 1, 0],
      ["once", 0, 0],
    ]);
    meter.endTurn(4_000, false);
    record(meter, "once", 1e6 + 4);
    expect(meter.endTurn(6_000, false)).toMatchObject([{ key: "once", up: 1 }]);
  });

  it("counts no decrease when a counter expires, and counts its next value as an increase from 0", () => {
    const meter = new RateMeter(2, 0);
    record(meter, "limit", 100);
    meter.record({ key: "limit", value: 0n, deleted: true });
    meter.record({ key: "gone", value: 0n, deleted: true });
    record(meter, "limit", 3);
    expect(meter.endTurn(1_000, false)).toMatchObject([{ key: "limit", up: 3, down: 0 }]);
  });

  it("reports a rate of 0 for a changed key if its previous value was seen before the measuring window began", () => {
    const meter = new RateMeter(2, 0);
    record(meter, "slow", 0);
    for (const nowMs of [1_000, 2_000, 3_000]) meter.endTurn(nowMs, true);
    record(meter, "slow", 1_000);
    expect(meter.endTurn(4_000, true)).toMatchObject([{ key: "slow", up: 0 }]);
  });

  it("evicts the least recently changed key when its cache of values is full", () => {
    const meter = new RateMeter(1, 0);
    for (const key of ["old", "recent", ...numbered("k", VALUES_MAX - 1), "recent"]) record(meter, key, 0);
    meter.endTurn(1_000, false);
    for (const key of ["old", "recent"]) record(meter, key, 7);
    expect(meter.endTurn(2_000, false)).toMatchObject([
      { key: "recent", up: 7 },
      { key: "old", up: 0 },
    ]);
  });
});

describe("the watch stream that feeds the dashboard's ranking of the busiest keys", () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  function start(search: string, readable: readonly string[]) {
    const watches = new Map<WatchListener, string>();
    const reports: Busiest[] = [];
    const feed = new ChangeFeed(findScope(search, readable), (prefix, listener) => {
      watches.set(listener, prefix);
      listener.event({ kind: "open", revision: 0, index: 0, term: 1, counter: undefined });
      listener.state("live");
      return () => watches.delete(listener);
    });
    const stop = feed.start((busiest) => reports.push(busiest));
    const write = (key: string, value: number): void => {
      const change = { key, value: BigInt(value), revision: 1, from: 1, to: 1, deleted: false };
      for (const [listener, prefix] of watches) {
        if (key.startsWith(prefix)) listener.event({ kind: "change", ...change });
      }
    };
    return { watches, reports, write, stop };
  }

  it("only samples the changes when there are too many, reports the overload, and still measures the rate of a hot key", () => {
    const { watches, reports, write } = start("", [""]);
    for (let turn = 0; turn < 3; turn++) {
      write("hot", turn * 600);
      for (const key of numbered(`cold:${turn}:`, TURN_EVENTS_MAX)) write(key, 1);
      expect(watches.size).toBe(0);
      vi.advanceTimersByTime(TURN_MS);
    }
    expect(reports.at(-1)?.keys[0]).toMatchObject({ key: "hot", up: 300 });
    expect(reports.at(-1)?.isOverloaded).toBe(true);
    vi.advanceTimersByTime(6 * TURN_MS);
    expect(reports.at(-1)).toMatchObject({ state: "live", keys: [], isOverloaded: false });
  });

  it("alternates between the two prefixes that a token may read, and ranks only the keys that match the search", () => {
    const { watches, reports, write, stop } = start("*:x", ["a:", "b:"]);
    for (let turn = 0; turn < 12; turn++) {
      expect([...watches.values()]).toEqual([turn % 2 === 0 ? "a:" : "b:"]);
      for (const [key, step] of [
        ["a:x", 6],
        ["b:x", 24],
        ["b:y", 99],
      ] as const)
        write(key, turn * step);
      vi.advanceTimersByTime(TURN_MS);
    }
    expect(reports.at(-1)?.keys).toMatchObject([
      { key: "b:x", up: 12 },
      { key: "a:x", up: 3 },
    ]);
    stop();
    expect([watches.size, vi.getTimerCount()]).toEqual([0, 0]);
  });

  it("reports itself as disconnected while it waits to reconnect, so that the cluster does not look idle", () => {
    const { watches, reports } = start("", [""]);
    for (const listener of watches.keys()) listener.state("waiting");
    vi.advanceTimersByTime(TURN_MS);
    expect(reports.at(-1)?.state).toBe("disconnected");
  });
});
