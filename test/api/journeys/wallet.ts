/**
 * What a customer expects to pay, by its contract and the guide's table "How grants are spent". The wallet gets each action when it
 * happens, and knows nothing of webhooks. Shares no code with `src` or with the naive models.
 */

import { allowance, type Contract } from "./contract.ts";

/** Every amount is a multiple of this, so that the wallet can list who pays for each unit of usage. */
const UNIT = 10;
export const MAX_OVERAGE = 200;

export interface Credit {
  readonly id: string;
  readonly amount: number;
  /** The time of the expiry, or of the void. */
  end: number;
}

interface Unit {
  /** The start of the paid period. */
  readonly period: number;
  readonly payer: "allowance" | Credit | "overage";
  isReset: boolean;
}

export type Parts = Record<"included" | "granted" | "overage", number>;

const isCredit = ({ payer }: Unit): boolean => typeof payer === "object";

export class Wallet {
  /** Oldest first. */
  readonly credits: Credit[] = [];
  readonly #contract: Contract;
  readonly #saw: (name: string) => void;
  /** In the order in which they got their payers. */
  #units: Unit[] = [];
  #changesSeen = 0;

  constructor(contract: Contract, saw: (name: string) => void) {
    this.#contract = contract;
    this.#saw = saw;
  }

  /** Lets each new plan of the contract cover the overage of its period. */
  followContract(): void {
    for (const { from } of this.#contract.changes.slice(this.#changesSeen))
      for (const unit of this.#sinceReset("overage", from).slice(0, this.#room(from) / UNIT))
        this.#assign(unit, "allowance", "overage covered by an upgrade");
    this.#changesSeen = this.#contract.changes.length;
  }

  use(amount: number): void {
    const period = this.#contract.periodAt(Date.now()).start;
    for (let used = 0; used < amount; used += UNIT) {
      const [credit] = this.credits.filter((one) => this.left(one) > 0).sort((a, b) => a.end - b.end || 0);
      const payer = this.#room(Date.now()) > 0 ? "allowance" : (credit ?? "overage");
      if (
        payer !== "allowance" &&
        this.credits.some((one) => one.end <= Date.now() && this.spent(one) < one.amount)
      )
        this.#saw("usage beside forfeited credit");
      this.#units.push({ period, payer, isReset: false });
    }
  }

  refund(amount: number, at: number): void {
    const units = this.#inPeriod(at);
    const paidBy = (payer: string): Unit[] => units.filter((unit) => unit.payer === payer);
    const refunded = [...paidBy("allowance"), ...units.filter(isCredit), ...paidBy("overage")].slice(
      -amount / UNIT,
    );
    for (const { payer } of refunded)
      this.#saw(
        `refund of ${typeof payer === "string" ? payer : payer.end > Date.now() ? "credit" : "forfeited credit"}`,
      );
    this.#units = this.#units.filter((unit) => !refunded.includes(unit));
  }

  grant(credit: Credit): void {
    this.credits.push(credit);
    const due = this.#inPeriod(Date.now()).filter(({ payer }) => payer === "overage");
    for (const unit of due.slice(-credit.amount / UNIT))
      this.#assign(unit, credit, "overage paid by a grant");
  }

  void(credit: Credit): void {
    if (this.left(credit) > 0 && this.spent(credit) > 0) this.#saw("void of a partly spent grant");
    credit.end = Math.min(credit.end, Date.now());
  }

  reset(): void {
    if (this.parts(Date.now()).overage > 0) this.#saw("reset in overage");
    for (const unit of this.#inPeriod(Date.now())) unit.isReset = true;
  }

  spent(credit: Credit): number {
    return UNIT * this.#units.filter(({ payer }) => payer === credit).length;
  }

  left(credit: Credit): number {
    return credit.end > Date.now() ? credit.amount - this.spent(credit) : 0;
  }

  /** The highest cost that a limit check allows now. */
  get remaining(): number {
    const overage = Math.max(0, MAX_OVERAGE - UNIT * this.#sinceReset("overage", Date.now()).length);
    return this.credits.reduce(
      (total, credit) => total + this.left(credit),
      this.#room(Date.now()) + overage,
    );
  }

  /** The invoice of the paid period that contains `time`, or the sum of all invoices. */
  parts(time?: number): Parts {
    const parts = { included: 0, granted: 0, overage: 0 };
    for (const unit of time === undefined ? this.#units : this.#inPeriod(time))
      parts[isCredit(unit) ? "granted" : unit.payer === "overage" ? "overage" : "included"] += UNIT;
    return parts;
  }

  #assign(unit: Unit, payer: Unit["payer"], situation: string): void {
    this.#units = [...this.#units.filter((other) => other !== unit), { ...unit, payer }];
    this.#saw(situation);
  }

  #inPeriod(time: number): Unit[] {
    const { start } = this.#contract.periodAt(time);
    return this.#units.filter(({ period }) => period === start);
  }

  #sinceReset(payer: Unit["payer"], time: number): Unit[] {
    return this.#inPeriod(time).filter((unit) => unit.payer === payer && !unit.isReset);
  }

  #room(time: number): number {
    return Math.max(
      0,
      allowance(this.#contract.planAt(time)) - UNIT * this.#sinceReset("allowance", time).length,
    );
  }
}
