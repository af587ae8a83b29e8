/** Shorthand for the operations of the limiter, and seeded histories of them. */

import * as fc from "fast-check";
import { INT64_MAX, INT64_MIN, NEWEST_VERSION, Prng } from "../../../src/base/index.ts";
import {
  resolveEventPeriods,
  resolvePeriods,
} from "../../../src/node/service/limiter/legacy/candidate-periods.ts";
import { inferPeriods } from "../../../src/node/service/limiter/legacy/inferred-periods.ts";
import { proposePeriod } from "../../../src/node/service/limiter/proposals.ts";
import { fixedSchedule, type Schedule, subjectSchedule } from "../../../src/node/service/limiter/schedule.ts";
import {
  applyPayload,
  type Calendar,
  type CheckLimits,
  type Command,
  type Item,
  type Limit,
  limitKey,
  type Operation,
  type OverrideSettings,
  type Payload,
  type PeriodProposal,
  type PolicySettings,
  type PutOverride,
  type PutPolicy,
  payloadFormat,
  perOf,
  type RulePatch,
  runQuery,
  type StateQuery,
  takesAnchor,
  type Verdict,
  type WorkingSet,
  withNetwork,
} from "../../../src/state-machine/index.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { IPV4, MAPPED_IPV4, WIDE_NETWORK } from "../model/naive-rules.ts";
import { withBlocks } from "./block-commands.ts";
import { add, command, expire, keyed, OPEN, place, remove, set, WIDE } from "./commands.ts";

export const WINDOW_ALGORITHMS = ["fixed", "sliding", "bucket"] as const;

export const HOUR_MS = 3_600_000;
export const DAY_MS: number = 24 * HOUR_MS;
/** 2026-01-10T10:00:00Z. */
export const START_MS = 1_768_039_200_000;

export type Settings = Partial<PolicySettings> & Pick<PolicySettings, "max">;

export function putPolicy(
  name: string,
  settings: Settings | undefined,
  mayCreate: boolean = true,
): PutPolicy {
  const whole = settings && ({ algorithm: "fixed", enforce: true, ...settings } as const);
  return { kind: "policy", name, settings: whole, mayCreate };
}

export function putOverride(policy: string, subject: string, settings?: OverrideSettings): PutOverride {
  return { kind: "override", policy, subject, settings };
}

export function check(...limits: readonly Limit[]): CheckLimits {
  return { kind: "limit", limits };
}

export function resetSubject(policy: string, subject: string): CheckLimits {
  return { ...check({ policy, subject, cost: 0n }), resets: true };
}

function findSchedule(table: WorkingSet, limit: Limit): Schedule | undefined {
  const subjects = "policy" in limit ? [limit] : [];
  const answer = runQuery(table, { kind: "rules", subjects });
  const { policy, override } = (answer.kind === "rules" ? answer.rules[0] : undefined) ?? {};
  const per = "per" in limit ? limit.per : undefined;
  return per === undefined ? policy && subjectSchedule(policy, override) : fixedSchedule(per);
}

/** Adds the periods of payload format 4 that a front end resolves if it knows the current rules, and its clock shows `time`. */
export function withPeriods(table: WorkingSet, operation: CheckLimits, time: number): CheckLimits {
  const limits = operation.limits.map((limit) => {
    const schedule = findSchedule(table, limit);
    if (schedule === undefined) return { ...limit, periods: undefined };
    const resolve = limit.event === undefined ? resolvePeriods : resolveEventPeriods;
    return { ...limit, periods: resolve(schedule, limit.at ?? time, limit.at !== undefined) };
  });
  return { ...operation, limits };
}

/**
 * Like {@link withPeriods}, for payload format 5.
 * @param infers - whether to add the bounds of existing counters, as a front end does in its second attempt.
 */
export function withProposals(
  table: WorkingSet,
  operation: CheckLimits,
  time: number,
  infers: boolean,
): CheckLimits {
  const limits = operation.limits.flatMap(({ proposal: _proposal, running: _running, ...limit }) => {
    const schedule = findSchedule(table, limit);
    if (schedule === undefined || !("policy" in limit)) return withPeriods(table, check(limit), time).limits;
    const propose = (at: number): PeriodProposal => {
      const proposal = proposePeriod(schedule, at);
      const names = infers ? [proposal.name, ...proposal.nearby] : [];
      const steps = inferPeriods(names.map((name) => ({ base: limitKey(limit), name, schedule })));
      let next = steps.next();
      while (next.done !== true) {
        const answer = runQuery(table, next.value.query as StateQuery);
        next = steps.next({ kind: "answer", answer, index: 1, term: 1, ageMs: 0 });
      }
      const found = "kind" in next.value ? [] : next.value.filter((one) => one !== undefined);
      return { ...proposal, inferred: found.map(({ nextUntil: _, ...bounds }) => bounds) };
    };
    const running = limit.ifClosed && { running: propose(time) };
    return [{ ...limit, periods: undefined, proposal: propose(limit.at ?? time), ...running }];
  });
  return { ...operation, limits };
}

export type Shape = Pick<PolicySettings, "algorithm" | "windowMs" | "unit">;

export const SHAPES: readonly Shape[] = [
  { algorithm: "fixed", windowMs: 50 },
  { algorithm: "sliding", windowMs: 50 },
  { algorithm: "sliding", windowMs: HOUR_MS },
  { algorithm: "bucket", windowMs: 50 },
  { algorithm: "bucket", windowMs: HOUR_MS },
  { algorithm: "fixed", unit: "day" },
  { algorithm: "fixed", unit: "day" },
  { algorithm: "fixed", unit: "month" },
];

const EVENT_SHAPES: readonly Shape[] = [
  { algorithm: "fixed", windowMs: HOUR_MS },
  ...(["day", "day", "day", "week", "week", "month", "year"] as const).map(
    (unit) => ({ algorithm: "fixed", unit }) as const,
  ),
];

const ZONES = [undefined, "UTC", "Asia/Tokyo", "America/Los_Angeles"];
const ANCHORS = [undefined, "2025-12-31", "2025-12-11", "2025-12-10T15:30:00.000Z"];

const LATE_MS = [HOUR_MS, DAY_MS, 4 * DAY_MS];

/** Draws the settings of policies and overrides that fit a shape. */
export class RuleDrawer {
  readonly #prng: Prng;
  readonly #anchors: readonly (string | undefined)[];

  constructor(prng: Prng, anchors: readonly (string | undefined)[] = ANCHORS) {
    this.#prng = prng;
    this.#anchors = anchors;
  }

  policy(shape: Shape): PolicySettings {
    const prng = this.#prng;
    const keepMs = shape.unit && prng.pick([undefined, undefined, HOUR_MS, 3 * DAY_MS]);
    return { ...shape, ...this.#sizes(shape), ...this.#calendar(shape), keepMs, enforce: prng.chance(0.85) };
  }

  override(shape: Shape): OverrideSettings {
    const prng = this.#prng;
    const enforce = prng.pick([undefined, undefined, true, false]);
    return { ...(prng.chance(0.7) && this.#sizes(shape)), ...this.#calendar(shape), enforce };
  }

  /** Turns some changes into patches, adoptions or the start of a period, which need payload format 5. */
  extend(change: PutPolicy | PutOverride): PutPolicy | PutOverride {
    const prng = this.#prng;
    if (change.settings === undefined) return change;
    const settings: { [Name in keyof PolicySettings]?: PolicySettings[Name] | undefined } = change.settings;
    const {
      max,
      burst,
      enforce,
      zone,
      anchor,
      keepMs: expires,
      lateMs: lateEvents,
      windowMs: window,
    } = settings;
    const ofPolicy = change.kind === "policy" && { expires, lateEvents, window };
    const fields = Object.entries({ max, burst, enforce, zone, anchor, ...ofPolicy }).filter(() =>
      prng.chance(0.5),
    );
    const patch: RulePatch = Object.fromEntries(fields.map(([name, value]) => [name, value ?? null]));
    const drawn = prng.chance(0.4) ? { ...change, settings: undefined, patch } : change;
    if (drawn.kind === "policy")
      return drawn === change && prng.chance(0.6) ? { ...drawn, adopts: true } : drawn;
    const hasAnchor = anchor !== undefined && (drawn === change || "anchor" in patch);
    return hasAnchor && prng.chance(0.5) ? { ...drawn, newPeriod: Date.parse(anchor) } : drawn;
  }

  #sizes({ algorithm }: Shape): Pick<PolicySettings, "max" | "burst"> {
    const prng = this.#prng;
    const max = prng.chance(0.1) ? prng.pick([0n, INT64_MAX]) : prng.pick([1n, 3n, 3n, 7n]);
    return { max, burst: algorithm === "bucket" ? prng.pick([undefined, 1n, 5n]) : undefined };
  }

  #calendar({ unit }: Shape): Calendar {
    const prng = this.#prng;
    return {
      zone: unit && prng.pick(ZONES),
      anchor: takesAnchor(unit) ? prng.pick(this.#anchors) : undefined,
    };
  }
}

/** Applies its entries to a table, because periods depend on the rules, and the interesting times on the verdicts. */
class HistoryMaker {
  readonly #prng: Prng;
  readonly #rules: RuleDrawer;
  readonly #table = new MemoryTable();
  #shapes: Readonly<Record<"a" | "b", Shape>>;
  readonly #commands: Command[] = [];
  #verdict: Verdict | undefined;
  #time = START_MS;
  /** Whether the history has events and `lateEvents` instead of clock resets. */
  readonly #hasEvents: boolean;
  readonly #hasAddresses: boolean;
  #format: 4 | 5 | 6 = 4;
  /** Whether the history often deletes a policy and restores its overrides, in the newest format. */
  #hasRestores = false;

  constructor(seed: number, hasEvents: boolean, hasAddresses: boolean = false) {
    this.#hasAddresses = hasAddresses;
    this.#prng = new Prng(seed);
    this.#hasEvents = hasEvents;
    this.#rules = new RuleDrawer(this.#prng);
    this.#shapes = { a: this.#prng.pick(hasEvents ? EVENT_SHAPES : SHAPES), b: this.#prng.pick(SHAPES) };
  }

  withRestores(): this {
    this.#hasRestores = true;
    // Only a policy with periods outlasts its deletion.
    this.#shapes = { ...this.#shapes, a: this.#prng.pick(SHAPES.filter(({ unit }) => unit !== undefined)) };
    return this;
  }

  make(entries: number, upgradeAt: number, format: 5 | 6 = 5): (Payload & { items: Item[] })[] {
    const prng = this.#prng;
    if (upgradeAt === 0) this.#format = format;
    const policies = Object.entries(this.#shapes).map(([name, one]) => putPolicy(name, this.#settings(one)));
    const history = [this.#apply([OPEN, ...policies].map((operation) => command(operation)))];
    while (history.length < entries) {
      if (history.length === upgradeAt) this.#format = format;
      this.#time += Math.max(0, this.#pause());
      if (!this.#hasEvents && prng.chance(0.02))
        history.push(this.#apply([], this.#time - prng.pick([20, 200, DAY_MS])));
      else history.push(this.#apply(Array.from({ length: prng.between(1, 3) }, () => this.#command())));
    }
    return history;
  }

  #apply(commands: readonly Command[], resetTo?: number): Payload & { items: Item[] } {
    const items = commands.map((one): Item => ({ kind: "command", command: one }));
    const payload = {
      format: this.#hasRestores ? payloadFormat(NEWEST_VERSION) : this.#format,
      elapsed: 1,
      time: this.#time,
      items,
      ...(resetTo && { resetTo }),
    } as const;
    for (const one of applyPayload(this.#table, payload, WIDE))
      if (one.kind === "command" && one.outcome.kind === "done")
        this.#verdict = one.outcome.verdicts?.[0] ?? this.#verdict;
    this.#time = this.#table.totals().time;
    return payload;
  }

  /** Often ends at, or 1 ms before, a time that the last verdict has named. */
  #pause(): number {
    const prng = this.#prng;
    const { retryAfterMs = 0, resetAt = 0, windowMs = 50 } = this.#verdict ?? {};
    if (prng.chance(0.5)) return prng.between(0, 3);
    if (this.#hasEvents && prng.chance(0.15))
      return Math.min(resetAt + prng.pick(LATE_MS) - this.#time, 400 * DAY_MS) - prng.between(0, 1);
    if (prng.chance(0.7)) return Math.floor((prng.real() * Math.min(windowMs, 31 * DAY_MS)) / 3);
    return Math.min(prng.pick([retryAfterMs, resetAt - this.#time]), 31 * DAY_MS) - prng.between(0, 1);
  }

  #command(): Command {
    const prng = this.#prng;
    if (this.#commands.length > 0 && prng.chance(0.15)) {
      const earlier = prng.pick(this.#commands.slice(-6));
      return prng.chance(0.5) ? earlier : { ...earlier, operation: this.#resolve(earlier.operation) };
    }
    const seq = this.#commands.length;
    const token = prng.pick([
      undefined,
      keyed(`k${seq - prng.pick([0, 0, 0, 1])}`),
      place(1, seq, seq && seq - 1),
    ]);
    const drawn = this.#format === 4 ? this.#operation() : this.#extendedOperation();
    const fresh = command(this.#resolve(this.#format === 6 ? withBlocks(prng, drawn) : drawn), token);
    this.#commands.push(fresh);
    return fresh;
  }

  /** The clock of the front end is sometimes wrong. */
  #resolve(given: Operation): Operation {
    const operation = this.#hasAddresses ? this.#guessNetworks(given) : given;
    const time = this.#time + (this.#prng.chance(0.1) ? this.#prng.between(-12, 12) * HOUR_MS : 0);
    if (operation.kind !== "limit") return operation;
    if (this.#format === 4) return withPeriods(this.#table, operation, time);
    return withProposals(this.#table, operation, time, this.#prng.chance(0.8));
  }

  /** The front end may have cached the other kind of policy, and another kind for a retry. */
  #guessNetworks(operation: Operation): Operation {
    const settings = this.#prng.chance(0.7) ? ({ subjects: "ip" } as const) : {};
    const guess = <Named extends Pick<PutOverride, "subject" | "address">>({ address, ...named }: Named) =>
      withNetwork(settings, { ...named, subject: address ?? named.subject });
    if (operation.kind === "override") return guess(operation);
    if (operation.kind !== "limit") return operation;
    return { ...operation, limits: operation.limits.map((one) => ("policy" in one ? guess(one) : one)) };
  }

  /** Has the options of payload format 5, anchors near the cluster time, and redeliveries after a long time. */
  #extendedOperation(): Operation {
    const prng = this.#prng;
    const [dice, shape] = [prng.real(), this.#shapes.a];
    const earlier = this.#commands.flatMap(({ operation }) =>
      operation.kind === "limit" ? [operation] : [],
    );
    if (dice < 0.2 && this.#hasEvents && earlier.length > 0) {
      const { limits } = prng.pick(dice < 0.08 ? earlier.slice(-3) : earlier);
      const events = limits.map((limit) => ({ event: "q", ...limit, ifClosed: "current" as const }));
      return { ...check(...events), isUsage: true };
    }
    if (dice > 0.94 && takesAnchor(shape.unit)) {
      const anchor = new Date(this.#time - prng.pick([0, 3_000, 3 * DAY_MS])).toISOString();
      return this.#rules.extend(
        putOverride("a", this.#subject(), { ...this.#rules.override(shape), anchor }),
      );
    }
    const answer = runQuery(this.#table, { kind: "rules", subjects: [{ policy: "a" }] });
    const isDeleted = answer.kind === "rules" && answer.rules[0]?.policy === undefined;
    if (this.#hasRestores && shape.unit !== undefined && prng.chance(0.5)) {
      const restored = putOverride("a", this.#subject(), this.#rules.override(shape));
      if (isDeleted || prng.chance(0.05)) return { ...restored, deletedUnit: shape.unit };
      if (prng.chance(0.15)) return putPolicy("a", undefined);
    }
    const operation = isDeleted && dice < 0.6 ? putPolicy("a", this.#settings(shape)) : this.#operation();
    return operation.kind === "policy" || operation.kind === "override"
      ? this.#rules.extend(operation)
      : operation;
  }

  #settings(shape: Shape): PolicySettings {
    const settings = this.#rules.policy(shape);
    if (this.#hasAddresses && this.#prng.chance(0.7)) return { ...settings, subjects: "ip" };
    if (!this.#hasEvents || shape.unit === undefined) return settings;
    const lateMs = this.#prng.pick([undefined, ...LATE_MS]);
    return {
      ...settings,
      lateMs,
      keepMs: (settings.keepMs ?? 0) > (lateMs ?? 0) ? settings.keepMs : undefined,
    };
  }

  /** There are few IDs and amounts, so that events are often repeated. */
  #event(): Operation {
    const prng = this.#prng;
    const id = (): string => prng.pick(["m", "n", "o", "p"]);
    const { counter: key = "a:x:window", event: last } = this.#verdict ?? {};
    const times = [undefined, undefined, undefined, last?.at, this.#time - prng.between(-2, 120) * HOUR_MS];
    const [event, at, dice] = [id(), prng.pick(times), prng.real()];
    const limit = (policy: "a" | "b"): Limit => {
      const drawn = this.#limit(policy);
      return { ...drawn, cost: prng.chance(0.6) ? 1n : drawn.cost, event, at };
    };
    if (dice < 0.25) {
      const limits = Array.from({ length: prng.between(1, 3) }, () => ({
        ...limit(this.#policy()),
        event: id(),
      }));
      return { ...check(...limits), isUsage: true };
    }
    if (dice < 0.33)
      return prng.pick<Operation>([
        { kind: "resolveHold", key, id: event, confirms: prng.chance(0.5) },
        add(key, 1n, { once: event }),
        add(key, 2n, { once: event, expiry: { afterMs: 9 * DAY_MS, holds: true } }),
        set(key, INT64_MIN),
      ]);
    const limits = prng.chance(0.25) ? [limit("a"), limit("b")] : [limit(this.#policy())];
    if (dice < 0.7 || limits.some(({ cost }) => cost < 0n)) return check(...limits);
    const afterMs = prng.pick([0, 20, 5 * HOUR_MS, 40 * DAY_MS, 400 * DAY_MS]);
    return { ...check(...limits), hold: prng.chance(0.8) ? { afterMs } : { at: this.#time + afterMs } };
  }

  #operation(): Operation {
    const prng = this.#prng;
    if (this.#hasEvents && prng.chance(0.65)) return this.#event();
    const dice = prng.real();
    const [name, subject] = [this.#policy(), this.#subject()];
    const shape = prng.chance(0.9) ? this.#shapes[name] : prng.pick(SHAPES);
    if (dice < 0.6) return check(this.#limit(name));
    if (dice < 0.7) return check(this.#limit(name), this.#limit(prng.pick(["a", "b", "b"])));
    if (dice < 0.74) return resetSubject(name, subject);
    if (dice < 0.86) return putPolicy(name, this.#settings(shape), prng.chance(0.9));
    if (dice < 0.87) return putPolicy(name, undefined);
    if (dice < 0.96)
      return putOverride(name, subject, prng.chance(0.7) ? this.#rules.override(shape) : undefined);
    const key = this.#verdict?.counter ?? "a:x:window";
    return prng.pick([add(key, 2n), set(key, -2n), remove(key), expire(key, { afterMs: 10 })]);
  }

  #policy(): "a" | "b" {
    return this.#prng.chance(0.85) ? "a" : "b";
  }

  #subject(): string {
    if (this.#hasAddresses) return this.#prng.pick([IPV4, MAPPED_IPV4, MAPPED_IPV4, WIDE_NETWORK]);
    return this.#prng.pick(["x", "x", "x", "y", ""]);
  }

  #limit(policy: "a" | "b"): Limit {
    const prng = this.#prng;
    const cost = prng.chance(0.03)
      ? prng.pick([INT64_MAX, INT64_MIN])
      : prng.pick([1n, 1n, 1n, 2n, 3n, 0n, -2n]);
    const shape = this.#shapes[policy];
    const isEvent = prng.chance(shape.unit === undefined ? 0.01 : 0.15);
    const at = isEvent ? this.#time - prng.between(-2, 40) * HOUR_MS : undefined;
    if (prng.chance(0.85)) return { policy, subject: this.#subject(), cost, at };
    const { max, algorithm, windowMs, burst, keepMs } = this.#rules.policy(shape);
    const per = shape.unit && perOf(shape.unit, "UTC");
    const rule = {
      max,
      algorithm,
      burst,
      keepMs,
      windowMs: algorithm === "fixed" && cost === 3n ? undefined : windowMs,
    };
    return { key: prng.pick(["inline", `${policy}:x`]), rule, per, cost, at };
  }
}

/** @param upgradeAt - the position of the first entry of `format`. By default, all entries have format 4. */
export function limiterHistory(
  seed: number,
  entries: number = 50,
  upgradeAt: number = Number.POSITIVE_INFINITY,
  format: 5 | 6 = 5,
): readonly (Payload & { items: Item[] })[] {
  return new HistoryMaker(seed, false).make(entries, upgradeAt, format);
}

/** Like {@link limiterHistory}, with events, holds, usage and closed periods. */
export function usageHistory(
  seed: number,
  entries: number = 50,
  upgradeAt: number = Number.POSITIVE_INFINITY,
  format: 5 | 6 = 5,
): readonly (Payload & { items: Item[] })[] {
  return new HistoryMaker(seed, true).make(entries, upgradeAt, format);
}

/** Like {@link limiterHistory} or {@link usageHistory}, with overrides that are restored in a deleted policy. */
export function restoreHistory(seed: number, entries: number): readonly (Payload & { items: Item[] })[] {
  return new HistoryMaker(seed, seed % 2 === 0, seed % 6 === 1).withRestores().make(entries, 0, 6);
}

/** Like {@link limiterHistory}, with policies for IP addresses. */
export function addressHistory(seed: number, entries: number): readonly (Payload & { items: Item[] })[] {
  return new HistoryMaker(seed, false, true).make(entries, 0);
}

/** A failure shrinks to the shortest beginning of its history. */
export const anyLimiterHistory: fc.Arbitrary<readonly (Payload & { items: Item[] })[]> = fc
  .tuple(fc.noShrink(fc.noBias(fc.nat())), fc.noBias(fc.nat(16)))
  .map(([seed, entries]) => (seed % 2 === 0 ? limiterHistory : usageHistory)(seed, entries));
