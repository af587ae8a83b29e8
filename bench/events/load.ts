/** The usage events. Each is computed from its sequence number, so redelivery and the totals need no record of them. */

import { setTimeout as sleep } from "node:timers/promises";

export interface LoadPlan {
  readonly subjects: number;
  readonly connections: number;
  /** Events per request. */
  readonly batch: number;
}

export interface UsageEvent {
  readonly subject: string;
  readonly event: string;
  readonly by: number;
}

/** Resolves when the events are durable. Connections are numbered from 0. */
export type Send = (events: readonly UsageEvent[], connection: number) => Promise<void>;

export const POLICY = "tokens";
/** All events have this timestamp, so a run stays in one period. */
export const AT: string = new Date().toISOString();

const HEX = Array.from({ length: 65_536 }, (_, value) => value.toString(16).padStart(4, "0"));

/** The finalizer of MurmurHash3. It is a bijection on 32 bits, so the IDs are unique. */
function mix(value: number): number {
  const first = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return (second ^ (second >>> 16)) >>> 0;
}

function uuid(sequence: number): string {
  const a = mix(sequence + 1);
  const b = mix(a + 1);
  const c = mix(b + 1);
  const d = mix(c + 1);
  const middle = `${HEX[b >>> 16]}-${HEX[0x4000 | (b & 0xfff)]}-${HEX[0x8000 | (c >>> 18)]}`;
  return `${HEX[a >>> 16]}${HEX[a & 0xffff]}-${middle}-${HEX[c & 0xffff]}${HEX[d >>> 16]}${HEX[d & 0xffff]}`;
}

export class EventLoad {
  readonly #plan: LoadPlan;
  readonly #send: Send;
  #sent = 0;

  constructor(plan: LoadPlan, send: Send) {
    this.#plan = plan;
    this.#send = send;
  }

  /** Includes the events in flight. */
  get sent(): number {
    return this.#sent;
  }

  #event(sequence: number): UsageEvent {
    const random = mix(~sequence);
    const subject = `customer-${random % this.#plan.subjects}`;
    return { subject, event: uuid(sequence), by: 1 + (mix(random) % 4_000) };
  }

  /**
   * Sends `count` new events, or fewer if `stop` aborts, and waits for their responses.
   * @param rate the maximum events per second
   */
  async run(count: number, stop?: AbortSignal, rate: number = Number.POSITIVE_INFINITY): Promise<void> {
    let end = this.#sent + count;
    const loops = Array.from({ length: this.#plan.connections }, async (_, connection) => {
      while (this.#sent < end && stop?.aborted !== true) {
        const length = Math.min(this.#plan.batch, end - this.#sent);
        const events = Array.from({ length }, () => this.#event(this.#sent++));
        const nextMs = performance.now() + (length * this.#plan.connections * 1_000) / rate;
        await this.#send(events, connection);
        const pauseMs = nextMs - performance.now();
        if (pauseMs > 0) await sleep(pauseMs);
      }
    });
    await Promise.all(loops).finally(() => {
      end = 0;
    });
  }

  /** Up to `count` events, evenly spaced over those sent so far. */
  sample(count: number): readonly UsageEvent[] {
    const length = Math.min(count, this.#sent);
    return Array.from({ length }, (_, index) => this.#event(Math.floor((index * this.#sent) / length)));
  }

  /** The total of each subject, from the sequence number `first` on. */
  totals(first = 0): Map<string, number> {
    const totals = new Map<string, number>();
    for (let sequence = first; sequence < this.#sent; sequence++) {
      const { subject, by } = this.#event(sequence);
      totals.set(subject, (totals.get(subject) ?? 0) + by);
    }
    return totals;
  }
}
