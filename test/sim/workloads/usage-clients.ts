/**
 * Clients that reserve, settle, backfill and redeliver events, an operator who changes the rules and starts new periods, and
 * an invoice job. limits-hold.ts compares each result with the naive model.
 */

import type { Prng } from "../../../src/base/index.ts";
import type { ReadResult } from "../../../src/node/service/index.ts";
import type { CheckLimits, Limit, Operation, PeriodUnit } from "../../../src/state-machine/index.ts";
import { check, putOverride, putPolicy } from "../../state-machine/generators/limiter-commands.ts";
import { BILLED, InvoicesHold } from "../checkers/invoices-hold.ts";
import type { Coverage } from "../engine/coverage.ts";
import type { EventQueue } from "../engine/event-queue.ts";
import type { Profile } from "../engine/profile.ts";
import type { Roster } from "../engine/roster.ts";
import { START_MS } from "../engine/wall-clock.ts";
import { runInvoiceJob } from "./invoice-job.ts";
import type { LimitClients } from "./limit-clients.ts";

/** Periods with these anchors end during a run. */
const ANCHORS = [0, 1, 1, 2, 3].map((seconds) => new Date(START_MS + 1_000 * seconds).toISOString());
const SUBJECTS = ["x", "x", "y", "z"];
/** A fixed window that some calls check beside their quota. */
const PACED = "paced";

/* The maximum pauses of a client, of the operator and of the job, and the time after which the job starts again, ms. */
const PAUSE_MS = 40;
const OPERATOR_PAUSE_MS = 300;
const JOB_PAUSE_MS = 300;
const JOB_TIMEOUT_MS = 1_000;

interface UsageClientsOptions {
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly profile: Profile;
  readonly roster: Roster;
  readonly coverage: Coverage;
  readonly limiters: LimitClients;
  /** See `InvoicesHold`. */
  readonly isExempt: (subject: string) => boolean;
}

export class UsageClients {
  readonly checker: InvoicesHold;
  readonly #options: UsageClientsOptions;
  readonly #unit: PeriodUnit;
  /** The events so far, with the timestamps of their results. */
  readonly #events: Limit[] = [];
  readonly #created = new Set<string>();
  /** The cluster time of the latest result. */
  #time = START_MS;
  #lastRestart: Operation | undefined;
  #closedTo = 0;
  #isStopped = false;

  constructor(options: UsageClientsOptions) {
    this.#options = options;
    this.#unit = options.prng.pick(["week", "month", "year"]);
    this.checker = new InvoicesHold((event) => options.coverage.count(event), options.isExempt);
  }

  /** The checkpoint of the invoice job. */
  get closedTo(): number {
    return this.#closedTo;
  }

  start(): void {
    const { billers } = this.#options.profile;
    if (billers === 0) return;
    this.#operate();
    this.#invoice();
    for (let left = billers; left > 0; left--) this.#next();
  }

  stop(): void {
    this.#isStopped = true;
  }

  #later(msMax: number, act: () => void): void {
    const { queue, prng } = this.#options;
    queue.after(prng.real() * msMax, () => {
      if (!this.#isStopped) act();
    });
  }

  #operate(): void {
    const { limiters } = this.#options;
    const operation = this.#change();
    limiters.write({ operation }, () => {
      if (operation.kind === "policy") this.#created.add(operation.name);
    });
    this.#later(this.#created.has(PACED) ? OPERATOR_PAUSE_MS : 2 * PAUSE_MS, () => this.#operate());
  }

  #change(): Operation {
    const { prng } = this.#options;
    const [anchor, lateMs, max] = [
      prng.pick(ANCHORS),
      prng.pick([100, 100, 400, 1_500]),
      prng.pick([15n, 20n, 40n]),
    ];
    const [subject, dice] = [prng.pick(SUBJECTS), prng.real()];
    if (!this.#created.has(BILLED) || dice < 0.25)
      return putPolicy(BILLED, {
        max,
        unit: this.#unit,
        anchor,
        lateMs,
        notifyAt: [20, 50],
      });
    if (!this.#created.has(PACED)) return putPolicy(PACED, { max: 12n, windowMs: 1_500 });
    if (dice < 0.5) return putOverride(BILLED, subject, prng.chance(0.8) ? { anchor } : undefined);
    if (dice < 0.6)
      return { ...putPolicy(BILLED, undefined), patch: prng.pick([{ max }, { lateEvents: lateMs }]) };
    if (dice < 0.67 && this.#lastRestart !== undefined) return this.#lastRestart;
    const patch = { max, anchor: new Date(this.#time).toISOString() };
    this.#lastRestart = { ...putOverride(BILLED, subject), patch, newPeriod: this.#time };
    return this.#lastRestart;
  }

  /** A new event, or an earlier one: redelivered, settled, or with another amount. */
  #event(): Limit {
    const { prng } = this.#options;
    const cost = BigInt(prng.between(-1, 4));
    if (this.#events.length === 0 || prng.chance(0.45)) {
      const at = prng.chance(0.5) ? this.#time + prng.pick([-5_000, -5_000, -1_000, -300, 300]) : undefined;
      const event = {
        policy: BILLED,
        subject: prng.pick(SUBJECTS),
        cost,
        at,
        event: `e${this.#events.length}`,
      };
      this.#events.push(event);
      return event;
    }
    const earlier = prng.pick(prng.chance(0.5) ? this.#events.slice(-5) : this.#events);
    return { ...earlier, ...(prng.chance(0.3) && { cost }), ...(prng.chance(0.4) && { at: undefined }) };
  }

  #operation(): CheckLimits {
    const { prng } = this.#options;
    const [dice, event] = [prng.real(), this.#event()];
    const limits =
      this.#created.has(PACED) && prng.chance(0.6) ? [event, { ...event, policy: PACED }] : [event];
    if (dice < 0.35 && event.cost >= 0n)
      return { ...check(...limits), hold: { afterMs: prng.pick([100, 600, 5_000]) } };
    if (dice < 0.55) return check(...limits);
    const events = [...limits, ...Array.from({ length: prng.between(0, 2) }, () => this.#event())];
    const late = prng.chance(0.5) && ({ ifClosed: "current" } as const);
    return { ...check(...events.map((one) => ({ ...one, ...late }))), isUsage: true };
  }

  #next(): void {
    let operation = this.#operation();
    // Events that are sent at once, each by itself, can join one list.
    if (operation.isUsage && this.#options.prng.chance(0.5)) {
      for (const limit of operation.limits.slice(1))
        this.#options.limiters.send({ ...operation, limits: [limit] }, () => undefined);
      operation = { ...operation, limits: operation.limits.slice(0, 1) };
    }
    this.#options.limiters.send(operation, (outcome) => {
      const at = outcome?.kind === "done" ? outcome.verdicts?.[0]?.event?.at : undefined;
      if (outcome?.kind === "done") this.#time = outcome.time ?? this.#time;
      const position = this.#events.findIndex(({ event }) => event === operation.limits[0]?.event);
      const event = this.#events[position];
      if (at !== undefined && event !== undefined) this.#events[position] = { ...event, at: event.at ?? at };
      this.#later(PAUSE_MS, () => this.#next());
    });
  }

  /** A run that fails or takes too long writes no invoice. */
  #invoice(): void {
    const { prng, roster, queue } = this.#options;
    const node = prng.pick(roster.nodes);
    const { boot } = node;
    const steps = runInvoiceJob(this.#closedTo, prng.between(1, 3));
    let isOver = false;
    const end = (): void => {
      if (!isOver) this.#later(JOB_PAUSE_MS, () => this.#invoice());
      isOver = true;
    };
    const advance = (next: ReturnType<typeof steps.next>): void => {
      if (isOver || this.#isStopped) return;
      if (next.done === true) {
        if (next.value !== undefined) this.checker.invoiced(next.value.closedTo, next.value.invoices);
        this.#closedTo = next.value?.closedTo ?? this.#closedTo;
        return end();
      }
      if (!node.isUp || node.boot !== boot) return end();
      node.request(
        (id) => ({ ...next.value, id }),
        (result) => queue.after(prng.real(), () => advance(steps.next(result as ReadResult))),
      );
    };
    queue.after(JOB_TIMEOUT_MS, end);
    advance(steps.next());
  }
}
