/** Shows the progress of an import. */

const BAR = 30;
const SHOWN_MS = 100;

/** A progress bar that is redrawn in place on standard error. Prints nothing unless standard error is a terminal. */
export class Progress {
  readonly #rows: number;
  #shownMs = 0;

  constructor(rows: number) {
    this.#rows = rows;
  }

  show(done: number): void {
    const now = performance.now();
    if (process.stderr.isTTY !== true || now - this.#shownMs < SHOWN_MS) return;
    this.#shownMs = now;
    const part = done / this.#rows;
    const bar = "=".repeat(Math.round(part * BAR)).padEnd(BAR);
    process.stderr.write(`\r[${bar}] ${Math.floor(part * 100)} % of ${this.#rows.toLocaleString("en")}`);
  }

  end(): void {
    if (this.#shownMs > 0) clearProgress();
  }
}

export function clearProgress(): void {
  if (process.stderr.isTTY === true) process.stderr.write("\r\u001b[K");
}
