import { describe, expect, it } from "vitest";
import { changesOf, changesTable } from "../../../bench/report/compare.ts";
import { jsonOf, resultIn } from "../../../bench/report/json.ts";
import { reportOf } from "../../../bench/report/table.ts";
import { resultOf, seriesOf } from "./results.ts";

describe("the benchmark's JSON result file", () => {
  it("parses back to the result that was written, including counts above 2^53", () => {
    const huge = 2n ** 62n + 1n;
    const check = { about: "the sum", acknowledged: huge, found: huge, underway: 0 };
    const series = {
      ...seriesOf("a/x", []),
      rounds: [{ outcome: "measured", sample: { figures: { rate: 1 }, check } }],
    } as const;
    const result = resultOf(series);
    expect(resultIn(jsonOf(result))).toEqual(result);
  });

  it("is rejected if it is not JSON or has another format version", () => {
    expect(() => resultIn("no")).toThrow("it is not JSON");
    expect(() => resultIn('{"format":0}')).toThrow("not a result of format 1");
    expect(() => resultIn("null")).toThrow("not a result");
  });
});

describe("the benchmark's report", () => {
  it("shows each figure as a multiple of the baseline commit's figure, and mentions no baseline if none was measured", () => {
    const ours = seriesOf("raftally-main/plain", [300, 400]);
    const report = reportOf(resultOf(ours, seriesOf("baseline-main/plain", [100, 100])));
    expect(report).toContain("| raftally-main/plain | 3.5 × (3 to 4) |");
    expect(reportOf(resultOf(ours))).not.toContain("baseline");
  });

  it("shows rate ratios of the limiter workloads to the baseline commit, and of the application workloads to Redis and PostgreSQL", () => {
    const rates = {
      "limiter/fixed": 70,
      "baseline-limiter/fixed": 10,
      "raftally-app/limit": 50,
      "baseline-app/limit": 10,
      "redis-app/limit": 100,
      "waitaof-app/limit": 40,
      "postgres-app/limit": 25,
    };
    const report = reportOf(resultOf(...Object.entries(rates).map(([name, rate]) => seriesOf(name, [rate]))));
    const ratios = [...report.matchAll(/^\| (\S+) +\| (\S+) × +\| (\S+) × +\|$/gm)];
    expect(ratios.map((match) => match.slice(1))).toEqual([
      ["limiter/fixed", "7", "0.143"],
      ["raftally-app/limit", "5", "0.2"],
      ["raftally-app/limit", "0.5", "2"],
      ["baseline-app/limit", "0.1", "10"],
      ["waitaof-app/limit", "0.4", "2.5"],
      ["postgres-app/limit", "0.25", "4"],
      ["raftally-app/limit", "1.25", "0.8"],
      ["raftally-app/limit", "2", "0.5"],
    ]);
  });

  it("shows how many rounds each workload ran, and how many of them failed", () => {
    const report = reportOf(resultOf(seriesOf("a/x", [100]), seriesOf("b/y", [100, undefined, 90])));
    expect(report).toMatch(/\| a\/x +\| 1 +\|/);
    expect(report).toMatch(/\| b\/y +\| 3, FAILED in 1 \|/);
  });

  it("wraps a long command and a long description to at most 124 columns without losing text", () => {
    const command = `npm run bench -- --only ${"raftally/hot-key,".repeat(30)}etcd`;
    const about = `${"very ".repeat(60)}long`;
    const report = reportOf({ ...resultOf({ ...seriesOf("a/x", [100]), about }), command });
    expect(report.split("\n").filter((line) => line.length > 124)).toEqual([]);
    expect(report.replaceAll("\\\n", "")).toContain(command);
    expect(report.replaceAll("\n  ", " ")).toContain(about);
  });
});

describe("comparing with an earlier run", () => {
  const before = resultOf(seriesOf("a/x", [100, 110, 90]), seriesOf("b/y", [100, 110, 90]));

  it("reports a lower rate as worse if all its rounds are clearly below the earlier rounds, and as unchanged if the rounds overlap", () => {
    const after = resultOf(seriesOf("a/x", [50, 60, 70]), seriesOf("b/y", [80, 120, 60]));
    const rates = changesOf(before, after).filter(({ figure }) => figure === "rate");
    expect(rates.map(({ series, verdict }) => [series, verdict])).toEqual([
      ["a/x", "worse"],
      ["b/y", "alike"],
    ]);
  });

  it("reports a higher rate and a lower latency as better, and lists changed figures first", () => {
    const after = resultOf(
      seriesOf("b/y", [100, 100, 100]),
      seriesOf("a/x", [200, 210, 220]),
      seriesOf("c/z", [1]),
    );
    const changes = changesOf(before, after);
    expect(changes.filter(({ series }) => series === "a/x").map(({ verdict }) => verdict)).toEqual([
      "better",
      "better",
    ]);
    expect(changesTable(changes).split("\n")[2]).toMatch(
      /a\/x .* rate .* 100\/s .* 210\/s .* 2\.1 × .* BETTER/,
    );
  });
});
