/**
 * I13: every answer agrees with the committed log. The outcome of a write comes from one execution of this command, in
 * the entry that the answer names. No other answer has the same execution. A read shows the counters or settings as they
 * were at the index that it names.
 */

import { isDeepStrictEqual } from "node:util";
import type { ReadResult, WriteResult } from "../../../src/node/service/index.ts";
import type { HoldsPage } from "../../../src/state-machine/index.ts";
import type { Query } from "../../../src/store/index.ts";
import type { Observer } from "../engine/observer.ts";
import { Violation } from "../engine/violation.ts";
import { type Execution, type Reference, sameOutcome, splitUsage, textOf } from "./reference.ts";

export const JOINED_EVENTS = ["usage events that shared a list"] as const;

export function answersAreTrue(
  reference: Reference,
  count?: (event: (typeof JOINED_EVENTS)[number]) => void,
): Partial<Observer> {
  const joined = new Map<Execution, Execution[]>();

  /** A list gives each event its own result, and its refusal only to the event that caused it. */
  function listJoined(execution: Execution): Execution[] {
    const { outcome } = execution;
    const events =
      joined.get(execution) ??
      (splitUsage(execution.command) ?? []).flatMap((command, at): Execution[] => {
        if (outcome.kind === "refused" && outcome.position !== at) return [];
        const own =
          outcome.kind === "done"
            ? { ...outcome, parts: outcome.parts?.slice(at, at + 1) ?? [] }
            : { ...outcome, position: 0 };
        return [{ ...execution, command, text: textOf(command), outcome: own }];
      });
    joined.set(execution, events);
    return events;
  }

  function checkWrite(who: string, text: string, result: WriteResult & { kind: "applied" }): void {
    const { index, term, outcome } = result;
    const executions = reference.executionsAt(index);
    const isMine = (one: Execution): boolean =>
      !one.claimed && one.term === term && one.text === text && sameOutcome(one.outcome, outcome);
    const mine =
      executions.find(isMine) ??
      executions
        .filter(({ claimed }) => !claimed)
        .flatMap(listJoined)
        .find(isMine);
    if (mine === undefined) fail(`${who} was told of an outcome at ${index} that is not in the log: ${text}`);
    else mine.claimed = true;
    if (mine !== undefined && !executions.includes(mine)) count?.("usage events that shared a list");
  }

  function checkRead(who: string, query: Query, result: ReadResult & { kind: "answer" }): void {
    const { answer, index } = result;
    // limits-hold.ts checks the result of the whole limit check.
    if (query.kind === "limit" || query.kind === "rules") return;
    // invoices-hold.ts checks what the invoice job makes of these reads.
    if (
      ["periodCounters", "closedPeriods", "claims", "storedPeriods", "periodLimits", "statement"].includes(
        query.kind,
      )
    )
      return;
    // webhook-clients.ts checks what a delivery makes of these reads.
    if (query.kind === "policies" || query.kind === "notices") return;
    // erasures-hold.ts and limits-hold.ts check what an erasure or a new expiry makes of these reads.
    if (["inventory", "plans", "grants", "outdatedPeriods", "keptEvents"].includes(query.kind)) return;
    if (query.kind === "getMany" && query.keys.length === 0) return;
    if (query.kind === "get") {
      const key = answer.kind === "get" && query.per !== undefined ? (answer.key ?? "") : query.key;
      if (!key.startsWith(query.key)) fail(`${who} read ${key} in the place of ${query.key}`);
      const row = reference.rowAt(key, index);
      const told = answer.kind === "get" ? answer.row : undefined;
      const same =
        told?.value === row?.value && told?.revision === row?.revision && told?.expiresAt === row?.expiresAt;
      if (answer.kind !== "get" || !same || told?.held !== row?.held)
        fail(`${who} read ${told?.value} of ${key} at ${index}, not ${row?.value}`);
      const smallRow = reference.smallRowsAt(index).find((one) => one.key === key);
      if (!isDeepStrictEqual(answer.smallRow, smallRow))
        fail(`${who} read another small value of ${key} at ${index}`);
      return;
    }
    if (query.kind === "settings") {
      const told = answer.kind === "settings" ? [...answer.settings] : [];
      if (`${told}` !== `${[...reference.settingsAt(index)]}`)
        fail(`${who} read other settings at ${index} than there were`);
      return;
    }
    if (query.kind === "sum") {
      const rows = reference.rowsAt(index).filter(({ key }) => key.startsWith(query.prefix));
      const sum = rows.reduce((total, { value }) => total + value, 0n);
      const held = rows.reduce((total, row) => total + (row.held ?? 0n), 0n);
      const told = answer.kind === "sum" ? answer.total : undefined;
      if (told?.sum !== sum || told.counters !== rows.length || (told.held ?? 0n) !== held)
        fail(`${who} summed other counters at ${index} than there were`);
      const skipped = reference.smallRowsAt(index).filter(({ key }) => key.startsWith(query.prefix)).length;
      if (answer.kind === "sum" && (answer.skipped ?? 0) !== skipped)
        fail(`${who} left out other keys at ${index}`);
      return;
    }
    if (query.kind === "holds") {
      const page = answer.kind === "holds" ? answer.page : undefined;
      if (page === undefined || !isTruePage(reference, query, page, index))
        fail(`${who} read other holds at ${index} than there were`);
      return;
    }
    if (query.kind !== "list") fail(`${who} asked what is not checked: ${query.kind}`);
    const rows = reference
      .rowsAt(index)
      .filter(({ key }) => key.startsWith(query.prefix) && (query.after === undefined || key > query.after));
    const told = answer.kind === "list" ? answer.rows : [];
    const expected = rows.slice(0, query.limit);
    const same =
      told.length === expected.length &&
      expected.every(({ key, value }, at) => told[at]?.key === key && told[at]?.value === value);
    if (answer.kind !== "list" || !same || answer.more !== rows.length > query.limit) {
      fail(`${who} listed other counters at ${index} than there were`);
    }
  }

  return {
    answered({ id }, attempt, { result }) {
      if (attempt === undefined) return;
      const { event } = attempt;
      if (event.kind === "write" && result.kind === "applied") checkWrite(id, textOf(event.command), result);
      if (event.kind === "read" && result.kind === "answer") checkRead(id, event.query, result);
    },
  };
}

function isTruePage(
  reference: Reference,
  { key, after = "", limit }: Query & { kind: "holds" },
  page: HoldsPage,
  index: number,
): boolean {
  const all = reference.holdsAt(index).flatMap(({ hold, at }) => (hold ? [{ ...hold, expiresAt: at }] : []));
  const later = all.filter(({ id }) => id > after);
  return (
    page.row?.value === reference.rowAt(key, index)?.value &&
    page.held === all.reduce((sum, { by }) => sum + by, 0n) &&
    page.count === all.length &&
    page.more === later.length > limit &&
    isDeepStrictEqual(
      page.holds.map(({ isExpired: _, ...hold }) => hold),
      later.slice(0, limit),
    )
  );
}

function fail(text: string): never {
  throw new Violation("answers are true", text);
}
