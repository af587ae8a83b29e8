/** Writes the batches of one process to its disk, one at a time, with the disk's current speed and faults. */

import type { Prng } from "../../../src/base/index.ts";
import type { LogWrite } from "../../../src/raft/index.ts";
import type { EventQueue } from "./event-queue.ts";
import type { Fault } from "./faults.ts";
import type { SimDisk } from "./sim-disk.ts";

/** A temporary fault of a disk. */
export interface Trouble {
  readonly kind: "slow" | "hangs" | "fails" | "full";
  readonly fault: Fault;
  /** Virtual ms. */
  readonly until: number;
}

export interface SimWriterOptions {
  readonly disk: SimDisk;
  readonly queue: EventQueue;
  readonly prng: Prng;
  /** The minimum duration of a flush and the maximum extra, ms. */
  readonly syncMs: number;
  readonly diskMs: number;
  /** Returns the extra duration of the next flush, ms. */
  readonly stall: () => number;
  /** Runs a function in this process after a delay, unless the process has died. */
  readonly later: (delayMs: number, happen: () => void) => void;
  /** Called when a flush is affected by a fault. */
  readonly met: (trouble: Trouble) => void;
  readonly persisted: (seqs: readonly number[]) => void;
  /** Called when the process cannot continue. */
  readonly failed: (trouble: Trouble) => void;
}

/** How much slower a slow disk is. */
const SLOW_FACTOR = 25;

export class SimWriter {
  readonly #options: SimWriterOptions;
  #trouble: Trouble | undefined;

  constructor(options: SimWriterOptions) {
    this.#options = options;
  }

  /** The current fault. */
  get trouble(): Trouble | undefined {
    const trouble = this.#trouble;
    return trouble !== undefined && this.#options.queue.now < trouble.until ? trouble : undefined;
  }

  /** Sets the fault, which ends by itself. */
  suffer(trouble: Trouble | undefined): void {
    this.#trouble = trouble;
  }

  write(write: LogWrite): void {
    this.#options.disk.write(write);
    this.#begin();
  }

  #begin(): void {
    const { disk, prng, syncMs, diskMs, stall, later, met } = this.#options;
    if (!disk.mayBegin) return;
    disk.begin();
    const { trouble } = this;
    // A slow disk does not lengthen stalls. Otherwise one flush could take a minute.
    const usual = syncMs + prng.real() * diskMs * (trouble?.kind === "slow" ? SLOW_FACTOR : 1) + stall();
    if (trouble !== undefined) met(trouble);
    later(this.#duration(usual, trouble), () => this.#end(trouble));
  }

  #duration(usual: number, trouble: Trouble | undefined): number {
    // A hanging disk answers when the fault ends, if the process is still alive.
    if (trouble?.kind === "hangs") return trouble.until - this.#options.queue.now + usual;
    return usual;
  }

  #end(trouble: Trouble | undefined): void {
    const { disk, persisted, failed } = this.#options;
    if ((trouble?.kind === "fails" || trouble?.kind === "full") && this.#trouble === trouble) {
      // A failed flush is never repeated. The process ends, and the next one recovers from the disk.
      if (trouble.kind === "fails") this.suffer(undefined);
      return failed(trouble);
    }
    const seqs = disk.end();
    persisted(seqs);
    this.#begin();
  }
}
