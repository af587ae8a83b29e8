import { beforeEach, describe, expect, it, vi } from "vitest";
import { SickCutOff } from "../../src/redis/sick-cut-off.ts";

const [READ, WRITE, SUCCESS] = ["READ_TIMEOUT", "OUTCOME_UNKNOWN", ""];

let rule: SickCutOff;
let close: () => void;
beforeEach(() => {
  vi.useFakeTimers();
  [rule, close] = [new SickCutOff(), vi.fn()];
  return () => void vi.useRealTimers();
});

/** Runs a command, lets the client stay silent for `idleMs`, and returns whether the connection is cut off. */
function run(code: string, { isPipelining = false, isSick = true, idleMs = 60_000 } = {}): boolean {
  rule.recordInput();
  rule.beginBatch();
  rule.recordResult(code, isSick);
  rule.endBatch(isPipelining, close);
  vi.advanceTimersByTime(idleMs);
  expect(close).toHaveBeenCalledTimes(rule.isCutOff ? 1 : 0);
  return rule.isCutOff;
}

describe("an idle connection", () => {
  it.each([READ, WRITE])("is cut off 75 ms after %s at a sick follower", (code) => {
    expect(run(code, { idleMs: 75 })).toBe(true);
  });

  it("is kept after timeouts at a healthy node, and after other refusals", () => {
    expect([run(WRITE, { isSick: false }), run(WRITE, { isSick: false }), run("OVERLOADED")]).not.toContain(
      true,
    );
  });

  it("is kept if a success has followed the timeout", () => {
    expect([run(WRITE, { idleMs: 0 }), run(SUCCESS)]).toEqual([false, false]);
  });
});

describe.each([
  ["pipelines", { isPipelining: true }],
  ["sends again within 75 ms", { idleMs: 74 }],
])("a connection that %s", (_, busy) => {
  it.each([
    [[WRITE, WRITE]],
    [[WRITE, READ]],
    [[READ, WRITE]],
    [[READ, READ, READ]],
    [[WRITE, SUCCESS, WRITE]],
  ])("is cut off at the last of %j, and closed only once", (codes) => {
    expect(codes.findIndex((code) => run(code, busy))).toBe(codes.length - 1);
    expect(run(WRITE, busy)).toBe(true);
  });

  it("survives a timeout in each of two pauses", () => {
    expect([run(WRITE, busy), run(SUCCESS, { isSick: false }), run(WRITE, busy)]).not.toContain(true);
  });
});
