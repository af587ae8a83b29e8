/** Prints whole lines, so that a pipe or a CI log gets the same as a terminal. */

const SILENCE_MAX_MS = 10_000;

export class Progress {
  /** The current work, which is printed after a silence. */
  status = "";
  readonly #beganMs: number = performance.now();
  readonly #timer: NodeJS.Timeout = setInterval(() => this.print(this.status), SILENCE_MAX_MS);

  print(line: string): void {
    const seconds = Math.round((performance.now() - this.#beganMs) / 1_000);
    process.stdout.write(
      `  [${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")}] ${line}\n`,
    );
    this.#timer.refresh();
  }

  /** Prints a new status at once. */
  begin(status: string): void {
    this.status = status;
    this.print(status);
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}
