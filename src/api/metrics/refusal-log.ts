/**
 * The latest calls that policies have refused in one front-end thread. A flood from one subject replaces only that subject's
 * refusals in that policy, and a flood from many subjects takes its room from the policy that has the most.
 */

import { findLimitKind, findRefusalCause, type RefusalCause } from "../../base/index.ts";
import type { LoggedRefusal, NodeService, RefusalQuery, ThreadRefusals } from "../../node/service/index.ts";
import {
  availableInBudget,
  availableInQuota,
  type SubjectRules,
  subjectMatcher,
  type Verdict,
} from "../../state-machine/index.ts";

/** A subject counts once for each policy that has refused it. */
export const LOGGED_SUBJECTS_MAX = 2_000;
export const SUBJECT_REFUSALS_MAX = 10;
/** Subjects are dropped in batches, because finding the largest policy visits all policies. */
const DROPPED_SUBJECTS = 100;
const REPORTED_SUBJECTS_MAX = 100;
/** Equal refusals in a row share an entry for this long. */
const MERGE_MS = 60_000;

interface SubjectLog {
  readonly subject: string;
  /** Oldest first. */
  readonly refusals: LoggedRefusal[];
  /** The time of the latest refusal that was dropped. */
  since: number;
  /** The cause of the latest refusal, before `resolveBalances`. */
  cause?: RefusalCause;
}

function findCause(cost: bigint, available: bigint, verdict: Verdict): RefusalCause {
  const { capacity: limit, held = 0n, extra = 0n, counter, windowMs } = verdict;
  const kind = findLimitKind(counter, windowMs);
  const hasBalance = kind === "allowance" && (limit === 0n || extra > 0n);
  const isBlocked = verdict.blockedUntil !== undefined;
  return findRefusalCause({ kind, cost, limit, held, available, hasBalance, isBlocked });
}

function findBalanceCause({ policy, override, planned }: SubjectRules): RefusalCause {
  const own = override?.settings;
  if (own?.max === 0n) return "disabled";
  return (own?.maxOverage ?? planned?.maxOverage ?? policy?.settings.maxOverage) ? "overage" : "credit";
}

export class RefusalLog {
  /** In each policy, the subject with the oldest latest entry comes first. */
  readonly #policies: Map<string, Map<string, SubjectLog>> = new Map();
  readonly #unresolved: { policy: string; subject: string; refusal: LoggedRefusal }[] = [];
  #isResolving = false;
  #size = 0;
  #since = Date.now();

  add(policy: string, subject: string, amount: bigint, verdict: Verdict): void {
    const at = Date.now();
    const budget = verdict.budget?.isExceeded ? verdict.budget : undefined;
    const available = budget === undefined ? availableInQuota(verdict) : availableInBudget(budget);
    const cost = `${amount}`;
    const limit = `${budget?.max ?? verdict.capacity}`;
    const remaining = `${available > 0n ? available : 0}`;
    const log = this.#policies.get(policy)?.get(subject) ?? this.#create(subject);
    const last = log.refusals.at(-1);
    const isEqual = last?.cost === cost && last.limit === limit && last.remaining === remaining;
    const cause = budget === undefined ? findCause(amount, available, verdict) : "budget";
    if (isEqual && log.cause === cause && last.budget === budget?.name && at - last.firstAt < MERGE_MS) {
      last.at = at;
      last.calls++;
      return;
    }
    const refusal = { firstAt: at, at, calls: 1, cost, limit, remaining, cause, budget: budget?.name };
    log.cause = cause;
    if (cause === "balance" && this.#unresolved.length < LOGGED_SUBJECTS_MAX)
      this.#unresolved.push({ policy, subject: log.subject, refusal });
    if (log.refusals.push(refusal) > SUBJECT_REFUSALS_MAX) log.since = log.refusals.shift()?.at ?? at;
    const logs = this.#policies.get(policy) ?? new Map();
    logs.delete(subject);
    this.#policies.set(policy, logs.set(log.subject, log));
  }

  /** Replaces the cause `balance` in new entries. One read runs at a time, and no response waits for it. */
  resolveBalances(service: NodeService): void {
    if (this.#isResolving || this.#unresolved.length === 0) return;
    this.#isResolving = true;
    const entries = this.#unresolved.splice(0);
    const subjects = entries.map(({ policy, subject }) => ({ policy, subject }));
    const finish = (rules: readonly SubjectRules[]): void => {
      for (const [at, { refusal }] of entries.entries())
        if (rules[at]?.policy) refusal.cause = findBalanceCause(rules[at]);
      this.#isResolving = false;
      this.resolveBalances(service);
    };
    service.read({ kind: "rules", subjects }, "linearizable").then(
      (read) => finish(read.kind === "answer" && read.answer.kind === "rules" ? read.answer.rules : []),
      () => finish([]),
    );
  }

  find({ prefixes, wanted }: RefusalQuery): ThreadRefusals {
    const isSearch = typeof wanted === "string";
    const matches = isSearch ? subjectMatcher(wanted) : (subject: string) => wanted.includes(subject);
    const found = [...this.#policies].flatMap(([policy, logs]) =>
      [...logs.values()]
        .filter(
          ({ subject }) =>
            matches(subject) && prefixes.some((one) => `${policy}:${subject}:`.startsWith(one)),
        )
        .map((log) => ({ policy, ...log, ...(isSearch && { refusals: [] }) })),
    );
    return { since: this.#since, logs: isSearch ? found.slice(-REPORTED_SUBJECTS_MAX) : found };
  }

  forget(subject: string): void {
    for (const logs of this.#policies.values()) if (logs.delete(subject)) this.#size--;
  }

  #create(subject: string): SubjectLog {
    if (this.#size++ === LOGGED_SUBJECTS_MAX) {
      const [policy, logs] = [...this.#policies].reduce((a, b) => (b[1].size > a[1].size ? b : a));
      for (const log of [...logs.values()].slice(0, DROPPED_SUBJECTS)) {
        this.#since = Math.max(this.#since, log.refusals.at(-1)?.at ?? 0);
        logs.delete(log.subject);
        this.#size--;
      }
      if (logs.size === 0) this.#policies.delete(policy);
    }
    // The subject is copied, because a slice of a request's body would keep the whole body in memory.
    return { subject: Buffer.from(subject).toString(), refusals: [], since: 0 };
  }
}
