/**
 * Limit checks and changes of policies have the outcomes of the naive model at their position in the log. A check that a
 * read answers has the model's verdicts for a state and a time during the call, counts nothing, and is not the retry of a
 * counted call.
 */

import { isDeepStrictEqual } from "node:util";
import { defined } from "../../../src/base/index.ts";
import type { WriteResult } from "../../../src/node/service/index.ts";
import {
  type Command,
  isRefusal,
  type LimitCommand,
  type Limits,
  type Operation,
  type Outcome,
  type Payload,
  type WorkingSet,
} from "../../../src/state-machine/index.ts";
import { changesQuota } from "../../state-machine/generators/credit-commands.ts";
import { isJobChange } from "../../state-machine/generators/job-commands.ts";
import { auditBudgets } from "../../state-machine/model/budget-audit.ts";
import type { ExpiryTrace, Release, TracedPayload } from "../../state-machine/model/expiry-trace.ts";
import {
  BLOCK_CASES,
  isLimiterOperation,
  LIMITER_CASES,
  type NaiveLimiter,
} from "../../state-machine/model/naive-limiter.ts";
import { type Bare, bare, NaiveModel } from "../../state-machine/model/naive-model.ts";
import { PERIOD_CASES } from "../../state-machine/model/naive-periods.ts";
import { PLAN_CASES } from "../../state-machine/model/naive-plans.ts";
import { PlanAudit } from "../../state-machine/model/plan-audit.ts";
import { Violation } from "../engine/violation.ts";
import { canonicalText, type Execution, timeAfterReset } from "./reference.ts";

/** The rules for events that a few seconds of a cluster reach. */
const SIMULATED_EVENT_CASES = [
  "checks that reserved",
  "checks that settled a hold",
  "checks that were duplicates",
  "checks that were duplicates in a closed period",
  "checks with another amount",
  "checks refused by a closed period",
  "usage above the limit",
] as const;

/** The rules of cluster version 11 that every seed can reach. safe-defaults.slow.test.ts requires the others. */
const SIMULATED_SAFE_DEFAULTS = [
  "refunds refused for lack of usage",
  "events refused for their subject",
  "repeated plans refused",
  "notices of a threshold that usage had passed",
] as const;

const CHECK_EVENTS = [
  "dry runs of a limit check",
  "limit checks refused by a read",
  "limit checks replayed",
  "changes of rules replayed",
] as const;
export const LIMITER_EVENTS: readonly [
  ...typeof LIMITER_CASES,
  ...typeof BLOCK_CASES,
  ...typeof PERIOD_CASES,
  ...typeof PLAN_CASES,
  ...typeof SIMULATED_EVENT_CASES,
  ...typeof SIMULATED_SAFE_DEFAULTS,
  ...typeof CHECK_EVENTS,
] = [
  ...LIMITER_CASES,
  ...BLOCK_CASES,
  ...PERIOD_CASES,
  ...PLAN_CASES,
  ...SIMULATED_EVENT_CASES,
  ...SIMULATED_SAFE_DEFAULTS,
  ...CHECK_EVENTS,
];

/** The cluster time runs at half speed while it is ahead, on a clock that may be slow. */
const SLOWEST_RATE = 0.4;

type Applied = WriteResult & { readonly kind: "applied" };
type Count = (event: (typeof LIMITER_EVENTS)[number]) => void;

interface CommittedEntry {
  readonly index: number;
  readonly term: number;
  readonly format: NonNullable<Payload["format"]>;
  readonly time: number | undefined;
  readonly resetTo: number | undefined;
  readonly trace: ExpiryTrace | undefined;
  /** The executions of the limiter's operations. */
  readonly executions: readonly Execution[];
  /** The revision after the entry. */
  readonly revision: number;
  /** The entry was committed by this virtual time, ms. */
  readonly seenMs: number;
}

export interface LimitCall {
  /** For a call that a read has answered: the command of that read, with its periods. */
  readonly request: LimitCommand;
  readonly isDryRun: boolean;
  /** Virtual time, ms. */
  readonly startedMs: number;
  /** The highest index that had been acknowledged for a change or a check when the call started. */
  readonly acknowledged: number;
  /** The last entry that was known to be committed when the call started. */
  readonly after: CommittedEntry | undefined;
}

interface LimitsHoldOptions {
  readonly limits: Limits;
  /** False if clocks can stop, or the cluster time can be reset. */
  readonly isTimeSteady: boolean;
  readonly virtualMs: () => number;
  readonly count: Count;
}

export class LimitsHold {
  readonly #options: LimitsHoldOptions;
  readonly #entries: CommittedEntry[] = [];
  readonly #reads: { readonly call: LimitCall; readonly result: Applied }[] = [];
  readonly #policies: Set<string> = new Set(["shelf"]);
  #acknowledged = 0;

  constructor(options: LimitsHoldOptions) {
    this.#options = options;
  }

  /** Takes each committed entry with commands, in order. */
  applied(
    { format = 4, time, items, trace }: TracedPayload,
    all: readonly Execution[],
    { index, term }: Pick<Applied, "index" | "term">,
    revision: number = 0,
  ): void {
    const executions = all.filter(
      ({ command: { operation } }) =>
        isLimiterOperation(operation) || changesQuota(operation) || isJobChange(operation),
    );
    if (executions.some(({ outcome }) => outcome.replayed && "encoded" in outcome))
      this.#options.count("changes of rules replayed");
    for (const {
      command: { operation },
    } of executions)
      if (operation.kind === "policy") this.#policies.add(operation.name);
    const seenMs = this.#options.virtualMs();
    this.#entries.push({
      index,
      term,
      format,
      time,
      resetTo: timeAfterReset(all),
      executions,
      seenMs,
      revision,
      trace: trace && this.#narrow(trace, items, executions),
    });
  }

  /** This model has only the commands and counters of policies, and ignores revisions. */
  #narrow(
    { before, after, timers, keysWithExpiredHolds }: ExpiryTrace,
    items: Payload["items"],
    executions: readonly Execution[],
  ): ExpiryTrace {
    const narrow = ({ key, row }: Release): Release => ({
      key,
      row: this.#policies.has(key.split(":")[0] ?? "") ? row : undefined,
    });
    const isKept = (item: Payload["items"][number]): boolean =>
      item.kind === "command" &&
      executions.some(({ command, outcome }) => command === item.command && wasPerformed(outcome));
    return {
      before: before.map(narrow),
      after: after.map(narrow),
      removals: new Map(),
      keysWithExpiredHolds,
      timers: timers.map((one) => ({ ...one, position: items.slice(0, one.position).filter(isKept).length })),
    };
  }

  acknowledge(index: number): void {
    this.#acknowledged = Math.max(this.#acknowledged, index);
  }

  begin(request: LimitCommand, isDryRun: boolean): LimitCall {
    const startedMs = this.#options.virtualMs();
    return { request, isDryRun, startedMs, acknowledged: this.#acknowledged, after: this.#entries.at(-1) };
  }

  /** @param source - the kind of the call's last step. answers-are-true.ts compares the result of a write with the log. */
  answered(call: LimitCall, result: Applied, source: "read" | "write"): void {
    const { outcome, index } = result;
    const { count } = this.#options;
    if (index < call.acknowledged)
      throw new Violation(
        "a change applies to later checks",
        `a check saw the state at ${index}, and started after ${call.acknowledged} was acknowledged`,
      );
    this.acknowledge(index);
    if (call.isDryRun && source === "write")
      throw new Violation("a dry run counts nothing", `entry ${index}`);
    if (outcome.replayed) count("limit checks replayed");
    if (source === "write") return;
    if (!call.isDryRun && isAllowed(outcome) && !isKnownId(outcome))
      throw new Violation("an allowed call counts once", `a read at ${index} allowed a call`);
    if (outcome.kind === "done" && (call.isDryRun || !isAllowed(outcome)))
      count(call.isDryRun ? "dry runs of a limit check" : "limit checks refused by a read");
    this.#checkTime(call, result);
    this.#reads.push({ call, result });
  }

  /**
   * Replays the log through the model, and compares each read with the model at its index. Returns the final state.
   * @param table - the state after the last entry, whose plans, grants, budgets and notices are audited.
   * @param saw - gets each case that the model reaches.
   */
  ended(table?: WorkingSet, saw?: (name: string) => void): NaiveLimiter {
    const count = (name: string): void => {
      saw?.(name);
      for (const event of LIMITER_EVENTS) if (event === name) this.#options.count(event);
    };
    const model = new NaiveModel(this.#options.limits, undefined, count);
    model.reachedInEvents = count;
    const reads = this.#reads.toSorted((a, b) => b.result.index - a.result.index);
    const checkReadsBefore = (index: number): void => {
      for (let read = reads.at(-1); read !== undefined && read.result.index < index; read = reads.at(-1)) {
        this.#checkRead(model, read.call, read.result);
        if (!read.call.isDryRun && isKnownId(read.result.outcome)) saw?.("known IDs answered by a read");
        reads.pop();
      }
    };
    // This model has its own revisions. An erasure reads its revision between two entries.
    const revisions = new Map([[0, 0]]);
    const translate = (operation: Operation): Operation =>
      operation.kind === "erase" && operation.revision !== undefined
        ? {
            ...operation,
            revision: defined(revisions.get(operation.revision), "sim: a read has the revision of an entry"),
          }
        : operation;
    for (const { index, format, time, resetTo, trace, executions, revision } of this.#entries) {
      checkReadsBefore(index);
      const performed = executions.filter(({ outcome }) => wasPerformed(outcome));
      const items = performed.map(
        ({ command: { operation } }) =>
          ({ kind: "command", command: { operation: translate(operation) } }) as const,
      );
      for (const { command, outcome } of performed) model.limiter.observe(command.operation, outcome);
      saw?.(`entries of payload format ${format}`);
      const expected = model.applyPayload({ format, elapsed: 0, time: time ?? 0, resetTo, items, trace });
      revisions.set(revision, model.revision);
      if (!model.limiter.isExact) continue;
      for (const [at, { outcome }] of performed.entries()) compare(`entry ${index}`, outcome, expected[at]);
    }
    checkReadsBefore(Number.POSITIVE_INFINITY);
    const [problem] =
      table === undefined || !model.limiter.isExact
        ? []
        : [...new PlanAudit().inspect(table, model), ...auditBudgets(table, model)];
    if (problem !== undefined) throw new Violation("limits match the model", problem);
    return model.limiter;
  }

  /** The time of a read must have kept running since the last entry of the same leader. */
  #checkTime({ after, startedMs }: LimitCall, { outcome, term }: Applied): void {
    if (!this.#options.isTimeSteady || after?.time === undefined || after.term !== term) return;
    const earliest = after.time + Math.floor(SLOWEST_RATE * (startedMs - after.seenMs));
    if (outcome.kind === "done" && (outcome.time ?? 0) < earliest - 1)
      throw new Violation("a read of a limit uses the running time", `${outcome.time} is before ${earliest}`);
  }

  #checkRead(model: NaiveModel, { request, isDryRun }: LimitCall, { outcome, index }: Applied): void {
    if (!isDryRun && this.#isRemembered(request, index))
      throw new Violation("a counted call is never refused", `a read at ${index}: ${canonicalText(request)}`);
    // These refusals depend on the clock of a node or of its front end.
    if (outcome.kind === "refused" && outcome.code !== "POLICY_NOT_FOUND" && outcome.code !== "INVALID_BODY")
      return;
    const time = Math.max(
      model.time,
      outcome.kind === "done" ? (outcome.time ?? 0) : earliestTime(request, outcome),
    );
    const { limiter } = model;
    const { isLegacy, hasSubscriptions, dueRefusals } = limiter;
    // The model has the oldest rules until its first entry, but a node always reads under the newest.
    Object.assign(limiter, { isLegacy: false, hasSubscriptions: true });
    const expected = bare(limiter.preview(request.operation, time));
    if (limiter.isExact) compare(`a read at ${index}`, outcome, expected);
    if (limiter.isExact && !isDryRun && limiter.dueRefusals > dueRefusals)
      throw new Violation(
        "the first refusal stores a notice",
        `a read at ${index}: ${canonicalText(request)}`,
      );
    Object.assign(limiter, { isLegacy, hasSubscriptions });
  }

  /** Whether the call was counted by `index`, and its outcome cannot have been forgotten. */
  #isRemembered({ idempotency }: Command, index: number): boolean {
    if (idempotency === undefined || (idempotency.kind === "key" && this.#options.limits.capacity < 1_000))
      return false;
    const isCounted = ({ command, outcome }: Execution): boolean =>
      isAllowed(outcome) &&
      isDeepStrictEqual({ ...command.idempotency, isRetry: true }, { ...idempotency, isRetry: true });
    return this.#entries.some((entry) => entry.index <= index && entry.executions.some(isCounted));
  }
}

/** A refusal has no time, but the periods of the limits that it has accepted had begun. */
function earliestTime(
  { operation: { limits } }: LimitCommand,
  { code, position }: Outcome & { kind: "refused" },
): number {
  const starts = limits
    .slice(0, code === "POLICY_NOT_FOUND" ? position : position + 1)
    .map(
      ({ at, periods, proposal, running }) => (at === undefined ? (periods ?? proposal) : running)?.from ?? 1,
    );
  return Math.max(1, ...starts);
}

function isAllowed(outcome: Outcome): boolean {
  return outcome.kind === "done" && outcome.verdicts?.some(isRefusal) === false;
}

/** The comparison with the model shows whether the ID was known. */
function isKnownId(outcome: Outcome): boolean {
  const verdicts = outcome.kind === "done" ? outcome.verdicts : undefined;
  return verdicts?.every(({ measure, event }) => measure === "distinct" && event?.isDuplicate) === true;
}

/** exactly-once.ts checks replays. */
function wasPerformed(outcome: Outcome): boolean {
  return !outcome.replayed && (outcome.kind === "done" || !/^(?:IDEMPOTENCY|SESSION)_/.test(outcome.code));
}

/** Ignores revisions and the slot IDs made from them, because this model sees no other writes. */
function toText(outcome: Bare | undefined): string {
  return canonicalText(outcome ?? null).replaceAll(/"revision":\d+,|"id":"~\d+",/g, "");
}

function compare(where: string, outcome: Outcome, model: Bare | undefined): void {
  const [found, expected] = [bare(outcome), model].map(toText);
  if (found !== expected)
    throw new Violation("limits match the model", `${where}: ${found}, not ${expected}`);
}
