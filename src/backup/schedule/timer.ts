/** Decides when a schedule makes its next backup. Times are those of the monotonic clock, in ms. */

/** A failed backup is retried after this delay, or after `--every` if that is shorter. */
const RETRY_MS = 60_000;
/** The delay between backups after gaps. It doubles up to `--every`, because each backup loads a node and causes a compaction. */
const GAP_DELAY_MS = 60_000;
/** The name of a backup has whole seconds. */
const SPACING_MS = 1_000;

export class BackupTimer {
  readonly #everyMs: number;
  #dueMs: number;
  /** A backup after a gap may begin at this time. */
  #earliestMs = Number.NEGATIVE_INFINITY;
  /** The number of backups after gaps since the last regular backup that followed none. */
  #gapBackups = 0;

  constructor(everyMs: number, dueMs: number) {
    this.#everyMs = everyMs;
    this.#dueMs = dueMs;
  }

  /** @param hasGap - whether the log that is being copied has no backup to begin from. */
  nextMs(hasGap: boolean): number {
    return hasGap ? Math.min(this.#dueMs, this.#earliestMs) : this.#dueMs;
  }

  failed(beganMs: number): void {
    this.#dueMs = beganMs + Math.min(this.#everyMs, RETRY_MS);
    this.#earliestMs = this.#dueMs;
  }

  saved(beganMs: number, hadGap: boolean): void {
    this.#gapBackups = hadGap ? this.#gapBackups + 1 : 0;
    this.#dueMs = beganMs + this.#everyMs;
    // The first backup of a directory follows a gap too, so the backoff begins with the second.
    this.#earliestMs =
      beganMs + (this.#gapBackups < 2 ? SPACING_MS : GAP_DELAY_MS * 2 ** (this.#gapBackups - 2));
  }
}
