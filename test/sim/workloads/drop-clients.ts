/**
 * Clients that backfill and redeliver events, and an operator who then sets, raises and applies `keepEvents`. The field lasts
 * longer than a run, so the events are dated minutes back. A closed period stays closed, so each round has its own policy.
 */

import type { Prng } from "../../../src/base/index.ts";
import type { Limit, Operation } from "../../../src/state-machine/index.ts";
import { check, putPolicy } from "../../state-machine/generators/limiter-commands.ts";
import type { EventQueue } from "../engine/event-queue.ts";
import { START_MS } from "../engine/wall-clock.ts";
import type { LimitClients } from "./limit-clients.ts";

const MINUTE_MS = 60_000;
const PAUSE_MS = 30;
const ROUND_STEPS = 40;
/** The operator begins after this many steps of a round. */
const BACKFILL_STEPS = 12;
const SUBJECTS = ["x", "y"];
/** The starts of the periods with events. The second period has ended two minutes ago. */
const STARTS = [4, 3, 0].map((minutes) => START_MS - (START_MS % MINUTE_MS) - minutes * MINUTE_MS);

interface DropClientsOptions {
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly limiters: LimitClients;
  readonly clusterTime: () => number;
}

/** limits-hold.ts compares each result with the naive model. */
export class DropClients {
  readonly #options: DropClientsOptions;
  #sent: Limit[] = [];
  #round = 0;
  #step = 0;
  #isStopped = false;

  constructor(options: DropClientsOptions) {
    this.#options = options;
  }

  start(): void {
    const { queue, prng } = this.#options;
    queue.after(prng.real() * PAUSE_MS, () => {
      if (this.#isStopped) return;
      this.#act();
      this.start();
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  #act(): void {
    const { prng, limiters } = this.#options;
    const policy = `kept-${this.#round}`;
    if (this.#step === 0)
      return limiters.write({ operation: putPolicy(policy, { max: 10n, unit: "minute" }) }, () => {
        this.#step ||= 1;
      });
    if (this.#step > BACKFILL_STEPS && prng.chance(0.4))
      limiters.write({ operation: this.#change(policy) }, () => undefined);
    else limiters.send({ ...check(this.#event(policy)), isUsage: true }, () => undefined);
    if (++this.#step < ROUND_STEPS) return;
    this.#round++;
    this.#step = 0;
    this.#sent = [];
  }

  /** The second period's `keepEvents` has just ended, or ends within the round. */
  #change(policy: string): Operation {
    const { prng, clusterTime } = this.#options;
    if (prng.chance(0.5)) {
      const keepEvents = clusterTime() - (STARTS[1] ?? 0) - MINUTE_MS + prng.pick([-100, 100, 100, 300]);
      return { ...putPolicy(policy, undefined), patch: { lateEvents: 1_000, keepEvents } };
    }
    const names = STARTS.map((start) => new Date(start).toISOString().slice(0, 16).replace(":", ""));
    const periods = SUBJECTS.flatMap((subject) => names.map((name) => ({ subject, name })));
    return { kind: "applyExpiry", policy, periods, dropsEvents: true };
  }

  #event(policy: string): Limit {
    const { prng } = this.#options;
    if (this.#sent.length > 0 && prng.chance(this.#step > BACKFILL_STEPS ? 0.8 : 0.2))
      return prng.pick(this.#sent);
    const event = `e${this.#sent.length}`;
    const limit = { policy, subject: prng.pick(SUBJECTS), cost: 1n, event, at: prng.pick(STARTS) };
    this.#sent.push({ ...limit, ifClosed: "current" });
    return limit;
  }
}
