/** Refuses a batch in which deduplication would skip a part of an event or of an order. */

import type { CommandRefusal, CounterTransaction } from "../../../storage/transaction/transaction.ts";
import type { Changed } from "../../../types.ts";
import type { Add } from "./add-options.ts";
import type { Change } from "./changes.ts";
import { findTarget } from "./period-change.ts";

const MIXED_EVENT: CommandRefusal = {
  code: "EVENT_CONFLICT",
  detail: "The event is new for some of its operations, and a repeat for others.",
};

const OTHER_AMOUNT: CommandRefusal = {
  code: "EVENT_CONFLICT",
  detail: "An earlier operation of the batch has this key and ID, with another amount.",
};

const SECOND_LINE: CommandRefusal = {
  code: "EVENT_CONFLICT",
  detail: "An earlier operation of the batch has this key and ID.",
};

export class BatchIds {
  readonly #transaction: CounterTransaction;
  /** Whether each event so far was a duplicate. */
  readonly #duplicates = new Map<string, boolean>();
  /** The latest add for each counter and ID, unless its hold has been resized since. */
  readonly #amounts = new Map<string, Add>();

  constructor(transaction: CounterTransaction) {
    this.#transaction = transaction;
  }

  /** Applies a change through `apply`, and replaces its result if the batch must be refused. */
  guard(change: Change, apply: () => Changed | CommandRefusal): Changed | CommandRefusal {
    const isRepeat = this.#isRepeatedOnce(change);
    const result = apply();
    if ("code" in result) return result;
    if (change.kind === "resizeHold") this.#amounts.delete(`${result.key}\0${change.id}`);
    if (change.kind !== "add" || change.once === undefined) return result;
    const name = `${result.key}\0${change.once}`;
    const earlier = this.#amounts.get(name);
    this.#amounts.set(name, change);
    const { isDuplicate = isRepeat } = result.event ?? {};
    if (result.event !== undefined) {
      if (this.#duplicates.get(change.once) === !isDuplicate) return MIXED_EVENT;
      this.#duplicates.set(change.once, isDuplicate);
      // The retry of a batch that reserves and settles an event has two amounts.
      if (earlier?.event !== undefined) return result;
    }
    if (!isDuplicate || earlier === undefined) return result;
    const { refusesOtherAmount, refusesUsedIds } = this.#transaction.behavior;
    if (earlier.by !== change.by) return refusesOtherAmount ? OTHER_AMOUNT : result;
    // A unique visitor may come twice, and a hold may be made permanent.
    const isSecondLine = change.by !== 1n && earlier.expiry?.holds === change.expiry?.holds;
    return isSecondLine && refusesUsedIds ? SECOND_LINE : result;
  }

  #isRepeatedOnce(change: Change): boolean {
    if (change.kind !== "add" || change.once === undefined || change.event !== undefined) return false;
    if (!this.#transaction.behavior.refusesOtherAmount || change.strict === true) return false;
    const target = findTarget(this.#transaction, change);
    return target !== undefined && this.#transaction.writeSet.id(target.counter, change.once).isPresent;
  }
}
