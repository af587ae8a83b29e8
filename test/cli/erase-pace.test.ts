import { setImmediate } from "node:timers/promises";
import { expect, it, onTestFinished, vi } from "vitest";
import { Pace } from "../../src/cli/erasure/pace.ts";

/** Finishes all running items in each round, and returns their numbers. */
async function runRounds(items: number, roundMs: (round: number) => number): Promise<number[]> {
  let nowMs = 0;
  const now = vi.spyOn(performance, "now").mockImplementation(() => nowMs);
  onTestFinished(() => now.mockRestore());
  const running: (() => void)[] = [];
  const work = () => new Promise<void>((resolve) => running.push(resolve));
  const done = new Pace().forEach(Array(items).keys(), work);
  const sizes: number[] = [];
  while (running.length > 0) {
    nowMs += roundMs(sizes.length);
    sizes.push(running.length);
    for (const finish of running.splice(0)) finish();
    await setImmediate();
  }
  await done;
  return sizes;
}

it("raftally erase triples its concurrent subjects in each round of responses, up to its maximum", async () => {
  expect(await runRounds(600, () => 500)).toEqual([8, 24, 72, 216, 256, 24]);
});

it("raftally erase halves its concurrent subjects after a slow round", async () => {
  expect(await runRounds(248, (round) => (round === 2 ? 5_001 : 500))).toEqual([8, 24, 72, 36, 108]);
});
