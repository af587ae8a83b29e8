/** Random labels and budgets, for a daily policy of their own, and for the quotas of plan-commands.ts. */

import { Prng } from "../../../src/base/index.ts";
import {
  applyPayload,
  type BudgetSettings,
  type CheckLimits,
  type Item,
  type Labels,
  type Limit,
  type Operation,
  type Payload,
  type PutBudget,
  perOf,
  toLabels,
  type WorkingSet,
} from "../../../src/state-machine/index.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { withWorkLimits } from "../model/expiry-trace.ts";
import { add, batch, item, keyed, WIDE } from "./commands.ts";
import { eraseStep, resolveOperation } from "./erasure-commands.ts";
import { check, DAY_MS, HOUR_MS, putOverride, putPolicy, resetSubject } from "./limiter-commands.ts";
import type { MixedEntry } from "./mixed-commands.ts";
import { planHistory, putGrant, startPeriod } from "./plan-commands.ts";

/** The name `model` is never listed. */
export const LABEL_NAMES = ["key", "model", "project"] as const;
const BUDGETED = "spend";
const WITH_MEASURE = "seats";
const SUBJECT = "x";

const LISTS = [["project", "key"], ["project", "key"], ["key", "project"], ["project"], null];
/** A project and a key have the same value, and one value begins with another. */
const BUDGET_NAMES = ["total", "project=a", "project=a", "project=ab", "key=a", "key=é=", "model=m"];

export function putBudget(
  policy: string,
  subject: string,
  name: string,
  settings?: BudgetSettings,
): PutBudget {
  return { kind: "budget", policy, subject, name, settings };
}

export function withLabels(operation: CheckLimits, labels: Labels | undefined): CheckLimits {
  return { ...operation, limits: operation.limits.map((limit) => ({ ...limit, labels })) };
}

interface SentCall {
  readonly limits: readonly Limit[];
  readonly labels: Labels | undefined;
  /** The counter that the call has in the daily policy. */
  readonly key: string;
}

export class BudgetDrawer {
  readonly #prng: Prng;
  readonly #stepMs: number;
  readonly #calls: SentCall[] = [];
  #serial = 0;

  /** @param stepMs - the unit of the holds' durations. */
  constructor(prng: Prng, stepMs: number) {
    this.#prng = prng;
    this.#stepMs = stepMs;
  }

  /** Cluster version 12 accepts these operations, whose usage and holds a later total budget must count. */
  drawUnlabelled(time: number): Operation[] {
    return [this.#policy(undefined), withLabels(this.#call(time), undefined)];
  }

  setup(): Operation[] {
    const lists = ["tokens", "brief"].map((name) => this.#list(name));
    return [this.#policy(["project", "key"]), ...lists, this.#budget(), this.#budget(), this.#budget()];
  }

  /** Gives labels to the checks of another drawer, and a list to its quotas. */
  adapt(operation: Operation): Operation {
    if (operation.kind === "limit") return withLabels(operation, this.#labels());
    if (operation.kind !== "policy" || operation.settings?.unit === undefined) return operation;
    if (operation.settings.measure !== undefined || operation.name === "prepaid") return operation;
    return { ...operation, settings: { ...operation.settings, labels: this.#prng.pick(LISTS) ?? undefined } };
  }

  draw(time: number): Operation[] {
    const prng = this.#prng;
    const dice = prng.real();
    if (dice < 0.12) return [this.#budget()];
    if (dice < 0.18) return [this.#change(time)];
    const earlier = this.#calls.length > 0 ? prng.pick(this.#calls.slice(-3)) : undefined;
    if (dice < 0.45 && earlier !== undefined) return [this.#continue(earlier)];
    const call = this.#call(time);
    const latest = this.#calls.at(-1);
    if (call.hold === undefined || latest === undefined || prng.chance(0.4)) return [call];
    return [call, ...(prng.chance(0.3) ? [this.#tighten(latest)] : []), this.#continue(latest)];
  }

  /** The operations that need a table for their lists, or that the simulator's other clients do not expect. */
  drawRare(time: number): Operation[] {
    const prng = this.#prng;
    const start = Math.floor(time / 1_000) * 1_000 - prng.pick([2_000, HOUR_MS]);
    const measured = { policy: WITH_MEASURE, subject: SUBJECT, cost: 1n, event: this.#nextId() };
    return prng.pick<Operation[]>([
      [eraseStep(SUBJECT, prng.pick([BUDGETED, BUDGETED, "tokens"])), this.#budget(), this.#budget()],
      [putPolicy(BUDGETED, undefined), this.#policy(["project", "key"])],
      [{ ...startPeriod(SUBJECT, prng.pick(["free", "pro"]), start), asOf: start, anchors: [] }],
      [
        { ...putPolicy(BUDGETED, undefined), patch: { expires: prng.pick([null, 2 * DAY_MS, 9 * DAY_MS]) } },
        { kind: "applyExpiry", policy: BUDGETED, periods: [], dropsEvents: true },
      ],
      [
        putPolicy(WITH_MEASURE, { max: 9n, unit: "day", measure: "distinct" }),
        withLabels({ ...check(measured), ...(prng.chance(0.5) && { isUsage: true }) }, this.#labels()),
        prng.pick([putBudget(WITH_MEASURE, SUBJECT, "total", { max: 1n }), this.#list(WITH_MEASURE)]),
      ],
    ]);
  }

  #nextId(): string {
    return `b${this.#serial++}`;
  }

  #policy(labels: readonly string[] | undefined): Operation {
    const kept = labels && { labels, keepEventsMs: 3.25 * DAY_MS };
    const max = this.#prng.pick([30n, 1_000n, 1_000n, 1_000n]);
    const settings = { max, unit: "day", lateMs: 6 * HOUR_MS, notifyAt: [100], ...kept } as const;
    return { ...putPolicy(BUDGETED, settings), ...(this.#prng.chance(0.8) && { adopts: true }) };
  }

  #list(policy: string): Operation {
    return { ...putPolicy(policy, undefined), patch: { labels: this.#prng.pick(LISTS) } };
  }

  #quota(): string {
    return this.#prng.pick([BUDGETED, BUDGETED, BUDGETED, BUDGETED, "tokens", "tokens", "brief"]);
  }

  #subject(): string {
    return this.#prng.chance(0.92) ? SUBJECT : "y";
  }

  #budget(): Operation {
    const prng = this.#prng;
    const name = prng.pick(BUDGET_NAMES);
    // The simulator stays in one day, so its budgets must grow.
    const base = prng.pick([0n, 0n, BigInt(this.#serial >> 2), BigInt(this.#serial)]);
    const max = base + prng.pick(name === "total" ? [10n, 20n, 40n, 80n] : [0n, 6n, 10n, 20n]);
    const settings = { max, notifyAt: prng.pick([undefined, [50], [50, 100, 150]]) };
    const policy = prng.chance(0.03) ? prng.pick(["window", "unknown"]) : this.#quota();
    return putBudget(policy, this.#subject(), name, prng.chance(0.85) ? settings : undefined);
  }

  #change(time: number): Operation {
    const prng = this.#prng;
    const policy = this.#quota();
    return prng.pick<Operation>([
      this.#list(prng.chance(0.9) ? policy : "window"),
      resetSubject(policy, SUBJECT),
      { ...putGrant(policy, SUBJECT, this.#nextId(), 5n), expiry: { at: time + this.#stepMs } },
      putOverride(policy, SUBJECT, prng.pick([{ max: 900n }, { max: 3n, enforce: false }])),
    ]);
  }

  #labels(): Labels | undefined {
    const prng = this.#prng;
    const values = Object.entries({
      project: prng.pick(["a", "a", "a", "ab", null]),
      key: prng.pick(["a", "é=", "k", null]),
      model: prng.pick(["m", "n"]),
    });
    return toLabels(
      Object.fromEntries(values.filter(([name]) => prng.chance(name === "model" ? 0.3 : 0.94))),
    );
  }

  #call(time: number): CheckLimits {
    const prng = this.#prng;
    const dice = prng.real();
    const isUsage = dice < 0.15;
    const hasHold = dice > 0.5;
    const at = prng.chance(0.15) ? time - prng.pick([1, this.#stepMs, DAY_MS]) : undefined;
    const call = {
      subject: this.#subject(),
      cost: prng.pick(hasHold ? [0n, 1n, 2n, 2n, 3n, 5n] : [1n, 1n, 2n, 3n, 5n, 12n, 0n, -2n]),
      event: isUsage || hasHold || prng.chance(0.4) ? this.#nextId() : undefined,
      at,
    };
    const others = prng.chance(0.2) && at === undefined ? [prng.pick(["window", "rate", "brief"])] : [];
    const policies = new Set([this.#quota(), ...(isUsage ? [] : others)]);
    const limits = [...policies].map((policy) => ({ ...call, policy }));
    const labels = this.#labels();
    const day = new Date(at ?? time).toISOString().slice(0, 10);
    if (call.event !== undefined)
      this.#calls.push({ limits, labels, key: `${BUDGETED}:${call.subject}:${day}` });
    const hold = { afterMs: this.#stepMs * prng.pick([1, 3, 6]) };
    return withLabels({ ...check(...limits), ...(isUsage && { isUsage }), ...(hasHold && { hold }) }, labels);
  }

  /** Gives a call's project a budget that its hold may exceed. */
  #tighten({ limits: [limit], labels }: SentCall): Operation {
    const name = labels?.find((label) => /^project=./.test(label)) ?? "total";
    const policy = limit !== undefined && "policy" in limit ? limit.policy : BUDGETED;
    return putBudget(policy, SUBJECT, name, { max: BigInt(this.#prng.between(1, 16)), notifyAt: [50, 100] });
  }

  #continue(call: SentCall): Operation {
    return this.#prng.chance(0.5) ? this.#followUp(call) : this.#writeDirectly(call);
  }

  /** Repeats, renews, settles or refunds a call. */
  #followUp({ limits, labels: first }: SentCall): CheckLimits {
    const prng = this.#prng;
    const dice = prng.real();
    const changed = toLabels({ project: prng.pick(["ab", "a", null]) });
    const labels = prng.pick([first, first, undefined, undefined, changed, this.#labels()]);
    const hold = { afterMs: 2 * this.#stepMs };
    if (dice < 0.1 && limits.every(({ cost }) => cost >= 0n))
      return withLabels({ ...check(...limits), hold }, labels);
    if (dice < 0.2) return { ...check(...limits), change: "renew", hold };
    const mode = prng.chance(0.45) && ({ isUsage: true } as const);
    const cost = prng.pick([undefined, undefined, 0n, 1n, 4n, 7n]);
    const fields = dice < 0.3 ? { cost: -2n, event: this.#nextId() } : cost !== undefined && { cost };
    const counted = (mode ? limits.slice(0, 1) : limits).map((limit) => ({ ...limit, ...fields }));
    return withLabels({ ...check(...counted), ...mode }, labels);
  }

  /** Changes the counter of a call by its key. */
  #writeDirectly({ limits, key }: SentCall): Operation {
    const prng = this.#prng;
    const id = limits[0]?.event ?? "";
    const by = prng.pick([1n, 3n, 4n, 6n, 9n]);
    const resize = { kind: "resizeHold", key, id, by } as const;
    const confirm = { kind: "resolveHold", key, id, confirms: true } as const;
    const rule = { algorithm: "fixed", max: 500n } as const;
    const inline = { key: key.slice(0, key.lastIndexOf(":")), rule, per: perOf("day", "UTC"), cost: by };
    return prng.pick<Operation>([
      resize,
      resize,
      resize,
      confirm,
      { ...confirm, by: 1n },
      { ...confirm, confirms: false },
      add(key, by),
      add(key, by, { once: id, ...(prng.chance(0.7) && { event: {} }) }),
      batch(add(key, 1n), resize, confirm),
      batch(resize, confirm, { ...confirm, id: "unknown" }),
      withLabels(
        check({ ...inline, event: prng.pick([undefined, id]) }),
        prng.pick([undefined, this.#labels()]),
      ),
    ]);
  }
}

/** For these seeds, `mixedHistory` has the quotas of plan-commands.ts. */
export const BUDGETED_SEEDS: readonly number[] = [1, 6, 10, 15, 19, 24];

function drawStep(drawer: BudgetDrawer, prng: Prng, time: number): Operation[] {
  const usual = Array.from({ length: prng.between(1, 5) }, () => drawer.draw(time)).flat();
  return prng.chance(0.12) ? [...usual, ...drawer.drawRare(time)] : usual;
}

function adaptItem(drawer: BudgetDrawer, one: Item): Item {
  if (one.kind === "run") return one;
  return { ...one, command: { ...one.command, operation: drawer.adapt(one.command.operation) } };
}

/** Adds labels and budgets to a history of mixed-commands.ts. The operations need {@link resolveOperation}. */
export function* withBudgets(
  history: Iterable<MixedEntry>,
  seed: number,
  table: WorkingSet,
): Generator<MixedEntry> {
  const prng = new Prng(seed + 14_000_000);
  const drawer = new BudgetDrawer(prng, HOUR_MS);
  let isFirst = true;
  for (const entry of history) {
    if ((entry.format ?? 1) < 12) {
      yield entry;
      continue;
    }
    yield { ...entry, items: entry.items.map((one) => adaptItem(drawer, one)) };
    const { time } = table.totals();
    const head = { ...entry, time, elapsed: 0, script: undefined, resetTo: undefined };
    for (const operation of isFirst ? drawer.setup() : drawStep(drawer, prng, time))
      yield { ...head, items: [item(operation)] };
    isFirst = false;
  }
}

/** A log of cluster version 12 that continues in version 13. */
export function budgetHistory(seed: number, entries: number): (Payload & { items: Item[] })[] {
  const prng = new Prng(seed + 14_000_000);
  const table = new MemoryTable();
  const drawer = new BudgetDrawer(prng, prng.pick([60_000, 3 * HOUR_MS]));
  const upgradeAt = prng.pick([1, 1, 8]);
  const resolve = (one: Item, time: number): Item => {
    if (one.kind === "run") return one;
    const operation = resolveOperation(table, one.command.operation, time, () => table.subjectKeys());
    return { ...one, command: { ...one.command, operation } };
  };
  const drawOperations = (at: number, time: number): Operation[] => {
    if (at < upgradeAt) return drawer.drawUnlabelled(time);
    return at === upgradeAt ? drawer.setup() : drawStep(drawer, prng, time);
  };
  return withWorkLimits(planHistory(seed, entries, 0, 11), seed).flatMap((entry, at) => {
    const time = entry.time ?? 0;
    const planned = at < upgradeAt ? entry.items : entry.items.map((one) => adaptItem(drawer, one));
    const drawn = drawOperations(at, time).flatMap((operation, position) => {
      if (prng.chance(0.85)) return item(operation);
      const retried = item(operation, keyed(`b${at} ${position}`));
      return [retried, retried];
    });
    // An erasure lists its rows before its entry.
    const split = drawn.findIndex((one) => one.kind === "command" && one.command.operation.kind === "erase");
    const groups =
      split < 0 ? [[...planned, ...drawn]] : [[...planned, ...drawn.slice(0, split)], drawn.slice(split)];
    return groups.map((group) => {
      const items = group.map((one) => resolve(one, time));
      const payload = { ...entry, format: at < upgradeAt ? 11 : 12, items } as const;
      applyPayload(table, payload, WIDE);
      return payload;
    });
  });
}

/** Like {@link budgetHistory}, but continues in cluster version 14, where a budget keeps an omitted `notifyAt`. */
export function keptNotifyAtHistory(seed: number, entries: number): (Payload & { items: Item[] })[] {
  const keep = (one: Item): Item => {
    if (one.kind === "run") return one;
    const { operation } = one.command;
    if (operation.kind !== "budget" || !operation.settings || operation.settings.notifyAt) return one;
    return { ...one, command: { ...one.command, operation: { ...operation, keepsNotifyAt: true } } };
  };
  return budgetHistory(seed, entries).map((entry) =>
    entry.format === 12 ? { ...entry, format: 13, items: entry.items.map(keep) } : entry,
  );
}
