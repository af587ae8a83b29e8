import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import type { ApiOptions } from "../../../src/api/index.ts";
import type { BundleResult } from "../../../src/node/service/index.ts";
import { nodeId, term } from "../../../src/raft/index.ts";
import { packOutcomes } from "../../../src/state-machine/index.ts";
import { type Family, parseExposition, type Sample } from "../kits/exposition.ts";
import { type Bench, get, INCREMENT, makeBench, post } from "../kits/kit.ts";

let bench: Bench;

beforeEach(() => {
  bench = makeBench();
});

afterEach(() => bench.service.telemetry.close());

async function scrape(of: Bench = bench): Promise<ReadonlyMap<string, Family>> {
  const response = await get(of, "/metrics");
  expect(response.status).toBe(200);
  expect(response.headers.get("content-type")).toBe("text/plain; version=0.0.4; charset=utf-8");
  return parseExposition(await response.text());
}

function samplesOf(families: ReadonlyMap<string, Family>, name: string): readonly Sample[] {
  return families.get(name)?.samples ?? [];
}

function numberOf(
  families: ReadonlyMap<string, Family>,
  name: string,
  labels: Readonly<Record<string, string>> = {},
): number | undefined {
  const wanted = JSON.stringify(labels);
  return samplesOf(families, name).find((sample) => JSON.stringify(sample.labels) === wanted)?.value;
}

function benchWith(options: Partial<ApiOptions>): Bench {
  bench.service.telemetry.close();
  bench = makeBench(options);
  return bench;
}

it("serves the Prometheus text format, with HELP and TYPE for every metric", async () => {
  const families = await scrape();
  for (const { name, help, type } of families.values()) {
    expect(help.length, name).toBeGreaterThan(10);
    expect(type, name).toMatch(/^(?:gauge|counter|histogram|summary)$/);
    if (name.startsWith("raftally_")) expect(name.endsWith("_total"), name).toBe(type === "counter");
  }
  expect(families.size).toBeGreaterThan(50);
});

it("exports leadership, term, and committed and applied proposals under etcd's metric names", async () => {
  bench.service.about = { commit: 12, applied: 11, term: 4 };
  const families = await scrape();
  expect(numberOf(families, "raftally_has_leader")).toBe(1);
  expect(numberOf(families, "raftally_is_leader")).toBe(1);
  expect(numberOf(families, "raftally_is_learner")).toBe(0);
  expect(numberOf(families, "raftally_raft_term")).toBe(4);
  expect(numberOf(families, "raftally_proposals_committed_total")).toBe(12);
  expect(numberOf(families, "raftally_proposals_applied_total")).toBe(11);
  bench.service.about = { leader: undefined, role: "learner" };
  const later = await scrape();
  expect(numberOf(later, "raftally_has_leader")).toBe(0);
  expect(numberOf(later, "raftally_is_leader")).toBe(0);
  expect(numberOf(later, "raftally_is_learner")).toBe(1);
});

it("the leader change counter rises once for each new pair of leader and term, not for a repeated report or a term without a leader", async () => {
  const { telemetry: live } = bench.service;
  const leads = (id: string, inTerm: number): void =>
    live.report({ kind: "leader", leader: nodeId(id), term: term(inTerm) });
  leads("n2", 5);
  leads("n2", 5);
  live.report({ kind: "leader", leader: undefined, term: term(6) });
  leads("n2", 6);
  leads("n1", 7);
  expect(numberOf(await scrape(), "raftally_leader_changes_seen_total")).toBe(3);
});

it("/metrics has each peer's replication lag, round-trip time and reachability, and drops a peer that the node no longer has", async () => {
  const peer = {
    id: nodeId("n2"),
    api: "http://127.0.0.1:4001",
    peer: "127.0.0.1:4101",
    reachable: true,
    roundTripMs: 1.5,
    duplicateAt: undefined,
    match: 90,
    state: "replicate",
  } as const;
  const configuration = {
    voters: [nodeId("n1"), nodeId("n2")],
    outgoing: [],
    learners: [],
    members: [],
    removed: [],
  };
  bench.service.about = { peers: [peer], last: 100, configuration };
  const families = await scrape();
  expect(numberOf(families, "raftally_raft_follower_lag_entries", { peer: "n2" })).toBe(10);
  expect(numberOf(families, "raftally_peer_round_trip_seconds", { peer: "n2" })).toBe(0.0015);
  expect(numberOf(families, "raftally_peer_reachable", { peer: "n2" })).toBe(1);
  expect(numberOf(families, "raftally_voters")).toBe(2);
  expect(numberOf(families, "raftally_voters_reachable")).toBe(2);
  const lost = { ...peer, reachable: false, roundTripMs: undefined, match: undefined };
  bench.service.about = { peers: [lost], last: 100, configuration };
  const later = await scrape();
  expect(samplesOf(later, "raftally_raft_follower_lag_entries")).toEqual([]);
  expect(samplesOf(later, "raftally_peer_round_trip_seconds")).toEqual([]);
  expect(numberOf(later, "raftally_peer_reachable", { peer: "n2" })).toBe(0);
  expect(numberOf(later, "raftally_voters_reachable")).toBe(1);
  expect([numberOf(later, "raftally_sick"), samplesOf(later, "raftally_peer_slow_part")]).toEqual([0, []]);
  const stuck = { ...peer, slowParts: [{ part: "frontEnd", delayMs: 3_000 }] } as const;
  bench.service.about = { peers: [stuck], slowParts: [{ part: "flush", delayMs: 250 }], sick: true };
  const sick = await scrape();
  expect(numberOf(sick, "raftally_sick")).toBe(1);
  expect(["log", "flush"].map((part) => numberOf(sick, "raftally_slow_part", { part }))).toEqual([0, 1]);
  expect(numberOf(sick, "raftally_peer_slow_part", { peer: "n2", part: "frontEnd" })).toBe(1);
  bench.service.about = {};
  expect(samplesOf(await scrape(), "raftally_peer_reachable")).toEqual([]);
});

it("counts writes by outcome: done, refused or unknown", async () => {
  const answered = (commands: number, result: BundleResult): void =>
    bench.service.telemetry.recordResponse({ kind: "write", id: 1, commands, result });
  const done = {
    kind: "done",
    results: [{ key: "a", value: 1n, revision: 1, changed: true }],
    replayed: false,
  } as const;
  const refused = {
    kind: "refused",
    code: "LIMIT_REACHED",
    detail: "",
    position: 0,
    replayed: false,
  } as const;
  const applied = (outcome: typeof done | typeof refused | (typeof done & { replayed: never })): void =>
    answered(1, {
      kind: "applied",
      outcomes: packOutcomes([{ kind: "command", outcome }]),
      index: 1,
      term: 1,
    });
  const failed = (code: "OUTCOME_UNKNOWN" | "OVERLOADED", commands: number): void =>
    answered(commands, { kind: "failed", code, detail: "", retryAfterMs: 1 });
  applied(done);
  applied({ ...done, replayed: true as never });
  applied(refused);
  failed("OUTCOME_UNKNOWN", 3);
  failed("OVERLOADED", 1);
  const first = { key: "a", value: 2n, revision: 2, changed: true };
  const refusal = { code: "COUNTER_OVERFLOW", detail: "" } as const;
  const run = { kind: "run", first, by: 1n, applied: 5, refusal } as const;
  const results = [8n, 9n, 10n, 11n].map((value) => ({ key: "b", value, revision: 8, changed: true }));
  const batch = { kind: "command", outcome: { kind: "done", results, replayed: false } } as const;
  answered(8, { kind: "applied", outcomes: packOutcomes([run, batch]), index: 2, term: 1 });
  const families = await scrape();
  const outcomes = Object.fromEntries(
    samplesOf(families, "raftally_writes_total").map(({ labels, value }) => [labels["outcome"], value]),
  );
  // Of the run of 7 adds 2 would have overflowed.
  expect(outcomes).toEqual({ done: 8, refused: 4, unknown: 3 });
  expect(numberOf(families, "raftally_idempotency_replays_total")).toBe(1);
  expect(numberOf(families, "raftally_changes_acknowledged_total")).toBe(10);
  expect(numberOf(families, "raftally_proposals_failed_total")).toBe(4);
});

it("records the time from losing a leader to learning of the next as an election duration, but not the wait for the first leader", async () => {
  const { telemetry: live } = bench.service;
  const know = (leader: string | undefined): void =>
    live.report({ kind: "leader", leader: leader === undefined ? undefined : nodeId(leader), term: term(3) });
  const name = "raftally_election_duration_seconds";
  const measured = async (what: "sum" | "count"): Promise<number | undefined> =>
    samplesOf(await scrape(), name).find((sample) => sample.name === `${name}_${what}`)?.value;
  know(undefined);
  know("n2");
  expect(await measured("count")).toBe(0);
  know(undefined);
  const sinceMs = performance.now();
  while (performance.now() - sinceMs < 30) {
    // Nobody leads.
  }
  know(undefined);
  know("n3");
  know("n3");
  expect(await measured("count")).toBe(1);
  expect(await measured("sum")).toBeGreaterThanOrEqual(0.03);
});

it("exports the bytes written to the WAL and sent to each peer, and the state's used and free bytes", async () => {
  const { service } = bench;
  service.telemetry.attach({
    reducer: {
      status: () => ({ role: "leader", term: 1, last: 9, committed: 9, durable: 9 }) as never,
      diskSpace: {
        ...{ freeBytes: 1e9, totalBytes: 2e9, reserveBytes: 1e8, level: "ok" },
        ...{ databaseBytes: 4_096, freePageBytes: 8_192, reusableBytes: 9_000 },
      },
    },
    store: {
      recovered: { entries: [] } as never,
      diskBytes: () => Promise.resolve(0),
      logWritten: () => ({ appends: 3, entries: 8, bytes: 640 }),
    },
    transport: {
      sentToPeers: () =>
        new Map([
          [nodeId("n2"), 700],
          [nodeId("n3"), 40],
        ]),
    },
    tickMs: 10,
    totals: { revision: 0 },
    digests: [],
  });
  const families = await scrape();
  expect(numberOf(families, "raftally_wal_writes_total")).toBe(3);
  expect(numberOf(families, "raftally_wal_entries_total")).toBe(8);
  expect(numberOf(families, "raftally_wal_written_bytes_total")).toBe(640);
  expect(numberOf(families, "raftally_peer_sent_bytes_total", { peer: "n2" })).toBe(700);
  expect(numberOf(families, "raftally_peer_sent_bytes_total", { peer: "n3" })).toBe(40);
  expect(numberOf(families, "raftally_state_used_bytes")).toBe(4_096);
  expect(numberOf(families, "raftally_state_free_bytes")).toBe(8_192);
});

it("60 ms of busy work raises the event loop's active-seconds and CPU-seconds metrics by at least 60 ms", async () => {
  const active = async (): Promise<number> =>
    numberOf(await scrape(), "raftally_event_loop_active_seconds_total") ?? -1;
  // The loop's own measure begins with its first turn.
  await new Promise((resolve) => setImmediate(resolve));
  const cpu = async (): Promise<number> =>
    numberOf(await scrape(), "raftally_event_loop_cpu_seconds_total") ?? -1;
  const [before, cpuBefore] = [await active(), await cpu()];
  const { user: from } = process.threadCpuUsage();
  while (process.threadCpuUsage().user - from < 60_000) {
    // Works.
  }
  await new Promise((resolve) => setImmediate(resolve));
  expect((await active()) - before).toBeGreaterThanOrEqual(0.06);
  expect((await cpu()) - cpuBefore).toBeGreaterThanOrEqual(0.06);
});

describe("a latency histogram in /metrics", () => {
  it("for event loop delay gets one sample every 2 ms, starting with the first scrape", async () => {
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval", "performance"] });
    onTestFinished(() => {
      vi.useRealTimers();
    });
    const name = "raftally_event_loop_delay_seconds";
    const count = async (): Promise<number | undefined> =>
      samplesOf(await scrape(), name).find((sample) => sample.name === `${name}_count`)?.value;
    expect(await count()).toBe(0);
    vi.advanceTimersByTime(100);
    expect(await count()).toBe(50);
    vi.advanceTimersByTime(20);
    expect(await count()).toBe(60);
  });

  it("for HTTP requests is labelled by route and status class, never by counter key", async () => {
    await post(bench, INCREMENT);
    await post(bench, "/v1/counters/another/increment");
    await post(bench, INCREMENT, { body: "{" });
    await get(bench, "/v1/counters/nobody");
    await get(bench, "/nothing/here");
    const families = await scrape();
    const counts = samplesOf(families, "raftally_http_request_duration_seconds")
      .filter(({ name }) => name.endsWith("_count"))
      .map(({ labels, value }) => [labels["method"], labels["route"], labels["status"], value]);
    expect(counts).toContainEqual(["POST", "/v1/counters/:key/increment", "2xx", 2]);
    expect(counts).toContainEqual(["POST", "/v1/counters/:key/increment", "4xx", 1]);
    expect(counts).toContainEqual(["GET", "/v1/counters/:key", "4xx", 1]);
    expect(counts).toContainEqual(["any", "none", "4xx", 1]);
    expect(JSON.stringify(counts)).not.toMatch(/another|nobody|nothing/);
  });

  it("for applying log entries counts each duration in the matching buckets and in the sum", async () => {
    const { telemetry: live } = bench.service;
    const applied = { index: 1, outcomes: [], digests: [], totals: { revision: 1 }, background: {} } as never;
    for (const ms of [0.05, 0.3, 3, 9_000]) live.applied(applied, ms);
    const families = await scrape();
    const name = "raftally_apply_duration_seconds";
    const below = (le: string): number | undefined =>
      samplesOf(families, name).find(({ labels }) => labels["le"] === le)?.value;
    expect([below("0.0001"), below("0.0005"), below("0.004"), below("4.096"), below("+Inf")]).toEqual([
      1, 2, 3, 3, 4,
    ]);
    const sum = samplesOf(families, name).find((sample) => sample.name === `${name}_sum`);
    expect(sum?.value).toBeCloseTo(9.003_35, 5);
  });
});

describe("the values of users' counters in /metrics", () => {
  it("are not exported by default", async () => {
    await post(bench, INCREMENT);
    expect((await scrape()).has("raftally_counter")).toBe(false);
  });

  it("are exported if exportCounters is on, and the metric of omitted counters is 0 below the limit of 1,000", async () => {
    const leftOut: number[] = [];
    benchWith({ exportCounters: true, onLeftOut: (counters) => leftOut.push(counters) });
    await post(bench, INCREMENT);
    expect(samplesOf(await scrape(), "raftally_counters_left_out")).toMatchObject([{ value: 0 }]);
    expect(leftOut).toEqual([]);
  });

  it("are exported for only the first 1,000 of 1,101 keys, with exact values, escaped names and a count of the omitted keys", async () => {
    const leftOut: number[] = [];
    benchWith({ exportCounters: true, onLeftOut: (counters) => leftOut.push(counters) });
    const name = 'a"b\\c d{}=, \u{1F600}';
    await post(bench, `/v1/counters/${encodeURIComponent(name)}/increment`, {
      body: '{"by":9007199254740993}',
    });
    for (let at = 0; at < 1_100; at += 100) {
      const operations = Array.from({ length: 100 }, (_, n) => ({
        key: `k${String(at + n).padStart(5, "0")}`,
      }));
      await post(bench, "/v1/batch", { body: JSON.stringify({ operations }) });
    }
    const families = await scrape();
    const samples = samplesOf(families, "raftally_counter");
    expect(samples).toHaveLength(1_000);
    expect(samplesOf(families, "raftally_counters_left_out")).toMatchObject([{ value: 101 }]);
    await scrape();
    expect(leftOut).toEqual([101]);
    expect(samples[0]).toMatchObject({ labels: { key: name }, text: "9007199254740993" });
    expect(samples.at(-1)?.labels["key"]).toBe("k00998");
  });
});
