/** Records what a property has compared, so that its test fails if the histories lack an operation or a read. */

import { OPERATION_KINDS } from "../../../src/state-machine/entries/operations/all.ts";
import {
  type Item,
  type ItemOutcome,
  type Operation,
  QUERY_KINDS,
  runQuery,
  type Verdict,
  type WorkingSet,
} from "../../../src/state-machine/index.ts";

const REQUIRED: readonly string[] = [
  ...OPERATION_KINDS.map((kind) => `operation ${kind}`),
  ...QUERY_KINDS.map((kind) => `read ${kind}`),
  "dated grant",
  "refusal by a budget",
  "run",
  "script",
  "replay by key",
  "replay by session",
  "SESSION_EXPIRED",
  "IDEMPOTENCY_CAPACITY",
  "IDEMPOTENCY_KEY_REUSED",
  "PLAN_CONFLICT",
  "POLICY_CONFLICT",
];

export const REFUSAL_NOTICE = "notice of a refusal";

export const MEASURED_USAGE: readonly string[] = ["measure distinct", "measure peak"];

export class Coverage {
  readonly #seen = new Set<string>();

  note(name: string): void {
    this.#seen.add(name);
  }

  /** An operation counts only if it has succeeded. */
  noteEntry(items: readonly Item[], outcomes: readonly ItemOutcome[]): void {
    for (const [at, one] of outcomes.entries()) {
      const item = items[at];
      if (one.kind === "run" || item?.kind !== "command") this.note("run");
      else if (one.outcome.replayed) this.note(`replay by ${item.command.idempotency?.kind}`);
      else if (one.outcome.kind === "refused") this.note(one.outcome.code);
      else this.#noteOperation(item.command.operation, one.outcome.verdicts);
    }
  }

  noteNotices(table: WorkingSet): void {
    const answer = runQuery(table, { kind: "notices", after: 0, limit: 1_000 });
    if (answer.kind === "notices" && answer.notices.some(({ cost }) => cost !== undefined))
      this.note(REFUSAL_NOTICE);
  }

  #noteOperation(operation: Operation, verdicts: readonly Verdict[] = []): void {
    for (const { measure, used } of verdicts) if (used > 0n) this.note(`measure ${measure}`);
    if (verdicts.some(({ budget }) => budget?.isExceeded)) this.note("refusal by a budget");
    this.note(`operation ${operation.kind}`);
    if (operation.kind === "grant" && operation.asOf !== undefined) this.note("dated grant");
  }

  /** @param also - the cases that only this property needs. */
  findMissing(also: readonly string[]): string[] {
    return [...REQUIRED, ...also].filter((name) => !this.#seen.has(name));
  }
}
