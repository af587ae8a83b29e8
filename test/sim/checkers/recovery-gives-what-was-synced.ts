/**
 * I22: after a crash a node finds everything that was synced, with or without the batch in flight. This holds wherever
 * the crash happened, and a second recovery finds the same. The simulation continues with the recovered log, so the
 * other checkers test it too.
 */

import { isDeepStrictEqual } from "node:util";
import type { LogWrite } from "../../../src/raft/index.ts";
import type { LogFound } from "../engine/log-bytes.ts";
import type { LogImage } from "../engine/log-image.ts";
import { Violation } from "../engine/violation.ts";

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

/** @throws {Violation} if the latest segments lead to another repair than the whole log. */
export function checkSameRepair(fromLatest: unknown, fromWhole: unknown): void {
  if (!isDeepStrictEqual(fromLatest, fromWhole)) fail("the latest segments lead to another repair");
}

/** @throws {Violation} unless a start that has read the latest segments continues the whole log. */
export function checkResumed({ shape, unloaded = shape.base, entries }: LogFound, whole: LogImage): void {
  const earlier = whole.entries.filter(({ index }) => index <= unloaded.index);
  const change = earlier.findLast((entry) => entry.kind === "configuration");
  const isSame =
    unloaded.chain === whole.chainAt(unloaded.index) &&
    unloaded.configurationIndex === (change?.index ?? whole.base.configurationIndex) &&
    isDeepStrictEqual(unloaded.configuration, (change ?? whole.base).configuration) &&
    isDeepStrictEqual(shape.hardState, whole.hardState) &&
    isDeepStrictEqual(entries, whole.entries.slice(earlier.length));
  if (!isSame) fail(`the latest segments give another log after entry ${unloaded.index}`);
}

function fail(text: string): never {
  throw new Violation("I22 recovery gives what was synced", text);
}
