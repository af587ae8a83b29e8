/** What an operator sees of a backlog and of a stall, in the metrics and in the log. */

import { afterEach, beforeEach, expect, it, vi } from "vitest";
import type { NodeNotice } from "../../../src/node/notices.ts";
import { index, term } from "../../../src/raft/index.ts";
import type { Background, Totals } from "../../../src/state-machine/index.ts";
import { createStateLoad } from "../../../src/store/state/state-load.ts";
import { runTask } from "../../../src/store/state/state-task.ts";
import { get, makeBench } from "../kits/kit.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["performance"] }));
afterEach(() => void vi.useRealTimers());

function setUp() {
  const bench = makeBench();
  const { telemetry } = bench.service;
  const load = createStateLoad();
  const log: NodeNotice[] = [];
  telemetry.logTo((notice) => log.push(notice));
  return {
    load,
    log,
    commit: (at: number) =>
      telemetry.report({ kind: "commit", index: index(at), term: term(1), byLeader: false }),
    apply(at: number, backlog?: Background["backlog"], totals: Partial<Totals> = {}) {
      const background = { nextDue: 0, backlog };
      telemetry.applied(
        { index: index(at), outcomes: [], digests: [], totals: totals as Totals, background },
        1,
      );
    },
    pass(ms: number) {
      for (let passed = 0; passed < ms; passed += 100) {
        vi.advanceTimersByTime(100);
        telemetry.checkForStalledState(load);
      }
    },
    async scrape(prefix: string) {
      const text = await (await get(bench, "/metrics")).text();
      const lines = text.matchAll(new RegExp(`^raftally_${prefix}_(\\S+) (.*)$`, "gm"));
      return Object.fromEntries(Array.from(lines, ([, name, value]) => [name, Number(value)]));
    },
  };
}

it("while expired events or counters await deletion, /metrics reports each backlog's age and table size, and the age returns to 0 afterwards", async () => {
  const { apply, pass, scrape } = setUp();
  expect(await scrape("backlog")).toEqual({ age_seconds: 0 });
  apply(1, { events: 5_000 }, { eventRows: 90 });
  expect(await scrape("backlog")).toMatchObject({ age_seconds: 0.001 });
  pass(2_000);
  apply(2, { events: 7_000, counters: 0 }, { eventRows: 40, ends: 7 });
  pass(1_000);
  expect(await scrape("backlog")).toEqual({
    age_seconds: 3,
    'kind_age_seconds{kind="events"}': 3,
    'kind_age_seconds{kind="counters"}': 1,
    'table_rows{kind="events"}': 40,
    'table_rows{kind="counters"}': 7,
  });
  apply(3, { counters: 0 }, { ends: 2 });
  expect(await scrape("backlog")).toMatchObject({ age_seconds: 1 });
  apply(4);
  expect(await scrape("backlog")).toEqual({ age_seconds: 0 });
});

it("the metric apply_wait_seconds records the time from each advance of the commit index until all of those entries are applied", async () => {
  const { apply, commit, pass, scrape } = setUp();
  commit(2);
  pass(1_000);
  commit(5);
  pass(1_000);
  apply(4);
  expect(await scrape("apply_wait_seconds")).toMatchObject({ count: 1, sum: 2 });
  pass(2_000);
  apply(5);
  expect(await scrape("apply_wait_seconds")).toMatchObject({ count: 2, sum: 5 });
});

it("a state machine that is stuck in a task is logged as stalled with the innermost running task, at most every 10 s", () => {
  const { apply, commit, pass, load, log } = setUp();
  apply(4, { holds: 1, limiter: 1 });
  commit(9);
  runTask(load, "apply", () => {
    runTask(load, "awaitFlush", () => pass(10_000));
    expect(log).toMatchObject([{ level: "warn", event: "stall" }]);
    pass(1_000);
  });
  apply(9);
  pass(20_000);
  expect(log.map(({ detail }) => detail.match(/\d[\d.]*|flush|applying|holds|limiter/g))).toEqual([
    ["0.3", "flush", "5", "9", "holds", "limiter"],
    ["10.3", "applying", "5", "9", "holds", "limiter"],
  ]);
});

it("a 400 ms query on the state machine is logged as a stall, but ten consecutive 200 ms queries are not", () => {
  const { pass, load, log } = setUp();
  for (let query = 0; query < 10; query++) runTask(load, "statement", () => pass(200));
  expect(log).toEqual([]);
  runTask(load, "statement", () => pass(400));
  expect(log).toMatchObject([{ detail: expect.stringContaining("statement") }]);
});
