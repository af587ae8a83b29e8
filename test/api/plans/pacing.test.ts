/** When a change of plans or subjects starts, in virtual time. */

import { afterEach, beforeEach, expect, it, vi } from "vitest";
import type { RouteServices } from "../../../src/api/route.ts";
import { paceChange } from "../../../src/api/routes/plans/pacing.ts";
import { advanceFakeTime } from "../../support/fake-time.ts";

const HEAVY = { policies: 1, events: 20_000 };
/** Four of these fill a turn. */
const LIGHT = { policies: 64, events: 0 };

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/**
 * Sends ten changes. Each adds its start time to `startsMs`, and runs until its function in `finish` is called. The state machine is
 * busy until `task` is filled with 0.
 */
function send(change: typeof HEAVY) {
  const [task, beganMs] = [Int32Array.of(1, 0), Date.now()];
  const node = { service: { cluster: { view: { load: { task } } } } } as unknown as RouteServices;
  const [startsMs, finish] = [[] as number[], [] as (() => void)[]];
  const write = () =>
    new Promise<void>((resolve) => {
      startsMs.push(Date.now() - beganMs);
      finish.push(resolve);
    });
  for (let at = 0; at < 10; at++) void paceChange(node, change, write);
  return { startsMs, finish, task };
}

it("runs heavy changes one at a time, even if each takes 900 ms", async () => {
  const { startsMs, finish } = send(HEAVY);
  for (let at = 0; at < 3; at++) {
    await advanceFakeTime(900);
    finish[at]?.();
    await advanceFakeTime(0);
  }
  expect(startsMs).toEqual([0, 900, 1_800, 2_700]);
});

it("starts the next heavy change after a second if the running one never completes", async () => {
  const { startsMs } = send(HEAVY);
  await advanceFakeTime(2_000);
  expect(startsMs).toEqual([0, 1_000, 2_000]);
});

it("starts a heavy change every 100 ms while the running ones wait for distant nodes", async () => {
  const { startsMs, task } = send(HEAVY);
  task.fill(0);
  await advanceFakeTime(300);
  expect(startsMs).toEqual([0, 100, 200, 300]);
});

it("starts the next heavy change as soon as the state machine is idle, once 100 ms have passed", async () => {
  const { startsMs, task } = send(HEAVY);
  await advanceFakeTime(148);
  task.fill(0);
  await advanceFakeTime(150);
  expect(startsMs).toEqual([0, 150, 250]);
});

it("starts only one heavy change if the state machine becomes idle as the running one completes", async () => {
  const { startsMs, finish, task } = send(HEAVY);
  await advanceFakeTime(148);
  task.fill(0);
  finish[0]?.();
  await advanceFakeTime(100);
  expect(startsMs).toEqual([0, 148, 248]);
});

it("starts the next light changes after 100 ms if the running ones never complete", async () => {
  const { startsMs } = send(LIGHT);
  await advanceFakeTime(200);
  expect(startsMs).toEqual([0, 0, 0, 0, 100, 100, 100, 100, 200, 200]);
});
