/** What a customer has bought, in its own view: a plan at each instant, and billing periods. Shares no code with `src`. */

export type Plan = "trial" | "basic" | "pro" | null;

export interface Period {
  readonly start: number;
  readonly end: number;
}

export interface Calendar {
  /** The start of the first period. */
  readonly anchor: number;
  /** When a webhook first told Raftally about the anchor. */
  learned?: Moment;
}

/** `step` orders what happens within one ms. */
export interface Moment {
  readonly time: number;
  readonly step: number;
}

export const DAY_MS = 86_400_000;
const LONGEST_TRIAL_MS = 31 * DAY_MS + 3_600_000;

export function allowance(plan: Plan): number {
  return plan === null ? 100 : { trial: 500, basic: 300, pro: 1_000 }[plan];
}

/** The month of a calendar that contains `time`. A short month ends on its last day, as at Stripe. */
export function monthAt(anchor: number, time: number): Period {
  const date = new Date(time);
  const boundary = (offset: number): number => {
    const [year, month] = [date.getUTCFullYear(), date.getUTCMonth() + offset];
    const days = new Date(Date.UTC(year, month + 1, 0)).getUTCDate();
    return Date.UTC(year, month, Math.min(new Date(anchor).getUTCDate(), days)) + (anchor % DAY_MS);
  };
  const offset = boundary(0) <= time ? 0 : -1;
  return { start: boundary(offset), end: boundary(offset + 1) };
}

export class Contract {
  readonly changes: { readonly from: number; readonly plan: Plan }[] = [{ from: 0, plan: null }];
  /** A customer without a subscription has calendar months. A cancellation keeps the calendar. */
  readonly calendars: Calendar[] = [{ anchor: 0, learned: { time: 0, step: 0 } }];
  /** The end of the first period of each anchor, once a call has fixed it. */
  readonly firstEnds: Map<number, number> = new Map();
  /** The anchors of the latest request that Raftally has got. */
  #known: Readonly<Record<"anchor" | "next", number>> | undefined;

  /** @param request - the body of a change of the subject. */
  learn({
    anchor = "",
    next,
  }: {
    readonly anchor?: string;
    readonly next?: { readonly anchor: string };
  }): void {
    this.#known = { anchor: Date.parse(anchor), next: Date.parse(next?.anchor ?? "") };
  }

  /**
   * Takes the timestamp of a call that has reached Raftally. A trial of up to 31 days is one period, if its end is known at its first
   * call. Returns whether that makes the period longer than a month.
   */
  noteCall(at: number): boolean {
    const { anchor = Infinity, next = 0 } = this.#known ?? {};
    const isKnown = this.calendars.some((one) => one.anchor === anchor);
    if (!isKnown || this.firstEnds.has(anchor) || at < anchor) return false;
    const { end } = monthAt(anchor, anchor);
    const isTrial = at < end && Math.max(end, Date.now()) < next && next <= anchor + LONGEST_TRIAL_MS;
    this.firstEnds.set(anchor, isTrial ? next : end);
    return isTrial;
  }

  planAt(time: number): Plan {
    return this.changes.findLast(({ from }) => from <= time)?.plan ?? null;
  }

  /** The plans from `start` until just before `end`. */
  plansIn(start: number, end: number): Plan[] {
    const later = this.changes.filter(({ from }) => from > start && from < end);
    return [this.planAt(start), ...later.map(({ from }) => this.planAt(from))];
  }

  periodAt(time: number): Period {
    const position = this.calendars.findLastIndex(({ anchor }) => anchor <= time);
    const { anchor = 0 } = this.calendars[position] ?? {};
    const firstEnd = this.firstEnds.get(anchor) ?? 0;
    const month = monthAt(anchor, time);
    const [start, end] = time < firstEnd ? [anchor, firstEnd] : [Math.max(month.start, firstEnd), month.end];
    return { start, end: Math.min(end, this.calendars[position + 1]?.anchor ?? end) };
  }
}
