/** The operations that can add to the history of changes. The table does not compile while a kind of operation lacks its row. */

import type { ListedOperation } from "../../features/counters/operations/list.ts";
import { isListed, type Operation } from "./all.ts";

/** Operations on counters are never recorded. */
const IS_RECORDED: Readonly<Record<Exclude<Operation["kind"], ListedOperation["kind"] | "limit">, boolean>> =
  {
    policy: true,
    override: true,
    plan: true,
    assignment: true,
    grant: true,
    rebill: true,
    erase: true,
    applyExpiry: true,
    budget: true,
    setting: true,
    list: false,
    openSession: false,
    resetClock: false,
  };

/** Only such an operation needs an author. */
export function mayRecordChange(operation: Operation): boolean {
  if (operation.kind === "limit") return operation.resets === true;
  return !isListed(operation) && IS_RECORDED[operation.kind];
}
