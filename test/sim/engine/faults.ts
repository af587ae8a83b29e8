/**
 * Each fault has an id, made of its kind and a number, and a random stream of its own, also for its consequences. So a
 * run can be repeated without some of its faults, and the others still happen at the same time and in the same way.
 */

import { hash52, Prng } from "../../../src/base/index.ts";

/** Faults that can be left out one by one. Trouble of single messages and flushes belongs to the profile. */
export type FaultKind =
  | "away"
  | "change"
  | "churn"
  | "clock"
  | "clog"
  | "crash"
  | "death"
  | "disconnect"
  | "disk"
  | "freeze"
  | "handover"
  | "install"
  | "interrupt"
  | "partition"
  | "pause"
  | "recovery"
  | "reset"
  | "rot"
  | "stop"
  | "transfer"
  | "wipe";

/** `crash 3` is the third crash that was due. */
export type FaultId = `${FaultKind} ${number}`;

export interface Fault {
  readonly id: FaultId;
  /** For this fault and its consequences. */
  readonly prng: Prng;
  /** Reports an effect. A fault without any has not happened. */
  readonly note: (what: string) => void;
}

/** A fault with an effect. */
export interface Happened {
  readonly id: FaultId;
  readonly atMs: number;
  /** Its first effect. */
  readonly what: string;
}

export interface FaultsOptions {
  readonly seed: number;
  /** Only these happen; undefined for all. */
  readonly only: ReadonlySet<FaultId> | undefined;
  readonly now: () => number;
  readonly note: (text: string) => void;
}

export class Faults {
  readonly #options: FaultsOptions;
  readonly #due: Map<FaultKind, number> = new Map();
  readonly #happened: Map<FaultId, Happened> = new Map();

  constructor(options: FaultsOptions) {
    this.#options = options;
  }

  /** All faults with an effect, in order. */
  get happened(): readonly Happened[] {
    return [...this.#happened.values()];
  }

  /** The random stream for the times at which faults of a kind are due. */
  stream(kind: FaultKind): Prng {
    return new Prng(hash52([this.#options.seed, "fault", kind]));
  }

  /** Returns the fault that is due now, or undefined if it is left out. */
  due(kind: FaultKind): Fault | undefined {
    const { seed, only, now, note } = this.#options;
    const number = (this.#due.get(kind) ?? 0) + 1;
    this.#due.set(kind, number);
    const id: FaultId = `${kind} ${number}`;
    if (only !== undefined && !only.has(id)) return undefined;
    return {
      id,
      prng: new Prng(hash52([seed, "fault", kind, number])),
      note: (what) => {
        if (!this.#happened.has(id)) this.#happened.set(id, { id, atMs: now(), what });
        note(`[${id}] ${what}`);
      },
    };
  }
}
