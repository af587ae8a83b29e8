/**
 * I9: replaying the committed log through a naive model gives the same counters. The model shares no code with the
 * product. It is slow, so it runs only at the end of some seeds.
 */

import type { Limits } from "../../../src/counter/index.ts";
import { decodeValid } from "../../counter/commands.ts";
import { type BillingCase, bare, NaiveModel } from "../../counter/naive-model.ts";
import type { Observer } from "../observer.ts";
import { Violation } from "../violation.ts";
import type { CommittedLog } from "./committed-log.ts";
import type { Reference } from "./reference.ts";

export function countsLikeTheModel(
  log: CommittedLog,
  reference: Reference,
  limits: Limits,
  reached?: (name: BillingCase) => void,
): Partial<Observer> {
  return {
    ended() {
      const model = new NaiveModel(limits, reached);
      for (let index = 1; index <= log.last; index++) {
        const entry = log.at(index)?.entry;
        if (entry?.kind !== "command") continue;
        const expected = model.applyPayload(decodeValid(entry.data));
        const found = reference.executionsAt(index).map(({ outcome }) => bare(outcome));
        if (words(found) !== words(expected)) {
          throw new Violation(
            "counts like the model",
            `at ${index}: ${words(found)}, not ${words(expected)}`,
          );
        }
      }
    },
  };
}

/** Puts fields into a fixed order, so that equal outcomes give equal texts. */
function words(value: unknown): string {
  return JSON.stringify(value, (_, part: unknown) => {
    if (typeof part === "bigint") return `${part}n`;
    if (typeof part !== "object" || part === null || Array.isArray(part)) return part;
    return Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}
