/**
 * Decides when a sick follower cuts off a connection whose commands time out, so that a load balancer gives the client another node.
 *
 * A cut-off fails all queued commands. So an idle connection is cut off after its first timeout, but a busy one survives the timeouts of
 * one write or two reads. With the default timeouts, that covers a pause of 7 s.
 */

const TIMEOUT_WEIGHTS: Readonly<Record<string, number>> = { READ_TIMEOUT: 2, OUTCOME_UNKNOWN: 3 };
const BUSY_WEIGHT_MAX = 4;
/** A connection is busy if it pipelines, or sends this soon after a timeout. node-redis fails a command that crosses the close. */
const IDLE_MS = 75;

export class SickCutOff {
  /** The weighted count of the timeouts since the latest result at a healthy node. */
  #weight = 0;
  #weightBeforeBatch = 0;
  #idleTimer: NodeJS.Timeout | undefined;
  #isCutOff = false;

  get isCutOff(): boolean {
    return this.#isCutOff;
  }

  recordInput(): void {
    clearTimeout(this.#idleTimer);
  }

  /** @param code - the code of a refusal, or "" after a success. */
  recordResult(code: string, isSickFollower: boolean): void {
    this.#weight = isSickFollower ? this.#weight + (TIMEOUT_WEIGHTS[code] ?? 0) : 0;
  }

  beginBatch(): void {
    this.#weightBeforeBatch = this.#weight;
  }

  /** Call this once the batch's replies are written. */
  endBatch(isPipelining: boolean, close: () => void): void {
    if (this.#isCutOff) return;
    if (this.#weight > BUSY_WEIGHT_MAX) this.#cutOff(close);
    else if (this.#weight > this.#weightBeforeBatch && !isPipelining)
      this.#idleTimer = setTimeout(() => this.#cutOff(close), IDLE_MS).unref();
  }

  #cutOff(close: () => void): void {
    this.#isCutOff = true;
    close();
  }
}
