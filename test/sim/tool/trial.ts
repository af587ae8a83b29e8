/** Runs a case and returns the result instead of throwing. */

import { InvariantViolation } from "../../../src/base/index.ts";
import { OutOfTime } from "../engine/event-queue.ts";
import type { Happened } from "../engine/faults.ts";
import type { Observer } from "../engine/observer.ts";
import { Violation } from "../engine/violation.ts";
import type { RunResult } from "../engine/world.ts";
import { type Case, worldOf } from "./case.ts";

/** A broken invariant. */
export interface Broken {
  /** The name of the checker, or the message of the assertion. */
  readonly invariant: string;
  readonly message: string;
  readonly atMs: number;
}

export interface Trial {
  readonly broken: Broken | undefined;
  /** The faults that had an effect, in order. */
  readonly faults: readonly Happened[];
  /** Undefined if the run failed or did not finish in time. */
  readonly result: RunResult | undefined;
}

export interface TrialOptions {
  /** Ends the run at this virtual time, ms. */
  readonly untilMs?: number;
  readonly observers?: readonly Partial<Observer>[];
}

export function tryCase(one: Case, options: TrialOptions = {}): Trial {
  const world = worldOf(one, options);
  const ended = (broken: Broken | undefined, result?: RunResult): Trial => ({
    broken,
    faults: world.faults,
    result,
  });
  try {
    return ended(undefined, world.run());
  } catch (error) {
    if (error instanceof OutOfTime) return ended(undefined);
    return ended({ ...describe(error), atMs: world.now });
  }
}

/** Describes an error so that equal bugs have equal descriptions. */
export function describe(error: unknown): Pick<Broken, "invariant" | "message"> {
  if (error instanceof Violation) return { invariant: error.invariant, message: error.message };
  if (error instanceof InvariantViolation) {
    return { invariant: `assertion: ${error.message}`, message: error.stack ?? error.message };
  }
  if (error instanceof Error) {
    return { invariant: `error: ${error.message.split("\n")[0]}`, message: error.stack ?? error.message };
  }
  return { invariant: `error: ${String(error)}`, message: String(error) };
}
