import { describe, expect, it } from "vitest";
import {
  type Command,
  LIMITS,
  type LimitCommand,
  type Outcome,
} from "../../../../src/state-machine/index.ts";
import { check, putPolicy, START_MS } from "../../../state-machine/generators/limiter-commands.ts";
import { LimitsHold } from "../../checkers/limits-hold.ts";
import type { Execution } from "../../checkers/reference.ts";
import { World } from "../../engine/world.ts";
import { calm } from "../../tool/features.ts";
import { command, history, payload } from "./fakes.ts";

const POLICY: Command = { operation: putPolicy("p", { max: 1n, algorithm: "bucket", windowMs: 1_000 }) };
const CALL: LimitCommand = { operation: check({ policy: "p", subject: "x", cost: 1n }) };
const KEYED: LimitCommand = { ...CALL, idempotency: { kind: "key", key: "k" } };

describe("the checker of rate limits", () => {
  /** Entry 1 creates the policy, entry 2 counts a call, and entry 3 refuses one. */
  const commands = [POLICY, KEYED, CALL];
  const { reference } = history(...commands.map((one) => payload([command(one)], 0, START_MS)));
  const [, ALLOWED, REFUSED] = [...reference.executions()].map(({ outcome }) => outcome) as [
    Outcome,
    Outcome,
    Outcome,
  ];

  function afterLog(nowMs: number = 0, change: (one: Execution) => Execution = (one) => one): LimitsHold {
    let virtualMs = 0;
    const checker = new LimitsHold({
      limits: LIMITS,
      isTimeSteady: true,
      virtualMs: () => virtualMs,
      count: () => undefined,
    });
    for (const one of reference.executions())
      checker.applied({ elapsed: 0, time: START_MS, items: [] }, [change(one)], one);
    virtualMs = nowMs;
    return checker;
  }

  function answer(checker: LimitsHold, request: LimitCommand, outcome: Outcome, index: number): () => void {
    return () => {
      checker.answered(checker.begin(request, false), { kind: "applied", outcome, index, term: 1 }, "read");
      checker.ended();
    };
  }

  it("detects a call that the log allows but the reference model refuses", () => {
    afterLog().ended();
    const checker = afterLog(0, (one) => (one.index === 3 ? { ...one, outcome: ALLOWED } : one));
    expect(() => checker.ended()).toThrow("limits match the model");
  });

  it("detects a call that was refused although the limit still had capacity at the log index that it read", () => {
    answer(afterLog(), CALL, REFUSED, 2)();
    expect(answer(afterLog(), CALL, REFUSED, 1)).toThrow("limits match the model");
  });

  it("detects a refused retry of a call that was already counted", () => {
    expect(answer(afterLog(), KEYED, REFUSED, 2)).toThrow("a counted call is never refused");
  });

  it("detects a call that was allowed by a read, without a log entry that counts it", () => {
    expect(answer(afterLog(), CALL, ALLOWED, 1)).toThrow("an allowed call counts once");
  });

  it("detects a refusal whose retry time was computed from the last log entry's timestamp instead of the current time", () => {
    expect(answer(afterLog(100), CALL, REFUSED, 3)).toThrow("a read of a limit uses the running time");
  });

  it("detects a limit check that read a state older than an acknowledged change", () => {
    const checker = afterLog();
    checker.acknowledge(3);
    expect(answer(checker, CALL, REFUSED, 2)).toThrow("a change applies to later checks");
  });

  it("detects a dry run that writes to the log", () => {
    const checker = afterLog();
    const result = { kind: "applied", outcome: REFUSED, index: 3, term: 1 } as const;
    expect(() => checker.answered(checker.begin(CALL, true), result, "write")).toThrow(
      "a dry run counts nothing",
    );
  });

  it("passes a simulated run in which refused checks, dry runs, retries, policy changes and crashes all occur", () => {
    const sizes = { nodes: 3, clients: 3, thinkMs: 30, faultyMs: 3_000, operators: 0 };
    const profile = {
      ...calm(new World(1, { length: "short" }).profile),
      ...sizes,
      limiters: 3,
      crashEveryMs: 1_000,
    };
    const { coverage } = new World(1, { length: "short", profile }).run();
    const events = [
      "limit checks refused by a read",
      "dry runs of a limit check",
      "limit checks replayed",
      "policies changed",
      "crashes",
    ] as const;
    expect(events.filter((event) => coverage[event] === 0)).toEqual([]);
  });
});

it("only a policy for IP addresses ignores a subject's port, in a simulated run with crashes", () => {
  const sizes = {
    nodes: 3,
    clients: 1,
    thinkMs: 30,
    faultyMs: 2_000,
    operators: 0,
    limiters: 3,
    upgradeMs: 0,
  };
  const profile = {
    ...calm(new World(1, { length: "short" }).profile),
    ...sizes,
    hasPorts: true,
    crashEveryMs: 700,
  };
  expect(() => new World(1, { length: "short", profile }).run()).not.toThrow();
});
