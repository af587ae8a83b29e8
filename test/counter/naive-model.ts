/**
 * The state machine in its simplest form: slow, but so short that one can check it by reading. The real one must give
 * the same results.
 */

import {
  type Add,
  type Batch,
  type Change,
  type Changed,
  type Command,
  type Expiry,
  type ExpiryRow,
  expiryRowHash,
  INT64_MAX,
  INT64_MIN,
  type Item,
  type ItemOutcome,
  type Limits,
  type List,
  type MetLimit,
  type Operation,
  type Outcome,
  outcomeOf,
  type Payload,
  type Period,
  type RefusalCode,
  type SetSetting,
  type Ticket,
} from "../../src/counter/index.ts";
import { told } from "./commands.ts";

interface Counter {
  value: bigint;
  revision: number;
  readonly ids: string[];
  /** In the cluster's time. */
  readonly expiry?: number | undefined;
  /** Members that end. */
  readonly holds?: readonly ExpiryRow[];
}

interface Memory {
  readonly operation: string;
  readonly outcome: Outcome;
}

/**
 * An outcome without the text of a refusal, which the model does not have, and without the optional number of changes.
 */
export type Bare = Omit<Extract<Outcome, { kind: "refused" }>, "detail"> | Extract<Outcome, { kind: "done" }>;

export function bare(outcome: Outcome): Bare {
  if (outcome.kind === "done" && outcome.parts !== undefined)
    return { ...told(outcome), parts: outcome.parts.map((part) => bare(part) as Outcome) };
  if (outcome.kind === "done") return told(outcome);
  const { detail: _, ...rest } = outcome;
  return rest;
}

/** The outcome of each command of a payload, with one for each add of a run. */
export function bareOutcomes(items: readonly Item[], outcomes: readonly ItemOutcome[]): Bare[] {
  return items.flatMap((item, at) =>
    Array.from({ length: item.kind === "run" ? item.count : 1 }, (_, offset) =>
      bare(outcomeOf(outcomes, { ...ticketOf(item, at), offset })),
    ),
  );
}

export class NaiveModel {
  counters: Map<string, Counter> = new Map();
  revision = 0;
  now = 0;
  /** The cluster's time. */
  time = 0;
  readonly keys: { key: string; at: number; memory: Memory }[] = [];
  readonly sessions: { id: number; usedAt: number; first: number; seqs: Map<number, Memory> }[] = [];
  opened = 0;
  readonly settings: Map<string, string> = new Map();
  settingsChanged = 0;
  /** The revision of each counter that the current command has changed. */
  readonly #changedNow: Map<string, number> = new Map();
  readonly #limits: Limits;
  #format: Payload["format"];
  #periods: Payload["periods"];

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  applyPayload({ format, elapsed, time = 0, periods, items }: Payload): Bare[] {
    this.#format = format;
    this.#periods = periods;
    this.now += elapsed;
    this.time = Math.max(this.time, time);
    this.#removeEnded();
    drop(this.keys, (one) => this.now - one.at > this.#limits.windowMs);
    drop(this.sessions, (one) => this.now - one.usedAt > this.#limits.windowMs);
    return items.flatMap((item) => {
      if (item.kind === "command") return [bare(this.#command(item.command))];
      const one: Command = { operation: { kind: "add", key: item.key, by: item.by } };
      return Array.from({ length: item.count }, () => bare(this.#command(one)));
    });
  }

  #command({ operation, idempotency: once }: Command): Outcome {
    if (once === undefined) return this.#perform(operation);
    const text = asText(operation);
    if (once.kind === "key") return this.#keyed(once.key, text, operation);
    const session = this.sessions.find((one) => one.id === once.session);
    if (session === undefined) return refusal("SESSION_EXPIRED");
    const first = Math.max(session.first, once.firstUnanswered);
    if (once.seq < first) return refusal("SESSION_EXPIRED");
    if (once.seq >= first + this.#limits.sessionPendingMax) return refusal("IDEMPOTENCY_CAPACITY");
    const memory = session.seqs.get(once.seq);
    if (memory !== undefined && memory.operation !== text) return refusal("IDEMPOTENCY_KEY_REUSED");
    session.usedAt = this.now;
    session.first = first;
    for (const seq of [...session.seqs.keys()]) if (seq < first) session.seqs.delete(seq);
    if (memory !== undefined && !this.#isOver(memory)) return this.#again(memory);
    const outcome = this.#perform(operation);
    if (!isFull(outcome)) session.seqs.set(once.seq, { operation: text, outcome });
    return outcome;
  }

  #keyed(key: string, text: string, operation: Operation): Outcome {
    const known = this.keys.find((one) => one.key === key);
    if (known !== undefined && known.memory.operation !== text) return refusal("IDEMPOTENCY_KEY_REUSED");
    if (known !== undefined && !this.#isOver(known.memory)) return this.#again(known.memory);
    drop(this.keys, (one) => one === known);
    if (this.keys.length === this.#limits.capacity) {
      if (this.now - (this.keys[0]?.at ?? 0) <= this.#limits.floorMs) return refusal("IDEMPOTENCY_CAPACITY");
      this.keys.shift();
    }
    const outcome = this.#perform(operation);
    if (!isFull(outcome)) this.keys.push({ key, at: this.now, memory: { operation: text, outcome } });
    return outcome;
  }

  /** Whether the counter that refused the first attempt has ended. */
  #isOver({ outcome }: Memory): boolean {
    if (outcome.kind === "done" || outcome.limit?.expiry === undefined) return false;
    return outcome.limit.expiry.at <= this.time;
  }

  #again({ outcome }: Pick<Memory, "outcome">): Outcome {
    if (outcome.kind === "done" && outcome.parts !== undefined) {
      const parts = outcome.parts.map((part) => this.#again({ outcome: part }));
      return { ...outcome, parts, replayed: true };
    }
    if (outcome.kind === "done" || outcome.limit?.expiry === undefined) return { ...outcome, replayed: true };
    const { value, expiry: ends } = outcome.limit;
    const limit = { value, expiry: { at: ends.at, inMs: ends.at - this.time } };
    return { ...outcome, limit, replayed: true };
  }

  #perform(operation: Operation): Outcome {
    if (operation.kind === "openSession") return this.#open();
    if (operation.kind === "setting") return this.#set(operation);
    if (operation.kind === "list") return this.#list(operation);
    if (operation.kind === "read") {
      const { value = 0n, revision = 0, expiry } = this.counters.get(operation.key) ?? {};
      const ends = expiry === undefined ? {} : { expiresAt: expiry };
      const result = { key: operation.key, value, revision, changed: false, ...ends };
      return { kind: "done", results: [result], replayed: false };
    }
    const before = { counters: structuredClone(this.counters), revision: this.revision };
    this.#changedNow.clear();
    const results: Changed[] = [];
    for (const said of oneByOne(operation)) {
      const change = this.#inPeriod(said);
      const result = this.#change(change);
      if (typeof result === "string") {
        const limit =
          result === "LIMIT_REACHED" && this.#format !== undefined
            ? { limit: this.#metBy(change, said) }
            : {};
        Object.assign(this, before);
        return { ...refusal(result), position: results.length, ...limit };
      }
      results.push(result);
    }
    return { kind: "done", results, replayed: false };
  }

  /** The change as one would say it of the counter of the period. */
  #inPeriod(change: Change): Change {
    const period = this.#periodOf(change);
    if (period === undefined || change.kind !== "add") return change;
    const { per: _, expiry, ...rest } = change;
    const key = `${change.key}:${period.name}`;
    if (expiry === undefined) return { ...rest, key };
    const isLater = "afterMs" in expiry && expiry.holds !== true;
    const renews = expiry.renews === true ? { renews: true as const } : {};
    return { ...rest, key, expiry: isLater ? { at: period.until + expiry.afterMs, ...renews } : expiry };
  }

  #periodOf(change: Change): Period | undefined {
    return change.kind === "add" && change.per !== undefined ? this.#periods?.get(change.per) : undefined;
  }

  #metBy({ key }: Change, said: Change): MetLimit {
    const { value = 0n, expiry } = this.counters.get(key) ?? {};
    const moments = [expiry, this.#periodOf(said)?.until].filter((at) => at !== undefined);
    if (moments.length === 0) return { value };
    const at = Math.min(...moments);
    return { value, expiry: { at, inMs: at - this.time } };
  }

  #list({ operations, watched = [] }: List): Outcome {
    if (watched.some(({ key, revision }) => (this.counters.get(key)?.revision ?? 0) !== revision))
      return refusal("REVISION_MISMATCH");
    const parts = operations.map((one) => this.#perform(one));
    return { kind: "done", results: [], parts, time: this.time, replayed: false };
  }

  #set({ name, value, ifAbsent }: SetSetting): Outcome {
    if (ifAbsent === true && this.settings.has(name)) return refusal("REVISION_MISMATCH");
    if (value !== undefined && (name.length > 255 || value.length > 4_096)) return refusal("SETTINGS_LIMIT");
    if (this.settings.get(name) !== value) this.settingsChanged++;
    if (value === undefined) this.settings.delete(name);
    else this.settings.set(name, value);
    return { kind: "done", results: [], replayed: false };
  }

  #open(): Outcome {
    if (this.sessions.length === this.#limits.sessionsMax) {
      const byUse = [...this.sessions].sort((a, b) => a.usedAt - b.usedAt || a.id - b.id);
      const oldest = byUse[0];
      if (oldest === undefined || this.now - oldest.usedAt <= this.#limits.floorMs) {
        return refusal("IDEMPOTENCY_CAPACITY");
      }
      drop(this.sessions, (one) => one === oldest);
    }
    this.opened++;
    this.sessions.push({ id: this.opened, usedAt: this.now, first: 0, seqs: new Map() });
    return { kind: "done", results: [], session: this.opened, replayed: false };
  }

  #change(change: Change): Changed | RefusalCode {
    const { key } = change;
    const counter = this.counters.get(key);
    const value = counter?.value ?? 0n;
    const ends = counter?.expiry === undefined ? {} : { expiresAt: counter.expiry };
    const same = { key, value, revision: counter?.revision ?? 0, changed: false, ...ends };
    if (change.kind === "add" && change.strict === true) {
      const [min, max] = [change.min ?? INT64_MIN, change.max ?? INT64_MAX];
      const sum = value + change.by;
      const isWithin = min <= sum && sum <= max;
      if (!isWithin && change.saturate !== true) return "LIMIT_REACHED";
      const goal = isWithin ? sum : sum < min ? min : max;
      if (goal - value > INT64_MAX || goal - value < INT64_MIN) return "COUNTER_OVERFLOW";
      const added = change.saturate === true ? { applied: goal - value } : {};
      if (counter !== undefined && goal === value && change.expiry === undefined)
        return { ...same, ...added };
      const isGiven =
        change.expiry !== undefined && (counter?.expiry === undefined || change.expiry.renews === true);
      const expiry = isGiven && change.expiry !== undefined ? this.#momentOf(change.expiry) : counter?.expiry;
      const { ids = [], holds = [] } = counter ?? {};
      const written = this.#write(key, { value: goal, revision: this.#next(key), ids, expiry, holds });
      return { ...written, ...added };
    }
    if (change.kind === "add" && change.saturate === true) {
      const { saturate: _, ...plain } = change;
      if (plain.once !== undefined && counter?.ids.includes(plain.once)) {
        this.#change(plain);
        return { ...same, applied: 0n };
      }
      const by = amountThatFits(value, { ...plain, ...this.#boundsOf(plain) });
      if (by === "COUNTER_OVERFLOW") return by;
      if (by === undefined || (by === 0n && change.by !== 0n)) return { ...same, applied: 0n };
      const result = this.#change({ ...plain, by });
      if (typeof result === "string") throw new Error("what fits is not refused");
      return { ...result, applied: result.changed ? by : 0n };
    }
    const holds = counter?.holds ?? [];
    if (change.kind === "resolveHold") {
      const held = holds.find(({ hold }) => hold?.id === change.id);
      if (held === undefined)
        return counter?.ids.includes(change.id) === change.confirms ||
          (counter === undefined && !change.confirms)
          ? same
          : "HOLD_NOT_FOUND";
      if (change.confirms && held.at <= this.time) return "HOLD_NOT_FOUND";
      const revision = this.#next(key);
      const left = { revision, holds: holds.filter((one) => one !== held) };
      const kept = counter ?? { value, revision, ids: [] };
      return this.#write(key, change.confirms ? { ...kept, ...left } : { ...without(kept, held), ...left });
    }
    if (change.kind === "add") {
      const isNew = change.once !== undefined && counter?.ids.includes(change.once) !== true;
      if (change.once !== undefined && !isNew) {
        const { expiry } = change;
        if (counter !== undefined && expiry?.holds !== true) {
          const others = holds.filter(({ hold }) => hold?.id !== change.once);
          this.counters.set(key, { ...counter, holds: others });
        } else if (counter !== undefined && expiry?.renews === true) {
          const moved = holds.map((one) =>
            one.hold?.id === change.once ? { ...one, at: this.#momentOf(expiry) } : one,
          );
          this.counters.set(key, { ...counter, holds: moved });
        }
        return same;
      }
      const sum = value + change.by;
      const { min, max } = this.#boundsOf(change);
      if (max !== undefined && sum > max) return "LIMIT_REACHED";
      if (min !== undefined && sum < min) return "LIMIT_REACHED";
      if (sum > INT64_MAX || sum < INT64_MIN) return "COUNTER_OVERFLOW";
      if (change.by === 0n && !isNew) return same;
      const ids = [...(counter?.ids ?? []), ...(change.once === undefined ? [] : [change.once])];
      const isHold = change.expiry?.holds === true;
      if (isHold && change.expiry !== undefined && change.once !== undefined) {
        const hold = { id: change.once, by: change.by };
        const more = [...holds, { key, at: this.#momentOf(change.expiry), hold }];
        const revision = this.#next(key);
        return this.#write(key, { value: sum, revision, ids, expiry: counter?.expiry, holds: more });
      }
      const isGiven =
        change.expiry !== undefined && (counter?.expiry === undefined || change.expiry.renews === true);
      const expiry = isGiven && change.expiry !== undefined ? this.#momentOf(change.expiry) : counter?.expiry;
      return this.#write(key, { value: sum, revision: this.#next(key), ids, expiry, holds });
    }
    if (change.kind === "resizeHold") throw new Error("the model cannot resize a hold");
    if (change.ifRevision === "any" && counter === undefined) return "REVISION_MISMATCH";
    const expected = change.ifRevision ?? "any";
    if (expected !== "any" && expected !== same.revision) return "REVISION_MISMATCH";
    if (change.kind === "expire") {
      if (counter === undefined) return "COUNTER_NOT_FOUND";
      const expiry = change.expiry === undefined ? undefined : this.#momentOf(change.expiry);
      const [before, after] = [counter.expiry ?? Infinity, expiry ?? Infinity];
      const fits = {
        none: before === Infinity,
        some: before !== Infinity,
        later: after > before,
        earlier: after < before,
        sooner: before !== Infinity && after < before,
      };
      if (change.ifExpiry !== undefined && !fits[change.ifExpiry]) return "REVISION_MISMATCH";
      return expiry === counter.expiry
        ? same
        : this.#write(key, { ...counter, revision: this.#next(key), expiry });
    }
    if (change.kind === "set") {
      const kept = change.keepExpiry === true ? counter?.expiry : undefined;
      const expiry = change.expiry === undefined ? kept : this.#momentOf(change.expiry);
      if (counter?.value === change.value && counter.expiry === expiry) return same;
      const ids = counter?.ids ?? [];
      return this.#write(key, { value: change.value, revision: this.#next(key), ids, expiry, holds });
    }
    if (counter === undefined) return same;
    const revision = this.#next(key);
    this.counters.delete(key);
    return { key, value: 0n, revision, changed: true };
  }

  /** The first to end goes first. Each removal has a revision. */
  #removeEnded(): void {
    const due = [...this.counters].flatMap(([key, { expiry, holds = [] }]): ExpiryRow[] =>
      [...(expiry === undefined ? [] : [{ key, at: expiry }]), ...holds].filter(({ at }) => at <= this.time),
    );
    due.sort((a, b) => a.at - b.at || expiryRowHash(a) - expiryRowHash(b));
    for (const row of due) {
      const counter = this.counters.get(row.key);
      if (counter === undefined) continue;
      this.revision++;
      // A counter that has ended takes its members along.
      if ((counter.expiry ?? this.time + 1) <= this.time) this.counters.delete(row.key);
      else this.counters.set(row.key, { ...without(counter, row), revision: this.revision });
    }
  }

  #momentOf(expiry: Expiry): number {
    return "at" in expiry ? expiry.at : this.time + expiry.afterMs;
  }

  /** In the first format an add away from a bound has to keep it, too. */
  #boundsOf({ by, min, max }: Add): { readonly min?: bigint | undefined; readonly max?: bigint | undefined } {
    const isFree = this.#format !== undefined;
    return { min: isFree && by > 0n ? undefined : min, max: isFree && by < 0n ? undefined : max };
  }

  #write(key: string, counter: Counter): Changed {
    this.counters.set(key, counter);
    const { value, revision, expiry } = counter;
    // Nobody sees a counter whose end is over.
    if (expiry !== undefined && expiry <= this.time) this.counters.delete(key);
    return { key, value, revision, changed: true, ...(expiry === undefined ? {} : { expiresAt: expiry }) };
  }

  /** A new revision, unless this command has changed the counter already. */
  #next(key: string): number {
    const known = this.#changedNow.get(key);
    if (known !== undefined) return known;
    this.revision++;
    this.#changedNow.set(key, this.revision);
    return this.revision;
  }
}

/** A counter whose member has gone, with what that had added. */
function without(counter: Counter, held: ExpiryRow): Counter {
  const { id, by = 0n } = held.hold ?? {};
  const value = counter.value - by;
  return {
    ...counter,
    value: value > INT64_MAX ? INT64_MAX : value < INT64_MIN ? INT64_MIN : value,
    ids: counter.ids.filter((one) => one !== id),
    holds: (counter.holds ?? []).filter((one) => one !== held),
  };
}

/**
 * The largest part of `by` that the bounds allow, or undefined. Tries every relevant value.
 */
function amountThatFits(
  value: bigint,
  {
    by,
    min,
    max,
  }: { readonly by: bigint; readonly min?: bigint | undefined; readonly max?: bigint | undefined },
): bigint | "COUNTER_OVERFLOW" | undefined {
  const isAllowed = (amount: bigint): boolean =>
    (max === undefined || value + amount <= max) && (min === undefined || value + amount >= min);
  const size = (amount: bigint): bigint => (amount < 0n ? -amount : amount);
  const candidates = [by, 0n, (max ?? value) - value, (min ?? value) - value]
    .filter((amount) => amount === 0n || (amount > 0n === by > 0n && size(amount) <= size(by)))
    .filter(isAllowed)
    .sort((a, b) => (size(a) < size(b) ? 1 : -1));
  const [largest] = candidates;
  if (largest === undefined) return undefined;
  const isOut = value + largest > INT64_MAX || value + largest < INT64_MIN;
  return isOut ? "COUNTER_OVERFLOW" : largest;
}

function ticketOf(item: Item, at: number): Ticket {
  const operation = item.kind === "command" ? item.command.operation : undefined;
  return { item: at, offset: 0, ...(operation?.kind === "batch" ? { batch: operation } : {}) };
}

/** Each change as often as it happens. */
function oneByOne(operation: Change | Batch): readonly Change[] {
  if (operation.kind !== "batch") return [operation];
  const { changes, order } = operation;
  return order === undefined ? changes : [...order].map((place) => changes[place] as Change);
}

function asText(operation: Operation): string {
  const said =
    operation.kind === "batch"
      ? oneByOne(operation)
      : operation.kind === "list"
        ? [operation.watched, ...operation.operations.map(asText)]
        : operation;
  return JSON.stringify(said, (_, value: unknown) => (typeof value === "bigint" ? `${value}n` : value));
}

function isFull(outcome: Outcome): boolean {
  return outcome.kind === "refused" && outcome.code === "IDEMPOTENCY_CAPACITY";
}

function refusal(code: RefusalCode): Extract<Outcome, { kind: "refused" }> {
  return { kind: "refused", code, detail: "", position: 0, replayed: false };
}

function drop<T>(list: T[], which: (one: T) => boolean): void {
  for (let at = list.length - 1; at >= 0; at--) if (which(list[at] as T)) list.splice(at, 1);
}
