/** A seeded history of one customer, whose webhooks go through the handler of the LLM gateway. */

import assert from "node:assert/strict";
import { vi } from "vitest";
import { handleWebhook } from "../../../examples/llm-gateway/stripe-webhook.ts";
import { Prng } from "../../../src/base/index.ts";
import { CUSTOMER, FakeStripe, WEBHOOK_SECRET, type Webhook } from "../../support/fake-stripe.ts";
import { Agenda } from "./agenda.ts";
import { audit, type Call, type Invoice, type Row } from "./audit.ts";
import { allowance, DAY_MS, type Moment, type Period, type Plan } from "./contract.ts";
import { Customer, thisSecond } from "./customer.ts";
import { MemoryNode, type Program } from "./node.ts";

interface JourneyOptions {
  readonly seed: number;
  /** `late` delays, repeats and reorders webhooks and events. */
  readonly delivery: "prompt" | "late";
  /** The history begins on this release. */
  readonly release: Program | undefined;
  saw(name: string): void;
}

interface Page {
  readonly plan?: Plan;
  readonly limits: readonly (Pick<Row, "used" | "limit"> & {
    readonly policy: string;
    readonly key: string;
    readonly remaining: number;
    readonly resetAt: string;
    readonly grants: readonly { readonly remaining: number }[];
  })[];
}

interface Receipt {
  readonly status: string;
  readonly key: string;
  readonly limit: number;
}

/** The names that `saw` must get from a few seeds. */
const JOURNEY_CASES: readonly string[] = [
  "sign-up",
  "payment delayed",
  "payment abandoned",
  "trial",
  "trial longer than its month",
  "conversion",
  "early conversion",
  "upgrade",
  "downgrade",
  "change at the period's end",
  "cancellation",
  "cancellation at the period's end",
  "return",
  "deletion after the successor",
  "very short period",
  "call at a first instant",
  "call before its anchor's webhook",
  "shared allowance",
  "corrected timestamp",
  "settlement by /confirm",
  "several plans in a period",
  "exact overage",
  "credit spent",
  "gained quota",
];

const STEPS = 60;
const RELEASED_STEPS = 15;
export const HOUR_MS = 3_600_000;
export const STARTS: readonly string[] = [
  "2030-01-09",
  "2030-01-29",
  "2030-01-31",
  "2030-03-31",
  "2031-12-31",
];
const GAPS_MS = [1, 900, 5_000, HOUR_MS, DAY_MS, 3 * DAY_MS, 9 * DAY_MS, 20 * DAY_MS];
/** All are shorter than `lateEvents`, so each first delivery finds its period open. */
const DELAYS_MS = [1, 3_000, 300_000, 6 * HOUR_MS, 2 * DAY_MS];
export const PRICES: Readonly<Record<"price_basic" | "price_pro", string>> = {
  price_basic: "basic",
  price_pro: "pro",
};
export const SUBJECT: Readonly<Record<"policy" | "subject", string>> = {
  policy: "tokens",
  subject: CUSTOMER,
};

export const format = (time: number): string => new Date(time).toISOString();

/** Runs each seed with both kinds of delivery, and returns the cases that no history has reached. */
export async function runJourneys(seeds: readonly number[], release?: Program): Promise<string[]> {
  const seen = new Set<string>();
  for (const seed of seeds)
    for (const delivery of ["prompt", "late"] as const)
      await runJourney({ seed, delivery, release, saw: (name) => seen.add(name) });
  // The histories that begin on a release have no trial in February.
  if (release !== undefined) seen.add("trial longer than its month");
  return JOURNEY_CASES.filter((name) => !seen.has(name));
}

async function runJourney(options: JourneyOptions): Promise<void> {
  vi.useFakeTimers({ toFake: ["Date"] });
  const journey = new Journey(options);
  try {
    await journey.run();
  } catch (cause) {
    const history = [`seed ${options.seed}, ${options.delivery} delivery:`, ...journey.notes].join("\n");
    throw new Error(`${history}\n${cause}`, { cause });
  } finally {
    journey.node.close();
    vi.useRealTimers();
  }
}

class Journey {
  readonly notes: string[] = [];
  readonly node: MemoryNode;
  readonly #options: JourneyOptions;
  readonly #prng: Prng;
  readonly #network: Prng;
  /** Draws the redeliveries of a trial and its payment. */
  readonly #queue: Prng;
  readonly #stripe = new FakeStripe((webhook) => this.#post(webhook));
  readonly #customer: Customer;
  readonly #agenda: Agenda;
  readonly #calls: Call[] = [];
  readonly #topUps: { readonly tokens: number; readonly time: number }[] = [];
  /** The subscriptions' webhooks, with the time of their first delivery. */
  readonly #webhooks = new Map<Webhook, number>();
  /** The handler had read the subscription earlier in these webhooks' second, so they count as outdated. */
  readonly #overtaken = new Set<Webhook>();
  /** The last request of the handler for each `asOf`. */
  readonly #requests = new Map<string, object>();
  /** 0.5.0 starts a new period and its plan 1 ms after the request. */
  readonly #releasedStarts = new Set<number>();
  readonly #staleEnds = new Set<number>();
  #lastPatch = 0;
  readonly #closed = new Map<string, Row>();
  #isReleased: boolean;
  #step = 0;

  constructor(options: JourneyOptions) {
    this.#options = options;
    this.#prng = new Prng(options.seed);
    this.#network = new Prng(options.seed + 1_000_000);
    this.#queue = new Prng(options.seed + 2_000_000);
    this.#isReleased = options.release !== undefined;
    this.node = new MemoryNode(options.release);
    this.#agenda = new Agenda(this.node);
    this.node.onPatch = (body) => this.#notePatch(body);
    this.#customer = new Customer({
      prng: this.#prng,
      stripe: this.#stripe,
      schedule: (time, run) => this.#agenda.schedule(time, run, 0),
      saw: (name) => this.#saw(name),
    });
  }

  async run(): Promise<void> {
    const [prng, { node }] = [this.#prng, this];
    let time = Date.parse(prng.pick(STARTS)) + prng.pick([0, 10 * HOUR_MS]);
    await node.advanceTo(time - DAY_MS);
    await node.send("PUT", "/v1/policies/tokens", { max: allowance(null), per: "month", lateEvents: "3d" });
    await node.send("PUT", "/v1/policies/images", { max: 0, per: "month" });
    await this.#putPlans({});
    for (let step = 0; step < STEPS; step++) {
      await this.#agenda.runUntil(time);
      if (this.#isReleased && step === RELEASED_STEPS) {
        this.#note("upgrade");
        node.upgrade();
        this.#isReleased = false;
      }
      const choice = step === 0 ? prng.pick([0, 0.5]) : prng.real();
      if (choice < 0.35) this.#customer.decide(this.#isReleased);
      else if (choice < 0.4) this.#topUp();
      else if (choice < 0.5)
        this.#agenda.schedule(this.#customer.contract.periodAt(time).end, () => this.#call(), 2);
      if (choice >= 0.5 || prng.chance(0.5))
        this.#agenda.schedule(time + Number(this.#isReleased), () => this.#call(), 2);
      if (prng.chance(0.3)) this.#agenda.schedule(time, () => this.#inspect(), 3);
      time += prng.between(0, prng.pick(GAPS_MS));
      if (this.#isReleased || prng.chance(0.5)) time = Math.ceil((time + 1) / 1_000) * 1_000;
    }
    await this.#agenda.runUntil(time + 90 * DAY_MS);
    await this.#audit();
    await this.#reorderRequests();
    await this.#gainQuota();
    await this.#repeatSignUp();
    await this.#payDuringTrial();
    await this.#buyPassAgain();
    await this.#upgradeAfterSignUp();
  }

  async #putPlans(others: object): Promise<void> {
    for (const plan of ["trial", "basic", "pro"] as const)
      await this.node.send("PUT", `/v1/plans/${plan}`, {
        limits: { tokens: { max: allowance(plan) }, ...others },
      });
  }

  #now(): Moment {
    return { time: Date.now(), step: ++this.#step };
  }

  #arrive({ at }: Call): Moment {
    if (this.#customer.contract.noteCall(at)) this.#saw("trial longer than its month");
    return this.#now();
  }

  #note(text: string): void {
    this.notes.push(`${format(Date.now())} ${text}`);
  }

  #saw(name: string): void {
    this.#note(name);
    this.#options.saw(name);
  }

  /** Schedules the first delivery, and perhaps repetitions, of which some come after the period has closed. */
  #transmit(deliver: (isFirst: boolean) => Promise<void>, from: number = Date.now()): void {
    const network = this.#network;
    const isLate = this.#options.delivery === "late";
    const first = from + (isLate && !this.#isReleased ? network.between(0, network.pick(DELAYS_MS)) : 0);
    this.#agenda.schedule(first, () => deliver(true), 1);
    while (isLate && network.chance(0.25))
      this.#agenda.schedule(
        first + network.between(0, network.pick([...DELAYS_MS, 40 * DAY_MS])),
        () => deliver(false),
        1,
      );
  }

  #post(webhook: Webhook): void {
    const topUp = webhook.type === "checkout.session.completed" ? this.#topUps.at(-1) : undefined;
    if (topUp === undefined) this.#webhooks.set(webhook, Infinity);
    if (topUp === undefined && this.#lastPatch > thisSecond()) this.#overtaken.add(webhook);
    this.#transmit(async (isFirst) => {
      this.#note(`${webhook.type} of ${format(webhook.created * 1_000)}`);
      if (this.#isReleased) {
        if (isFirst) await this.#handleAsReleased(webhook);
        else return;
      } else {
        const options = { client: this.node.client, stripe: this.#stripe.api, secret: WEBHOOK_SECRET };
        await handleWebhook(
          { ...options, plans: PRICES, policy: "tokens" },
          webhook.body,
          this.#stripe.sign(webhook),
        );
      }
      if (topUp === undefined && isFirst) this.#webhooks.set(webhook, Date.now());
    });
  }

  /** A request without a plan names no policy, so its anchor may have no effect yet. */
  #notePatch(body: string): void {
    this.#note(`  PATCH ${body}`);
    const request = JSON.parse(body);
    const { plan, anchor, next, asOf } = request;
    if (asOf !== undefined) this.#requests.set(asOf, request);
    const { contract, afterTrial } = this.#customer;
    contract.learn(request);
    const anchors = plan === null ? [] : [anchor, next?.anchor].map(Date.parse);
    for (const calendar of [...contract.calendars, afterTrial])
      if (calendar && anchors.includes(calendar.anchor)) calendar.learned ??= this.#now();
    const from = Date.parse(next?.anchor);
    if (next?.anchor !== undefined && next.anchor === next.from)
      this.#agenda.schedule(
        Math.max(from, Date.now()),
        () => this.#isOverdue() && this.#staleEnds.add(from),
        0,
      );
    this.#lastPatch = Date.now();
  }

  /** Sends the requests of the guide of 0.5.0. */
  async #handleAsReleased({ body }: Webhook): Promise<void> {
    const {
      id,
      metadata,
      status,
      items,
      billing_cycle_anchor: anchor,
    } = JSON.parse(body.toString()).data.object;
    if (metadata?.credit)
      await this.node.client.grants.put("tokens", CUSTOMER, id, { amount: BigInt(metadata.credit) });
    if (status !== "active") return;
    const plan = PRICES[items.data[0].price.id as keyof typeof PRICES];
    const isNew = anchor * 1_000 === thisSecond();
    const calendar = isNew && { anchor: format(anchor * 1_000), newPeriod: true };
    if (isNew) this.#releasedStarts.add(Date.now() + 1);
    await this.node.client.subjects.update(CUSTOMER, { plan, ...calendar });
  }

  #isOverdue(): boolean {
    return [...this.#webhooks.values()].includes(Infinity);
  }

  #markStale(call: Call, limit: number): void {
    const [oldest] = [...this.#webhooks].find(([, delivered]) => delivered === Infinity) ?? assert.fail();
    [call.staleLimit, call.staleSince] = [limit, oldest.created * 1_000];
  }

  #topUp(): void {
    const tokens = this.#prng.pick([50, 400]);
    this.#topUps.push({ tokens, time: this.#isReleased ? Date.now() : thisSecond() });
    this.#note(`top-up of ${tokens}`);
    this.#stripe.topUp(tokens);
  }

  /** Reports a call afterwards, or reserves it and settles it later. */
  async #call(): Promise<void> {
    const prng = this.#prng;
    const call: Call = {
      event: `e${this.#calls.length}`,
      at: Date.now(),
      by: prng.pick([5, 40, 90, 200, 450, 900]),
    };
    const route = prng.pick(["event", "event", "usage", "confirm"] as const);
    const durationMs = prng.pick([0, 2_000, HOUR_MS]);
    const { event, by } = call;
    this.#calls.push(call);
    if (this.#isReleased || route === "event")
      return this.#transmit((isFirst) => this.#record(call, isFirst));
    const body = { ...SUBJECT, event, cost: by, hold: "3d" };
    const { allowed, key } = await this.node.send<Receipt & { allowed: boolean }>("POST", "/v1/limit", body);
    this.#note(`${event} reserves ${by}: ${allowed} ${key}`);
    if (allowed) [call.arrived, call.isReserved] = [this.#arrive(call), true];
    const settle = async (isFirst: boolean): Promise<void> => {
      if (!isFirst || !allowed || route === "usage") return this.#record(call, isFirst);
      this.#saw("settlement by /confirm");
      if (this.#isOverdue()) this.#markStale(call, (await this.#findRow(key)).limit);
      await this.node.send("POST", `/v1/counters/${encodeURIComponent(key)}/confirm`, { event });
    };
    this.#transmit(settle, Date.now() + durationMs);
  }

  async #record(call: Call, isFirst: boolean): Promise<void> {
    const { event, by } = call;
    const send = async (at: number): Promise<Receipt> => {
      const receipt = await this.node.send<Receipt>("POST", "/v1/usage", {
        ...SUBJECT,
        event,
        by,
        at: format(at),
      });
      this.#note(`${event} of ${by} at ${format(at)}: ${receipt.status} ${receipt.key} of ${receipt.limit}`);
      return receipt;
    };
    const { status, key, limit } = await send(call.at);
    assert.equal(status, isFirst ? "counted" : "duplicate");
    call.arrived ??= this.#arrive(call);
    if (isFirst && this.#isOverdue()) this.#markStale(call, limit);
    if (isFirst || this.#isReleased) return;
    const { start, end } = await this.#findRow(key);
    for (const at of [Date.parse(start) - 1, Date.parse(end)].filter((time) => time <= Date.now())) {
      assert.notEqual((await send(at)).status, "counted", "a corrected timestamp counts once");
      this.#options.saw("corrected timestamp");
    }
  }

  async #listRows(): Promise<Row[]> {
    const path = `/v1/usage?policy=tokens&limit=1000&since=${format(0)}`;
    const { usage } = await this.node.send<{ usage: Row[] }>("GET", path);
    return usage.sort((a, b) => Date.parse(a.start) - Date.parse(b.start));
  }

  async #findRow(key: string): Promise<Row> {
    return (await this.#listRows()).find((row) => row.key === key) ?? assert.fail(`${key} has no row`);
  }

  async #readPage(policy: string, subject: string = CUSTOMER) {
    const { plan = null, limits } = await this.node.send<Page>("GET", `/v1/subjects/${subject}`);
    const limit = limits.find((one) => one.policy === policy) ?? assert.fail();
    return { plan, ...limit, credit: limit.grants.reduce((total, { remaining }) => total + remaining, 0) };
  }

  /** Compares a check, the subject's page and the usage rows with each other, and with the contract. */
  async #inspect(): Promise<void> {
    if (this.#isReleased) return;
    if (this.#network.chance(0.2)) this.node.restart();
    const [page, rows] = [await this.#readPage("tokens"), await this.#listRows()];
    const check = await this.node.send<{ remaining: number }>("POST", "/v1/limit", { ...SUBJECT, cost: 0 });
    this.#note(`page ${JSON.stringify(page)}`);
    assert.equal(check.remaining, page.remaining, "a check agrees with the page");
    const row = rows.find(({ key }) => key === page.key);
    const { included = 0, overage = 0, limit = page.limit, carried = row ? 0 : page.used } = row ?? {};
    if (rows.every(({ held }) => held === 0)) {
      assert.equal(
        page.remaining,
        Math.max(0, limit - included - carried) + page.credit,
        "the page agrees with the row",
      );
      assert(overage === 0 || page.remaining === 0, "nothing remains in overage");
    }
    for (const row of rows.filter(({ closed }) => closed)) {
      assert.deepEqual(row, this.#closed.get(row.key) ?? row, "a closed period never changes");
      this.#closed.set(row.key, row);
    }
    if (this.#isOverdue()) return;
    const { contract } = this.#customer;
    const plan = contract.planAt(Date.now());
    assert.deepEqual([page.plan, page.limit], [plan, allowance(plan)], "the page has the contract's plan");
    const ends = [contract.periodAt(Date.now()).end];
    const trialEnd = this.#customer.afterTrial?.anchor ?? Infinity;
    // The trial's first call will fix its end.
    const { anchor = 0 } = contract.calendars.at(-1) ?? {};
    if (!contract.firstEnds.has(anchor) && trialEnd <= anchor + 31 * DAY_MS) ends[0] = trialEnd;
    assert(
      [...ends, Math.min(trialEnd, ...ends)].includes(Date.parse(page.resetAt)),
      "the page has the contract's period",
    );
  }

  async #audit(): Promise<void> {
    await this.#inspect();
    const invoices: Invoice[] = [];
    const parse = (text: string): number =>
      Date.parse(text) - Number(this.#releasedStarts.has(Date.parse(text)));
    for (const row of await this.#listRows()) {
      const path = `/v1/counters/${encodeURIComponent(row.key)}/events?limit=1000`;
      const { events } = await this.node.send<{ events: Call[] }>("GET", path);
      const calls = events.flatMap(({ event }) => this.#calls.filter((call) => call.event === event));
      this.#note(`invoice ${JSON.stringify(row)} ${calls.map(({ event }) => event)}`);
      const [start, end] = [parse(row.start), parse(row.end)];
      const plans = row.plans?.filter(
        ({ from }, at, all) => parse(from) !== parse(all[at + 1]?.from ?? row.end),
      );
      invoices.push({ row, calls, start, end, plans: plans?.map(({ plan }) => plan) ?? [null] });
    }
    const { contract } = this.#customer;
    const { credit: unspentCredit } = await this.#readPage("tokens");
    const { saw } = this.#options;
    audit({
      contract,
      invoices,
      calls: this.#calls,
      topUps: this.#topUps,
      unspentCredit,
      ties: this.#findTies(),
      staleEnds: this.#staleEnds,
      saw,
    });
  }

  #findTies(): Period[] {
    const { changes, calendars } = this.#customer.contract;
    const shared = changes
      .filter(
        ({ from, plan }, position) =>
          from === changes[position - 1]?.from ||
          (plan === null && calendars.some(({ anchor }) => anchor === from)),
      )
      .map(({ from }) => from);
    return [...shared, ...[...this.#overtaken].map(({ created }) => created * 1_000)].map((start) => {
      const deliveries = [...this.#webhooks].filter(([{ created }]) => created * 1_000 === start);
      return { start, end: Math.max(start + 1_000, ...deliveries.map(([, time]) => time + 1)) };
    });
  }

  /** The handler reads the current subscription, which would hide a fault in the order of requests. */
  async #reorderRequests(): Promise<void> {
    const latest = [...this.#requests].sort(([a], [b]) => a.localeCompare(b)).slice(-12);
    const shuffled = latest
      .map(([, request]) => ({ request, rank: this.#network.next() }))
      .sort((a, b) => a.rank - b.rank);
    const [ordered, reordered] = [
      latest.map(([, request]) => request),
      shuffled.map(({ request }) => request),
    ];
    const results = [];
    for (const [subject, requests] of Object.entries({ ordered, reordered })) {
      for (const request of requests) await this.node.send("PATCH", `/v1/subjects/${subject}`, request);
      const { plan, resetAt } = await this.#readPage("tokens", subject);
      results.push({ plan, resetAt });
    }
    assert.deepEqual(results[1], results[0], "any order of requests ends in the same plan and calendar");
  }

  /** A handler without the provider's timestamps sends the time of each delivery as the anchor. */
  async #repeatSignUp(): Promise<void> {
    const { node } = this;
    const subject = "repeater";
    const signUp = () =>
      node.send("PATCH", `/v1/subjects/${subject}`, { plan: "pro", anchor: format(Date.now()) });
    await signUp();
    const { resetAt } = await this.#readPage("tokens", subject);
    for (let delivery = 1; delivery <= 3; delivery++) {
      await this.#wait([5_000, HOUR_MS, DAY_MS - 1]);
      await node.send("POST", "/v1/usage", { policy: "tokens", subject, event: `r${delivery}`, by: 100 });
      await signUp();
    }
    await this.#agenda.runUntil(Date.now() + 1_000);
    const page = await this.#readPage("tokens", subject);
    assert.deepEqual(
      [page.resetAt, page.remaining],
      [resetAt, allowance("pro") - 300],
      "a repeated sign-up gives one allowance",
    );
  }

  /** The trial has the paid plan, and the handler is that of `#repeatSignUp`. Half of the handlers also send `asOf`. */
  async #payDuringTrial(): Promise<void> {
    const { node } = this;
    const subject = "converter";
    const isDated = this.#network.chance(0.5);
    const deliver = (happenedAt: number, next: object | null) =>
      node.send("PATCH", `/v1/subjects/${subject}`, {
        plan: "pro",
        anchor: format(Date.now()),
        next,
        ...(isDated && { asOf: format(happenedAt) }),
      });
    const use = (event: string, by: number) =>
      node.send("POST", "/v1/usage", { ...SUBJECT, subject, event, by });
    const triedAt = Date.now() - 1_000;
    const startTrial = () => deliver(triedAt, { plan: null, from: format(Date.now() + 14 * DAY_MS) });
    await startTrial();
    await use("tried", allowance("pro"));
    await this.#wait([5_000, HOUR_MS, 2 * DAY_MS]);
    const paidAt = Date.now() - 1_000;
    const isPrepaid = this.#queue.chance(0.5);
    const pay = () =>
      deliver(paidAt, isPrepaid ? { plan: "basic", from: format(Date.now() + 60 * DAY_MS) } : null);
    await pay();
    await this.#wait([5_000, HOUR_MS]);
    await use("paid", 300);
    await pay();
    for (let left = this.#queue.between(1, 3); left > 0; left--)
      for (const redeliver of [startTrial, pay]) {
        await this.#agenda.runUntil(Date.now() + this.#queue.pick([1, 5_000, 6 * HOUR_MS]));
        await redeliver();
      }
    if (isDated) await startTrial();
    await this.#wait([20 * DAY_MS]);
    const { plan, remaining } = await this.#readPage("tokens", subject);
    assert.deepEqual(
      [plan, remaining],
      ["pro", allowance("pro") - 300],
      "a paid trial gives one more allowance",
    );
  }

  async #buyPassAgain(): Promise<void> {
    const subject = "visitor";
    const isNewPeriod = this.#network.chance(0.5);
    const buy = (fields: object) =>
      this.node.send("PATCH", `/v1/subjects/${subject}`, {
        plan: "pro",
        anchor: format(Date.now()),
        next: { plan: null, from: format(Date.now() + 2 * DAY_MS) },
        ...fields,
      });
    await buy({});
    await this.node.send("POST", "/v1/usage", { ...SUBJECT, subject, event: "first pass", by: 300 });
    await this.#wait([HOUR_MS, 47 * HOUR_MS]);
    await buy(isNewPeriod ? { newPeriod: true } : {});
    await this.#wait([2 * DAY_MS - 1]);
    const { plan, used } = await this.#readPage("tokens", subject);
    assert.deepEqual([plan, used], ["pro", isNewPeriod ? 0 : 300], "a second pass lasts its own two days");
    await this.#wait([1]);
    assert.equal((await this.#readPage("tokens", subject)).plan, null, "a second pass ends");
  }

  /** A server with a fast clock has recorded the free user's last call, so the free period ends after the sign-up. */
  async #upgradeAfterSignUp(): Promise<void> {
    const { node } = this;
    const subject = "hasty";
    const signedUpAt = Date.now();
    const at = format(signedUpAt + 4_000);
    const { key } = await node.send<Receipt>("POST", "/v1/usage", {
      ...SUBJECT,
      subject,
      event: "free",
      by: 300,
      at,
    });
    await node.send("PATCH", `/v1/subjects/${subject}`, { plan: "basic", anchor: format(signedUpAt) });
    await this.#wait([1, 1_000, 3_000]);
    const dated = this.#network.chance(0.7) && { asOf: format(Date.now()) };
    await this.#wait(dated ? [0, 500, HOUR_MS] : [0]);
    await node.send("PATCH", `/v1/subjects/${subject}`, { plan: "pro", ...dated });
    await this.#wait([5_000]);
    const { overage } = await this.#findRow(key);
    const { limit } = await this.#readPage("tokens", subject);
    assert.deepEqual(
      [overage, limit],
      [300 - allowance(null), allowance("pro")],
      "an upgrade spares the ended period",
    );
  }

  /** Waits for one of these times, drawn at random. */
  async #wait(timesMs: readonly number[]): Promise<void> {
    await this.#agenda.runUntil(Date.now() + this.#network.pick(timesMs));
  }

  async #gainQuota(): Promise<void> {
    if (this.#customer.contract.planAt(Date.now()) === null) return;
    await this.#putPlans({ images: { max: 50 } });
    const [images, tokens] = [await this.#readPage("images"), await this.#readPage("tokens")];
    assert.equal(images.resetAt, tokens.resetAt, "a gained quota has the subscription's periods");
    this.#saw("gained quota");
  }
}
