/** The Stripe handler of the LLM gateway. test/api/journeys runs it on random histories. */

import Stripe from "stripe";
import { expect, it } from "vitest";
import { setUp } from "../../../examples/llm-gateway/plans.ts";
import { handleWebhook } from "../../../examples/llm-gateway/stripe-webhook.ts";
import { memoryCluster, syncClock } from "../../client/memory-cluster.ts";
import { CUSTOMER, FakeStripe, toSeconds, WEBHOOK_SECRET, type Webhook } from "../../support/fake-stripe.ts";

const POLICY = "llm-spend";
const PLANS = { price_pro: "pro", price_free: "free", price_support: null };
const RULES = { free: { max: 20 }, trial: { max: 500 }, pro: { max: 1_000, maxOverage: 3_000 } };

/** The time starts at 2030-03-10T12:15:00Z. */
async function start() {
  const cluster = memoryCluster();
  syncClock(cluster);
  const { client, service } = cluster;
  await setUp(client, "month");
  // The handler works in any unit, and small amounts are easier to follow.
  for (const [plan, rule] of Object.entries(RULES))
    await client.plans.put(plan, { limits: { [POLICY]: rule } });
  const outbox: Webhook[] = [];
  const stripe = new FakeStripe((webhook) => outbox.push(webhook));
  const options = { client, stripe: stripe.api, secret: WEBHOOK_SECRET, plans: PLANS, policy: POLICY };
  const deliver = async (webhooks = outbox.splice(0), secret?: string): Promise<void> => {
    for (const webhook of webhooks) await handleWebhook(options, webhook.body, stripe.sign(webhook, secret));
  };
  const buy = (price = "price_pro") => {
    const subscription = stripe.subscribe(price);
    stripe.update(subscription, { status: "active" });
    return subscription;
  };
  const goTo = (time: string): void => {
    service.time = Date.parse(`2030-${time}Z`);
  };
  const read = async () => {
    const { plan, next } = await client.subjects.get(CUSTOMER);
    const { remaining, resetAt } = await client.policies.subject(POLICY, CUSTOMER);
    return { plan, next: next?.plan, remaining: Number(remaining), resetAt: resetAt?.slice(5, 16) };
  };
  const labels = { project: null, key: null };
  const use = (by: number, at = new Date(service.time)) =>
    client.usage.record({ policy: POLICY, subject: CUSTOMER, event: at.toISOString(), by, at, labels });
  /** Returns whether the cluster had stored anything about the customer. */
  const erase = async () =>
    (await client.subjects.erase(CUSTOMER, { invoicedTo: new Date(service.time) })).changed;
  return { client, service, stripe, outbox, deliver, buy, goTo, read, use, erase };
}

it("rejects a webhook that is signed with the wrong secret", async () => {
  const { outbox, deliver, buy, read } = await start();
  buy();
  await expect(deliver(outbox, "whsec_other")).rejects.toThrow(
    Stripe.errors.StripeSignatureVerificationError,
  );
  expect(await read()).toMatchObject({ plan: undefined });
});

it("the webhook handler throws for a purchase of prepaid credits that names no customer", async () => {
  const { deliver, stripe } = await start();
  stripe.topUp(100, "paid", null);
  await expect(deliver()).rejects.toThrow("has no customer");
});

it("fails the webhook of a subscription whose Stripe price maps to no plan, so that Stripe retries", async () => {
  const { deliver, buy } = await start();
  buy("price_new");
  await expect(deliver()).rejects.toThrow("price_new");
});

it.for([
  { price: "price_support", isListed: true },
  { price: "price_new", isListed: false },
])(
  "a customer with a newer subscription to $price gets its plan, and can cancel it",
  async ({ price, isListed }) => {
    const { stripe, outbox, deliver, buy, goTo, read } = await start();
    const deliverEach = async (): Promise<void> => {
      for (const webhook of outbox.splice(0)) {
        if (isListed) await deliver([webhook]);
        else await expect(deliver([webhook])).rejects.toThrow(price);
      }
    };
    const subscription = buy();
    goTo("03-15T08:00");
    buy(price);
    await deliverEach();
    expect(await read()).toMatchObject({ plan: "pro", resetAt: "04-10T12:15" });
    goTo("03-20T08:00");
    stripe.cancel(subscription);
    await deliverEach();
    expect(await read()).toMatchObject({ plan: undefined, resetAt: "04-10T12:15" });
  },
);

it("takes the plan from the first item that has one, and ends it when that item is removed", async () => {
  const { stripe, deliver, buy, goTo, read } = await start();
  const subscription = buy("price_support");
  await deliver();
  expect(await read()).toMatchObject({ plan: undefined, resetAt: "04-01T00:00" });
  const others = ["price_new", "price_pro", "price_free"].map((id) => ({ price: { id } }));
  stripe.update(subscription, { items: { data: [...subscription.items.data, ...others] } });
  await deliver();
  expect(await read()).toMatchObject({ plan: "pro" });
  goTo("03-20T08:00");
  stripe.changePrice(subscription, "price_support");
  await deliver();
  expect(await read()).toMatchObject({ plan: undefined });
});

it("keeps the plan after a change to an unlisted price, until the subscription ends", async () => {
  const { stripe, deliver, buy, goTo, read } = await start();
  const subscription = buy();
  await deliver();
  goTo("03-15T08:00");
  stripe.changePrice(subscription, "price_new");
  await expect(deliver()).rejects.toThrow("price_new");
  expect(await read()).toMatchObject({ plan: "pro" });
  stripe.cancel(subscription);
  await deliver();
  expect(await read()).toMatchObject({ plan: undefined });
});

it("starts the paid plan at the end of a trial that ends before the billing anchor, and then renews at the anchor", async () => {
  const { stripe, outbox, deliver, goTo, read, use } = await start();
  const subscription = stripe.subscribe("price_pro", toSeconds(Date.parse("2030-03-24T12:15Z")));
  outbox.length = 0;
  stripe.update(subscription, { billing_cycle_anchor: toSeconds(Date.parse("2030-04-01T06:00Z")) });
  await deliver();
  await use(400);
  goTo("03-24T12:15");
  await use(30);
  expect(await read()).toMatchObject({ plan: "pro", remaining: 3_970 });
  goTo("03-24T13:00");
  stripe.update(subscription, { status: "active" });
  await deliver();
  expect(await read()).toMatchObject({ plan: "pro", remaining: 3_970 });
  goTo("04-01T06:00");
  expect(await read()).toMatchObject({ plan: "pro", remaining: 4_000, resetAt: "05-01T06:00" });
});

it("gives an incomplete subscription no plan until it is paid", async () => {
  const { stripe, deliver, goTo, read } = await start();
  const subscription = stripe.subscribe("price_pro");
  await deliver();
  expect(await read()).toMatchObject({ plan: undefined, resetAt: "04-01T00:00" });
  goTo("03-10T14:00");
  stripe.update(subscription, { status: "active" });
  await deliver();
  expect(await read()).toMatchObject({ plan: "pro", resetAt: "04-10T12:15" });
});

it.for([
  ["past_due keeps its plan", "past_due", "pro"],
  ["unpaid loses its plan", "unpaid", undefined],
  ["paused loses its plan", "paused", undefined],
] as const)("a Stripe subscription that becomes %s", async ([, status, plan]) => {
  const { stripe, deliver, buy, goTo, read } = await start();
  const subscription = buy();
  await deliver();
  goTo("04-20T00:00");
  stripe.update(subscription, { status });
  await deliver();
  expect(await read()).toMatchObject({ plan, resetAt: "05-10T12:15" });
});

it("applies the later of two plan changes within one second, even if their webhooks arrive in reverse", async () => {
  const { stripe, outbox, deliver, buy, goTo, read } = await start();
  const subscription = buy("price_free");
  goTo("03-10T12:15:00.700");
  stripe.changePrice(subscription, "price_pro");
  await deliver(outbox.toReversed());
  expect(await read()).toMatchObject({ plan: "pro" });
});

it("starts the first paid month when the trial ends, and does not restart it when Stripe's webhook arrives later", async () => {
  const { stripe, deliver, goTo, read, use } = await start();
  const subscription = stripe.subscribe("price_pro", toSeconds(Date.parse("2030-03-24T12:15Z")));
  await deliver();
  await use(400);
  expect(await read()).toMatchObject({ plan: "trial", next: "pro", remaining: 100 });
  goTo("03-24T12:15");
  await use(30);
  goTo("03-24T13:00");
  stripe.update(subscription, { status: "active" });
  await deliver();
  expect(await read()).toEqual({ plan: "pro", next: undefined, remaining: 3_970, resetAt: "04-24T12:15" });
});

it.for([
  ["that began without a trial", false, true],
  ["whose trial_start stays that of its first trial", true, true],
  ["whose trial_start moves", true, false],
] as const)(
  "keeps the plan and usage of a paid subscription %s when trial_end moves its billing date",
  async ([, hadTrial, keepsStart]) => {
    const { stripe, outbox, deliver, goTo, read, use } = await start();
    const subscription = stripe.subscribe(
      "price_pro",
      hadTrial ? toSeconds(Date.parse("2030-03-12T12:15Z")) : undefined,
    );
    if (hadTrial) goTo("03-12T12:15");
    stripe.update(subscription, { status: "active" });
    await deliver([...outbox]);
    await use(700);
    goTo("03-20T08:00");
    stripe.setTrialEnd(subscription, toSeconds(Date.parse("2030-04-01T06:00Z")), keepsStart);
    await deliver([...outbox, ...outbox.toReversed()]);
    expect(await read()).toEqual({ plan: "pro", next: "pro", remaining: 3_300, resetAt: "04-01T06:00" });
    goTo("04-01T06:00");
    expect(await read()).toEqual({ plan: "pro", next: undefined, remaining: 4_000, resetAt: "05-01T06:00" });
  },
);

it("keeps the billing month of a paid subscription that is cancelled before its moved billing date", async () => {
  const { stripe, outbox, deliver, buy, goTo, read } = await start();
  const subscription = buy();
  await deliver();
  goTo("03-20T08:00");
  stripe.setTrialEnd(subscription, toSeconds(Date.parse("2030-04-01T06:00Z")));
  goTo("03-21T08:00");
  stripe.cancel(subscription);
  await deliver([...outbox]);
  goTo("04-02T08:00");
  await deliver(outbox.slice(-1));
  expect(await read()).toMatchObject({ plan: undefined, resetAt: "04-10T12:15" });
});

it("keeps the trial's plan if support extends a trial that has a setup fee", async () => {
  const { stripe, deliver, goTo, read } = await start();
  const subscription = stripe.subscribe("price_pro", toSeconds(Date.parse("2030-03-24T12:15Z")), 500);
  goTo("03-20T08:00");
  stripe.setTrialEnd(subscription, toSeconds(Date.parse("2030-04-01T06:00Z")));
  goTo("03-20T09:00");
  await deliver();
  expect(await read()).toMatchObject({ plan: "trial", next: "pro" });
});

it("renews the monthly quota on the 30th after a trial from 31 March to 30 April", async () => {
  const { stripe, deliver, goTo, read } = await start();
  goTo("03-31T09:00");
  const subscription = stripe.subscribe("price_pro", toSeconds(Date.parse("2030-04-30T09:00Z")));
  await deliver();
  goTo("04-30T09:01");
  stripe.update(subscription, { status: "active" });
  await deliver();
  expect(await read()).toMatchObject({ plan: "pro", resetAt: "05-30T09:00" });
});

it.for([
  { days: 27, source: "plan", remaining: 100 },
  { days: 30, source: "plan", remaining: 100 },
  { days: 35, source: "plan", remaining: 500 },
  { days: 35, source: "grant", remaining: 100 },
])(
  "a trial of $days days from 5 February that used 400 of 500 tokens from a $source ends with $remaining left",
  async ({ days, source, remaining }) => {
    const { client, service, stripe, deliver, read, use } = await start();
    service.time = Date.parse("2031-02-05T09:00Z");
    const end = service.time + days * 86_400_000;
    const { id } = stripe.subscribe("price_pro", toSeconds(end));
    if (source === "grant") {
      await client.plans.put("trial", { limits: { [POLICY]: { max: 0 } } });
      await client.grants.put(POLICY, CUSTOMER, id, { amount: 500, expires: new Date(end) });
    }
    await deliver();
    await use(400);
    service.time = end - 1_000;
    expect(await read()).toMatchObject({ plan: "trial", remaining });
    service.time = end;
    expect(await read()).toMatchObject({ plan: "pro", remaining: 4_000 });
  },
);

it("usage above the free quota is no longer billed as overage after an upgrade to Pro, even if the customer downgrades a minute later", async () => {
  const { client, stripe, deliver, buy, goTo, use } = await start();
  const readUsage = async () => (await client.usage.page({ policy: POLICY })).usage;
  const subscription = buy("price_free");
  await deliver();
  await use(170);
  expect(await readUsage()).toMatchObject([{ included: 20n, overage: 150n }]);
  for (const [minute, price] of ["price_pro", "price_free"].entries()) {
    goTo(`03-20T10:0${minute}`);
    stripe.changePrice(subscription, price);
    await deliver();
  }
  expect(await readUsage()).toMatchObject([{ included: 170n, overage: 0n }]);
});

it("keeps the plan and billing month of a customer's new subscription when the old subscription is deleted", async () => {
  const { client, stripe, deliver, buy, goTo, read, use } = await start();
  const old = buy("price_free");
  await deliver();
  goTo("03-15T08:00");
  buy();
  await deliver();
  await use(600);
  goTo("03-15T08:01");
  stripe.cancel(old);
  goTo("03-15T09:00");
  await deliver();
  expect(await read()).toMatchObject({ plan: "pro", remaining: 3_400, resetAt: "04-15T08:00" });
  const { usage } = await client.usage.page({ policy: POLICY });
  expect(usage.map(({ plans }) => plans?.map(({ plan }) => plan))).toEqual([["pro"]]);
});

it("adds the credits of a paid purchase once although its webhook arrives twice, and adds none for an unpaid purchase", async () => {
  const { stripe, outbox, deliver, read } = await start();
  stripe.topUp(70);
  stripe.topUp(500, "unpaid");
  await deliver([...outbox, ...outbox]);
  expect(await read()).toMatchObject({ remaining: 70 });
});

it("adds the credits of a purchase with a 100% coupon", async () => {
  const { stripe, deliver, read } = await start();
  stripe.topUp(70, "no_payment_required");
  await deliver();
  expect(await read()).toMatchObject({ remaining: 70 });
});

it.for([CUSTOMER, null])(
  "ignores an expired Checkout Session, with or without a customer (%#)",
  async (customer) => {
    const { stripe, deliver, read } = await start();
    stripe.abandonTopUp(70, customer);
    await deliver();
    expect(await read()).toMatchObject({ remaining: 0 });
  },
);

it("a top-up pays for its own month's usage although its webhook arrives in the next month", async () => {
  const { client, service, stripe, deliver, goTo, use } = await start();
  goTo("03-31T20:00");
  const at = new Date(service.time);
  stripe.topUp(500);
  await use(400);
  goTo("04-01T08:00");
  await deliver();
  expect((await client.usage.page({ policy: POLICY, at })).usage).toMatchObject([
    { granted: 400n, overage: 0n },
  ]);
});

function permute<Item>(items: readonly Item[]): Item[][] {
  if (items.length === 0) return [[]];
  return items.flatMap((item, at) => permute(items.toSpliced(at, 1)).map((rest) => [item, ...rest]));
}

it.for(permute([0, 1, 2, 3]))(
  "bills a deleted customer's upgrade and top-up, and ends its plan, if their webhooks arrive late and twice in the order %i %i %i %i",
  async (order) => {
    const { client, stripe, outbox, deliver, buy, goTo, read, use } = await start();
    const subscription = buy("price_free");
    await deliver();
    goTo("03-11T00:00");
    stripe.changePrice(subscription, "price_pro");
    stripe.topUp(70);
    await use(1_100);
    goTo("03-12T00:00");
    stripe.deleteCustomer();
    expect(outbox).toHaveLength(order.length);
    goTo("03-13T00:00");
    for (const at of [...order, ...order]) {
      await deliver(outbox.slice(at, at + 1));
      if (outbox[at]?.type.includes("subscription")) expect(await read()).toMatchObject({ plan: undefined });
    }
    const [row] = (await client.usage.page({ policy: POLICY })).usage;
    expect(row).toMatchObject({ included: 1_000n, granted: 70n, overage: 30n });
    expect(row?.plans?.map(({ plan, from }) => [plan, from.slice(5, 10)])).toEqual([
      ["free", "03-10"],
      ["pro", "03-11"],
      [undefined, "03-12"],
    ]);
  },
);

it("ends a deleted customer's plan and scheduled change even if Stripe refuses to list its subscriptions", async () => {
  const { stripe, deliver, read } = await start();
  stripe.subscribe("price_pro", toSeconds(Date.parse("2030-03-24T12:15Z")));
  await deliver();
  stripe.listsDeletedCustomer = false;
  stripe.deleteCustomer();
  await expect(deliver()).rejects.toThrow(Stripe.errors.StripeInvalidRequestError);
  expect(await read()).toMatchObject({ plan: undefined, next: undefined });
});

it.for(["usage", "credit"])("adds the late top-up of a deleted customer that has only %s", async (stored) => {
  const { client, stripe, deliver, use } = await start();
  if (stored === "usage") await use(1);
  else await client.grants.put(POLICY, CUSTOMER, "earlier", { amount: 5 });
  stripe.topUp(70);
  stripe.deleteCustomer();
  await deliver();
  const { limits } = await client.subjects.get(CUSTOMER);
  expect(limits.flatMap(({ grants }) => grants.map(({ amount }) => amount))).toContain(70n);
});

it("stores nothing for any late or repeated webhook of a customer that is deleted and erased", async () => {
  const { stripe, outbox, deliver, buy, goTo, use, erase } = await start();
  const subscription = buy();
  stripe.topUp(70);
  stripe.schedulePrice(subscription, "price_free", toSeconds(Date.parse("2030-04-10T12:15Z")));
  await deliver([...outbox]);
  await use(1_070);
  goTo("03-20T00:00");
  stripe.topUp(30);
  const late = outbox.splice(-1);
  stripe.deleteCustomer();
  await deliver([...outbox]);
  goTo("04-15T00:00");
  expect(await erase()).toBe(true);
  const all = [...late, ...outbox];
  for (const webhook of [...all, ...all.toReversed()]) {
    await deliver([webhook]);
    expect(await erase(), webhook.type).toBe(false);
  }
});

it("reads the customer from Stripe once for each webhook that can change something", async () => {
  const { stripe, deliver } = await start();
  stripe.topUp(500, "unpaid");
  stripe.topUp(70);
  stripe.subscribe("price_pro");
  await deliver();
  const customer = `/v1/customers/${CUSTOMER}`;
  expect(stripe.requests).toEqual([customer, customer, "/v1/subscriptions"]);
});
