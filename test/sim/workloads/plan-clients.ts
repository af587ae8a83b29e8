/** Clients that use plans, grants, slots and labels. limits-hold.ts compares each result with the naive model. */

import { Prng } from "../../../src/base/index.ts";
import type { Command, Operation, Outcome } from "../../../src/state-machine/index.ts";
import { BudgetDrawer } from "../../state-machine/generators/budget-commands.ts";
import { ClawbackDrawer } from "../../state-machine/generators/clawback-commands.ts";
import { ESTIMATE_POLICIES, EstimateDrawer } from "../../state-machine/generators/estimate-commands.ts";
import { JOB_POLICIES, JobDrawer } from "../../state-machine/generators/job-commands.ts";
import { MeasureDrawer } from "../../state-machine/generators/measure-commands.ts";
import { PlanDrawer } from "../../state-machine/generators/plan-commands.ts";
import { RefusalDrawer } from "../../state-machine/generators/refusal-commands.ts";
import { SafeDefaultDrawer, withFlags } from "../../state-machine/generators/safe-default-commands.ts";
import { SlipDrawer } from "../../state-machine/generators/slip-commands.ts";
import { WebhookDrawer } from "../../state-machine/generators/webhook-commands.ts";
import type { EventQueue } from "../engine/event-queue.ts";
import type { Profile } from "../engine/profile.ts";
import { START_MS } from "../engine/wall-clock.ts";
import type { LimitClients } from "./limit-clients.ts";

const PAUSE_MS_MAX = 15;
const STEP_MS = 300;

interface PlanClientsOptions {
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly profile: Profile;
  readonly limiters: LimitClients;
}

export class PlanClients {
  readonly #options: PlanClientsOptions;
  readonly #drawer: PlanDrawer;
  readonly #clawbacks: ClawbackDrawer | undefined;
  readonly #safeDefaults: SafeDefaultDrawer | undefined;
  readonly #webhooks: WebhookDrawer | undefined;
  readonly #refusals: RefusalDrawer | undefined;
  readonly #slips: SlipDrawer | undefined;
  readonly #measures: MeasureDrawer | undefined;
  readonly #budgets: BudgetDrawer | undefined;
  /** Calls have no labels before the first budget, so that budgets also meet older usage. */
  #hasBudgets = false;
  /** Shows that the cluster has version 12. A run lasts less than a day, so an earlier check would store the only period. */
  #hasRebilled = false;
  readonly #jobs: JobDrawer | undefined;
  readonly #estimates: EstimateDrawer | undefined;
  /** The policies and plans that no response has confirmed yet. */
  readonly #missing: Set<Operation>;
  /** The cluster time of the latest result. */
  #time = START_MS;
  #tickets = 0;
  #isStopped = false;

  constructor(options: PlanClientsOptions) {
    this.#options = options;
    this.#drawer = new PlanDrawer(options.prng, START_MS, STEP_MS);
    this.#clawbacks = options.profile.clawbacks ? new ClawbackDrawer(options.prng) : undefined;
    this.#safeDefaults = options.profile.safeDefaults ? new SafeDefaultDrawer(options.prng) : undefined;
    this.#webhooks = options.profile.lateWebhooks ? new WebhookDrawer(options.prng) : undefined;
    this.#refusals = options.profile.refusals
      ? new RefusalDrawer(new Prng(options.prng.between(1, 1e9)))
      : undefined;
    this.#slips = options.profile.slips ? new SlipDrawer(options.prng) : undefined;
    this.#measures = options.profile.measures ? new MeasureDrawer(options.prng) : undefined;
    this.#budgets = options.profile.budgets
      ? new BudgetDrawer(new Prng(options.prng.between(1, 1e9)), STEP_MS)
      : undefined;
    this.#jobs = options.profile.jobs ? new JobDrawer(options.prng) : undefined;
    this.#estimates = options.profile.estimates
      ? new EstimateDrawer(new Prng(options.prng.between(1, 1e9)))
      : undefined;
    this.#missing = new Set([
      ...this.#drawer.setup(),
      ...(this.#jobs ? JOB_POLICIES : []),
      ...(this.#estimates ? ESTIMATE_POLICIES : []),
    ]);
  }

  start(): void {
    if (this.#options.profile.billers > 0) this.#next();
  }

  stop(): void {
    this.#isStopped = true;
  }

  #next(): void {
    const { queue, prng, limiters } = this.#options;
    if (this.#isStopped) return;
    queue.after(prng.real() * PAUSE_MS_MAX, () => this.#next());
    const operation =
      this.#missing.size > 0 ? prng.pick([...this.#missing]) : this.#drawer.drawInFormat6(this.#time);
    this.#send(
      this.#safeDefaults ? withFlags(prng, operation) : operation,
      this.#hasBudgets ? this.#budgets : undefined,
    );
    for (const clawback of this.#clawbacks?.follow(operation) ?? [])
      limiters.write({ operation: clawback }, () => undefined);
    if (this.#safeDefaults !== undefined && this.#missing.size === 0 && prng.chance(0.3))
      for (const one of this.#safeDefaults.draw(this.#time, true)) this.#send(one);
    if (this.#webhooks !== undefined && this.#missing.size === 0 && prng.chance(0.3))
      for (const one of this.#webhooks.draw(this.#time)) this.#send(one);
    if (this.#missing.size === 0)
      for (const one of this.#slips?.draw(this.#time, this.#hasRebilled) ?? []) this.#send(one);
    if (this.#slips !== undefined && this.#options.profile.namedPeriods && this.#missing.size === 0)
      this.#send(this.#slips.drawNamed(this.#time));
    if (this.#missing.size === 0) for (const one of this.#refusals?.draw() ?? []) this.#send(one);
    if (this.#jobs !== undefined && this.#missing.size === 0) this.#send(this.#jobs.draw(true));
    if (this.#estimates !== undefined && this.#missing.size === 0) this.#send(this.#estimates.draw());
    if (this.#budgets !== undefined && this.#missing.size === 0)
      for (const one of this.#drawBudgeted(this.#budgets)) this.#send(one);
  }

  #drawBudgeted(drawer: BudgetDrawer): Operation[] {
    if (this.#hasBudgets) return [...drawer.draw(this.#time), ...drawer.draw(this.#time)];
    return this.#options.prng.chance(0.1) ? [...drawer.drawUnlabelled(this.#time), ...drawer.setup()] : [];
  }

  #send(drawn: Operation, labeller?: BudgetDrawer): void {
    const { limiters } = this.#options;
    const measured = this.#measures?.adapt(drawn) ?? drawn;
    const operation = labeller?.adapt(measured) ?? measured;
    const done = (outcome?: Outcome): void => {
      if (outcome?.kind !== "done") return;
      this.#missing.delete(drawn);
      this.#drawer.credits.observe(operation, outcome);
      this.#safeDefaults?.observe(outcome);
      this.#slips?.observe(outcome);
      this.#hasBudgets ||= operation.kind === "budget";
      this.#hasRebilled ||= operation.kind === "rebill";
      this.#jobs?.observe(outcome);
      this.#time = outcome.time ?? this.#time;
    };
    if (operation.kind === "limit") limiters.send(operation, done);
    else limiters.write({ operation, ...this.#nextAuthor() }, done);
  }

  #nextAuthor(): Pick<Command, "author"> {
    return this.#options.profile.authors
      ? { author: { by: "ann", reason: `ticket ${++this.#tickets}` } }
      : {};
  }
}
