/** The result of a checker. */

import type { Call } from "../history/reader.ts";

/** `unknown` means that the checker gave up. It counts as a failure. */
type Validity = true | false | "unknown";

export interface Verdict {
  readonly checker: string;
  readonly valid: Validity;
  /** The number of operations checked. It excludes those that the checker does not support. */
  readonly operations: number;
  /** One sentence that says what was shown or what is wrong. */
  readonly detail: string;
  /** The operations that contradict each other: the smallest set that the checker found. */
  readonly offenders: readonly Call[];
  /** The duration of the check. */
  readonly ms: number;
}

/** A contradiction, and the operations that show it. */
export interface Anomaly {
  readonly detail: string;
  readonly offenders: readonly Call[];
  /** The checker gave up without finding a contradiction. */
  readonly gaveUp?: true;
}

export interface Finding {
  readonly operations: number;
  /** Undefined if nothing is wrong. */
  readonly anomaly: Anomaly | undefined;
  /** What the check has shown if nothing is wrong. */
  readonly shown: string;
}

/** Runs a checker and measures its duration. */
export function runChecker(checker: string, check: () => Finding): Verdict {
  const began = performance.now();
  const { operations, anomaly, shown } = check();
  const ms = Math.round(performance.now() - began);
  if (anomaly === undefined) return { checker, valid: true, operations, detail: shown, offenders: [], ms };
  const { detail, offenders, gaveUp } = anomaly;
  return { checker, valid: gaveUp === true ? "unknown" : false, operations, detail, offenders, ms };
}

/** The most severe anomaly: a contradiction comes before a check that gave up. */
export function mostSevere(anomalies: readonly Anomaly[]): Anomaly | undefined {
  return anomalies.find(({ gaveUp }) => gaveUp !== true) ?? anomalies[0];
}
