/** Keeps plans and credits in step with Stripe, whose webhooks can arrive late, twice and in any order. */

import type Stripe from "stripe";
import type { RaftallyClient, SubjectPatch } from "../../src/client/index.ts";

export interface WebhookOptions {
  readonly client: RaftallyClient;
  readonly stripe: Stripe;
  readonly secret: string;
  /** Plan names by price ID. */
  readonly plans: Readonly<Record<string, string>>;
  /** The policy that top-ups add credit to. */
  readonly policy: string;
}

/** The subject is Stripe's customer ID. If this throws, respond with an error, so that Stripe retries. */
export async function handleWebhook(options: WebhookOptions, body: Buffer, signature: string): Promise<void> {
  const { client, stripe, secret, plans, policy } = options;
  const { created, data } = stripe.webhooks.constructEvent(body, signature, secret);
  const { object } = data as {
    object: Stripe.Checkout.Session | Stripe.Subscription | Stripe.SubscriptionSchedule;
  };
  const customer = String(object.customer);
  if (object.object === "checkout.session") {
    const tokens = object.metadata?.["tokens"];
    if (tokens && object.customer === null) throw new Error(`the session ${object.id} has no customer`);
    if (tokens && object.payment_status === "paid" && (await readStatus(options, customer)) !== "erased")
      await client.grants.put(policy, customer, object.id, { amount: BigInt(tokens) });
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
  const newestFirst = all.filter(hasStarted);
  // The event dates the change, unless another subscription had replaced the event's by then.
  if (object.object === "subscription" && hasStarted(object)) {
    const running = newestFirst.find((one) => one.created <= created && created < (one.ended_at ?? Infinity));
    if ((running ?? object).id === object.id)
      await client.subjects.update(customer, describe(object, created, plans));
  }
  // Events of the same second have no order, so the current subscription has the last word.
  const current = newestFirst.find((one) => one.ended_at === null) ?? newestFirst[0];
  if (current !== undefined) await client.subjects.update(customer, describe(current, now, plans));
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

/** Returns the plan, the anchor and the scheduled change at `asOf`. Stripe's timestamps are in seconds. */
function describe(
  subscription: Stripe.Subscription,
  asOf: number,
  plans: WebhookOptions["plans"],
): SubjectPatch {
  const { status, billing_cycle_anchor: anchor, trial_end: trialEnd, schedule } = subscription;
  const end = subscription.ended_at ?? subscription.cancel_at ?? Infinity;
  const { phases = [], current_phase: running } = (typeof schedule === "object" && schedule) || {};
  const phase = phases.find(({ start_date }) => start_date === running?.end_date);
  const toDate = (seconds: number): Date => new Date(Math.round(seconds * 1_000));
  const planAt = (time: number): string | null => {
    if (time >= end || status === "unpaid" || status === "paused") return null;
    if (time < (trialEnd ?? 0)) return "trial";
    const price =
      phase && time >= phase.start_date ? phase.items[0]?.price : subscription.items.data[0]?.price.id;
    const plan = plans[String(price)];
    if (plan === undefined) throw new Error(`the price ${price} has no plan`);
    return plan;
  };
  const stateAt = (time: number) => ({
    plan: planAt(time),
    // A trial's billing anchor is its end. Until then, the period counts from the trial's start.
    anchor: toDate(
      anchor <= Math.min(time, end) ? anchor : (subscription.trial_start ?? subscription.start_date),
    ),
    newPeriod: true,
  });
  const from = Math.min(
    ...[anchor, phase?.start_date ?? 0, end].filter((time) => time > asOf && time <= end),
  );
  const next = from === Infinity ? null : { from: toDate(from), ...stateAt(from) };
  return { asOf: toDate(asOf), ...stateAt(asOf), next };
}
