/**
 * I9: replaying the committed log through a naive model gives the same counters. The model shares no code with the
 * product. It is slow, so it runs only at the end of some seeds.
 */

import { defined } from "../../../src/base/index.ts";
import type { Limits } from "../../../src/state-machine/index.ts";
import { decodeValid } from "../../state-machine/generators/commands.ts";
import { type Bare, type BillingCase, bare, NaiveModel } from "../../state-machine/model/naive-model.ts";
import type { Observer } from "../engine/observer.ts";
import { Violation } from "../engine/violation.ts";
import type { CommittedLog } from "./committed-log.ts";
import { canonicalText, type Reference } from "./reference.ts";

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
        const found = reference.executionsAt(index).map(({ outcome }) => withoutExpiries(bare(outcome)));
        // The model removes all expired rows at once. `clockResetsHold` checks when a reset must wait for them.
        const { resetTo, ...payload } = { ...decodeValid(entry.data), trace: reference.traceAt(index) };
        const isReset = found.some((outcome) => outcome.kind === "done" && outcome.reset !== undefined);
        const rebills = reference
          .executionsAt(index)
          .filter(({ command }) => command.operation.kind === "rebill");
        for (const item of payload.items)
          if (item.kind === "command" && item.command.operation.kind === "rebill")
            model.limiter.observe(
              item.command.operation,
              defined(rebills.shift(), "sim: each command is executed").outcome,
            );
        const expected = model.applyPayload(isReset ? { ...payload, resetTo } : payload);
        if (!model.limiter.isExact) return;
        if (canonicalText(found) !== canonicalText(expected)) {
          throw new Violation(
            "counts like the model",
            `at ${index}: ${canonicalText(found)}, not ${canonicalText(expected)}`,
          );
        }
      }
    },
  };
}

/** The model does not list the expiries that remain after a reset. */
function withoutExpiries(outcome: Bare): Bare {
  if (outcome.kind !== "done" || outcome.reset === undefined) return outcome;
  return { ...outcome, results: [], reset: { ...outcome.reset, expiries: 0 } };
}
