/** Shorthand for erasures and new expiries, and the front end's part of them. */

import type { Prng } from "../../../src/base/index.ts";
import type { Erase } from "../../../src/state-machine/features/erasure/step.ts";
import {
  type CheckLimits,
  ERASED_ITEMS_MAX,
  type Operation,
  readInventory,
  runQuery,
  type SubjectKeys,
  type WorkingSet,
} from "../../../src/state-machine/index.ts";
import { RULES } from "../../../src/state-machine/storage/rules/rule-rows.ts";
import { item } from "./commands.ts";
import { check, DAY_MS, HOUR_MS, putPolicy, withProposals } from "./limiter-commands.ts";
import type { MixedEntry } from "./mixed-commands.ts";
import { withAnchors } from "./plan-commands.ts";

/** A forced step with empty lists. Without a policy, it removes the subject's plan. */
export function eraseStep(subject: string, policy?: string, fields: Partial<Erase> = {}): Erase {
  const lists = { counters: [], states: [], sets: [], notices: [] };
  return { kind: "erase", subject, policy, revision: undefined, ...lists, ...fields };
}

/** Adds what a front end reads before it writes: periods, anchors, and the lists of erasures, new expiries and rebills. */
export function resolveOperation(
  table: WorkingSet,
  operation: Operation,
  time: number,
  scan: () => SubjectKeys,
): Operation {
  const rules = table.rows(RULES);
  if (operation.kind === "limit") return withProposals(table, operation, time, true);
  if (operation.kind === "erase") {
    const [{ subject }, policies] = [operation, [...rules.policies(), ...rules.deletedPolicies()]];
    const { parts } = readInventory(
      { kind: "inventory", subject, policies, limit: ERASED_ITEMS_MAX },
      scan(),
    );
    const { grants: _, ...part } = parts.find(({ policy }) => policy === operation.policy) ?? { grants: 0 };
    return { ...operation, ...part };
  }
  if (operation.kind === "rebill" && operation.periods.length === 0) {
    const { policy } = operation;
    const { counters } = resolveOperation(table, eraseStep("x", policy), time, scan) as Erase;
    const names = counters.map((key) => key.slice(`${policy}:x:`.length));
    return { ...operation, periods: names.slice(-3).map((name) => ({ subject: "x", name })) };
  }
  if (operation.kind !== "applyExpiry") return withAnchors(table, operation, time);
  if (operation.dropsEvents) {
    const keys = (table.list(`${operation.policy}:`, undefined, 200) ?? []).map(({ key }) => key.split(":"));
    return { ...operation, periods: keys.map(([, subject = "", name = ""]) => ({ subject, name })) };
  }
  const policy = rules.policy(operation.policy);
  const answer = policy && runQuery(table, { kind: "outdatedPeriods", policy, after: "", limit: 200 });
  return answer?.kind === "outdatedPeriods" ? { ...operation, periods: answer.periods } : operation;
}

/** Usage on each of the last 230 days, whose periods take two steps of an erasure. */
export function manyPeriods(policy: string, subject: string, time: number): CheckLimits {
  const days = Array.from({ length: 230 }, (_, day) => ({ event: `d${day}`, at: time - day * DAY_MS }));
  return { ...check(...days.map((day) => ({ policy, subject, cost: 1n, ...day }))), isUsage: true };
}

export function changeExpires(prng: Prng, policy: string): Operation {
  const expires = prng.pick([null, HOUR_MS, 5 * DAY_MS, 20 * DAY_MS, 400 * DAY_MS]);
  return { ...putPolicy(policy, undefined), patch: { expires } };
}

/**
 * Adds erasures of the subject `x`, which may end after any step, and new expiries. They need {@link resolveOperation}.
 * @param table - the caller applies each entry to it before taking the next.
 */
export function* withErasures(
  history: Iterable<MixedEntry>,
  prng: Prng,
  table: WorkingSet,
): Generator<MixedEntry> {
  for (const entry of history) {
    yield entry;
    const names = table
      .rows(RULES)
      .policies()
      .map(({ name }) => name);
    if (names.length === 0 || prng.chance(0.7)) continue;
    const [policy, revision] = [prng.pick(names), prng.pick([undefined, undefined, 0, 2 ** 40])];
    const steps = [...names, undefined].map((name) => eraseStep("x", name, { revision }));
    const operations: Operation[] = prng.chance(0.5)
      ? steps.slice(0, prng.chance(0.5) ? undefined : prng.between(1, steps.length))
      : [changeExpires(prng, policy), { kind: "applyExpiry", policy, periods: [] }];
    const head = { ...entry, time: table.totals().time, elapsed: 0, script: undefined, resetTo: undefined };
    for (const operation of operations) yield { ...head, items: [item(operation)] };
  }
}
