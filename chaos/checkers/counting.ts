/**
 * Checks in O(n log n) whether a counter that only counts up was linearizable. It is exact for any number of unknown
 * outcomes.
 *
 * Values of such a counter only rise, so the answers put the operations in an order. An add of d that answered v took
 * the counter from v - d to v. A read of v lies between the add that made v and the next add. The order of reads with
 * the same value does not matter. Three checks remain:
 *
 * 1. The steps between the values fit together.
 * 2. No operation ended before one that precedes it in this order began.
 * 3. Adds with an unknown outcome explain every gap between the steps. Each of them is used once, and began before any
 *    operation behind the gap ended.
 *
 * chaos/DESIGN.md has the proof.
 */

import type { Call } from "../history/reader.ts";
import { isSumOfSome } from "./arithmetic.ts";
import { type Answered, byKey, earliest, isAnswered, isUnknown, mergeRepeats } from "./calls.ts";
import { type Exact, minus, parserFor, sortedUnique } from "./exact.ts";
import { type Anomaly, type Finding, mostSevere, runChecker, type Verdict } from "./verdict.ts";

/** Checks every counter that only counts up: positive adds without bounds, adds of 0, and reads. */
export function checkCounting(calls: readonly Call[]): Verdict {
  return runChecker("counting", () => check(mergeRepeats(calls)));
}

/** Whether this checker supports every operation on this counter. */
export function countsUp(calls: readonly Call[]): boolean {
  return calls.every(({ op }) => {
    if (op.f === "set") return false;
    return op.f === "read" || (!op.by.startsWith("-") && op.min === undefined && op.max === undefined);
  });
}

function check(operations: readonly Call[]): Finding {
  const anomalies: Anomaly[] = [];
  let checked = 0;
  let keys = 0;
  for (const calls of byKey(operations).values()) {
    if (!countsUp(calls)) continue;
    keys++;
    checked += calls.length;
    const anomaly = checkCounter(calls);
    if (anomaly !== undefined) anomalies.push(anomaly);
  }
  const shown = `${keys} counters that only count up are linearizable`;
  return { operations: checked, anomaly: mostSevere(anomalies), shown };
}

/** Checks one counter that only counts up. @param calls in the order of their invocations. */
export function checkCounter(calls: readonly Call[]): Anomaly | undefined {
  const steps = Steps.of(calls.filter(isAnswered));
  if (!(steps instanceof Steps)) return steps;
  const unknown = calls.filter((call) => isUnknown(call) && call.op.f === "add" && call.op.by !== "0");
  return checkOrder(steps) ?? fillHoles(steps, unknown);
}

/** Goes from the highest value down. No operation may have ended before one that precedes it in value order began. */
function checkOrder(steps: Steps): Anomaly | undefined {
  let first: Call | undefined;
  for (let rank = steps.points.length - 1; rank >= 0; rank--) {
    const behind = first;
    for (const read of steps.readsAt(rank)) {
      if (behind !== undefined && behind.ended < earliest(read)) return backwards(read, behind);
      if (first === undefined || read.ended < first.ended) first = read;
    }
    const add = steps.addTo(rank);
    if (add === undefined) {
      steps.deadlines[rank] = first;
      continue;
    }
    if (first !== undefined && first.ended < add.invoked) return backwards(add, first);
    if (first === undefined || add.ended < first.ended) first = add;
  }
  return undefined;
}

function backwards(front: Call, behind: Call): Anomaly {
  return {
    detail: `${describeCall(behind)} was over before ${describeCall(front)} began, though it must stand behind it`,
    offenders: [behind, front],
  };
}

function describeCall({ op, outcome }: Call): string {
  const what = op.f === "add" ? `the add of ${op.by}` : "the read";
  return `${what} on ${op.key} that answered ${outcome.type === "ok" ? outcome.value : outcome.type}`;
}

/** An acknowledged add as a step between two values. */
interface AddStep {
  readonly call: Answered;
  readonly from: Exact;
  readonly to: Exact;
}

/** A read, or an add of 0, with the value that it returned. */
interface ReadStep {
  readonly call: Answered;
  readonly value: Exact;
}

/** The values that the answers show, and the steps between them. */
class Steps {
  /** Every value that an answer shows, and 0, in ascending order. The position of a value is its rank. */
  readonly points: readonly Exact[];
  /**
   * For each rank that no acknowledged add led to: the operation behind this step that ended first. The add that made
   * the step began before that end. `checkOrder` fills this in.
   */
  readonly deadlines: (Call | undefined)[];
  /** The add that led to each rank. */
  readonly #adds: (Answered | undefined)[];
  readonly #reads: (Answered[] | undefined)[];

  private constructor(points: readonly Exact[]) {
    this.points = points;
    this.deadlines = points.map(() => undefined);
    this.#adds = points.map(() => undefined);
    this.#reads = points.map(() => undefined);
  }

  /** Derives the steps from the answers, or returns the reason why they contradict each other. */
  static of(answered: readonly Answered[]): Steps | Anomaly {
    const parse = parserFor(numberTexts(answered));
    const made: AddStep[] = [];
    const reads: ReadStep[] = [];
    const values: Exact[] = [parse("0")];
    for (const call of answered) {
      const to = parse(call.outcome.value);
      const adds = call.op.f === "add" && call.op.by !== "0" ? call.op.by : undefined;
      const from = adds === undefined ? to : minus(to, parse(adds));
      if (from < 0) return unreachable(call);
      values.push(to);
      if (adds === undefined) reads.push({ call, value: to });
      else made.push({ call, from, to });
      if (adds !== undefined) values.push(from);
    }
    const steps = new Steps(sortedUnique(values));
    const ranks = new Map(steps.points.map((value, rank) => [value, rank]));
    for (const { call, value } of reads) steps.#placeRead(call, ranks.get(value) ?? 0);
    return steps.#placeAdds(made, ranks) ?? steps;
  }

  /** The acknowledged add that led to a rank. */
  addTo(rank: number): Answered | undefined {
    return this.#adds[rank];
  }

  /** Reads and adds of 0 that returned the value of a rank. */
  readsAt(rank: number): readonly Answered[] {
    return this.#reads[rank] ?? NONE;
  }

  #placeRead(read: Answered, rank: number): void {
    const list = this.#reads[rank];
    if (list === undefined) this.#reads[rank] = [read];
    else list.push(read);
  }

  #placeAdds(made: readonly AddStep[], ranks: ReadonlyMap<Exact, number>): Anomaly | undefined {
    for (const { call, from, to } of made) {
      const rank = ranks.get(to) ?? 0;
      const other = this.#adds[rank];
      if (other !== undefined) {
        const detail = `two adds on ${call.op.key} both made it ${call.outcome.value}`;
        return { detail, offenders: [other, call] };
      }
      this.#adds[rank] = call;
      if (this.points[rank - 1] !== from) return this.#skippedValue(call, rank - 1, made);
    }
    return undefined;
  }

  /** An add skipped a value that another answer shows. */
  #skippedValue(call: Answered, rank: number, made: readonly AddStep[]): Anomaly {
    const point = this.points[rank];
    const observer =
      this.readsAt(rank)[0] ?? made.find(({ from, to }) => from === point || to === point)?.call;
    const step = call.op.f === "add" ? call.op.by : "";
    const detail = `the add of ${step} that made ${call.op.key} ${call.outcome.value} leapt over ${point}, which it was`;
    return { detail, offenders: observer === undefined ? [call] : [observer, call] };
  }
}

const NONE: readonly Answered[] = [];

function* numberTexts(answered: readonly Answered[]): Generator<string> {
  for (const { op, outcome } of answered) {
    yield outcome.value;
    if (op.f === "add") yield op.by;
  }
}

function unreachable(call: Answered): Anomaly {
  const { op, outcome } = call;
  const what = op.f === "add" ? `an add of ${op.by} is said to have made ${op.key}` : `${op.key} was read as`;
  return { detail: `${what} ${outcome.value}, and it only counts up from 0`, offenders: [call] };
}

/** Maximum number of combinations to try when filling the holes. */
const TRIALS_MAX = 1_000_000;

interface Hole {
  /** The rank of the value after the hole. */
  readonly rank: number;
  readonly size: bigint;
  /** The adds that fill the hole were invoked before this line. */
  readonly deadline: number;
}

/** Unknown adds of the same amount, in the order of their invocations. */
interface Kind {
  readonly by: bigint;
  readonly invoked: readonly number[];
}

/**
 * Whether unknown adds can explain every step without an acknowledged add. Each add is used at most once, each hole
 * must be filled exactly, and each add must have begun before any operation behind the hole ended.
 * @param unknown positive adds, in the order of their invocations.
 */
function fillHoles(steps: Steps, unknown: readonly Call[]): Anomaly | undefined {
  const holes = holesOf(steps);
  if (holes.length === 0) return undefined;
  const kinds = kindsOf(unknown);
  const filling = new Filling(holes, kinds);
  const [kind] = kinds;
  const stuck =
    kind !== undefined && kinds.length === 1 ? fillWithOne(holes, kind) : filling.firstUnfillable();
  if (stuck === undefined) return undefined;
  if (stuck === "too many") {
    const detail = `the values nobody was told of could be made in more than ${TRIALS_MAX} ways`;
    return { detail, offenders: [], gaveUp: true };
  }
  return unfillable(steps, stuck, unknown);
}

/** In ascending order of values. The deadlines ascend too. */
function holesOf({ points, deadlines }: Steps): readonly Hole[] {
  const holes: Hole[] = [];
  for (const [rank, value] of points.entries()) {
    const below = points[rank - 1];
    const deadline = deadlines[rank];
    if (below === undefined || deadline === undefined) continue;
    holes.push({ rank, size: BigInt(minus(value, below)), deadline: deadline.ended });
  }
  return holes;
}

function kindsOf(unknown: readonly Call[]): readonly Kind[] {
  const kinds = new Map<string, number[]>();
  for (const { op, invoked } of unknown) {
    if (op.f !== "add") continue;
    const list = kinds.get(op.by);
    if (list === undefined) kinds.set(op.by, [invoked]);
    else list.push(invoked);
  }
  const list = [...kinds].map(([by, invoked]) => ({ by: BigInt(by), invoked }));
  // Try large adds first, because few of them fit.
  return list.sort((a, b) => (a.by < b.by ? 1 : -1));
}

/**
 * Fills the holes if all unknown adds have the same amount. Each hole then takes a fixed number of adds. Deadlines
 * ascend, so giving the earliest adds to the first holes works if any assignment does.
 */
function fillWithOne(holes: readonly Hole[], { by, invoked }: Kind): Hole | undefined {
  let used = 0n;
  for (const hole of holes) {
    used += hole.size / by;
    if (hole.size % by !== 0n || used > invoked.length) return hole;
    if ((invoked[Number(used) - 1] ?? 0) > hole.deadline) return hole;
  }
  return undefined;
}

/**
 * Fills the holes with adds of different amounts. There may be several ways to fill a hole, and each add is available
 * only once, so this backtracks.
 */
class Filling {
  readonly #holes: readonly Hole[];
  readonly #kinds: readonly Kind[];
  readonly #numberOf: ReadonlyMap<bigint, number>;
  /** States that led nowhere: the hole, and the number of adds of each kind used before it. */
  readonly #tried: Set<string> = new Set();
  #trials = 0;
  #deepest = 0;

  constructor(holes: readonly Hole[], kinds: readonly Kind[]) {
    this.#holes = holes;
    this.#kinds = kinds;
    this.#numberOf = new Map(kinds.map(({ by }, number) => [by, number]));
  }

  /** The first hole that cannot be filled, whatever fills those before it. Undefined if all can be filled. */
  firstUnfillable(): Hole | "too many" | undefined {
    const hopeless = this.#holes.find((hole) => !this.#isFillable(hole));
    if (hopeless !== undefined) return hopeless;
    // For each hole, the untried ways to fill it. Each is given as the number of adds of each kind used afterwards.
    const ways: Iterator<readonly number[]>[] = [[this.#kinds.map(() => 0)].values()];
    for (;;) {
      const at = ways.length - 1;
      const { value: used, done } = ways[at]?.next() ?? { value: undefined, done: true };
      if (this.#trials > TRIALS_MAX) return "too many";
      if (done === true || used === undefined) {
        if (at <= 0) return this.#holes[this.#deepest];
        ways.pop();
        continue;
      }
      const hole = this.#holes[at];
      if (hole === undefined) return undefined;
      this.#deepest = Math.max(this.#deepest, at);
      const state = `${at}:${used.join()}`;
      if (this.#tried.has(state)) continue;
      this.#tried.add(state);
      ways.push(this.#waysToFill(hole, used));
    }
  }

  /** Whether unknown adds can fill a hole on its own. */
  #isFillable(hole: Hole): boolean {
    const kind = this.#kinds[this.#numberOf.get(hole.size) ?? -1];
    if (kind !== undefined && begunBefore(kind.invoked, hole.deadline) > 0) return true;
    return isSumOfSome(hole.size, this.#partsFor(hole));
  }

  /** The amounts of all adds that began early enough to fill a hole. */
  #partsFor({ deadline }: Hole): readonly bigint[] {
    return this.#kinds.flatMap(({ by, invoked }) =>
      Array.from({ length: begunBefore(invoked, deadline) }, () => by),
    );
  }

  /**
   * Yields every combination of unused adds that fills a hole exactly, as the number of adds of each kind used
   * afterwards. Combinations with few adds come first.
   */
  *#waysToFill(hole: Hole, used: readonly number[]): Generator<readonly number[]> {
    const free = this.#kinds.map(
      ({ invoked }, kind) => begunBefore(invoked, hole.deadline) - (used[kind] ?? 0),
    );
    const smallest = this.#kinds.at(-1)?.by ?? 1n;
    const most = free.reduce((sum, count) => sum + count, 0);
    for (let parts = 1; parts <= most && BigInt(parts) * smallest <= hole.size; parts++) {
      yield* this.#choose({ parts, missing: hole.size, from: 0 }, [...free], [...used]);
    }
  }

  /**
   * Yields every way to make the missing amount of exactly this many parts, using only kinds from a given one on. It
   * changes `free` and `used` temporarily.
   */
  *#choose({ parts, missing, from }: Rest, free: number[], used: number[]): Generator<readonly number[]> {
    if (++this.#trials > TRIALS_MAX) return;
    if (parts === 1) {
      const kind = this.#numberOf.get(missing) ?? -1;
      if (kind >= from && (free[kind] ?? 0) > 0) yield used.map((count, at) => count + Number(at === kind));
      return;
    }
    for (let kind = from; kind < this.#kinds.length; kind++) {
      const by = this.#kinds[kind]?.by ?? 0n;
      if (by * BigInt(parts) < missing) return;
      const left = free[kind] ?? 0;
      if (left === 0 || by >= missing) continue;
      free[kind] = left - 1;
      used[kind] = (used[kind] ?? 0) + 1;
      yield* this.#choose({ parts: parts - 1, missing: missing - by, from: kind }, free, used);
      free[kind] = left;
      used[kind] = (used[kind] ?? 0) - 1;
    }
  }
}

/** The remaining part of a combination: the number of adds, their sum, and the first kind to try. */
interface Rest {
  readonly parts: number;
  readonly missing: bigint;
  readonly from: number;
}

/** The number of these ascending line numbers before a deadline. */
function begunBefore(invoked: readonly number[], deadline: number): number {
  let low = 0;
  let high = invoked.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((invoked[middle] ?? 0) < deadline) low = middle + 1;
    else high = middle;
  }
  return low;
}

function unfillable(steps: Steps, { rank, deadline, size }: Hole, unknown: readonly Call[]): Anomaly {
  const witness = steps.deadlines[rank];
  const key = witness?.op.key ?? "";
  const from = steps.points[rank - 1] ?? 0;
  const to = steps.points[rank] ?? 0;
  const begun = unknown.filter(({ invoked }) => invoked < deadline);
  const sum = begun.reduce((total, { op }) => total + (op.f === "add" ? BigInt(op.by) : 0n), 0n);
  const detail =
    `${key} went from ${from} to ${to}, but nobody was told of adding that ${size}; when a later value had been seen, ` +
    `${begun.length} adds of unknown outcome had begun, which add ${sum} in all, and values before needed some of them`;
  return { detail, offenders: witness === undefined ? [] : [witness] };
}
