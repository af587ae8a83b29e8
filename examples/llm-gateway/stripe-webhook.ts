/** Keeps plans and credits in step with Stripe, whose webhooks can arrive late, twice and in any order. */

import type Stripe from "stripe";
import type { RaftallyClient, SubjectPatch } from "../../src/client/index.ts";

export interface WebhookOptions {
  readonly client: RaftallyClient;
  readonly stripe: Stripe;
  readonly secret: string;
  /** Plan names by price ID. The price of another product has null. */
  readonly plans: Readonly<Record<string, string | null>>;
  /** The policy that top-ups add credit to. A top-up has its amount in the metadata `credit`, in this policy's unit. */
  readonly policy: string;
}

/** The subject is Stripe's customer ID. If this throws, respond with an error, so that Stripe retries. */
export async function handleWebhook(options: WebhookOptions, body: Buffer, signature: string): Promise<void> {
  const { client, stripe, secret, plans, policy } = options;
  const { created, data } = stripe.webhooks.constructEvent(body, signature, secret);
  const { object, previous_attributes: before } = data as {
    object: Stripe.Checkout.Session | Stripe.Subscription | Stripe.SubscriptionSchedule;
    previous_attributes?: Partial<Stripe.Subscription>;
  };
  const customer = String(object.customer);
  if (object.object === "checkout.session") {
    // A session that has expired can have the payment status "no_payment_required" too.
    const credit = object.status === "complete" && object.metadata?.["credit"];
    if (credit && object.customer === null) throw new Error(`the session ${object.id} has no customer`);
    // A 100% coupon has the status "no_payment_required".
    if (!credit || object.payment_status === "unpaid") return;
    if ((await readStatus(options, customer)) !== "erased")
      await client.grants.put(policy, customer, object.id, { amount: BigInt(credit), asOf: toDate(created) });
    return;
  }
  if (object.object !== "subscription" && object.object !== "subscription_schedule") return;
  const status = await readStatus(options, customer);
  if (status === "erased") return;
  if (status === "deleted") await client.subjects.update(customer, { plan: null });

  const now = Date.now() / 1_000;
  const { data: all } = await stripe.subscriptions.list({
    customer,
    // Stripe lists the subscriptions of deleted customers under "canceled".
    status: status === "deleted" ? "canceled" : "all",
    limit: 100,
    expand: ["data.schedule"],
  });
  const readPlan = (one?: Partial<Stripe.Subscription>) => findPlan(listPrices(one), plans);
  const newestFirst = all.filter((one) => hasStarted(one) && readPlan(one));
  const unlisted = all.filter((one) => hasStarted(one) && readPlan(one) === undefined);
  // The event dates the change, unless another subscription had replaced the event's by then.
  if (object.object === "subscription" && hasStarted(object)) {
    const running = newestFirst.find((one) => one.created <= created && created < (one.ended_at ?? Infinity));
    const hasLostPlan = readPlan(object) === null && readPlan(before);
    if ((readPlan(object) || hasLostPlan) && (running ?? object).id === object.id)
      await client.subjects.update(customer, await describe(options, object, created));
  }
  // Events of the same second have no order, so the current subscription has the last word.
  const current = newestFirst.find(isLive) ?? newestFirst[0] ?? unlisted.find((one) => !isLive(one));
  if (current !== undefined) await client.subjects.update(customer, await describe(options, current, now));
  const forgotten = unlisted.find(isLive);
  if (forgotten !== undefined) throw new Error(`the prices ${listPrices(forgotten)} have no plan`);
}

/** A customer counts as erased if Stripe has deleted it, and the cluster has no plan, anchor, usage or credit for it. */
async function readStatus({ client, stripe, policy }: WebhookOptions, customer: string) {
  if (!(await stripe.customers.retrieve(customer)).deleted) return "live";
  const { plan, anchor, limits } = await client.subjects.get(customer);
  const quota = limits.find((one) => one.policy === policy);
  return plan || anchor || quota?.used || quota?.grants.length ? "deleted" : "erased";
}

function hasStarted({ status }: Stripe.Subscription): boolean {
  return status !== "incomplete" && status !== "incomplete_expired";
}

function isLive(subscription: Stripe.Subscription): boolean {
  return subscription.ended_at === null;
}

function listPrices(subscription?: Partial<Stripe.Subscription>): string[] {
  return subscription?.items?.data.map(({ price }) => price.id) ?? [];
}

/** Returns the first plan of the prices. Without one, it returns null, or undefined if `plans` lacks a price. */
function findPlan(prices: string[], plans: WebhookOptions["plans"]): string | null | undefined {
  const names = prices.map((price) => plans[price]);
  return names.find(Boolean) ?? (names.includes(undefined) ? undefined : null);
}

function toDate(seconds: number): Date {
  return new Date(Math.round(seconds * 1_000));
}

/** Stripe moves a billing date by adding a trial to the paid subscription. A setup fee does not count as paying. */
async function hasPaid(stripe: Stripe, subscription: Stripe.Subscription, asOf: number): Promise<boolean> {
  const { data } = await stripe.invoices.list({ subscription: subscription.id, status: "paid", limit: 100 });
  return data.some(({ subtotal, created, billing_reason: reason }) => {
    const paidBefore = reason === "subscription_create" ? (subscription.trial_start ?? 0) : asOf;
    return subtotal > 0 && created < paidBefore;
  });
}

/** Returns the plan, the anchor and the scheduled change at `asOf`. Stripe's timestamps are in seconds. */
async function describe(
  { stripe, plans }: WebhookOptions,
  subscription: Stripe.Subscription,
  asOf: number,
): Promise<SubjectPatch> {
  const { status, billing_cycle_anchor: anchor, trial_end: trialEnd, schedule } = subscription;
  const end = subscription.ended_at ?? subscription.cancel_at ?? Infinity;
  const isInTrial = (time: number): boolean => Math.min(time, end) < (trialEnd ?? 0);
  const movesBillingDate = isInTrial(asOf) && (await hasPaid(stripe, subscription, asOf));
  const { phases = [], current_phase: running } = (typeof schedule === "object" && schedule) || {};
  const phase = phases.find(({ start_date }) => start_date === running?.end_date);
  const planAt = (time: number): string | null => {
    if (time >= end || status === "unpaid" || status === "paused") return null;
    const prices =
      phase && time >= phase.start_date
        ? phase.items.map(({ price }) => String(price))
        : listPrices(subscription);
    const plan = findPlan(prices, plans);
    if (plan === undefined) throw new Error(`the prices ${prices} have no plan`);
    return plan && isInTrial(time) && !movesBillingDate ? "trial" : plan;
  };
  const stateAt = (time: number) => {
    if (movesBillingDate && isInTrial(time)) return { plan: planAt(time) };
    // Until the billing anchor, the period counts from the trial's end, or before that from its start.
    const start = [anchor, trialEnd ?? Infinity].find((start) => start <= Math.min(time, end));
    const firstStart = subscription.trial_start ?? subscription.start_date;
    return { plan: planAt(time), anchor: toDate(start ?? firstStart), newPeriod: true };
  };
  const from = Math.min(
    ...[anchor, trialEnd ?? 0, phase?.start_date ?? 0, end].filter((time) => time > asOf && time <= end),
  );
  const next = from === Infinity ? null : { from: toDate(from), ...stateAt(from) };
  return { asOf: toDate(asOf), ...stateAt(asOf), next };
}
