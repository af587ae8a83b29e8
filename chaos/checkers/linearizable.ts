/**
 * Checks by search whether a counter was linearizable. It supports adds, bounded adds, sets, reads, refusals at a
 * bound, stale reads and unknown outcomes in any mixture. Linearizability is local, so each counter is checked alone.
 *
 * The search may take long if many outcomes are unknown. If a counter exceeds the budget of configurations, its verdict
 * is `unknown`, which counts as a failure.
 */

import { type Call, formatOperation } from "../history/reader.ts";
import { byKey, isAnswered, isRefused, isUnknown, mergeRepeats } from "./calls.ts";
import { type Exact, minus, parserFor, plus } from "./exact.ts";
import { type Anomaly, type Finding, mostSevere, runChecker, type Verdict } from "./verdict.ts";

/**
 * Maximum number of configurations to examine at the end of one operation. The total for a counter may exceed this by
 * `BUDGET_PER_OPERATION` for each operation.
 */
export const BUDGET = 1_000_000;
const BUDGET_PER_OPERATION = 500;

/**
 * Most unknown operations never happened. Combinations that use many of them are numerous and rarely needed, so narrow
 * searches come first. A solution found by a narrow search is valid. Only the unlimited search can prove that there is
 * none.
 */
const SLACKS: readonly number[] = [0, 1, 2, Number.POSITIVE_INFINITY];

interface LinearizableOptions {
  /** Selects the counters to check; all by default. */
  readonly selects?: (calls: readonly Call[]) => boolean;
  /** See {@link BUDGET}. */
  readonly budget?: number;
}

export function checkLinearizable(calls: readonly Call[], options: LinearizableOptions = {}): Verdict {
  return runChecker("linearizable", () => check(mergeRepeats(calls), options));
}

function check(
  operations: readonly Call[],
  { selects = () => true, budget = BUDGET }: LinearizableOptions,
): Finding {
  const anomalies: Anomaly[] = [];
  let checked = 0;
  let keys = 0;
  for (const calls of byKey(operations).values()) {
    if (!selects(calls)) continue;
    keys++;
    checked += calls.length;
    const anomaly = searchCounter(calls, budget);
    if (anomaly !== undefined) anomalies.push(anomaly);
  }
  return { operations: checked, anomaly: mostSevere(anomalies), shown: `${keys} counters are linearizable` };
}

/** The beginning or the end of an operation. */
interface Event {
  readonly line: number;
  readonly slot: number;
  readonly call: Call;
  readonly move: Move;
  readonly isEnd: boolean;
}

/** Checks one counter. */
export function searchCounter(calls: readonly Call[], budget: number = BUDGET): Anomaly | undefined {
  const parse = parserOf(calls);
  const events = eventsOf(calls, parse);
  const total = budget + BUDGET_PER_OPERATION * calls.length;
  const slacks = calls.some(isUnknown) ? SLACKS : SLACKS.slice(-1);
  let narrow: Anomaly | undefined;
  for (const slack of slacks) {
    const anomaly = search(events, parse, { budget, total, slack });
    if (anomaly === undefined) return undefined;
    if (slack === Number.POSITIVE_INFINITY && anomaly.gaveUp !== true) return anomaly;
    // A wider search would examine even more configurations.
    if (anomaly.gaveUp === true) break;
    narrow ??= anomaly;
  }
  const where = narrow === undefined ? "" : `; what was found in vain begins thus: ${narrow.detail}`;
  const detail = `${calls[0]?.op.key ?? ""}: there are more configurations than a budget of ${budget} allows${where}`;
  return { detail, offenders: narrow?.offenders ?? [], gaveUp: true };
}

function search(
  events: readonly Event[],
  parse: (text: string) => Exact,
  limits: Limits,
): Anomaly | undefined {
  const awaited = events.filter(({ call, isEnd }) => isEnd && isStale(call));
  const answers = awaited.map(({ call }) => answerOf(call, parse));
  const frontier = new Frontier(parse("0"), answers, limits);
  let last: Call | undefined;
  for (const { slot, call, move, isEnd } of events) {
    if (!isEnd) {
      if (isUnknown(call)) frontier.beginUnknown(formatOperation(call.op), move);
      else frontier.begin(slot, move);
      continue;
    }
    const isPossible = isStale(call) ? frontier.endStale(answerOf(call, parse)) : frontier.end(slot);
    if (frontier.isExhausted) return { detail: "", offenders: [call], gaveUp: true };
    if (!isPossible) return contradiction(call, frontier.values, { last, inProgress: frontier.inProgress });
    if (!isStale(call)) last = call;
  }
  return undefined;
}

function eventsOf(calls: readonly Call[], parse: (text: string) => Exact): readonly Event[] {
  const events: Event[] = [];
  for (const [slot, call] of calls.entries()) {
    const move = moveOf(call, parse);
    if (move === undefined) continue;
    if (!isStale(call)) events.push({ line: call.invoked, slot, call, move, isEnd: false });
    if (!isUnknown(call)) events.push({ line: call.ended, slot, call, move, isEnd: true });
  }
  return events.sort((a, b) => a.line - b.line);
}

function isStale({ op }: Call): boolean {
  return op.f === "read" && op.stale === true;
}

function answerOf(call: Call, parse: (text: string) => Exact): Exact {
  return parse(isAnswered(call) ? call.outcome.value : "0");
}

const NAMED_MAX = 4;

function contradiction(
  call: Call,
  values: readonly Exact[],
  { last, inProgress }: { readonly last: Call | undefined; readonly inProgress: readonly Move[] },
): Anomaly {
  const result = call.outcome.type === "ok" ? `answered ${call.outcome.value}` : `was refused`;
  const stands = isStale(call)
    ? "is of no time before it"
    : "cannot have taken effect at any time while it ran";
  const could = `${values.slice(0, NAMED_MAX).join(" or ")}${values.length > NAMED_MAX ? " or more" : ""}`;
  const since = last === undefined ? "at the beginning" : `after "${formatOperation(last.op)}" ended`;
  const others = inProgress.map((move) => move.call).filter((other) => other !== call);
  return {
    detail: `"${formatOperation(call.op)}" ${result}, which ${stands}: ${since} the counter was ${could}, and the others under way do not lead there`,
    offenders: [...(last === undefined ? [] : [last]), ...others.slice(0, NAMED_MAX), call],
  };
}

/** A possible state of the counter. All lists are sorted. */
interface Configuration {
  readonly value: Exact;
  /** The operations in progress that have taken effect, by their slot. */
  readonly done: readonly number[];
  /** The kinds of unknown operations that have been used, one item for each use. */
  readonly used: readonly number[];
  /** Earlier values that a stale read may still return. */
  readonly had: readonly Exact[];
}

/** Unknown operations with the same effect, which are interchangeable. */
interface Kind {
  readonly move: Move;
  /** The number of them that have begun, without those that every configuration has used. */
  free: number;
}

interface Limits {
  /** Maximum number of configurations at the end of one operation. */
  readonly budget: number;
  /** Maximum number of configurations for a counter in total. */
  readonly total: number;
  /**
   * How many more unknown operations a solution may use than the one that uses fewest. With infinite slack the search
   * is complete. With a finite one, a solution is valid, but finding none proves nothing.
   */
  readonly slack: number;
}

/**
 * Every possible state of one counter at one moment of a history. This is the search of Wing and Gong with Lowe's
 * just-in-time linearization.
 *
 * A configuration has a value, the operations in progress that have taken effect, and the unknown operations that were
 * used. The frontier holds every configuration that agrees with the answers so far. When an operation ends, only
 * configurations in which it has taken effect remain.
 *
 * Three rules keep the frontier small without losing a solution:
 *
 * - An operation that does not change the value takes effect as soon as it can.
 * - If two configurations differ only in that one has used more unknown operations, that one is dropped.
 * - Unknown operations that every configuration has used are removed from all of them.
 */
class Frontier {
  readonly #budget: number;
  readonly #total: number;
  readonly #slack: number;
  /** Operations in progress, by slot. */
  readonly #inProgress: Map<number, Move> = new Map();
  /** The kinds that have unused operations. */
  readonly #kinds: Map<number, Kind> = new Map();
  readonly #kindOf: Map<string, number> = new Map();
  /** For each value, the number of unfinished stale reads that return it. */
  readonly #awaited: Map<Exact, number>;
  /** Awaited values that the counter had at some time in every configuration. */
  readonly #certain: Set<Exact> = new Set();
  #configurations: readonly Configuration[];
  #spent = 0;
  #isExhausted = false;

  /**
   * @param start the initial value.
   * @param awaited the answers of all stale reads.
   */
  constructor(start: Exact, awaited: Iterable<Exact>, { budget, total, slack }: Limits) {
    this.#budget = budget;
    this.#total = total;
    this.#slack = slack;
    this.#awaited = new Map();
    for (const value of awaited) this.#awaited.set(value, (this.#awaited.get(value) ?? 0) + 1);
    this.#configurations = [this.#settled({ value: start, done: [], used: [], had: [] })];
  }

  /** Whether the search has exceeded its limits. */
  get isExhausted(): boolean {
    return this.#isExhausted;
  }

  /** The possible values of the counter at this moment. */
  get values(): readonly Exact[] {
    return [...new Set(this.#configurations.map(({ value }) => value))];
  }

  /** Operations in progress. */
  get inProgress(): readonly Move[] {
    return [...this.#inProgress.values()];
  }

  /** Begins an operation with a known answer. */
  begin(slot: number, move: Move): void {
    this.#inProgress.set(slot, move);
    if (move.isReadOnly) this.#configurations = this.#configurations.map((one) => this.#settled(one));
  }

  /** Begins an operation with an unknown outcome. @param identity equal for operations with the same effect. */
  beginUnknown(identity: string, move: Move): void {
    if (move.isReadOnly) return;
    const number = this.#kindOf.get(identity) ?? this.#kindOf.size;
    this.#kindOf.set(identity, number);
    const kind = this.#kinds.get(number);
    if (kind === undefined) this.#kinds.set(number, { move, free: 1 });
    else kind.free++;
  }

  /**
   * Ends an operation, which must have taken effect by now. Returns false and changes nothing if that is impossible.
   */
  end(slot: number): boolean {
    const remaining = this.#reach(({ done }) => done.includes(slot));
    if (remaining.length === 0) return false;
    this.#inProgress.delete(slot);
    this.#keep(remaining.map((one) => ({ ...one, done: one.done.filter((other) => other !== slot) })));
    return true;
  }

  /**
   * Ends a stale read: the counter must have had this value at some time. Returns false and changes nothing if that is
   * impossible.
   */
  endStale(value: Exact): boolean {
    const hadIt = (one: Configuration): boolean => one.had.includes(value);
    const remaining = this.#certain.has(value) ? this.#configurations : this.#reach(hadIt);
    if (remaining.length === 0) return false;
    this.#awaited.set(value, (this.#awaited.get(value) ?? 1) - 1);
    this.#keep(remaining);
    return true;
  }

  /** Applies operations in every possible order until each configuration is wanted or has no successors. */
  #reach(isWanted: (one: Configuration) => boolean): readonly Configuration[] {
    const wanted: Configuration[] = [];
    const seen = new Seen();
    // Sorted by the number of unknown operations used. Those with fewer come first and make the others superfluous.
    const queues: Configuration[][] = [];
    const before = this.#spent;
    const enqueue = (one: Configuration): void => {
      this.#spent++;
      for (let size = queues.length; size <= one.used.length; size++) queues.push([]);
      queues[one.used.length]?.push(one);
    };
    for (const one of this.#configurations) enqueue(one);
    let largest = Number.POSITIVE_INFINITY;
    for (let size = 0; size < queues.length && size <= largest; size++) {
      const queue = queues[size] ?? [];
      for (let one = queue.pop(); one !== undefined; one = queue.pop()) {
        if (!seen.adds(one)) continue;
        this.#isExhausted = this.#spent > this.#total || this.#spent - before > this.#budget;
        if (this.#isExhausted) return [];
        if (isWanted(one)) wanted.push(one);
        else this.#expand(one, enqueue);
      }
      if (wanted.length > 0) largest = Math.min(largest, size + this.#slack);
    }
    return wanted;
  }

  /** Finds every configuration that one more operation can lead to. */
  #expand({ value, done, used, had }: Configuration, found: (one: Configuration) => void): void {
    for (const [slot, { effect, isReadOnly }] of this.#inProgress) {
      if (isReadOnly || done.includes(slot)) continue;
      const after = effect(value);
      if (after !== undefined) found(this.#settled({ value: after, done: inserted(done, slot), used, had }));
    }
    for (const [kind, { move, free }] of this.#kinds) {
      if (timesIn(used, kind) >= free) continue;
      const after = move.effect(value);
      if (after === undefined || after === value) continue;
      found(this.#settled({ value: after, done, used: inserted(used, kind), had }));
    }
  }

  /** Applies operations that do not change the value, and records the value if a stale read awaits it. */
  #settled({ value, done, used, had }: Configuration): Configuration {
    let all = done;
    for (const [slot, { effect, isReadOnly }] of this.#inProgress) {
      if (isReadOnly && !all.includes(slot) && effect(value) !== undefined) all = inserted(all, slot);
    }
    const isAwaited =
      (this.#awaited.get(value) ?? 0) > 0 && !this.#certain.has(value) && !had.includes(value);
    return { value, done: all, used, had: isAwaited ? [...had, value].sort(ascending) : had };
  }

  /** Keeps these configurations, and moves what all of them share out of them. */
  #keep(remaining: readonly Configuration[]): void {
    const [first, ...others] = remaining;
    if (first === undefined) return;
    const shared = others.reduce((used, one) => common(used, one.used), first.used);
    for (const number of shared) {
      const kind = this.#kinds.get(number);
      if (kind !== undefined && --kind.free === 0) this.#kinds.delete(number);
    }
    for (const value of first.had) {
      if (others.every(({ had }) => had.includes(value))) this.#certain.add(value);
    }
    this.#configurations = remaining.map(({ value, done, used, had }) => ({
      value,
      done,
      used: shared.length === 0 ? used : without(used, shared),
      had: had.filter((one) => !this.#certain.has(one) && (this.#awaited.get(one) ?? 0) > 0),
    }));
  }
}

/** The configurations that have been examined. */
class Seen {
  /** The lists of used unknown operations, by the rest of the configuration. */
  readonly #used: Map<string, (readonly number[])[]> = new Map();

  /** Returns false if the search has examined an equal configuration that used the same unknown operations or fewer. */
  adds({ value, done, used, had }: Configuration): boolean {
    const rest = `${value}|${done.join()}|${had.join()}`;
    const known = this.#used.get(rest);
    if (known === undefined) {
      this.#used.set(rest, [used]);
      return true;
    }
    if (known.some((less) => isPart(less, used))) return false;
    known.push(used);
    return true;
  }
}

function ascending(a: Exact, b: Exact): number {
  return a < b ? -1 : Number(a > b);
}

function inserted(sorted: readonly number[], item: number): readonly number[] {
  const at = sorted.findIndex((other) => other > item);
  return at < 0 ? [...sorted, item] : [...sorted.slice(0, at), item, ...sorted.slice(at)];
}

function timesIn(sorted: readonly number[], item: number): number {
  let times = 0;
  for (const other of sorted) if (other === item) times++;
  return times;
}

/** The common items of two sorted lists. Repeated items count as often as both lists have them. */
function common(a: readonly number[], b: readonly number[]): readonly number[] {
  const shared: number[] = [];
  let at = 0;
  for (const item of a) {
    while ((b[at] ?? Number.POSITIVE_INFINITY) < item) at++;
    if (b[at] !== item) continue;
    shared.push(item);
    at++;
  }
  return shared;
}

function isPart(part: readonly number[], whole: readonly number[]): boolean {
  return part.length <= whole.length && common(part, whole).length === part.length;
}

/** Removes the items of `part` from a sorted list that contains them, once each. */
function without(whole: readonly number[], part: readonly number[]): readonly number[] {
  let at = 0;
  return whole.filter((item) => {
    if (part[at] !== item) return true;
    at++;
    return false;
  });
}

const INT64_MIN = -(2n ** 63n);
const INT64_MAX = 2n ** 63n - 1n;

/** Returns the value after the operation, or undefined if it cannot take effect at `value`. */
type Effect = (value: Exact) => Exact | undefined;

/** An operation as the search sees it. */
interface Move {
  readonly call: Call;
  readonly effect: Effect;
  /** Whether the operation never changes the value. */
  readonly isReadOnly: boolean;
}

/** Chooses how to parse the numbers of one counter. */
function parserOf(calls: readonly Call[]): (text: string) => Exact {
  return parserFor(textsOf(calls));
}

function* textsOf(calls: readonly Call[]): Generator<string> {
  for (const { op, outcome } of calls) {
    if (outcome.type === "ok") yield outcome.value;
    if (op.f === "set") yield op.value;
    if (op.f !== "add") continue;
    yield op.by;
    if (op.min !== undefined) yield op.min;
    if (op.max !== undefined) yield op.max;
  }
}

/**
 * The effect of a call on the counter, as far as its answer allows. Undefined if the call had no effect and its answer
 * says nothing about the value.
 */
function moveOf(call: Call, parse: (text: string) => Exact): Move | undefined {
  const { op } = call;
  if (isAnswered(call)) {
    const after = parse(call.outcome.value);
    if (op.f === "read")
      return { call, effect: (value) => (value === after ? value : undefined), isReadOnly: true };
    if (op.f === "set")
      return { call, effect: () => (parse(op.value) === after ? after : undefined), isReadOnly: false };
    const before = minus(after, parse(op.by));
    const isWithin = liesWithin(after, boundsOf(op, parse));
    const effect: Effect = (value) => (isWithin && value === before ? after : undefined);
    return { call, effect, isReadOnly: before === after };
  }
  if (op.f === "read" || !(isUnknown(call) || isRefused(call))) return undefined;
  if (isRefused(call)) return { call, effect: refusalOf(call, parse), isReadOnly: true };
  if (op.f === "set") {
    const to = parse(op.value);
    return { call, effect: () => to, isReadOnly: false };
  }
  const by = parse(op.by);
  const bounds = boundsOf(op, parse);
  const effect: Effect = (value) => {
    const sum = plus(value, by);
    return liesWithin(sum, bounds) && isInt64(sum) ? sum : undefined;
  };
  return { call, effect, isReadOnly: by === parse("0") };
}

interface Bounds {
  readonly min: Exact | undefined;
  readonly max: Exact | undefined;
}

/** A positive add is limited only by `max`, and a negative add only by `min`. An add of 0 checks both. */
function boundsOf(
  { by, min, max }: { readonly by: string; readonly min?: string; readonly max?: string },
  parse: (text: string) => Exact,
): Bounds {
  const amount = parse(by);
  const nothing = parse("0");
  return {
    min: min === undefined || amount > nothing ? undefined : parse(min),
    max: max === undefined || amount < nothing ? undefined : parse(max),
  };
}

function liesWithin(value: Exact, { min, max }: Bounds): boolean {
  return (min === undefined || value >= min) && (max === undefined || value <= max);
}

function isInt64(value: Exact): boolean {
  return value >= INT64_MIN && value <= INT64_MAX;
}

/**
 * The effect of a refused add, which is possible only where the sum would be too large or too small. The counter checks
 * the bounds before the 64-bit range.
 */
function refusalOf({ op, outcome }: Call, parse: (text: string) => Exact): Effect {
  if (op.f !== "add") return () => undefined;
  const by = parse(op.by);
  const bounds = boundsOf(op, parse);
  const isLimit = outcome.type === "fail" && outcome.error === "LIMIT_REACHED";
  return (value) => {
    const sum = plus(value, by);
    const isBeyond = !liesWithin(sum, bounds);
    return (isLimit ? isBeyond : !isBeyond && !isInt64(sum)) ? value : undefined;
  };
}
