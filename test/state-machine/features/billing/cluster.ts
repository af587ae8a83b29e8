/** The policy `p` as its users see it: the real state machine, two front ends, and a clock that the test sets. */

import assert from "node:assert/strict";
import { DAY_MS, NEWEST_VERSION } from "../../../../src/base/index.ts";
import { applyExpiry, type Erasure, eraseSubject } from "../../../../src/node/service/index.ts";
import { Limiter } from "../../../../src/node/service/limiter/limiter.ts";
import {
  type UsageRow,
  type UsageSelection,
  usagePage,
} from "../../../../src/node/service/limiter/usage-report.ts";
import type { Steps } from "../../../../src/node/service/read-steps.ts";
import { listPeriodCounters } from "../../../../src/state-machine/features/billing/period-counters.ts";
import type { Statement, StatementQuery } from "../../../../src/state-machine/features/events/statement.ts";
import * as counter from "../../../../src/state-machine/index.ts";
import { CHANGE_SET } from "../../../../src/state-machine/storage/period-rows/row-ids.ts";
import type { Query, QueryAnswer } from "../../../../src/store/index.ts";
import { memorySource } from "../../../store/memory-source.ts";
import { RELEASE_0_4 } from "../../../support/released.ts";
import { importRelease } from "../../../support/released-paths.ts";
import { MemoryDisk } from "../../kits/memory-disk.ts";
import { RunningSteps } from "../../kits/running-steps.ts";
import { memorySubjectKeys } from "../../kits/subject-keys.ts";

export type Program = typeof counter & {
  readonly Limiter: typeof Limiter;
  readonly usagePage: typeof usagePage;
  readonly MemoryDisk: typeof MemoryDisk;
  readonly format: counter.Payload["format"];
};

const CURRENT: Program = {
  ...counter,
  Limiter,
  usagePage,
  MemoryDisk,
  format: counter.payloadFormat(NEWEST_VERSION),
};

/** Loads 0.4.0, the last release that infers periods. */
export async function loadRelease(): Promise<Program> {
  const released = await importRelease<Program & { runLimiterQuery: Program["runQuery"] }>(RELEASE_0_4, [
    "src/state-machine/index.ts",
    "src/node/service/limiter/limiter.ts",
    "src/node/service/limiter/usage-report.ts",
    "test/state-machine/kits/memory-disk.ts",
  ]);
  return { ...released, format: 4, runQuery: released.runLimiterQuery };
}

export interface Usage {
  readonly subject: string;
  readonly cost: bigint;
  /** Without an ID, the usage is a limit check. */
  readonly event?: string | undefined;
  readonly at?: number | undefined;
  readonly ifClosed?: "current" | undefined;
}

export interface Receipt extends Pick<UsageRow, "key" | "from" | "until" | "max" | "used"> {
  readonly status: "counted" | "held" | "duplicate" | "exceeded";
}

export type Reply = Receipt | { readonly status: "closed" | "expired" | "ahead" };

export interface Report {
  readonly rows: readonly UsageRow[];
  readonly leftOut: number;
  readonly mayHaveExpired: boolean;
}

const POSITION = { index: 1, term: 1 };
const MEMORY = { bytesMax: Number.POSITIVE_INFINITY, seed: 1 };
const PAGE_ROWS = 3;

export class StateMachineCluster {
  time: number;
  /** The front end that takes the requests. The other keeps its cached rules. */
  frontEnd: 0 | 1 = 0;
  limits: counter.Limits = counter.LIMITS;
  /** Without a work limit, an entry removes a fixed number of rows of each kind. */
  workLimit: number | undefined;
  /** The invoice job has read the periods that closed before this time. */
  closedTo = 0;
  #program: Program;
  #disk: MemoryDisk;
  #state: counter.WorkingSet;
  #limiters: Limiter[] = [];
  readonly #log: Uint8Array[] = [];

  constructor(time: number, program: Program = CURRENT) {
    this.time = time;
    this.#program = program;
    this.#disk = new program.MemoryDisk();
    this.#state = new program.WorkingSet(this.#disk, program.EMPTY_TOTALS, MEMORY);
  }

  flush(): void {
    this.#disk.write(this.#state.beginFlush());
    this.#state.endFlush();
  }

  restart(): void {
    this.flush();
    assert.equal(this.#disk.digestOfRows(), this.#state.totals().digest);
    this.#state = new this.#program.WorkingSet(this.#disk, this.#state.totals(), MEMORY);
  }

  /** Replays the log with today's code, which must reach the same state. */
  upgrade(): void {
    const { digest } = this.#state.totals();
    this.#program = CURRENT;
    this.#limiters = [];
    this.#disk = new MemoryDisk();
    this.#state = new counter.WorkingSet(this.#disk, counter.EMPTY_TOTALS, MEMORY);
    for (const entry of this.#log)
      counter.applyPayload(this.#state, counter.decodePayload(entry), this.limits);
    assert.equal(this.#state.totals().digest, digest);
  }

  /** Leaves out the history of changes. */
  countRows(table: counter.Table): number {
    this.flush();
    return [...this.#disk.all(table)].filter((row) => !`${Object(row).set}`.startsWith(CHANGE_SET)).length;
  }

  apply(operation: counter.Operation, resetTo?: number): counter.Outcome {
    const outcomes = this.#append([{ kind: "command", command: { operation } }], resetTo);
    return this.#program.outcomeOf(outcomes, { item: 0, offset: 0 });
  }

  /** Applies a direct write as cluster version 10 does, which lets it change a period, or give it a TTL. */
  applyUnguarded(operation: counter.Operation): void {
    const program = this.#program;
    this.#program = { ...program, format: counter.payloadFormat(10) };
    const outcome = operation.kind === "limit" ? this.check(operation) : this.apply(operation);
    assert.equal(outcome.kind, "done");
    this.#program = program;
  }

  advanceTo(time: number): void {
    assert(time >= this.time);
    this.time = time;
    this.#append([]);
  }

  resetClock(time: number): void {
    for (let tries = 0; this.apply({ kind: "resetClock" }, time).kind === "refused"; tries++)
      assert(tries < 1_000);
    this.time = time;
  }

  /** Without `settings` and `patch`, deletes the policy. Returns whether the change is accepted. */
  changePolicy(change: Partial<counter.PutPolicy>): boolean {
    return (
      this.apply({ kind: "policy", name: "p", mayCreate: true, settings: undefined, ...change }).kind ===
      "done"
    );
  }

  changeOverride(subject: string, change: Partial<counter.PutOverride>): boolean {
    // The route does the same, so that the running period is stored.
    if (change.newPeriod !== undefined) this.send({ subject, cost: 0n });
    return (
      this.apply({ kind: "override", policy: "p", subject, settings: undefined, ...change }).kind === "done"
    );
  }

  /** @param holdMs - reserves the event for this long. */
  send(usage: Usage, holdMs?: number): Reply {
    const mode = holdMs === undefined ? ({ isUsage: true } as const) : { hold: { afterMs: holdMs } };
    const whole = this.check({
      kind: "limit",
      limits: [{ policy: "p", ...usage }],
      ...(usage.event !== undefined && mode),
    });
    const outcome = (whole.kind === "done" && whole.parts?.[0]) || whole;
    if (outcome.kind === "refused") {
      if (outcome.code === "EVENT_CONFLICT" && (usage.at ?? 0) > this.time + DAY_MS)
        return { status: "ahead" };
      assert.equal(outcome.code, "EVENT_TOO_LATE", outcome.detail);
      return { status: counter.isExpiredPeriod(outcome) ? "expired" : "closed" };
    }
    const verdict = outcome.verdicts?.[0] ?? assert.fail();
    const { counter: key = "", resetAt: until = 0, windowMs = 0, capacity: max, used, event } = verdict;
    const status = event?.isDuplicate ? "duplicate" : event?.isHeld ? "held" : "counted";
    return {
      status: counter.isRefusal(verdict) ? "exceeded" : status,
      key,
      from: until - windowMs,
      until,
      max,
      used,
    };
  }

  check(operation: counter.CheckLimits): counter.Outcome {
    const limiter = this.#limiters[this.frontEnd] ?? new this.#program.Limiter(() => this.time);
    this.#limiters[this.frontEnd] = limiter;
    const steps = limiter.check({ operation }, false);
    let next = steps.next();
    while (next.done !== true) {
      const step = next.value;
      next = steps.next(
        step.kind === "write"
          ? { kind: "applied", outcome: this.apply(step.command.operation), ...POSITION }
          : { kind: "answer", answer: this.#read(step.query), ageMs: 0, ...POSITION },
      );
    }
    assert(next.value.kind === "applied");
    return next.value.outcome;
  }

  list(selection: UsageSelection): Report {
    const rules = this.#read({ kind: "rules", subjects: [{ policy: "p" }] });
    assert(rules.kind === "rules");
    const policy = rules.rules[0]?.policy;
    assert(policy?.settings.unit !== undefined);
    const request = {
      policy,
      unit: policy.settings.unit,
      appliedTime: rules.appliedTime,
      selection,
      limit: PAGE_ROWS,
    };
    const report = { rows: [] as UsageRow[], leftOut: 0, mayHaveExpired: false };
    let after: string | undefined;
    do {
      const steps = this.#program.usagePage({ ...request, after });
      let next = steps.next();
      while (next.done !== true)
        next = steps.next({ kind: "answer", answer: this.#read(next.value.query), ageMs: 0, ...POSITION });
      assert("rows" in next.value);
      report.rows.push(...next.value.rows);
      report.leftOut += next.value.leftOut;
      report.mayHaveExpired ||= next.value.mayHaveExpired;
      after = next.value.next;
    } while (after !== undefined);
    return report;
  }

  /** Without `force`, the erasure has the invoice job's checkpoint. */
  erase(subject: string, isForced: boolean): Erasure["state"] {
    const request = { subject, isForced, isDryRun: false, invoicedTo: this.closedTo, isLate: () => false };
    return this.#finish(eraseSubject(request)).state;
  }

  applyExpiry(isDryRun: boolean): counter.ExpiryChanges {
    const rules = this.#read({ kind: "rules", subjects: [{ policy: "p" }] });
    const policy = (rules.kind === "rules" && rules.rules[0]?.policy) || assert.fail();
    const request = { policy, time: this.time, isDryRun, from: undefined, isLate: () => false };
    const { next: _, ...changes } = this.#finish(applyExpiry(request));
    return changes;
  }

  runInvoiceJob(): Report {
    const report = this.list({ kind: "closed", from: this.closedTo, to: this.time });
    this.closedTo = this.time;
    return report;
  }

  counter(key: string): counter.CounterRow | undefined {
    return this.#state.read(key);
  }

  /** Returns the IDs of a counter's events. */
  statement(key: string): string[] {
    const query = { kind: "statement", key, after: undefined, isNewestFirst: false, limit: 1_000 } as const;
    return this.#program.readStatement(this.#state, query).events.map(({ id }) => id);
  }

  readStatement(key: string, page: Partial<StatementQuery> = {}): Statement {
    return counter.readStatement(this.#state, {
      kind: "statement",
      key,
      isNewestFirst: false,
      limit: 100,
      ...page,
    });
  }

  #finish<Result>(steps: Steps<Result>): Result {
    return new RunningSteps(steps, (query) => this.#read(query)).finish(({ operation }) =>
      this.apply(operation),
    );
  }

  #append(items: readonly counter.Item[], resetTo?: number): counter.ItemOutcome[] {
    const { format, encodePayload, decodePayload, applyPayload } = this.#program;
    const entry = encodePayload({
      format,
      elapsed: 0,
      time: this.time,
      resetTo,
      workLimit: this.workLimit,
      items,
    });
    this.#log.push(entry);
    return applyPayload(this.#state, decodePayload(entry), this.limits);
  }

  /** The number of the policy's periods that a raise of `expires` must extend before it is acknowledged, in the first read. */
  countExpiring(policy: string): number {
    const answer = this.#read({ kind: "expiringPeriods", policy });
    assert(answer.kind === "expiringPeriods");
    return answer.periods.length;
  }

  #read(query: Query): QueryAnswer {
    if (query.kind === "inventory") {
      this.flush();
      return counter.readInventory(query, memorySubjectKeys(this.#disk));
    }
    assert(counter.isStateQuery(query));
    if (query.kind === "closedPeriods" && !(this.#state instanceof counter.WorkingSet)) {
      // The state machine of an earlier release lacks this query. The front end then selects the periods, and reads their amounts.
      const scan = this.#read({ ...query, kind: "periodCounters" });
      assert(scan.kind === "periodCounters");
      const counters = scan.rows.map(({ key }) => {
        const [, subject = "", ...name] = key.split(":");
        return { subject, name: name.join(":") };
      });
      const stored = this.#read({ kind: "storedPeriods", policy: query.policy, counters, needsNext: false });
      assert(stored.kind === "storedPeriods");
      return { ...scan, kind: query.kind, periods: stored.periods, amounts: [] };
    }
    if (query.kind !== "periodCounters" || this.#state instanceof counter.WorkingSet)
      return this.#program.runQuery(this.#state, Object.assign({}, query, { time: this.time }));
    // The state machine of an earlier release leaves this query to its store.
    this.flush();
    const rows = [...this.#disk.all(this.#program.COUNTERS)].flatMap(({ key }) => this.counter(key) ?? []);
    const rowsAfter = (after: string | undefined) => memorySource(rows).rows(query.prefix, after);
    const state = { openCursor: () => ({ rowsAfter }), withHeld: (row: unknown) => row };
    return listPeriodCounters(state as unknown as counter.WorkingSet, query);
  }
}
