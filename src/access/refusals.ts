/** Counts refusals, for one line in the log each minute. */

export interface RefusalCounts {
  /** With no token, or an unknown one. */
  readonly withoutToken: number;
  /** With a token that has no right to it. */
  readonly notAllowed: number;
}

const REPORT_MS = 60_000;
const NONE: RefusalCounts = { withoutToken: 0, notAllowed: 0 };

export class Refusals {
  readonly #report: (counts: RefusalCounts) => void;
  #counts: RefusalCounts = NONE;
  #timer: NodeJS.Timeout | undefined;

  /** @param report hears of the first refusal at once, and then of those of each minute. */
  constructor(report: (counts: RefusalCounts) => void = () => undefined) {
    this.#report = report;
  }

  count(why: keyof RefusalCounts): void {
    this.#counts = { ...this.#counts, [why]: this.#counts[why] + 1 };
    if (this.#timer === undefined) this.#flush();
  }

  #flush(): void {
    const isQuiet = this.#counts === NONE;
    if (!isQuiet) this.#report(this.#counts);
    this.#counts = NONE;
    this.#timer = isQuiet ? undefined : setTimeout(() => this.#flush(), REPORT_MS).unref();
  }
}
