/** Patches of rules, and the history of `max`, in the naive model. */

import type { OverrideSettings, PolicySettings, RulePatch } from "../../../src/state-machine/index.ts";
import { most } from "./naive-account.ts";
import type { NaivePlans } from "./naive-plans.ts";

export function patched<Settings extends object>(settings: Settings, patch: RulePatch): Settings {
  const {
    per: unit,
    window: windowMs,
    expires: keepMs,
    lateEvents: lateMs,
    keepEvents: keepEventsMs,
    blockFor: blockMs,
    ...others
  } = patch;
  const changes = Object.entries({ unit, windowMs, keepMs, lateMs, keepEventsMs, blockMs, ...others });
  const fields = new Map(
    [...Object.entries(settings), ...changes].filter(([, value]) => value !== undefined),
  );
  return Object.fromEntries([...fields].filter(([, value]) => value !== null)) as Settings;
}

/** Whether the optional fields fit the policy's algorithm and periods. */
export function isConsistent({
  algorithm,
  unit,
  burst,
  zone,
  anchor,
  keepMs,
  lateMs,
  notifyAt,
  windowMs,
  blockMs,
  measure,
  labels,
}: PolicySettings): boolean {
  if (labels !== undefined && (unit === undefined || measure !== undefined)) return false;
  if (blockMs !== undefined && windowMs === undefined) return false;
  if (burst !== undefined && algorithm !== "bucket") return false;
  if (anchor !== undefined && !["week", "month", "year"].includes(unit ?? "")) return false;
  if (unit === undefined) return (zone ?? keepMs ?? lateMs ?? notifyAt ?? measure) === undefined;
  return keepMs === undefined || keepMs > (lateMs ?? 0);
}

export function fitsPolicy(settings: PolicySettings, subject: string, override?: OverrideSettings): boolean {
  if (override && settings.subjects === "ip" && subject === WIDE_NETWORK) return false;
  const { burst, zone, anchor } = override ?? {};
  return isConsistent({ ...settings, burst, zone, anchor });
}

interface MaxChange {
  /** A subject or the ID of a plan; undefined for a change of the policy. */
  readonly subject: string | undefined;
  readonly max: bigint | undefined;
  /** 0 for a limit that covers all earlier time: a policy's first, and any that payload format 4 has set. */
  since: number;
}

/** The search for a period's highest allowance considers this many of the latest changes of plan, and of each owner's edits. */
const SEARCHED_CHANGES = 16;

export class MaxHistory {
  #changes: MaxChange[] = [];
  readonly #plans: NaivePlans;
  /** For the serial of each request with `asOf`: the periods that end by this time had closed. */
  readonly closedBefore: Map<number | undefined, number> = new Map();

  constructor(plans: NaivePlans) {
    this.#plans = plans;
  }

  record({ subject, max, since }: MaxChange): void {
    const last = this.#changes.findLast((change) => change.subject === subject);
    if (last?.max !== max) this.#changes.push({ subject, max, since: Math.max(since, last?.since ?? 0) });
  }

  endOverrides(since: number): void {
    for (const subject of new Set(this.#changes.flatMap((change) => change.subject ?? [])))
      this.#changes.push({ subject, max: undefined, since });
  }

  forget(subject: string): void {
    this.#changes = this.#changes.filter((change) => change.subject !== subject);
  }

  backdate(time: number): void {
    for (const change of this.#changes) change.since = Math.min(change.since, time);
  }

  /** The limit at the end of the ms `time`, for a period that closes as if it ended at `end`. */
  maxAt(subject: string, time: number, end: number = Number.POSITIVE_INFINITY): bigint {
    const { plan } =
      this.#plans
        .timeline(subject)
        .findLast(({ since, serial }) => since <= time && end > (this.closedBefore.get(serial) ?? 0)) ?? {};
    const find = (owner?: string): bigint | undefined =>
      this.#changes.findLast((change) => change.subject === owner && change.since <= time)?.max;
    return find(subject) ?? find(plan) ?? find() ?? 0n;
  }

  /**
   * The limit of a period that has not ended. If usage is dated ahead, `newPeriod` ends the period after that usage, and the
   * period keeps its plan and its override until then.
   * @param current - the limit of the subject's latest plan or override.
   */
  runningMax(subject: string, until: number, current: bigint): bigint {
    const overrides = this.#changes.filter((change) => change.subject === subject);
    const isEnding = [...this.#plans.timeline(subject), ...overrides].some(({ since }) => since === until);
    return isEnding ? this.maxAt(subject, until - 1) : current;
  }

  /**
   * The highest limit from the ms `first` to the ms `last`.
   * @param searchedUntil - only the latest changes of plan up to this ms count, and the latest edits of those plans, the policy
   * and the override.
   */
  highest(subject: string, first: number, last: number, end?: number, searchedUntil?: number): bigint {
    const searched =
      searchedUntil === undefined ? undefined : this.#searchedTimes(subject, first, searchedUntil);
    const times = [first, ...(searched ?? this.#times(subject))].filter(
      (time) => first <= time && time <= last,
    );
    return [...times, searched ? first : last].map((time) => this.maxAt(subject, time, end)).reduce(most);
  }

  /** Returns undefined if the search leaves out no change. */
  #searchedTimes(subject: string, first: number, until: number): number[] | undefined {
    const timeline = this.#plans.timeline(subject);
    const isInRange = ({ since }: { readonly since: number }): boolean => first < since && since <= until;
    const changes = timeline.filter((phase, at) => isInRange(phase) && phase.plan !== timeline[at - 1]?.plan);
    const phases = [timeline.findLast(({ since }) => since <= first), ...changes.slice(-SEARCHED_CHANGES)];
    const owners = new Set([undefined, subject, ...phases.map((phase) => phase?.plan)]);
    const edits = [...owners].map((owner) =>
      this.#changes.filter((change) => change.subject === owner && isInRange(change)),
    );
    const series = [changes, ...edits];
    if (series.every(({ length }) => length <= SEARCHED_CHANGES)) return undefined;
    return series.flatMap((all) => all.slice(-SEARCHED_CHANGES).map(({ since }) => since));
  }

  /** Each different limit from the ms `first` to the ms `last`. */
  steps(subject: string, first: number, last: number): { since: number; max: bigint }[] {
    return [first, ...this.#times(subject)]
      .filter((time) => first <= time && time <= last)
      .sort((a, b) => a - b)
      .map((since) => ({ since, max: this.maxAt(subject, since) }))
      .filter(({ max }, at, all) => max !== all[at - 1]?.max);
  }

  #times(subject: string): number[] {
    return [...this.#changes, ...this.#plans.timeline(subject)].map(({ since }) => since);
  }

  /** How far a bucket drains between two times, if its rate is the limit but at least `rate`. */
  drained(subject: string, rate: bigint, from: number, until: number): bigint {
    const change = this.#times(subject).find((since) => from < since && since < until);
    if (change !== undefined)
      return this.drained(subject, rate, from, change) + this.drained(subject, rate, change, until);
    const max = this.maxAt(subject, from);
    return BigInt(until - from) * (max > rate ? max : rate);
  }
}

export const IPV4 = "192.0.2.1";
export const MAPPED_IPV4 = "%3A%3Affff%3A192.0.2.1";
/** `7::42`, which only `ip` takes for an address. */
export const ID_LIKE_ADDRESS = "7%3A%3A42";
export const WIDE_NETWORK = "192.0.2.0/24";

/** Whether a front end has resolved the subject for this kind of policy. The model knows only the addresses above. */
export function isResolved(
  { subjects }: PolicySettings,
  { subject, address = subject }: { readonly subject: string; readonly address?: string },
): boolean {
  if (subjects === "ip" && address === ID_LIKE_ADDRESS) return subject === "7%3A0%3A0%3A0%3A%3A/64";
  return subject === (subjects !== undefined && address === MAPPED_IPV4 ? IPV4 : address);
}
