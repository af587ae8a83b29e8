/**
 * I22: after a crash a node finds everything that was synced, with or without the batch in flight. This holds wherever
 * the crash happened, and a second recovery finds the same. The simulation continues with the recovered log, so the
 * other checkers test it too.
 */

import type { LogWrite } from "../../../src/raft/index.ts";
import type { LogImage } from "../log-image.ts";
import { Violation } from "../violation.ts";

/** @param onItsWay the batch in flight, which was not acknowledged. @throws {Violation} */
export function checkFound(found: LogImage, synced: LogImage, onItsWay: readonly LogWrite[]): void {
  if (found.equals(synced)) return;
  const whole = synced.clone();
  for (const write of onItsWay) whole.apply(write);
  if (found.equals(whole)) return;
  fail(`the log was synced up to ${synced.last.index}, and is found up to ${found.last.index}`);
}

/** @throws {Violation} if a second recovery finds another log than the first. */
export function checkFoundAgain(first: LogImage, second: LogImage): void {
  if (!second.equals(first)) fail("a second recovery gives another log");
}

function fail(text: string): never {
  throw new Violation("I22 recovery gives what was synced", text);
}
