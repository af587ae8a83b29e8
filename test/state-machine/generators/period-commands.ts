/** Generators for payload format 4: periods for set, expire and delete, holds that set their counter's expiry, and refused past expiries. */

import * as fc from "fast-check";
import { INT64_MAX } from "../../../src/base/index.ts";
import type {
  Change,
  Expiry,
  Item,
  Operation,
  Payload,
  PeriodChoice,
} from "../../../src/state-machine/index.ts";
import { anyBillingHistory } from "./billing-commands.ts";
import { saidOnce } from "./commands.ts";

/** Most billing histories run from 120 to 300 ms. */
const expiry: fc.Arbitrary<Expiry> = fc.oneof(
  fc.integer({ min: 10, max: 30 }).map((tens) => ({ at: 10 * tens })),
  fc.constantFrom(10, 40, 200).map((afterMs) => ({ afterMs })),
);

const variant = fc.record({ dice: fc.nat(17), expiry });
type Variant = typeof variant extends fc.Arbitrary<infer Value> ? Value : never;

/** Turns some changes into new ones for the same counter and period. */
function vary(change: Change, { dice, expiry }: Variant): Change {
  const { key } = change;
  const period: PeriodChoice = Object.fromEntries(
    Object.entries(change).filter(([name]) => ["per", "at", "resolved"].includes(name)),
  );
  if (dice === 0) return { kind: "delete", key, ...period };
  if (dice === 1) return { kind: "expire", key, expiry, ...period };
  if (dice === 2) return { kind: "set", key, value: 2n, keepExpiry: true, ...period };
  if (dice === 3) return { kind: "set", key, value: 5n, expiry, refusesPast: true, ...period };
  if (dice === 4) return { kind: "set", key, value: 1n, expiry, ...period };
  if (dice === 16) return { kind: "set", key, value: 3n, withoutHolds: true, ...period };
  if (dice === 17) return { kind: "set", key, value: INT64_MAX, withoutHolds: true, expiry, ...period };
  const isHold = change.kind === "add" && change.expiry?.holds === true;
  return isHold && dice < 13 ? { ...change, counterExpiry: expiry } : change;
}

function varyItem(item: Item, variants: readonly Variant[], format: Payload["format"]): Item {
  if (item.kind === "run") return item;
  const next = (change: Change, at: number): Change => {
    const varied = vary(change, variants[at % variants.length] as Variant);
    // Only `refusesPast` can appear in an older format.
    return format === 4 || (varied.kind === "set" && varied.per === undefined && !varied.withoutHolds)
      ? varied
      : change;
  };
  const { operation } = item.command;
  let varied: Operation = operation;
  if (operation.kind === "batch") {
    const { changes, order = changes.keys() } = operation;
    varied = saidOnce([...order].map((at) => next(changes[at] as Change, at)));
  } else if (operation.kind === "add" || operation.kind === "resolveHold") varied = next(operation, 0);
  return { ...item, command: { ...item.command, operation: varied } };
}

export const anyPeriodHistory: typeof anyBillingHistory = fc
  .tuple(anyBillingHistory, fc.array(variant, { minLength: 7, maxLength: 7 }))
  .map(([history, variants]) => {
    let count = 0;
    return history.map((payload) => ({
      ...payload,
      items: payload.items.map((item) => varyItem(item, variants.slice(count++ % 5), payload.format)),
    }));
  });
