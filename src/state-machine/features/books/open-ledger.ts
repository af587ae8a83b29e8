/** A working copy of one period's ledger, with the account and the notices that are stored together with it. */

import type { Draft } from "../../storage/encoding/wire.ts";
import type { LimitHistory } from "../../storage/period-rows/limit-history.ts";
import type { StoredPeriod } from "../../storage/period-rows/types.ts";
import { OpenAccount } from "./account.ts";
import type { PaidPeriod } from "./allowances.ts";
import type { Ledger, Notice } from "./types.ts";
import type { LimitWriter } from "./view.ts";

/**
 * The ledger is writable only through {@link edit} and {@link adjust}. Storing it sets `updatedAt` even if no amount differs, so the
 * choice between the two is part of the digest, and a comparison of fields cannot replace it.
 */
export class OpenLedger {
  readonly history: LimitHistory;
  readonly period: PaidPeriod;
  readonly ledger: Ledger;
  /** Undefined until the first notice. */
  notices: Notice[] | undefined;
  #account: OpenAccount | undefined;
  #edited: Draft<Ledger> | undefined;

  /** `overage` and `resetIncluded` apply to a period that has no ledger yet. */
  constructor(history: LimitHistory, period: PaidPeriod, overage: bigint, resetIncluded: bigint) {
    this.history = history;
    this.period = period;
    this.ledger = period.hasLedger
      ? { ...this.account.readLedger(period.name) }
      : {
          name: period.name,
          granted: 0n,
          overage,
          updatedAt: period.from,
          resetIncluded,
          resetOverage: 0n,
          earlierDraws: 0,
          lastDraw: undefined,
          notified: [],
        };
  }

  get account(): OpenAccount {
    this.#account ??= new OpenAccount(this.history.view.periods, this.history.owner);
    return this.#account;
  }

  get isEdited(): boolean {
    return this.#edited !== undefined;
  }

  /** Returns the ledger for a change that must be stored. */
  edit(): Draft<Ledger> {
    this.#edited = this.ledger;
    return this.#edited;
  }

  /** Returns the ledger for a change that the next reader can derive again. It is stored only along with an edit. */
  adjust(): Draft<Ledger> {
    return this.ledger;
  }

  /** @param period - stored if the ledger is the period's first. */
  storeLedger(writer: LimitWriter, period: StoredPeriod): void {
    const { view, owner } = this.history;
    if (this.#edited !== undefined) {
      // Another period of the same check may have stored the account, so it is read again. With grants, `decide` refuses such a check.
      if (!owner.policy.hasGrants) this.#account = undefined;
      this.#edited.updatedAt = view.time;
      this.account.putLedger(this.#edited);
      if (!period.hasLedger)
        writer.putPeriod(owner, { ...(view.periods.period(owner, period.name) ?? period), hasLedger: true });
    }
    this.#account?.store(writer);
    if (this.notices) for (const notice of this.notices) writer.putNotice(notice);
  }
}
