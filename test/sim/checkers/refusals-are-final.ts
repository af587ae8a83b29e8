/** I14: if a marked retry was refused, by a write or by a read, then no attempt of that request counts, earlier or later. */

import {
  type Command,
  isRefusal,
  LIMITS,
  type Limits,
  type Outcome,
} from "../../../src/state-machine/index.ts";
import type { Observer } from "../engine/observer.ts";
import { Violation } from "../engine/violation.ts";
import { nameOf } from "./exactly-once.ts";
import type { Reference } from "./reference.ts";

/** These errors concern one attempt, and leave the fate of the request open. */
const UNDECIDED = /^(?:IDEMPOTENCY_|SESSION_|CLOCK_SKEW|POLICY_CHANGED)/;

export function refusalsAreFinal(
  reference: Reference,
  limits: Limits,
  count?: (event: "first attempts that came after a final refusal") => void,
): Partial<Observer> {
  const forgetsKeys = limits.capacity < LIMITS.capacity || limits.windowMs < LIMITS.windowMs;
  /** The log index of each request's refusal. */
  const refusals = new Map<string, number>();

  function record({ idempotency, tenant }: Command, outcome: Outcome, index: number): void {
    if (!idempotency?.isRetry || (idempotency.kind === "key" && forgetsKeys) || isCounted(outcome)) return;
    if (outcome.kind === "done" || !UNDECIDED.test(outcome.code))
      refusals.set(nameOf(idempotency, tenant), index);
  }

  return {
    answered(_node, attempt, { result }) {
      const event = attempt?.event;
      if (event?.kind === "write" && result.kind === "applied")
        record(event.command, result.outcome, result.index);
      if (event?.kind !== "read" || event.query.kind !== "limit" || result.kind !== "answer") return;
      const { answer, index } = result;
      if (answer.kind === "limit" && answer.isCertain) record(event.query.command, answer.outcome, index);
    },
    ended() {
      for (const { command, outcome, index } of reference.executions()) {
        if (command.idempotency === undefined) continue;
        const name = nameOf(command.idempotency, command.tenant);
        const refusedAt = refusals.get(name);
        if (refusedAt === undefined) continue;
        if (isCounted(outcome))
          throw new Violation(
            "a refusal is final",
            `${name} was refused at ${refusedAt}, and counted at ${index}`,
          );
        if (index > refusedAt && !command.idempotency.isRetry)
          count?.("first attempts that came after a final refusal");
      }
    },
  };
}

function isCounted(outcome: Outcome): boolean {
  return outcome.kind === "done" && outcome.verdicts?.some(isRefusal) !== true;
}
