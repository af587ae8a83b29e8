/** A customer's random decisions at Stripe. Each one also enters its contract, without a look at the webhooks. */

import type { Prng } from "../../../src/base/index.ts";
import { type FakeStripe, type Subscription, toSeconds } from "../../support/fake-stripe.ts";
import { type Calendar, Contract, DAY_MS, type Plan } from "./contract.ts";

type Paid = "basic" | "pro";

export interface World {
  readonly prng: Prng;
  readonly stripe: FakeStripe;
  /** Runs `action` at that time, before the deliveries and calls of the same ms. */
  schedule(time: number, action: () => void): void;
  saw(name: string): void;
}

const TRIALS_MS = [1_000, 20_000, 7 * DAY_MS, 14 * DAY_MS, 30 * DAY_MS, 45 * DAY_MS];

export const thisSecond = (): number => toSeconds(Date.now()) * 1_000;

export class Customer {
  readonly contract: Contract = new Contract();
  /** The calendar that begins when the running trial ends. */
  afterTrial: Calendar | undefined;
  readonly #world: World;
  #subscription: Subscription | undefined;
  #plan: Paid = "basic";
  #nextPlan: Paid | undefined;
  /** The customer decides nothing while a payment or a renewal is in progress. */
  #isWaiting = false;

  constructor(world: World) {
    this.#world = world;
  }

  get isWaiting(): boolean {
    return this.#isWaiting;
  }

  /** @param isPlain - only does what 0.5.0 bills correctly. */
  decide(isPlain: boolean): void {
    if (this.#isWaiting) return;
    const { prng } = this.#world;
    const subscription = this.#subscription;
    if (subscription === undefined)
      return isPlain || prng.chance(0.6) ? this.#signUp(isPlain) : this.#startTrial();
    const change = () => this.#changePlan(subscription);
    if (isPlain) return change();
    const cancel = [() => this.#cancel(subscription), () => this.#toggleCancellation(subscription)];
    const isScheduled = this.afterTrial !== undefined || this.#nextPlan !== undefined;
    if (isScheduled && prng.chance(0.65)) return;
    const others =
      subscription.status === "trialing"
        ? [() => this.#endTrial(subscription)]
        : [change, change, () => this.#scheduleChange(subscription), () => this.#replace(subscription)];
    prng.pick([...cancel, ...others])();
  }

  #enter(plan: Plan, name: string): void {
    this.contract.changes.push({ from: thisSecond(), plan });
    this.#world.saw(name);
  }

  #signUp(isPlain: boolean): void {
    const { prng, stripe, schedule, saw } = this.#world;
    const plan = prng.pick(["basic", "pro"] as const);
    const subscription = stripe.subscribe(`price_${plan}`);
    if (isPlain || prng.chance(0.6)) return this.#pay(subscription, plan);
    if (prng.chance(0.3)) {
      saw("payment abandoned");
      return schedule(Date.now() + 23 * 3_600_000, () =>
        stripe.update(subscription, { status: "incomplete_expired", ended_at: toSeconds(Date.now()) }),
      );
    }
    this.#isWaiting = true;
    schedule(Date.now() + prng.pick([2_000, 300_000, 7_200_000]), () => {
      this.#isWaiting = false;
      saw("payment delayed");
      this.#pay(subscription, plan);
    });
  }

  #pay(subscription: Subscription, plan: Paid): void {
    this.#begin(subscription, plan);
    this.#enter(plan, this.contract.changes.length > 1 ? "return" : "sign-up");
    this.#world.stripe.update(subscription, { status: "active" });
  }

  #startTrial(): void {
    const { prng, stripe } = this.#world;
    const plan = prng.pick(["basic", "pro"] as const);
    this.afterTrial = { anchor: thisSecond() + prng.pick(TRIALS_MS) };
    this.#begin(stripe.subscribe(`price_${plan}`, toSeconds(this.afterTrial.anchor)), plan);
    this.#enter("trial", "trial");
  }

  #begin(subscription: Subscription, plan: Paid): void {
    [this.#subscription, this.#plan, this.#nextPlan] = [subscription, plan, undefined];
    this.contract.calendars.push({ anchor: subscription.start_date * 1_000 });
    this.#awaitRenewal(subscription);
  }

  #periodEnd(): number {
    return this.afterTrial?.anchor ?? this.contract.periodAt(Date.now()).end;
  }

  #awaitRenewal(subscription: Subscription): void {
    const end = this.#periodEnd();
    this.#world.schedule(end, () => {
      const start = this.afterTrial?.anchor ?? this.contract.periodAt(end).start;
      const isDue = start === end && subscription.billing_cycle_anchor === anchor;
      if (this.#subscription === subscription && isDue) this.#renew(subscription);
    });
    const anchor = subscription.billing_cycle_anchor;
  }

  /** The contract changes at the period's end. Stripe's objects and webhooks follow a little later. */
  #renew(subscription: Subscription): void {
    const { prng, stripe, schedule } = this.#world;
    const [end, { afterTrial }] = [toSeconds(Date.now()), this];
    let update = () => stripe.update(subscription, { status: "active" });
    if (afterTrial !== undefined) this.contract.calendars.push(afterTrial);
    this.afterTrial = undefined;
    if (subscription.cancel_at !== null) {
      this.#subscription = undefined;
      this.#enter(null, "cancellation at the period's end");
      update = () => stripe.cancel(subscription, end);
    } else {
      if (this.#nextPlan !== undefined) {
        [this.#plan, this.#nextPlan] = [this.#nextPlan, undefined];
        this.#enter(this.#plan, "change at the period's end");
        update = () => stripe.changePrice(subscription, `price_${this.#plan}`);
      } else if (afterTrial !== undefined) this.#enter(this.#plan, "conversion");
      this.#awaitRenewal(subscription);
    }
    this.#isWaiting = true;
    schedule(Date.now() + prng.pick([0, 3_000, 60_000]), () => {
      this.#isWaiting = false;
      update();
    });
  }

  #endTrial(subscription: Subscription): void {
    const now = toSeconds(Date.now());
    this.afterTrial = undefined;
    this.contract.calendars.push({ anchor: thisSecond() });
    this.#enter(this.#plan, "early conversion");
    const fields = { trial_end: now, billing_cycle_anchor: now, cancel_at: null };
    this.#world.stripe.update(subscription, { status: "active", ...fields });
    this.#awaitRenewal(subscription);
  }

  #changePlan(subscription: Subscription): void {
    [this.#plan, this.#nextPlan] = [this.#plan === "pro" ? "basic" : "pro", undefined];
    this.#enter(this.#plan, this.#plan === "pro" ? "upgrade" : "downgrade");
    this.#world.stripe.changePrice(subscription, `price_${this.#plan}`);
  }

  #scheduleChange(subscription: Subscription): void {
    if (subscription.cancel_at !== null) return;
    this.#nextPlan = this.#plan === "pro" ? "basic" : "pro";
    this.#world.stripe.schedulePrice(subscription, `price_${this.#nextPlan}`, toSeconds(this.#periodEnd()));
  }

  #toggleCancellation(subscription: Subscription): void {
    this.#nextPlan = undefined;
    const end = subscription.cancel_at === null ? toSeconds(this.#periodEnd()) : null;
    this.#world.stripe.update(subscription, { cancel_at: end, schedule: null });
  }

  #cancel(subscription: Subscription): void {
    [this.#subscription, this.afterTrial] = [undefined, undefined];
    this.#enter(null, "cancellation");
    this.#world.stripe.cancel(subscription);
  }

  /** Buys a new subscription, and only then cancels the old one. */
  #replace(old: Subscription): void {
    const { prng, stripe, schedule, saw } = this.#world;
    this.#signUp(true);
    this.#isWaiting = true;
    schedule(Date.now() + prng.pick([0, 2_000, 600_000]), () => {
      this.#isWaiting = false;
      saw("deletion after the successor");
      stripe.cancel(old);
    });
  }
}
