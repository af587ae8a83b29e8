/**
 * Checks the positions that the answers claim. Each answer has the index of its log entry and a revision. These must
 * agree with each other, with the values and with real time. The check takes O(n log n) for any mixture of operations,
 * and it covers the order between different counters.
 *
 * The rules (see docs/internals/testing/checkers.md):
 *
 * - A revision is one change: one counter, one value, one write. Lua scripts that ran together share their change.
 * - An index has one term. Terms and revisions never fall as indexes rise.
 * - An operation that began after an answer has a later position than that answer.
 * - A read shows exactly the changes up to its index.
 * - Each value follows from the previous one, by the write itself or by writes without a known position.
 */

import type { Call } from "../history/reader.ts";
import { isSumOfSome } from "./arithmetic.ts";
import { type Answered, byKey, isAnswered, isUnknown, mergeRepeats } from "./calls.ts";
import { type Anomaly, type Finding, mostSevere, runChecker, type Verdict } from "./verdict.ts";

/** Checks all answers that have an index. */
export function checkWitness(calls: readonly Call[]): Verdict {
  return runChecker("witness", () => check(mergeRepeats(calls)));
}

function check(operations: readonly Call[]): Finding {
  const answered = operations.filter(isAnswered).filter(({ outcome }) => outcome.index > 0);
  const anomalies: (Anomaly | undefined)[] = [checkOrder(answered), checkRevisions(answered)];
  const answers = byKey(answered);
  for (const [key, calls] of byKey(operations)) {
    const known = (answers.get(key) ?? []).filter(isAnswered);
    anomalies.push(checkReadIndexes(known), checkChains(known, calls));
  }
  const found = anomalies.filter((anomaly) => anomaly !== undefined);
  const shown = `${answered.length} answers agree with one committed order`;
  return { operations: answered.length, anomaly: mostSevere(found), shown };
}

/** Two changes never share a revision, and all answers with a revision show the same counter and value. */
function checkRevisions(answered: readonly Answered[]): Anomaly | undefined {
  const known = new Map<number, { seen: Answered; writer: Answered | undefined }>();
  for (const call of answered) {
    const { revision, value } = call.outcome;
    if (revision === 0 && value !== "0") {
      const detail = `${call.op.key} was never written, and yet ${value}`;
      return { detail, offenders: [call] };
    }
    if (revision === 0) continue;
    const makes = namesItsChange(call);
    const other = known.get(revision);
    if (other === undefined) {
      known.set(revision, { seen: call, writer: makes ? call : undefined });
      continue;
    }
    const { seen, writer } = other;
    if (seen.op.key !== call.op.key || seen.outcome.value !== value) {
      const detail = `revision ${revision} is ${seen.op.key} at ${seen.outcome.value}, and ${call.op.key} at ${value}`;
      return { detail, offenders: [seen, call] };
    }
    if (makes && writer !== undefined) {
      return { detail: `two writes both made revision ${revision}`, offenders: [writer, call] };
    }
    if (makes) other.writer = call;
  }
  return undefined;
}

/**
 * Whether indexes, terms, revisions and real time agree over all counters.
 * @param answered in the order of their invocations, each with an index.
 */
function checkOrder(answered: readonly Answered[]): Anomaly | undefined {
  return checkTerms(answered) ?? checkChanges(answered) ?? checkRealTime(answered);
}

/** Terms never fall as indexes rise, and an index has one term. */
function checkTerms(answered: readonly Answered[]): Anomaly | undefined {
  const ascending = [...answered]
    .filter(({ outcome }) => outcome.term > 0)
    .sort((a, b) => a.outcome.index - b.outcome.index);
  let before: Answered | undefined;
  for (const call of ascending) {
    const { index, term } = call.outcome;
    if (before !== undefined) {
      const isSame = before.outcome.index === index;
      if (term < before.outcome.term || (isSame && term !== before.outcome.term)) {
        const detail = `entry ${index} is of term ${term}, and entry ${before.outcome.index} of term ${before.outcome.term}`;
        return { detail, offenders: [before, call] };
      }
    }
    before = call;
  }
  return undefined;
}

/** Whether the answer's revision is the change made by this call. */
function namesItsChange({ op, outcome }: Answered): boolean {
  if (op.f === "read" || outcome.changed === false || outcome.revision === 0) return false;
  return op.f === "set" || op.by !== "0";
}

/** Whether the answer's index is the entry that made the change. */
function namesItsEntry(call: Answered): boolean {
  return namesItsChange(call) && call.outcome.replayed !== true;
}

/** Indexes never fall as revisions rise. */
function checkChanges(answered: readonly Answered[]): Anomaly | undefined {
  const ascending = answered.filter(namesItsEntry).sort((a, b) => a.outcome.revision - b.outcome.revision);
  let before: Answered | undefined;
  for (const call of ascending) {
    if (before !== undefined && call.outcome.index < before.outcome.index) {
      const one = before.outcome;
      const other = call.outcome;
      const detail = `revision ${one.revision} was made at index ${one.index}, and ${other.revision} before, at ${other.index}`;
      return { detail, offenders: [before, call] };
    }
    before = call;
  }
  return undefined;
}

/** The highest positions in the answers that came before a call began. */
interface Known {
  /** The answer with the highest index, and the one with the highest revision. */
  index: Answered | undefined;
  revision: Answered | undefined;
}

/**
 * An operation that began after an answer has a later position: writes have higher indexes and revisions, and reads
 * show at least the same state.
 */
function checkRealTime(answered: readonly Answered[]): Anomaly | undefined {
  const ends = [...answered].sort((a, b) => a.ended - b.ended);
  const everywhere: Known = { index: undefined, revision: undefined };
  const revisionOf = new Map<string, Answered>();
  let at = 0;
  for (const call of answered) {
    for (let end = ends[at]; end !== undefined && end.ended < call.invoked; end = ends[++at]) {
      if (isMore(end.outcome.index, everywhere.index?.outcome.index)) everywhere.index = end;
      if (isMore(end.outcome.revision, everywhere.revision?.outcome.revision)) everywhere.revision = end;
      const here = revisionOf.get(end.op.key);
      if (isMore(end.outcome.revision, here?.outcome.revision)) revisionOf.set(end.op.key, end);
    }
    if (call.op.f === "read" && call.op.stale === true) continue;
    const anomaly = checkBehind(call, everywhere, revisionOf.get(call.op.key));
    if (anomaly !== undefined) return anomaly;
  }
  return undefined;
}

function isMore(one: number, other: number | undefined): boolean {
  return other === undefined || one > other;
}

function checkBehind(call: Answered, known: Known, here: Answered | undefined): Anomaly | undefined {
  const { index, revision } = call.outcome;
  const isWrite = call.op.f !== "read";
  if (
    known.index !== undefined &&
    (isWrite ? index <= known.index.outcome.index : index < known.index.outcome.index)
  ) {
    const what = isWrite ? "a write was carried by entry" : "a read is of index";
    const detail = `${what} ${index}, and index ${known.index.outcome.index} had been answered before it began`;
    return { detail, offenders: [known.index, call] };
  }
  if (namesItsChange(call) && known.revision !== undefined && revision <= known.revision.outcome.revision) {
    const detail = `a write made revision ${revision}, and revision ${known.revision.outcome.revision} had been seen before it began`;
    return { detail, offenders: [known.revision, call] };
  }
  if (here !== undefined && revision < here.outcome.revision) {
    const detail = `${call.op.key} was at revision ${revision}, and had been seen at ${here.outcome.revision} before that was asked`;
    return { detail, offenders: [here, call] };
  }
  return undefined;
}

/** The counter at one revision. */
interface State {
  readonly revision: number;
  readonly value: bigint;
  /** An answer that shows this state. */
  readonly observer: Answered;
  /** The write that made it, if it was acknowledged. */
  readonly writer: Answered | undefined;
  /** The line of the first answer that shows this revision or a later one. Every write up to here began before it. */
  readonly deadline: number;
}

/** The gap between two consecutive known states. */
interface Gap {
  readonly from: bigint;
  readonly to: State;
  /** The sum that unknown writes must explain. */
  readonly missing: bigint;
  /**
   * The minimum and maximum number of unknown writes. The minimum is 1 if the last change has no acknowledged write.
   */
  readonly least: number;
  readonly most: number;
}

/**
 * Whether the values of one counter follow from each other in the order of their revisions.
 * @param answered of one counter, each with an index. Answers with the same revision have the same value.
 * @param calls all calls of that counter, in the order of their invocations.
 */
function checkChains(answered: readonly Answered[], calls: readonly Call[]): Anomaly | undefined {
  const unplaced = new UnplacedWrites(calls.filter((call) => hasNoPosition(call) && call.op.f !== "read"));
  let value = 0n;
  let revision = 0;
  for (const state of statesOf(answered)) {
    const { writer } = state;
    const room = state.revision - revision;
    const by = writer?.op.f === "add" ? BigInt(writer.op.by) : 0n;
    const [least, most] = writer === undefined ? [1, room] : [0, room - 1];
    const gap: Gap = { from: value, to: state, missing: state.value - by - value, least, most };
    if (writer?.op.f !== "set" && !unplaced.fills(gap)) return describeAnomaly(gap, unplaced);
    ({ value, revision } = state);
  }
  return undefined;
}

/** Whether the log index of a call is unknown: it has no response, or the response has no index, as on the Redis port. */
function hasNoPosition(call: Call): boolean {
  return isUnknown(call) || (isAnswered(call) && call.outcome.index === 0);
}

/** The known states of the counter, in the order of their revisions. */
function statesOf(answered: readonly Answered[]): readonly State[] {
  const seen = answered.filter(({ outcome }) => outcome.revision > 0);
  seen.sort((a, b) => a.outcome.revision - b.outcome.revision);
  const states: State[] = [];
  let deadline = Number.POSITIVE_INFINITY;
  for (let at = seen.length - 1; at >= 0;) {
    const observer = seen[at];
    if (observer === undefined) break;
    const { revision, value } = observer.outcome;
    let writer: Answered | undefined;
    for (let call = seen[at]; call?.outcome.revision === revision; call = seen[--at]) {
      deadline = Math.min(deadline, call.ended);
      if (namesItsChange(call)) writer = call;
    }
    states.push({ revision, value: BigInt(value), observer, writer, deadline });
  }
  return states.reverse();
}

/** Writes without a known position, which fill the gaps in order. */
class UnplacedWrites {
  readonly #unknown: readonly Call[];
  readonly #hasSets: boolean;
  /** The amount of all unknown adds, if it is the same. */
  readonly #only: bigint | undefined;
  #used = 0;

  /** @param unknown in the order of their invocations. */
  constructor(unknown: readonly Call[]) {
    this.#unknown = unknown;
    this.#hasSets = unknown.some(({ op }) => op.f === "set");
    const amounts = new Set(unknown.map(amountOf));
    const [only] = amounts;
    this.#only = amounts.size === 1 && !this.#hasSets ? only : undefined;
  }

  /** The number of writes that began before a line. */
  begunBefore(line: number): number {
    return this.#unknown.filter(({ invoked }) => invoked < line).length;
  }

  /**
   * Whether unknown writes can fill a gap. If all of them add the same amount, each is used once, the earliest for the
   * first gap. Otherwise each gap is checked alone. If one of the writes is a set, any gap can be filled.
   */
  fills(gap: Gap): boolean {
    const { missing, least, most, to } = gap;
    if (missing === 0n && least === 0) return true;
    if (this.#only !== undefined) return this.#fillsWith(this.#only, gap);
    const begun = this.#unknown.filter(({ invoked }) => invoked < to.deadline);
    if (begun.length < least || most === 0) return false;
    return this.#hasSets ? begun.length > 0 : isSumOfSome(missing, begun.map(amountOf));
  }

  #fillsWith(by: bigint, { from, missing, least, most, to }: Gap): boolean {
    if (by === 0n || missing % by !== 0n) return false;
    const times = missing / by;
    const isScriptInGap = (call: Call): boolean => {
      if (!("script" in call.op) || call.invoked >= to.deadline) return false;
      if (!isAnswered(call)) return true;
      const position = (BigInt(call.outcome.value) - from) / by;
      return position >= 1n && position <= times;
    };
    // All scripts in the gap may share one revision.
    const shared = times > most && most > 0 ? Math.max(0, this.#unknown.filter(isScriptInGap).length - 1) : 0;
    if (times < BigInt(least) || times > BigInt(most + shared)) return false;
    if (times > BigInt(this.#unknown.length - this.#used)) return false;
    this.#used += Number(times);
    return (this.#unknown[this.#used - 1]?.invoked ?? -1) < to.deadline;
  }
}

function amountOf({ op }: Call): bigint {
  return op.f === "add" ? BigInt(op.by) : 0n;
}

function describeAnomaly({ from, to, missing, most }: Gap, unplaced: UnplacedWrites): Anomaly {
  const { observer, writer, revision, value, deadline } = to;
  const key = observer.op.key;
  const begun = unplaced.begunBefore(deadline);
  const made = writer === undefined ? "by nobody who was told" : `by an add of ${amountOf(writer)}`;
  const detail =
    `${key} came to ${value} at revision ${revision} ${made}, and was ${from} at the revision seen before: ` +
    `${missing} is missing, with room for ${most} changes and ${begun} writes without a known position begun by then`;
  return { detail, offenders: [writer ?? observer] };
}

/**
 * Whether each read of one counter shows exactly the changes up to its index.
 * @param answered of one counter, each with an index.
 */
function checkReadIndexes(answered: readonly Answered[]): Anomaly | undefined {
  const changes = answered.filter(namesItsEntry).sort((a, b) => a.outcome.revision - b.outcome.revision);
  for (const read of answered) {
    if (read.op.f !== "read") continue;
    const { revision, index } = read.outcome;
    const shown = countUpTo(changes, revision);
    const last = changes[shown - 1];
    const next = changes[shown];
    if (last !== undefined && last.outcome.index > index) {
      const detail = `a read of index ${index} shows revision ${revision}, but ${last.outcome.revision} was made at ${last.outcome.index}`;
      return { detail, offenders: [last, read] };
    }
    if (next !== undefined && next.outcome.index <= index) {
      const detail = `a read of index ${index} shows revision ${revision}, and not ${next.outcome.revision}, made at ${next.outcome.index}`;
      return { detail, offenders: [next, read] };
    }
  }
  return undefined;
}

/** The number of changes up to and including this revision. `changes` are sorted by revision. */
function countUpTo(changes: readonly Answered[], revision: number): number {
  let low = 0;
  let high = changes.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((changes[middle]?.outcome.revision ?? 0) <= revision) low = middle + 1;
    else high = middle;
  }
  return low;
}
