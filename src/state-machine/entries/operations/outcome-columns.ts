/**
 * Packs the outcomes of a log entry into one buffer and one string, which cross between threads many times faster than
 * objects. The state machine's thread packs them, the main thread cuts out each bundle's part, and the front end unpacks it.
 *
 * The buffer has one record for each item. Every cell takes 8 bytes, and is a little-endian float64 or int64. A text cell
 * holds a length, and the characters are the next ones in the string.
 *
 *     record    bytes, characters, done, replays, changes, revisions, body      the four counts are an `OutcomeCounts`
 *     body      RUN + flags, result, (code, detail)?                            `done` adds succeeded
 *               outcome
 *     outcome   DONE + flags, length, (key, result) ..., session?, time?, (byMs, expiries)?, (length, verdict ...)?,
 *               encoded?, (length, outcome ...)?                                `encoded` is a text with a character for each byte
 *               REFUSED + flags, code, detail, position, value?, (at, inMs)?, budget?, (time, length, range ...)?
 *     range     key, value, held, min, max, resetAt, deadline, hasHolds, length, (by, expiresAt) ...
 *     result    flags, value, revision, expiresAt?, applied?, (by, expiresAt)?, small?, held?, event?
 *     verdict   isExceeded, isEnforced, capacity, used, windowMs, resetAt, retryAfterMs, counter   -1 or "" if absent
 *               and then flags, extra?, (slot, until)?, blockedUntil?, budget?, held?, event?
 *     budget    name, max, used, held, isExceeded
 *     event     flags, at, by?
 *
 * The key and the amount of a run are taken from its item. Other results carry their key, because the state machine
 * appends the current period to some keys. A leader also sends these records to a follower that has forwarded a bundle,
 * so they must stay compatible between releases.
 */

import { assert } from "../../../base/index.ts";
import type { Draft } from "../../storage/encoding/wire.ts";
import type {
  BudgetVerdict,
  Changed,
  ItemOutcome,
  MetLimit,
  Outcome,
  RefusalCode,
  RequiredRange,
  SmallValue,
  Verdict,
} from "../../types.ts";
import type { Item } from "./commands.ts";

export interface PackedOutcomes {
  readonly records: ArrayBuffer;
  readonly text: string;
}

/** The sums that the metrics need. */
export interface OutcomeCounts {
  done: number;
  /** The commands that got the remembered outcome of an earlier attempt. Their changes are not counted again. */
  replays: number;
  changes: number;
  /** The revisions that the changes created. */
  revisions: number;
}

type RunOutcome = Extract<ItemOutcome, { readonly kind: "run" }>;
type HeldAndEvent = Pick<Changed, "held" | "event">;
type Done = Extract<Outcome, { readonly kind: "done" }>;
type Refused = Extract<Outcome, { readonly kind: "refused" }>;

const CELL_BYTES = 8;
const INITIAL_BYTES = 65_536;

/* The byte offsets of the cells at the start of a record. */
const BYTES_AT = 0;
const CHARACTERS_AT = 8;
const DONE_AT = 16;
const REPLAYS_AT = 24;
const CHANGES_AT = 32;
const REVISIONS_AT = 40;
const BODY_AT = 48;

/* The first cell of a body or an outcome holds a kind in its lowest two bits, and flags in the others. */
const KIND_MASK = 3;
const RUN = 0;
const DONE = 2;
const REFUSED = 3;

const REPLAYED = 4;
const HAS_REFUSAL = 8;
const HAS_SESSION = 16;
const HAS_TIME = 32;
const HAS_PARTS = 64;
const HAS_LIMIT = 128;
const HAS_EXPIRY = 256;
const HAS_AMOUNT = 512;
const CHANGED = 1_024;
const HAS_HOLD = 2_048;
const HAS_RESET = 4_096;
const HAS_VERDICTS = 8_192;
const HAS_RANGES = 16_384;
const HAS_HELD = 32_768;
const HAS_EVENT = 65_536;
const IS_HELD = 131_072;
const HAS_SMALL = 262_144;
const HAS_ENCODED = 524_288;
const IS_DISTINCT = 1_048_576;
const IS_PEAK = 2_097_152;
const HAS_BUDGET = 4_194_304;
const HAS_TOTAL_BUDGET = 8_388_608;

function flagIfSet(field: unknown, flag: number): number {
  return field === undefined ? 0 : flag;
}

class Packer {
  #view: DataView<ArrayBuffer> = new DataView(new ArrayBuffer(INITIAL_BYTES));
  #capacity = INITIAL_BYTES;
  #at = 0;
  #text = "";
  /** The counts of the current record. */
  #changes = 0;
  #revisions = 0;

  pack(outcomes: readonly ItemOutcome[]): PackedOutcomes {
    this.#at = 0;
    this.#text = "";
    for (const outcome of outcomes) this.#record(outcome);
    return { records: this.#view.buffer.slice(0, this.#at), text: this.#text };
  }

  #record(item: ItemOutcome): void {
    const start = this.#at;
    const textStart = this.#text.length;
    this.#at += BODY_AT;
    this.#changes = 0;
    this.#revisions = 0;
    if (item.kind === "run") this.#run(item);
    else this.#outcome(item.outcome);
    const isReplay = item.kind === "command" && item.outcome.replayed;
    const isRefused = item.kind === "command" && item.outcome.kind === "refused";
    const view = this.#view;
    view.setFloat64(start + BYTES_AT, this.#at - start, true);
    view.setFloat64(start + CHARACTERS_AT, this.#text.length - textStart, true);
    view.setFloat64(start + DONE_AT, item.kind === "run" ? item.applied : Number(!isRefused), true);
    view.setFloat64(start + REPLAYS_AT, Number(isReplay), true);
    view.setFloat64(start + CHANGES_AT, isReplay ? 0 : this.#changes, true);
    view.setFloat64(start + REVISIONS_AT, isReplay ? 0 : this.#revisions, true);
  }

  #run({ first, applied, refusal }: RunOutcome): void {
    this.#number(RUN | flagIfSet(refusal, HAS_REFUSAL));
    this.#result(first);
    this.#changes = applied;
    this.#revisions = applied;
    if (refusal === undefined) return;
    this.#string(refusal.code);
    this.#string(refusal.detail);
  }

  #outcome(outcome: Outcome): void {
    const replayed = outcome.replayed ? REPLAYED : 0;
    if (outcome.kind === "refused") return this.#refused(outcome, replayed);
    const { results, session, time, reset, verdicts, encoded, parts } = outcome;
    const fields =
      flagIfSet(session, HAS_SESSION) |
      flagIfSet(time, HAS_TIME) |
      flagIfSet(parts, HAS_PARTS) |
      flagIfSet(encoded, HAS_ENCODED);
    this.#number(DONE | replayed | fields | flagIfSet(reset, HAS_RESET) | flagIfSet(verdicts, HAS_VERDICTS));
    this.#number(results.length);
    let highest = 0;
    for (const result of results) {
      this.#string(result.key);
      this.#result(result);
      if (!result.changed) continue;
      this.#changes++;
      // A counter that an operation changes twice has the same revision both times, and a new revision is the highest.
      if (result.revision <= highest) continue;
      this.#revisions++;
      highest = result.revision;
    }
    if (session !== undefined) this.#number(session);
    if (time !== undefined) this.#number(time);
    if (reset !== undefined) for (const field of [reset.byMs, reset.expiries]) this.#number(field);
    if (verdicts !== undefined) this.#verdicts(verdicts);
    if (encoded !== undefined) this.#string(String.fromCharCode(...encoded));
    if (parts === undefined) return;
    this.#number(parts.length);
    for (const part of parts) this.#outcome(part);
  }

  #verdicts(verdicts: readonly Verdict[]): void {
    this.#number(verdicts.length);
    for (const verdict of verdicts) {
      this.#number(Number(verdict.isExceeded));
      this.#number(Number(verdict.isEnforced));
      this.#int64(verdict.capacity);
      this.#int64(verdict.used);
      this.#number(verdict.windowMs ?? -1);
      this.#number(verdict.resetAt ?? -1);
      this.#number(verdict.retryAfterMs ?? -1);
      this.#string(verdict.counter ?? "");
      const { extra, slot, blockedUntil, held, event, measure, budget, totalBudget } = verdict;
      this.#number(
        flagIfSet(extra, HAS_AMOUNT) |
          flagIfSet(slot, HAS_HOLD) |
          flagIfSet(blockedUntil, HAS_EXPIRY) |
          flagIfSet(held, HAS_HELD) |
          flagIfSet(event, HAS_EVENT) |
          flagIfSet(budget, HAS_BUDGET) |
          flagIfSet(totalBudget, HAS_TOTAL_BUDGET) |
          flagIfSet(measure, measure === "peak" ? IS_PEAK : IS_DISTINCT),
      );
      if (extra !== undefined) this.#int64(extra);
      if (slot !== undefined) {
        this.#string(slot.id);
        this.#number(slot.until);
      }
      if (blockedUntil !== undefined) this.#number(blockedUntil);
      if (budget !== undefined) this.#budget(budget);
      if (totalBudget !== undefined) this.#budget(totalBudget);
      this.#heldAndEvent(verdict);
    }
  }

  #budget({ name, max, used, held, isExceeded }: BudgetVerdict): void {
    this.#string(name);
    this.#int64(max);
    this.#int64(used);
    this.#int64(held);
    this.#number(Number(isExceeded));
  }

  #heldAndEvent({ held, event }: HeldAndEvent): void {
    if (held !== undefined) this.#int64(held);
    if (event === undefined) return;
    const { isHeld, isDuplicate, by, at } = event;
    this.#number((isHeld ? IS_HELD : 0) | (isDuplicate ? REPLAYED : 0) | flagIfSet(by, HAS_AMOUNT));
    this.#number(at ?? -1);
    if (by !== undefined) this.#int64(by);
  }

  #refused({ code, detail, position, limit }: Refused, replayed: number): void {
    const fields =
      flagIfSet(limit?.expiry, HAS_EXPIRY) |
      flagIfSet(limit?.required, HAS_RANGES) |
      flagIfSet(limit?.budget, HAS_BUDGET) |
      flagIfSet(limit?.leftInQuota, HAS_AMOUNT);
    this.#number(REFUSED | replayed | flagIfSet(limit, HAS_LIMIT) | fields);
    this.#string(code);
    this.#string(detail);
    this.#number(position);
    if (limit === undefined) return;
    this.#int64(limit.value);
    const { expiry, budget, leftInQuota, required } = limit;
    if (expiry !== undefined) {
      this.#number(expiry.at);
      this.#number(expiry.inMs);
    }
    if (budget !== undefined) this.#budget(budget);
    if (leftInQuota !== undefined) this.#int64(leftInQuota);
    if (required === undefined) return;
    this.#number(required.time);
    this.#number(required.ranges.length);
    for (const range of required.ranges) this.#range(range);
  }

  #range({ key, value, held, min, max, resetAt, deadline, hasHolds, ownHolds }: RequiredRange): void {
    this.#string(key);
    for (const field of [value, held, min, max]) this.#int64(field);
    for (const field of [resetAt, deadline, Number(hasHolds), ownHolds.length]) this.#number(field);
    for (const { by, expiresAt } of ownHolds) {
      this.#int64(by);
      this.#number(expiresAt);
    }
  }

  #result(result: Changed): void {
    const { value, revision, changed, expiresAt, applied, hold, held, event, small } = result;
    const fields =
      flagIfSet(expiresAt, HAS_EXPIRY) |
      flagIfSet(applied, HAS_AMOUNT) |
      flagIfSet(hold, HAS_HOLD) |
      flagIfSet(small, HAS_SMALL);
    this.#number((changed ? CHANGED : 0) | fields | flagIfSet(held, HAS_HELD) | flagIfSet(event, HAS_EVENT));
    this.#int64(value);
    this.#number(revision);
    if (expiresAt !== undefined) this.#number(expiresAt);
    if (applied !== undefined) this.#int64(applied);
    if (hold !== undefined) {
      this.#int64(hold.by);
      this.#number(hold.expiresAt);
    }
    if (small !== undefined) this.#string(small);
    this.#heldAndEvent(result);
  }

  #string(text: string): void {
    this.#number(text.length);
    this.#text += text;
  }

  #number(value: number): void {
    const at = this.#nextCell();
    this.#view.setFloat64(at, value, true);
  }

  #int64(value: bigint): void {
    const at = this.#nextCell();
    this.#view.setBigInt64(at, value, true);
  }

  /** Returns the offset of the next cell. This may replace `#view` with a larger one. */
  #nextCell(): number {
    const at = this.#at;
    this.#at += CELL_BYTES;
    if (this.#at > this.#capacity) this.#grow();
    return at;
  }

  #grow(): void {
    this.#capacity = 2 * this.#at;
    const larger = new Uint8Array(this.#capacity);
    larger.set(new Uint8Array(this.#view.buffer));
    this.#view = new DataView(larger.buffer);
  }
}

class Unpacker {
  readonly #view: DataView;
  readonly #text: string;
  #at = 0;
  #textAt = 0;

  constructor({ records, text }: PackedOutcomes) {
    this.#view = new DataView(records);
    this.#text = text;
  }

  get isAtEnd(): boolean {
    return this.#at === this.#view.byteLength;
  }

  record(item: Item): ItemOutcome {
    const start = this.#at;
    this.#at += BODY_AT;
    const flags = this.#number();
    const kind = flags & KIND_MASK;
    if (kind !== RUN) return { kind: "command", outcome: this.#outcome(flags) };
    assert(item.kind === "run", "outcomes: only a run has the outcome of a run");
    const applied = this.#view.getFloat64(start + DONE_AT, true);
    const first = this.#result(item.key);
    const refusal = (flags & HAS_REFUSAL) === 0 ? undefined : { code: this.#code(), detail: this.#string() };
    return { kind: "run", first, by: item.by, applied, refusal };
  }

  #outcome(flags: number): Outcome {
    const replayed = (flags & REPLAYED) !== 0;
    if ((flags & KIND_MASK) === REFUSED) return this.#refused(flags, replayed);
    const results: Changed[] = [];
    for (let left = this.#number(); left > 0; left--) results.push(this.#result(this.#string()));
    const outcome: Draft<Done> = { kind: "done", results, replayed };
    if ((flags & HAS_SESSION) !== 0) outcome.session = this.#number();
    if ((flags & HAS_TIME) !== 0) outcome.time = this.#number();
    if ((flags & HAS_RESET) !== 0) outcome.reset = { byMs: this.#number(), expiries: this.#number() };
    if ((flags & HAS_VERDICTS) !== 0) {
      const verdicts: Verdict[] = [];
      for (let left = this.#number(); left > 0; left--) verdicts.push(this.#verdict());
      outcome.verdicts = verdicts;
    }
    if ((flags & HAS_ENCODED) !== 0)
      outcome.encoded = Uint8Array.from(this.#string(), (byte) => byte.charCodeAt(0));
    if ((flags & HAS_PARTS) === 0) return outcome;
    const parts: Outcome[] = [];
    for (let left = this.#number(); left > 0; left--) parts.push(this.#outcome(this.#number()));
    outcome.parts = parts;
    return outcome;
  }

  #verdict(): Verdict {
    const verdict: Draft<Verdict> = {
      isExceeded: this.#number() === 1,
      isEnforced: this.#number() === 1,
      capacity: this.#int64(),
      used: this.#int64(),
      windowMs: this.#optionalNumber(),
      resetAt: this.#optionalNumber(),
      retryAfterMs: this.#optionalNumber(),
      counter: this.#string() || undefined,
    };
    const flags = this.#number();
    if ((flags & HAS_AMOUNT) !== 0) verdict.extra = this.#int64();
    if ((flags & HAS_HOLD) !== 0) verdict.slot = { id: this.#string(), until: this.#number() };
    if ((flags & HAS_EXPIRY) !== 0) verdict.blockedUntil = this.#number();
    if ((flags & IS_DISTINCT) !== 0) verdict.measure = "distinct";
    if ((flags & IS_PEAK) !== 0) verdict.measure = "peak";
    if ((flags & HAS_BUDGET) !== 0) verdict.budget = this.#budget();
    if ((flags & HAS_TOTAL_BUDGET) !== 0) verdict.totalBudget = this.#budget();
    return this.#withHeldAndEvent<Verdict>(verdict, flags);
  }

  #budget(): BudgetVerdict {
    return {
      name: this.#string(),
      max: this.#int64(),
      used: this.#int64(),
      held: this.#int64(),
      isExceeded: this.#number() === 1,
    };
  }

  #withHeldAndEvent<Result extends HeldAndEvent>(result: Draft<Result>, flags: number): Result {
    const draft: Draft<HeldAndEvent> = result;
    if ((flags & HAS_HELD) !== 0) draft.held = this.#int64();
    if ((flags & HAS_EVENT) === 0) return result;
    const state = this.#number();
    const at = this.#optionalNumber();
    const by = (state & HAS_AMOUNT) === 0 ? undefined : this.#int64();
    draft.event = { isHeld: (state & IS_HELD) !== 0, isDuplicate: (state & REPLAYED) !== 0, by, at };
    return result;
  }

  #optionalNumber(): number | undefined {
    const value = this.#number();
    return value === -1 ? undefined : value;
  }

  #refused(flags: number, replayed: boolean): Refused {
    const code = this.#code();
    const detail = this.#string();
    const position = this.#number();
    if ((flags & HAS_LIMIT) === 0) return { kind: "refused", code, detail, position, replayed };
    const limit: Draft<MetLimit> = { value: this.#int64() };
    if ((flags & HAS_EXPIRY) !== 0) limit.expiry = { at: this.#number(), inMs: this.#number() };
    if ((flags & HAS_BUDGET) !== 0) limit.budget = this.#budget();
    if ((flags & HAS_AMOUNT) !== 0) limit.leftInQuota = this.#int64();
    if ((flags & HAS_RANGES) !== 0)
      limit.required = {
        time: this.#number(),
        ranges: Array.from({ length: this.#number() }, () => this.#range()),
      };
    return { kind: "refused", code, detail, position, limit, replayed };
  }

  #range(): RequiredRange {
    return {
      key: this.#string(),
      value: this.#int64(),
      held: this.#int64(),
      min: this.#int64(),
      max: this.#int64(),
      resetAt: this.#number(),
      deadline: this.#number(),
      hasHolds: this.#number() === 1,
      ownHolds: Array.from({ length: this.#number() }, () => ({
        by: this.#int64(),
        expiresAt: this.#number(),
      })),
    };
  }

  #result(key: string): Changed {
    const flags = this.#number();
    const changed = (flags & CHANGED) !== 0;
    const result: Draft<Changed> = { key, value: this.#int64(), revision: this.#number(), changed };
    if ((flags & HAS_EXPIRY) !== 0) result.expiresAt = this.#number();
    if ((flags & HAS_AMOUNT) !== 0) result.applied = this.#int64();
    if ((flags & HAS_HOLD) !== 0) result.hold = { by: this.#int64(), expiresAt: this.#number() };
    if ((flags & HAS_SMALL) !== 0) result.small = this.#string() as SmallValue;
    return this.#withHeldAndEvent<Changed>(result, flags);
  }

  #code(): RefusalCode {
    return this.#string() as RefusalCode;
  }

  #string(): string {
    const start = this.#textAt;
    this.#textAt += this.#number();
    return this.#text.slice(start, this.#textAt);
  }

  #number(): number {
    this.#at += CELL_BYTES;
    return this.#view.getFloat64(this.#at - CELL_BYTES, true);
  }

  #int64(): bigint {
    this.#at += CELL_BYTES;
    return this.#view.getBigInt64(this.#at - CELL_BYTES, true);
  }
}

const packer = new Packer();

/** @param outcomes - the outcome of each item of one log entry. */
export function packOutcomes(outcomes: readonly ItemOutcome[]): PackedOutcomes {
  return packer.pack(outcomes);
}

/** Reverses {@link packOutcomes}. @param items - the items that the outcomes belong to. */
export function unpackOutcomes(packed: PackedOutcomes, items: readonly Item[]): ItemOutcome[] {
  const unpacker = new Unpacker(packed);
  const outcomes = items.map((item) => unpacker.record(item));
  assert(unpacker.isAtEnd, "outcomes: there is one for each item");
  return outcomes;
}

/** Cuts the outcomes of a log entry into those of its bundles. @param sizes - the number of items in each bundle. */
export function splitOutcomes(packed: PackedOutcomes, sizes: readonly number[]): PackedOutcomes[] {
  if (sizes.length === 1) return [packed];
  const view = new DataView(packed.records);
  let at = 0;
  let textAt = 0;
  return sizes.map((size) => {
    const start = at;
    const textStart = textAt;
    for (let left = size; left > 0; left--) {
      textAt += view.getFloat64(at + CHARACTERS_AT, true);
      at += view.getFloat64(at + BYTES_AT, true);
    }
    return { records: packed.records.slice(start, at), text: packed.text.slice(textStart, textAt) };
  });
}

/** Cuts the outcomes of some items out of those of a log entry. The ranges of items may overlap. */
export function sliceOutcomes(
  packed: PackedOutcomes,
  ranges: readonly { readonly firstItem: number; readonly items: number }[],
): PackedOutcomes[] {
  const view = new DataView(packed.records);
  const starts = [0];
  const textStarts = [0];
  for (let at = 0, textAt = 0; at < view.byteLength;) {
    textAt += view.getFloat64(at + CHARACTERS_AT, true);
    at += view.getFloat64(at + BYTES_AT, true);
    starts.push(at);
    textStarts.push(textAt);
  }
  return ranges.map(({ firstItem, items }) => ({
    records: packed.records.slice(starts[firstItem], starts[firstItem + items]),
    text: packed.text.slice(textStarts[firstItem], textStarts[firstItem + items]),
  }));
}

export function countOutcomes({ records }: PackedOutcomes): OutcomeCounts {
  const view = new DataView(records);
  const counts = { done: 0, replays: 0, changes: 0, revisions: 0 };
  for (let at = 0; at < records.byteLength; at += view.getFloat64(at + BYTES_AT, true)) {
    counts.done += view.getFloat64(at + DONE_AT, true);
    counts.replays += view.getFloat64(at + REPLAYS_AT, true);
    counts.changes += view.getFloat64(at + CHANGES_AT, true);
    counts.revisions += view.getFloat64(at + REVISIONS_AT, true);
  }
  return counts;
}
