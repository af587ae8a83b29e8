/**
 * A seeded history of a subscriber who also gets grants, refunds, resets and voids. Unlike in journey.ts, only webhooks can be late,
 * and no two actions share a second, so the wallet knows the exact amounts. The history avoids the rare cases after a late
 * webhook that src/state-machine/features/billing/RARE-CASES.md lists.
 */

import assert from "node:assert/strict";
import { vi } from "vitest";
import { handleWebhook } from "../../../examples/llm-gateway/stripe-webhook.ts";
import { Prng } from "../../../src/base/index.ts";
import { CUSTOMER, FakeStripe, WEBHOOK_SECRET, type Webhook } from "../../support/fake-stripe.ts";
import { Agenda } from "./agenda.ts";
import type { Call, Row } from "./audit.ts";
import { allowance, DAY_MS } from "./contract.ts";
import { Customer } from "./customer.ts";
import { format, HOUR_MS, PRICES, STARTS, SUBJECT } from "./journey.ts";
import { MemoryNode } from "./node.ts";
import { type Credit, MAX_OVERAGE, type Parts, Wallet } from "./wallet.ts";

type Delivery = "prompt" | "late";
type ListedGrant = Readonly<{ id: string; used: number; remaining: number }>;

const CASES: readonly string[] = [
  "overage covered by an upgrade",
  "overage paid by a grant",
  "usage beside forfeited credit",
  "refund of overage",
  "refund of credit",
  "refund of forfeited credit",
  "refund of allowance",
  "void of a partly spent grant",
  "reset in overage",
  "overage billed again",
];

const STEPS = 40;
const GAPS_MS = [HOUR_MS, HOUR_MS, HOUR_MS, 6 * HOUR_MS, DAY_MS, 12 * DAY_MS];
const DELAYS_MS = [HOUR_MS, 6 * HOUR_MS, DAY_MS];
const MISTAKE = "mistake-";
const PATH = `/v1/policies/tokens/subjects/${CUSTOMER}`;

const sum = <Field extends string>(rows: readonly Record<Field, number>[], field: Field): number =>
  rows.reduce((total, row) => total + row[field], 0);

function sumParts(rows: readonly Row[]): Parts {
  return { included: sum(rows, "included"), granted: sum(rows, "granted"), overage: sum(rows, "overage") };
}

/**
 * Returns the cases that no history has reached.
 * @param returns - the subscriber is then erased, and another with the same name, event IDs and grant IDs has a history of its own.
 */
export async function runCreditJourneys(
  seeds: readonly number[],
  delivery: Delivery,
  returns: boolean = false,
): Promise<string[]> {
  const seen = new Set<string>();
  for (const seed of seeds) {
    vi.useFakeTimers({ toFake: ["Date"] });
    let journey = new CreditJourney(seed, delivery, seen);
    try {
      await journey.setUp();
      await journey.run();
      if (!returns) continue;
      await journey.erase();
      journey = new CreditJourney(seed + 1_000, delivery, seen, journey.node);
      await journey.run();
    } catch (cause) {
      throw new Error([`seed ${seed}, ${delivery} delivery:`, ...journey.notes, cause].join("\n"), { cause });
    } finally {
      journey.node.close();
      vi.useRealTimers();
    }
  }
  return [
    ...CASES,
    ...(delivery === "late"
      ? ["credit before a raise's webhook"]
      : [
          "ended period paid by a dated grant",
          "usage paid by a grant that arrived expired",
          "top-up repeated",
        ]),
  ].filter((name) => !seen.has(name));
}

class CreditJourney {
  readonly notes: string[] = [];
  readonly node: MemoryNode;
  readonly #agenda: Agenda;
  readonly #stripe = new FakeStripe((webhook) => this.#post(webhook));
  readonly #prng: Prng;
  readonly #delivery: Delivery;
  readonly #seen: Set<string>;
  readonly #customer: Customer;
  readonly #wallet: Wallet;
  /** The calls that have had no refund. */
  readonly #calls: Call[] = [];
  /** The start of the paid period of each reset. */
  readonly #resets: number[] = [];
  readonly #overdue = new Set<Webhook>();
  /** The last step at which no webhook was overdue, with the overage of its period, and whether a reset has followed. */
  #informed = { time: 0, overage: 0, isReset: false };
  /** The start of the latest paid period that had a call before its webhook. */
  #spilledInto: number | undefined;
  /** Whether a late webhook may have given the customer more allowance than the contract, which it keeps. */
  #isFavored = false;
  #endsAt = Infinity;

  constructor(seed: number, delivery: Delivery, seen: Set<string>, node: MemoryNode = new MemoryNode()) {
    this.node = node;
    this.#agenda = new Agenda(node);
    this.#prng = new Prng(seed);
    this.#delivery = delivery;
    this.#seen = seen;
    this.#customer = new Customer({
      prng: this.#prng,
      stripe: this.#stripe,
      schedule: (time, run) => this.#agenda.schedule(time, run, 0),
      saw: (name) => this.#note(`${name}: ${this.#customer.contract.planAt(Date.now())}`),
    });
    this.#wallet = new Wallet(this.#customer.contract, (name) => seen.add(name));
    node.onPatch = (body) => this.#customer.contract.learn(JSON.parse(body));
  }

  async setUp(): Promise<void> {
    const [prng, { node }] = [this.#prng, this];
    await node.advanceTo(Date.parse(prng.pick(STARTS)));
    const policy = { max: allowance(null), per: "month", lateEvents: "3d", maxOverage: MAX_OVERAGE };
    await node.send("PUT", "/v1/policies/tokens", policy);
    for (const plan of ["trial", "basic", "pro"] as const)
      await node.send("PUT", `/v1/plans/${plan}`, { limits: { tokens: { max: allowance(plan) } } });
  }

  async erase(): Promise<void> {
    const path = `/v1/subjects/${CUSTOMER}?force=true`;
    while (!(await this.node.send<{ done: boolean }>("DELETE", path)).done);
    assert.deepEqual(this.node.search(CUSTOMER), [], "no row has the erased name");
  }

  async run(): Promise<void> {
    const prng = this.#prng;
    for (let step = 0; step < STEPS || this.#overdue.size > 0; step++) {
      await this.#agenda.runUntil(Date.now() + 1_000 * prng.between(30, prng.pick(GAPS_MS) / 1_000));
      if (Date.now() >= this.#endsAt) return;
      if (this.#customer.isWaiting) continue;
      this.#wallet.followContract();
      if (this.#overdue.size === 0) {
        this.#informed = {
          time: Date.now(),
          overage: this.#wallet.parts(Date.now()).overage,
          isReset: false,
        };
        await this.#inspect();
      }
      if (step < STEPS) await this.#act(`s${step}`);
    }
    if (this.#delivery === "late") return;
    await this.#grantLate();
    await this.#grantExpired();
    await this.#repeatTopUp();
  }

  /** A pack is bought in a period's last hour, and sent with `asOf` in the next period. The wallet has it from the start. */
  async #grantLate(): Promise<void> {
    const [wallet, id, amount] = [this.#wallet, "late", 400];
    const { end } = this.#customer.contract.periodAt(Date.now());
    if (this.#customer.afterTrial !== undefined || end - HOUR_MS <= Date.now()) return;
    await this.#agenda.runUntil(end - HOUR_MS);
    wallet.followContract();
    const [asOf, credit] = [format(Date.now()), { id, amount, end: Infinity }];
    this.#note(`grant ${id} of ${amount} is bought`);
    wallet.grant(credit);
    for (const event of ["late-1", "late-2"]) await this.#call(event);
    if (wallet.spent(credit) > 0) this.#seen.add("ended period paid by a dated grant");
    await this.#agenda.runUntil(end + DAY_MS);
    wallet.followContract();
    await this.#call("late-3");
    await this.node.send("PUT", `${PATH}/grants/${id}`, { amount, asOf });
    await this.#inspect();
  }

  /** A pack lasts an hour, and is sent with `asOf` an hour after its expiry. The wallet has it from the start. */
  async #grantExpired(): Promise<void> {
    const wallet = this.#wallet;
    const { contract, afterTrial } = this.#customer;
    await this.#agenda.runUntil(Date.now() + HOUR_MS);
    const bought = Date.now();
    if (afterTrial !== undefined || contract.periodAt(bought).end <= bought + 3 * HOUR_MS) return;
    wallet.followContract();
    // Another grant would pay for the usage in the meantime.
    for (const other of wallet.credits.filter((one) => wallet.left(one) > 0)) await this.#void(other);
    const credit = { id: "expired", amount: this.#prng.pick([400, 5_000]), end: bought + HOUR_MS };
    this.#note(`grant ${credit.id} of ${credit.amount} is bought`);
    wallet.grant(credit);
    for (let call = 1; call <= 24; call++) {
      await this.#agenda.runUntil(bought + call * 300_000);
      await this.#call(`expired-${call}`);
    }
    if (wallet.spent(credit) > 0) this.#seen.add("usage paid by a grant that arrived expired");
    const body = { amount: credit.amount, asOf: format(bought), expires: "1h" };
    await this.node.send("PUT", `${PATH}/grants/${credit.id}`, body);
    await this.#inspect();
  }

  /** Each delivery computes the expiry from its own time. */
  async #repeatTopUp(): Promise<void> {
    this.#wallet.followContract();
    const credit = { id: "repeated", amount: 400, end: Date.now() + 90 * DAY_MS };
    this.#wallet.grant(credit);
    for (let delivery = 0; delivery < 3; delivery++) {
      const body = { amount: credit.amount, expires: format(Date.now() + 90 * DAY_MS) };
      await this.node.send("PUT", `${PATH}/grants/${credit.id}`, body);
      await this.#agenda.runUntil(Date.now() + HOUR_MS);
    }
    this.#seen.add("top-up repeated");
    this.#wallet.followContract();
    await this.#inspect();
  }

  #note(text: string): void {
    this.notes.push(`${format(Date.now())} ${text}`);
  }

  #post(webhook: Webhook): void {
    this.#overdue.add(webhook);
    const deliver = async (): Promise<void> => {
      this.#note(`webhook of ${format(webhook.created * 1_000)}`);
      const options = { client: this.node.client, stripe: this.#stripe.api, secret: WEBHOOK_SECRET };
      await handleWebhook(
        { ...options, plans: PRICES, policy: "tokens" },
        webhook.body,
        this.#stripe.sign(webhook),
      );
      this.#overdue.delete(webhook);
    };
    const delayMs = 1_000 * this.#prng.between(1, this.#prng.pick(DELAYS_MS) / 1_000);
    this.#agenda.schedule(Date.now() + (this.#delivery === "late" ? delayMs : 0), deliver, 1);
  }

  async #act(id: string): Promise<void> {
    const dice = this.#prng.real();
    const [isInformed, { overage, isReset }] = [this.#overdue.size === 0, this.#informed];
    if (dice < 0.18) return this.#customer.decide(this.#prng.chance(0.5) && !this.#customer.afterTrial);
    if (dice < 0.6) return this.#call(id);
    if (dice < 0.66) return this.#grantByMistake(id);
    if (dice < 0.8) return isInformed || overage === 0 ? this.#grant(id) : undefined;
    if (dice < 0.9) return isInformed ? this.#refund() : undefined;
    if (dice < 0.95) return this.#void(this.#wallet.credits.at(-this.#prng.between(1, 2)));
    if (!isReset) return this.#reset();
  }

  async #call(event: string): Promise<void> {
    const call = { event, at: Date.now(), by: this.#prng.pick([10, 40, 90, 200, 450]) };
    this.#calls.push(call);
    this.#customer.contract.noteCall(call.at);
    this.#wallet.use(call.by);
    if (this.#overdue.size > 0) this.#noteEarlyCall();
    await this.#record(call);
  }

  /** Notes the consequences of a call that precedes a webhook. */
  #noteEarlyCall(): void {
    const [{ contract }, wallet, { time }, now] = [this.#customer, this.#wallet, this.#informed, Date.now()];
    const [known, bought] = [contract.plansIn(time - 1, now).map(allowance), allowance(contract.planAt(now))];
    this.#isFavored ||= Math.max(...known) > bought;
    if (!this.#isFavored && Math.min(...known) < bought && wallet.credits.some((one) => wallet.left(one) > 0))
      this.#seen.add("credit before a raise's webhook");
    const anchors = contract.calendars.filter(({ anchor }) => anchor >= time);
    if (anchors[0] === undefined) return;
    this.#spilledInto = contract.periodAt(now).start;
    // The call stays on the earlier invoice, whose draws count as its latest usage, and which cannot change once it has closed.
    this.#isFavored ||= anchors.length > 1 || wallet.parts(time - 1).granted > 0;
    const { granted, overage } = wallet.parts(now);
    if (granted + overage > 0) this.#endsAt = Math.min(this.#endsAt, anchors[0].anchor + 3 * DAY_MS);
  }

  async #refund(): Promise<void> {
    const [call] = this.#calls.splice(-this.#prng.between(1, 3), 1);
    if (call === undefined || this.#customer.contract.periodAt(call.at).end + DAY_MS < Date.now()) return;
    this.#wallet.refund(call.by, call.at);
    await this.#record({ event: `refund-${call.event}`, at: call.at, by: -call.by });
  }

  async #record(call: Call): Promise<void> {
    const body = { ...SUBJECT, ...call, at: format(call.at) };
    const { status, key } = await this.node.send<{ status: string; key: string }>("POST", "/v1/usage", body);
    this.#note(`${call.event} of ${call.by} in ${key}`);
    assert.equal(status, "counted");
  }

  async #grant(id: string): Promise<void> {
    const amount = this.#prng.pick([50, 400, 1_000]);
    const end = Date.now() + this.#prng.pick([3 * HOUR_MS, 5 * DAY_MS, 40 * DAY_MS, Infinity, Infinity]);
    const expires = end === Infinity ? undefined : format(end);
    this.#note(`grant ${id} of ${amount} until ${expires}`);
    this.#wallet.grant({ id, amount, end });
    await this.node.send("PUT", `${PATH}/grants/${id}`, { amount, expires });
  }

  /** The wallet never learns of this grant, because `rebill` must leave no trace of it. */
  async #grantByMistake(id: string): Promise<void> {
    const { start } = this.#customer.contract.periodAt(this.#informed.time);
    // A ledger knows the time of at most one reset, and `rebill` is refused if a reset may have followed the grant.
    if (this.#resets.filter((period) => period >= start).length > Number(this.#spilledInto !== start)) return;
    const [path, { node }] = [`${PATH}/grants/${MISTAKE}${id}`, this];
    await node.send("PUT", path, { amount: 5_000 });
    this.#note("grant by mistake");
    if (this.#prng.chance(0.3)) await this.#call(id);
    if (this.#prng.chance(0.3)) await node.send("DELETE", path);
    await node.send("DELETE", `${path}?rebill=true`);
    if (this.#wallet.parts(Date.now()).overage > 0) this.#seen.add("overage billed again");
  }

  async #void(credit: Credit | undefined): Promise<void> {
    if (credit === undefined) return;
    this.#note(`void ${credit.id}`);
    this.#wallet.void(credit);
    await this.node.send("DELETE", `${PATH}/grants/${credit.id}`);
  }

  async #reset(): Promise<void> {
    this.#note("reset");
    this.#informed.isReset = true;
    const { start } = this.#customer.contract.periodAt(Date.now());
    this.#resets.push(start);
    this.#isFavored ||= this.#spilledInto === start;
    this.#wallet.reset();
    await this.node.send("POST", `${PATH}/reset`);
  }

  async #inspect(): Promise<void> {
    const [wallet, { node }] = [this.#wallet, this];
    const { usage } = await node.send<{ usage: Row[] }>("GET", `/v1/usage?policy=tokens&since=${format(0)}`);
    const { grants } = await node.send<{ grants: ListedGrant[] }>("GET", `${PATH}/grants`);
    const [billed, due] = [sumParts(usage), wallet.parts()];
    const credits = wallet.credits.map((one) => ({
      id: one.id,
      used: wallet.spent(one),
      remaining: wallet.left(one),
    }));
    this.#note(`  billed ${Object.values(billed)}, due ${Object.values(due)}`);
    assert.equal(sum(usage, "used"), due.included + due.granted + due.overage, "all usage is billed");
    assert.equal(sum(grants, "used"), billed.granted, "the spent credit is on the invoices");
    assert(billed.included >= due.included, "neither credit nor overage pays in place of the allowance");
    if (this.#isFavored) return;
    assert.deepEqual(billed, due, "the invoices have the expected sums");
    assert.deepEqual(
      new Set(
        grants
          .filter(({ id }) => !id.startsWith(MISTAKE))
          .map(({ id, used, remaining }) => ({ id, used, remaining })),
      ),
      new Set(credits),
      "each grant has paid its part",
    );
    const { remaining } = await node.send<{ remaining: number }>("POST", "/v1/limit", {
      ...SUBJECT,
      cost: 0,
    });
    assert.equal(remaining, wallet.remaining, "a check allows what is left");
    // A late anchor leaves usage on the earlier invoice.
    for (const row of this.#delivery === "prompt" ? usage : [])
      assert.deepEqual(
        sumParts([row]),
        wallet.parts(Date.parse(row.start)),
        `${row.key} has the expected parts`,
      );
  }
}
