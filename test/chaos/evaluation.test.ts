/** The verdict on a chaos run, and its reports. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { type Evaluation, evaluate, measureFailovers, median } from "../../chaos/checkers/evaluation.ts";
import { HistoryRecorder, type ScenarioRun } from "../../chaos/index.ts";
import { FaultLog, type FaultSpan } from "../../chaos/nemesis/fault-log.ts";
import { describeFaults, listFigures } from "../../chaos/report/figures.ts";
import { renderReport } from "../../chaos/report/html.ts";
import { conclude, formatOverview, formatReport } from "../../chaos/report/terminal.ts";
import { SCENARIOS } from "../../chaos/scenarios/all.ts";
import { Samples } from "../../chaos/workload/samples.ts";

let directory = "";
let recorder: HistoryRecorder;
let faults: FaultLog;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "raftally-verdict-"));
  recorder = HistoryRecorder.open(join(directory, "history.jsonl"));
  faults = new FaultLog(recorder);
});

afterEach(() => {
  recorder.close();
  rmSync(directory, { recursive: true, force: true });
});

/** So many increments, all of them done, and a read of what they make. */
function traffic(count: number): void {
  const client = recorder.process();
  for (let at = 1; at <= count; at++) {
    const call = client.invoke({ f: "add", key: "k", by: "1" }, `id-${at}`);
    call.ok({ value: String(at), revision: at, index: at, term: 1 });
  }
  client.invoke({ f: "read", key: "k" }).ok({ value: String(count), revision: count, index: count, term: 1 });
}

interface Changes {
  readonly requiredFaults?: Readonly<Record<string, number>>;
  readonly violations?: readonly string[];
  readonly leaderTerms?: ScenarioRun["leaderTerms"];
  readonly about?: string;
}

/** A run of one second. */
function buildRun({
  requiredFaults = {},
  violations = [],
  leaderTerms = [],
  about = "a test",
}: Changes = {}): ScenarioRun {
  recorder.close();
  return {
    scenario: {
      name: "sample",
      about,
      expectsNoFailures: false,
      requiredFaults,
      setup: () => Promise.reject(new Error("no")),
    },
    seed: 1,
    seconds: 1,
    samples: new Samples(),
    result: {
      ...{
        acknowledged: 0,
        unknown: 0,
        refused: 0,
        reads: 0,
        failedReads: 0,
        repeated: 0,
        scripts: 1,
        inSessions: 0,
        replayedInSessions: 0,
        longestStallMs: 0,
      },
      problems: [],
    },
    faults,
    leaderTerms,
    violations,
    history: recorder.file,
  };
}

function span(kind: string, fromMs: number, toMs: number, hitsLeader: boolean): FaultSpan {
  return { kind, nodes: ["n1"], fromMs, toMs, effective: true, hitsLeader, detail: undefined };
}

describe("the overall result of a chaos run", () => {
  it("is a pass if there were enough requests and faults, and no checker found a violation", () => {
    traffic(100);
    faults.recordInstant("kill", ["n1"], { effective: true });
    const result = evaluate(buildRun({ requiredFaults: { kill: 1 } }));
    expect(result).toMatchObject({ outcome: "kept", operations: 101, info: 0, fail: 0, bounded: 0 });
    expect(result.verdicts.map(({ valid }) => valid)).not.toContain(false);
    expect(formatReport(result).map((line) => line.split(/ {2,}| \(/).slice(0, 2))).toEqual([
      ["faults", "killed a node once"],
      ["acknowledged", "100 writes"],
      ["lost", "0"],
      ["counted twice", "0"],
      ["linearizable", "yes"],
      ["longest outage", "0 ms"],
    ]);
  });

  it("is inconclusive with fewer than 50 successful requests per second", () => {
    traffic(20);
    faults.recordInstant("kill", ["n1"], { effective: true });
    const result = evaluate(buildRun());
    expect(result.outcome).toBe("inconclusive");
    expect(result.inconclusiveReasons).toEqual(["21 requests succeeded per second, but 50 are required"]);
  });

  it("is inconclusive if the workload ran no Lua script", () => {
    traffic(100);
    faults.recordInstant("kill", ["n1"], { effective: true });
    const run = buildRun();
    expect(evaluate({ ...run, result: { ...run.result, scripts: 0 } }).outcome).toBe("inconclusive");
  });

  it("is inconclusive if most requests failed", () => {
    traffic(100);
    faults.recordInstant("kill", ["n1"], { effective: true });
    const client = recorder.process();
    for (let at = 0; at < 150; at++) client.invoke({ f: "read", key: "k" }).fail("READ_TIMEOUT");
    expect(evaluate(buildRun()).inconclusiveReasons).toEqual(["only 101 of 251 requests succeeded"]);
  });

  it("is inconclusive if the faults that the scenario requires were injected but had no effect", () => {
    traffic(100);
    faults.begin("partition", ["n1"]).end({ effective: false });
    faults.recordInstant("kill", ["n1"], { effective: false });
    const result = evaluate(buildRun({ requiredFaults: { partition: 1 } }));
    expect(result.outcome).toBe("inconclusive");
    expect(result.inconclusiveReasons).toEqual([
      "0 faults of kind partition had an effect, but the minimum is 1",
      "no fault had an effect",
    ]);
  });

  it("is inconclusive if bytes passed through a partition, or a fault hit the leader and no new leader was seen", () => {
    traffic(100);
    faults.markInconclusive("7 bytes passed through a cut");
    faults.recordInstant("kill", ["n1"], { effective: true, hitsLeader: true });
    const { inconclusiveReasons } = evaluate(buildRun({ leaderTerms: [{ id: "n1", term: 1, atMs: 0 }] }));
    expect(inconclusiveReasons).toEqual([
      "7 bytes passed through a cut",
      "a fault hit the leader, but no new leader was observed",
    ]);
  });

  it('is "broken" (a violation) if a read misses an acknowledged increment', () => {
    traffic(100);
    const client = recorder.process();
    client.invoke({ f: "read", key: "k" }).ok({ value: "99", revision: 99, index: 101, term: 1 });
    faults.recordInstant("kill", ["n1"], { effective: true });
    const result = evaluate(buildRun());
    expect(result.outcome).toBe("broken");
    expect(formatReport(result)).toContainEqual(expect.stringMatching(/^failed checks +arithmetic: /));
  });

  it('is "broken" instead of "inconclusive" if a node exited unexpectedly in a run without traffic', () => {
    expect(evaluate(buildRun({ violations: ["n2 ended by itself, with exit code 1"] })).outcome).toBe(
      "broken",
    );
  });
});

/** Records sequential requests on one counter: `+5=7` is an add of 5 that returned 7, `+5?` has an unknown outcome, `+5!` failed, and `=7` is a read. */
function record(steps: string): void {
  for (const [at, step] of steps.split(" ").entries()) {
    const [, by, end, value = ""] = /^([+-]\d+)?([=?!])(\d*)$/.exec(step) ?? [];
    const client = recorder.process();
    const call =
      by === undefined
        ? client.invoke({ f: "read", key: "k" })
        : client.invoke({ f: "add", key: "k", by: String(Number(by)) }, `id-${at}`);
    if (end === "=") call.ok({ value, revision: 0, index: 0, term: 0 });
    else if (end === "?") call.info("NO_ANSWER");
    else call.fail("NO_LEADER");
  }
}

function figureValues(result: Evaluation): Record<string, string> {
  return Object.fromEntries(listFigures(result).map(({ name, value }) => [name, value]));
}

describe("the figures in the chaos report", () => {
  it.for([
    ["is correct", "+1=1 +1=2 =2", "0", "0", "yes"],
    ["applies one of two writes with an unknown outcome", "+1=1 +1? +1? =2", "0", "0", "yes"],
    ["loses two counts", "+1=1 +1=2 +1=3 +1=2 =2", "at least 2", "unknown", "no"],
    ["doubles a count", "+1=1 +1=3 =3", "unknown", "at least 1", "no"],
    ["loses one large add", "+2=2 +500=502 =2", "at least 1", "unknown", "no"],
    ["doubles one large add", "+2=2 +500=1002 =1002", "unknown", "at least 1", "no"],
    ["doubles a count beside a write with an unknown outcome", "+1? +1=3 =3", "unknown", "at least 1", "no"],
    ["loses one count and doubles another", "+1=1 +1=1 +1=3 =3", "unknown", "unknown", "no"],
    [
      "loses a count, which a write with an unknown outcome makes up for",
      "+1=1 +1=1 +1? =2",
      "unknown",
      "unknown",
      "no",
    ],
    ["may have applied a failed write", "+1=1 +1! =2", "unknown", "unknown", "no"],
    ["lost an increment or doubled a decrement", "+1=1 +1=2 -1=1 =0", "unknown", "unknown", "no"],
    ["has a stale final read", "+1=1 +1=2 =1 =2", "unknown", "unknown", "no"],
    ["has no final read", "+1=1 +1=2", "unknown", "unknown", "yes"],
  ] as const)(
    "for a history that %s (%s, where +N=V adds and =V reads) show lost: %s, counted twice: %s, linearizable: %s",
    ([, steps, lost, twice, linearizable]) => {
      record(steps);
      const result = evaluate(buildRun());
      expect(figureValues(result)).toMatchObject({ lost, "counted twice": twice, linearizable });
      const page = renderReport([result], [], new Date(0));
      expect(page).toContain(`<span>lost</span><b>${lost}</b>`);
      expect(page).toContain(`<span>counted twice</span><b>${twice}</b>`);
    },
  );

  it('show "acknowledged: 1 write" and "counted twice: at least 1" for a write whose retry was applied a second time', () => {
    const client = recorder.process();
    const position = { revision: 0, index: 0, term: 0 };
    for (const value of ["1", "2"])
      client.invoke({ f: "add", key: "k", by: "1" }, "same").ok({ value, ...position });
    record("=2");
    expect(figureValues(evaluate(buildRun()))).toMatchObject({
      acknowledged: "1 write",
      "counted twice": "at least 1",
    });
  });

  it('show linearizability and lost counts as "unknown" if the linearizability checker gave up its search', () => {
    traffic(3);
    const result = evaluate(buildRun());
    const verdicts = result.verdicts.map((one) =>
      one.checker === "linearizable" ? { ...one, valid: "unknown" as const } : one,
    );
    expect(figureValues({ ...result, verdicts })).toMatchObject({ lost: "unknown", linearizable: "unknown" });
  });

  it('describe kills as "killed the leader" only if every kill hit the leader, and mention faults without an effect', () => {
    const [leader, follower] = [span("kill", 0, 1, true), span("kill", 2, 3, false)];
    expect(describeFaults([leader, leader])).toEqual(["killed the leader 2 times"]);
    expect(describeFaults([leader, { ...follower, effective: false }])).toEqual([
      "killed a node 2 times (1 without a proven effect)",
    ]);
  });
});

describe('the final summary of a chaos run, in which "kept" means passed and "broken" means failed,', () => {
  it.for([
    [["kept", "skipped"], "kept"],
    [["kept", "inconclusive"], "inconclusive"],
    [["inconclusive", "broken", "kept"], "broken"],
    [["skipped"], "inconclusive"],
  ] as const)(
    'given scenarios with the results %j, reports the overall result "%s"',
    ([outcomes, expected]) => {
      const { outcome, line } = conclude(outcomes.map((one) => ({ outcome: one })));
      expect([outcome, line.split(":")[0]]).toEqual([expected, expected.toUpperCase()]);
    },
  );

  it("has a row for each scenario, even a skipped one", () => {
    record("+1=1 =0");
    const lack = { name: "clock-jump", outcome: "skipped", why: "needs libfaketime" } as const;
    expect(formatOverview([evaluate(buildRun())], [lack]).map((line) => line.split(/ {2,}/))).toEqual([
      ["scenario", "verdict", "acknowledged", "lost", "counted twice", "linearizable", "longest outage"],
      ["sample", "BROKEN", "1 write", "at least 1", "unknown", "no", "0 ms"],
      ["clock-jump", "SKIPPED", "needs libfaketime"],
    ]);
  });
});

describe("the failover time in the chaos report", () => {
  const gaps = [
    { fromMs: 990, toMs: 1_600 },
    { fromMs: 3_000, toMs: 3_100 },
    { fromMs: 9_990, toMs: 12_000 },
  ];

  it("is the longest gap in service after a fault that hit the leader", () => {
    expect(measureFailovers([span("kill", 1_000, 1_000, true)], gaps)).toEqual([610]);
  });

  it("is not measured for a fault that missed the leader or overlapped another fault", () => {
    expect(measureFailovers([span("kill", 1_000, 1_000, false)], gaps)).toEqual([]);
    const both = [span("kill", 10_000, 10_000, true), span("partition", 9_000, 11_000, false)];
    expect(measureFailovers(both, gaps)).toEqual([]);
    const apart = [span("kill", 10_000, 10_000, true), span("partition", 5_000, 6_000, false)];
    expect(measureFailovers(apart, gaps)).toEqual([2_010]);
  });

  it("is summarized as the median, which is undefined without any failover", () => {
    expect(median([3, 1, 2])).toBe(2);
    expect(median([])).toBeUndefined();
  });
});

describe("the HTML chaos report", () => {
  it("shows results and skipped scenarios, escapes their texts, and loads no external resources", () => {
    traffic(100);
    faults.recordInstant("kill", ["n1"], { effective: true });
    faults.begin("partition", ["n2"], { detail: "<n2> & the rest" }).end({ effective: true });
    const result = evaluate(
      buildRun({ about: 'it\'s <hostile> & "quoted"', leaderTerms: [{ id: "n3", term: 4, atMs: 0 }] }),
    );
    const lack = { name: "clock-jump", outcome: "skipped", why: "needs libfaketime" } as const;
    const page = renderReport([result], [lack], new Date(0));
    expect(page).toContain("KEPT");
    expect(page).toContain("SKIPPED");
    expect(page).toContain("needs libfaketime");
    expect(page).toContain("n3 leads in term 4");
    expect(page).toContain("&#60;n2&#62; &#38; the rest");
    expect(page).not.toContain("<hostile>");
    expect(page).not.toMatch(/https?:|<script|<link|@import|url\(/);
    for (const { checker } of result.verdicts) expect(page).toContain(checker);
  });
});

describe("the list of scenarios", () => {
  it("includes the standard scenarios, each with a unique name, a one-line description and at least one fault that it must inject", () => {
    const names = SCENARIOS.map(({ name }) => name);
    expect(new Set(names).size).toBe(names.length);
    for (const { name, about, requiredFaults } of SCENARIOS) {
      expect(name).toMatch(/^[a-z-]+$/);
      expect(about).not.toMatch(/\n|\.$/);
      expect(Object.keys(requiredFaults)).not.toEqual([]);
    }
    expect(names).toEqual(
      expect.arrayContaining([
        ...["kill-leader", "pause", "partition", "one-way", "isolate-leader", "rolling-restart", "kill-all"],
        ...["power-loss", "slow-link", "slow-disk", "disk-full", "replace-node", "clock-jump", "mixed"],
      ]),
    );
  });
});
