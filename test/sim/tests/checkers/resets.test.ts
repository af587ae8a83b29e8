import { describe, expect, it } from "vitest";
import { crc32c } from "../../../../src/base/index.ts";
import { encodePayload, LIMITS, type Payload } from "../../../../src/state-machine/index.ts";
import { clockResetsHold } from "../../checkers/clock-resets-hold.ts";
import type { Views } from "../../engine/views.ts";
import { START_MS } from "../../engine/wall-clock.ts";
import { effects, fake, history, hook, IDS, INITIAL } from "./fakes.ts";

const AHEAD = START_MS + 86_400_000;
const VIEWS = { of: () => ({ effective: INITIAL.configuration }) } as unknown as Views;

/** Checks the entries of one leader. Each is proposed while the three clocks show `clocks`. */
function check(
  ...steps: readonly (Pick<Payload, "time" | "resetTo"> & { clocks: readonly number[] })[]
): void {
  const { log, entries } = history(
    ...steps.map((head) => {
      const data = encodePayload({ ...head, format: 4, elapsed: 0, items: [] });
      return { kind: "command", data, crc: crc32c(data) } as const;
    }),
  );
  let nowMs = 0;
  const world = { profile: { limits: LIMITS }, views: VIEWS, log, virtualMs: () => nowMs };
  const checker = clockResetsHold({ ...world, coverage: { count: () => undefined } });
  const node = fake(1);
  hook(checker, "started")(node);
  for (const [at, { clocks }] of steps.entries()) {
    nowMs++;
    for (const [position, from] of IDS.entries())
      hook(checker, "clockReported")(node, { kind: "clock", from, clockMs: clocks[position] ?? 0 });
    const write = { seq: at, append: entries.slice(at, at + 1) };
    hook(checker, "acted")(node, effects({ write, trace: [{ kind: "entry", commands: 0, bytes: 0 }] }));
  }
  hook(checker, "ended")([node]);
}

describe("the checker of clock resets, which set the cluster's time back after it ran ahead", () => {
  const wrong = { time: AHEAD, clocks: [AHEAD, AHEAD, START_MS] };
  const corrected = { time: AHEAD, clocks: [AHEAD, START_MS, START_MS] };
  const reset = { ...corrected, resetTo: START_MS };

  it("detects a later log entry that jumps to the future time again, unless a majority of the node clocks shows that time", () => {
    check(wrong, reset, wrong);
    expect(() => check(wrong, reset, corrected)).toThrow("undoes a reset");
  });

  it("detects a reset to a time that only a minority of the clocks shows", () => {
    expect(() => check({ ...wrong, resetTo: START_MS })).toThrow("further than a majority");
  });
});
