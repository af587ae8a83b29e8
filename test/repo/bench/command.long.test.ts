import { tmpdir } from "node:os";
import { describe, expect, it } from "vitest";
import { type Command, parse } from "../../../bench/command.ts";

function commandOf(...argv: readonly string[]): Command {
  const parsed = parse(argv);
  if (parsed.kind !== "run") throw new Error(parsed.text);
  return parsed.command;
}

function complaint(...argv: readonly string[]): string {
  const parsed = parse(argv);
  return parsed.kind === "wrong" ? parsed.text : `taken as: ${parsed.kind}`;
}

describe("the command line of the benchmark", () => {
  it("defaults to three rounds of all workloads, and saves the results in bench/results", () => {
    const command = commandOf();
    expect(command).toMatchObject({ quick: false, install: false, rounds: 3, seconds: 5, only: [] });
    expect(command.out).toMatch(/bench[/\\]results$/);
    expect(command.directory).toBe(tmpdir());
    expect(command.world).toEqual({ fsyncMs: 0, rttMs: 0 });
  });

  it("runs two short rounds with --quick, and saves results only with --out", () => {
    expect(commandOf("--quick")).toMatchObject({ quick: true, rounds: 2, seconds: 1, out: undefined });
    expect(commandOf("--quick", "--out", "somewhere").out).toMatch(/somewhere$/);
    expect(commandOf("--quick", "--rounds", "5", "--seconds", "0.5")).toMatchObject({
      rounds: 5,
      seconds: 0.5,
    });
  });

  it("collects all names from repeated and comma-separated --only options", () => {
    expect(commandOf("--only", "etcd,raftally/batch", "--only", "redis").only).toEqual([
      "etcd",
      "raftally/batch",
      "redis",
    ]);
  });

  it("parses --fsync-ms and --rtt-ms as the injected disk and network delays, including fractions", () => {
    expect(commandOf("--fsync-ms", "5", "--rtt-ms", "0.5").world).toEqual({ fsyncMs: 5, rttMs: 0.5 });
  });

  it.each([
    [["--rounds", "0"], "--rounds is a whole number from 1 to 100"],
    [["--rounds", "1.5"], "--rounds is a whole number from 1 to 100"],
    [["--seconds", "soon"], "--seconds is a number from 0.1 to 3600"],
    [["--seconds", ""], "--seconds is a number from 0.1 to 3600"],
    [["--fsync-ms=-1"], "--fsync-ms is a number from 0 to 10000"],
  ])("rejects %j and names the valid range", (argv, text) => {
    expect(complaint(...argv)).toBe(text);
  });

  it("rejects unknown options and positional arguments", () => {
    expect(complaint("--fast")).toMatch(/--fast/);
    expect(complaint("etcd")).toMatch(/etcd/);
  });

  it("explains every option in its help", () => {
    const parsed = parse(["--help"]);
    const text = parsed.kind === "help" ? parsed.text : "";
    const options = [
      "quick",
      "install",
      "only",
      "list",
      "rounds",
      "seconds",
      "warmup",
      "out",
      "compare",
      "dir",
    ];
    for (const option of [...options, "main", "baseline", "fsync-ms", "rtt-ms", "sockets"])
      expect(text).toMatch(`\n  --${option} `);
    for (const line of text.split("\n")) expect(line.length).toBeLessThanOrEqual(95);
  });
});
