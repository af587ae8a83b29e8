import { type Attempt, type FailureCode, RaftallyError } from "../errors.ts";
import type { UsageResult } from "./types.ts";

/**
 * The events whose results have a `code` were refused, and would be refused again. The other events of the call are recorded.
 * The error has the `code` of the first refused event.
 */
export class NotBilled extends RaftallyError {
  override readonly name: string = "NotBilled";
  /** Describes only the refused events. */
  override readonly outcome = "not-applied";
  /** The result of each event, in order. The results of `settle` also have `policy` and `subject`. */
  readonly results: readonly UsageResult[];

  constructor(results: readonly UsageResult[], attempts: readonly Attempt[] = []) {
    const refused = results.filter(({ code }) => code !== undefined);
    const detail = `${refused.length} of ${results.length} events not billed: ${refused[0]?.detail}`;
    super(refused[0]?.code as FailureCode, detail, attempts);
    this.results = results;
  }
}

/** `usage.list` has yielded every stored row, but other periods that closed in its range may have expired. */
export class PeriodsExpired extends Error {
  override readonly name: string = "PeriodsExpired";
  /** The `closedFrom` with which the next run continues. */
  readonly closedTo: string;

  constructor(detail: string, closedTo: string) {
    super(`${detail} The remaining rows were listed. Continue with closedFrom ${closedTo}.`);
    this.closedTo = closedTo;
  }
}
