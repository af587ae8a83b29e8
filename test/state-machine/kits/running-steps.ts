/** Runs the front end's generators of reads and writes against a state in memory, one step at a time. */

import assert from "node:assert/strict";
import type { ReadStep, Steps, WriteStep } from "../../../src/node/service/read-steps.ts";
import {
  applyPayload,
  findBackground,
  isStateQuery,
  LIMITS,
  type Outcome,
  readInventory,
  runQuery,
} from "../../../src/state-machine/index.ts";
import type { Query, QueryAnswer } from "../../../src/store/index.ts";
import { NEWEST_FORMAT } from "../generators/mixed-commands.ts";
import type { MemoryTable } from "./memory-table.ts";

const POSITION = { index: 1, term: 1 };

export function readTable(table: MemoryTable, query: Query): QueryAnswer {
  if (query.kind === "inventory") return readInventory(query, table.subjectKeys());
  assert(isStateQuery(query));
  return runQuery(table, Object.assign({}, query, { time: table.totals().time }));
}

export class RunningSteps<Result> {
  readonly #steps: Steps<Result>;
  readonly #read: (query: Query) => QueryAnswer;
  #next: IteratorResult<ReadStep | WriteStep, Result>;

  constructor(steps: Steps<Result>, read: (query: Query) => QueryAnswer) {
    this.#steps = steps;
    this.#read = read;
    this.#next = steps.next();
  }

  get result(): Result | undefined {
    return this.#next.done === true ? this.#next.value : undefined;
  }

  /** Answers at most `limit` reads. Returns the write that follows them, which {@link applied} must complete. */
  read(limit: number = Number.POSITIVE_INFINITY): WriteStep["command"] | undefined {
    for (let left = limit; this.#next.done !== true; left--) {
      const step = this.#next.value;
      if (step.kind === "write") return step.command;
      if (left === 0) break;
      this.#next = this.#steps.next({
        kind: "answer",
        answer: this.#read(step.query),
        ageMs: 0,
        ...POSITION,
      });
    }
    return undefined;
  }

  applied(outcome: Outcome): void {
    this.#next = this.#steps.next({ kind: "applied", outcome, ...POSITION });
  }

  finish(write: (command: WriteStep["command"]) => Outcome): Result {
    for (let command = this.read(); command !== undefined; command = this.read())
      this.applied(write(command));
    return this.result ?? assert.fail();
  }
}

/** The rows that still contain `text` once the backlog has ended and the remembered outcomes have expired. No cluster time passes. */
export function searchAfterBacklog(table: MemoryTable, text: string): string[] {
  const copy = table.clone();
  const idle = { format: NEWEST_FORMAT, elapsed: LIMITS.windowMs + 1, workLimit: 1_000_000, items: [] };
  for (let entries = 0; entries === 0 || findBackground(copy, LIMITS).backlog !== undefined; entries++) {
    assert(entries < 1_000, "the backlog ends");
    applyPayload(copy, { ...idle, time: copy.totals().time }, LIMITS);
  }
  return copy.search(text);
}
