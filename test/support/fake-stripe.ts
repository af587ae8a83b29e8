/** One customer at Stripe, in memory: its subscriptions, the signed webhooks about them, and the API that reads them. */

import assert from "node:assert/strict";
import Stripe from "stripe";

export const CUSTOMER = "cus_acme";
export const WEBHOOK_SECRET = "whsec_test";

/** The fields of Stripe's subscription that the handler needs. Timestamps are in seconds. */
export interface Subscription
  extends Pick<
    Stripe.Subscription,
    | "id"
    | "object"
    | "customer"
    | "status"
    | "created"
    | "start_date"
    | "billing_cycle_anchor"
    | "trial_start"
    | "trial_end"
    | "cancel_at"
    | "ended_at"
  > {
  items: { data: [{ price: { id: string } }, ...{ price: { id: string } }[]] };
  schedule: Schedule | null;
}

interface Schedule extends Pick<Stripe.SubscriptionSchedule, "id" | "object" | "customer" | "current_phase"> {
  readonly phases: readonly { start_date: number; end_date: number; items: [{ price: string }] }[];
}

interface Invoice extends Pick<Stripe.Invoice, "created" | "subtotal" | "billing_reason"> {
  readonly subscription: string;
}

export interface Webhook {
  readonly type: Stripe.Event.Type;
  readonly created: number;
  readonly body: Buffer;
}

export function toSeconds(ms: number): number {
  return Math.floor(ms / 1_000);
}

export class FakeStripe {
  /** The real client, whose requests never leave this object. */
  readonly api: Stripe = new Stripe("sk_test_fake", {
    httpClient: Stripe.createFetchHttpClient(async (url: unknown) => this.#respond(new URL(String(url)))),
    maxNetworkRetries: 0,
    telemetry: false,
  });
  /** The path of each request to the API. */
  readonly requests: string[] = [];
  /** Stripe does not document whether a list accepts the ID of a deleted customer as its filter. */
  listsDeletedCustomer = true;
  readonly #newestFirst: Subscription[] = [];
  readonly #paidInvoices: Invoice[] = [];
  readonly #send: (webhook: Webhook) => void;
  #ids = 0;
  #isDeleted = false;

  constructor(send: (webhook: Webhook) => void) {
    this.#send = send;
  }

  /** Stripe signs each delivery anew. */
  sign({ body }: Webhook, secret: string = WEBHOOK_SECRET): string {
    return this.api.webhooks.generateTestHeaderString({ payload: body.toString(), secret });
  }

  /** Without a trial, the subscription is `incomplete` until its first invoice is paid. */
  subscribe(price: string, trialEnd?: number, setupFee: number = 0): Subscription {
    const now = toSeconds(Date.now());
    const subscription: Subscription = {
      id: `sub_${++this.#ids}`,
      object: "subscription",
      customer: CUSTOMER,
      status: trialEnd === undefined ? "incomplete" : "trialing",
      created: now,
      start_date: now,
      billing_cycle_anchor: trialEnd ?? now,
      trial_start: trialEnd === undefined ? null : now,
      trial_end: trialEnd ?? null,
      cancel_at: null,
      ended_at: null,
      items: { data: [{ price: { id: price } }] },
      schedule: null,
    };
    this.#newestFirst.unshift(subscription);
    if (trialEnd !== undefined) this.#invoice(subscription, setupFee, "subscription_create");
    this.#emit("customer.subscription.created", subscription);
    return subscription;
  }

  update(subscription: Subscription, fields: Partial<Subscription>): void {
    const before = fields.items && { items: subscription.items };
    if (fields.status === "active" && subscription.status !== "active")
      this.#invoice(
        subscription,
        2_000,
        subscription.status === "incomplete" ? "subscription_create" : "subscription_cycle",
      );
    Object.assign(subscription, fields);
    const type = fields.status === "canceled" ? "deleted" : "updated";
    this.#emit(
      `customer.subscription.${type}`,
      {
        ...subscription,
        schedule: subscription.schedule?.id ?? null,
      },
      before,
    );
  }

  /** Adds or extends a trial, as support does to move the billing date. @param keepsStart - leaves `trial_start` at an earlier trial's. */
  setTrialEnd(subscription: Subscription, end: number, keepsStart: boolean = true): void {
    const start = (keepsStart ? subscription.trial_start : null) ?? toSeconds(Date.now());
    this.#invoice(subscription, 0, "subscription_update");
    this.update(subscription, {
      status: "trialing",
      trial_start: start,
      trial_end: end,
      billing_cycle_anchor: end,
    });
  }

  /** Keeps the billing anchor, and releases the schedule. */
  changePrice(subscription: Subscription, price: string): void {
    this.update(subscription, { items: { data: [{ price: { id: price } }] }, schedule: null });
  }

  /** The subscription's own webhook has only the ID of the schedule. */
  schedulePrice(subscription: Subscription, price: string, from: number): void {
    const running = { start_date: subscription.start_date, end_date: from };
    const schedule: Schedule = {
      id: `sub_sched_${++this.#ids}`,
      object: "subscription_schedule",
      customer: CUSTOMER,
      current_phase: running,
      phases: [
        { ...running, items: [{ price: subscription.items.data[0].price.id }] },
        { start_date: from, end_date: from + 28 * 86_400, items: [{ price }] },
      ],
    };
    this.update(subscription, { schedule: { ...schedule, phases: schedule.phases.slice(0, 1) } });
    subscription.schedule = schedule;
    this.#emit("subscription_schedule.updated", schedule);
  }

  cancel(subscription: Subscription, endedAt: number = toSeconds(Date.now())): void {
    this.update(subscription, { status: "canceled", ended_at: endedAt, schedule: null });
  }

  /** Cancels the subscriptions at once. Stripe promises no order for the webhooks. */
  deleteCustomer(): void {
    this.#isDeleted = true;
    for (const one of this.#newestFirst) if (one.ended_at === null) this.cancel(one);
    this.#emit("customer.deleted", { id: CUSTOMER, object: "customer" });
  }

  /** A bank debit completes the session unpaid. */
  topUp(
    credit: number,
    status: Stripe.Checkout.Session.PaymentStatus = "paid",
    customer: string | null = CUSTOMER,
  ): void {
    this.#emit("checkout.session.completed", {
      id: `cs_${++this.#ids}`,
      object: "checkout.session",
      customer,
      status: "complete",
      payment_status: status,
      metadata: { credit: String(credit) },
    });
  }

  /** The customer has entered a 100% coupon, and left the page. */
  abandonTopUp(credit: number, customer: string | null): void {
    this.#emit("checkout.session.expired", {
      id: `cs_${++this.#ids}`,
      object: "checkout.session",
      customer,
      status: "expired",
      payment_status: "no_payment_required",
      metadata: { credit: String(credit) },
    });
  }

  #invoice({ id }: Subscription, subtotal: number, reason: Invoice["billing_reason"]): void {
    this.#paidInvoices.unshift({
      subscription: id,
      created: toSeconds(Date.now()),
      subtotal,
      billing_reason: reason,
    });
  }

  #emit(type: Webhook["type"], object: object, before?: object): void {
    const created = toSeconds(Date.now());
    const event = {
      id: `evt_${++this.#ids}`,
      object: "event",
      type,
      created,
      data: { object, previous_attributes: before },
    };
    this.#send({ type, created, body: Buffer.from(JSON.stringify(event)) });
  }

  #respond({ pathname, searchParams: query }: URL): Response {
    this.requests.push(pathname);
    if (pathname === `/v1/customers/${CUSTOMER}`)
      return Response.json({ id: CUSTOMER, object: "customer", ...(this.#isDeleted && { deleted: true }) });
    if (pathname === "/v1/invoices") {
      assert.equal(query.get("status"), "paid");
      const data = this.#paidInvoices.filter(
        ({ subscription }) => subscription === query.get("subscription"),
      );
      return Response.json({ object: "list", data, has_more: false });
    }
    assert.deepEqual([pathname, query.get("customer")], ["/v1/subscriptions", CUSTOMER]);
    if (this.#isDeleted && !this.listsDeletedCustomer)
      return Response.json(
        { error: { type: "invalid_request_error", code: "resource_missing" } },
        { status: 400 },
      );
    // Only `canceled` is documented to include the subscriptions of deleted customers.
    const isListed = ({ status }: Subscription): boolean => {
      if (query.get("status") === "canceled") return status === "canceled";
      return !this.#isDeleted && (query.get("status") === "all" || status !== "canceled");
    };
    const isExpanded = query.get("expand[0]") === "data.schedule";
    const data = this.#newestFirst
      .filter(isListed)
      .slice(0, Number(query.get("limit") ?? 10))
      .map((one) => (isExpanded ? one : { ...one, schedule: one.schedule?.id ?? null }));
    return Response.json({ object: "list", data, has_more: false });
  }
}
