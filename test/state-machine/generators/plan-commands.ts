/** Shorthand for plans and grants, and random operations that use them together with slots, labels and notices. */

import { Prng } from "../../../src/base/index.ts";
import { formatAnchor, periodAt } from "../../../src/node/service/calendar.ts";
import { resolveAnchor } from "../../../src/node/service/index.ts";
import { findBehavior } from "../../../src/state-machine/behavior.ts";
import {
  type Assign,
  type AssignmentPatch,
  applyPayload,
  type Item,
  type Limit,
  type Operation,
  type Payload,
  type PlanLimit,
  type PutGrant,
  type PutPlan,
  perOf,
  type WorkingSet,
} from "../../../src/state-machine/index.ts";
import { findOverrideAt } from "../../../src/state-machine/storage/rules/plan-calendars.ts";
import { PLANS } from "../../../src/state-machine/storage/rules/plan-rows.ts";
import { RULES } from "../../../src/state-machine/storage/rules/rule-rows.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { drawSeat, withBlocks } from "./block-commands.ts";
import { item, keyed, WIDE } from "./commands.ts";
import { CreditDrawer } from "./credit-commands.ts";
import {
  check,
  DAY_MS,
  putOverride,
  putPolicy,
  resetSubject,
  type Settings,
  START_MS,
  withProposals,
} from "./limiter-commands.ts";

/** The counters of `brief` expire. `prepaid` always has a limit of 0, and gets only plain checks. */
export const QUOTAS = ["brief", "prepaid", "tokens"] as const;
export const SUBJECTS = ["x", ""] as const;
/** Most usage of this subject comes from increments. */
export const DIRECT_SUBJECT = "y";
/** No limit of the policy `jobs` is higher, and all are enforced. */
export const SLOTS_MAX = 3n;

const PLANNED = ["brief", "jobs", "rate", "tokens", "window"] as const;
type PolicyName = (typeof PLANNED | typeof QUOTAS)[number];

/** `p` is the policy of `nodeWith`. */
const policies = [...PLANNED, "p"];

export function putPlan(name: string, limits?: Readonly<Record<string, PlanLimit>>): PutPlan {
  return { kind: "plan", policies, name, limits: limits && new Map(Object.entries(limits)) };
}

export function assign(subject: string, patch: AssignmentPatch): Assign {
  return { kind: "assignment", policies, subject, patch };
}

export function startPeriod(subject: string, plan: string, time: number): Assign {
  return { ...assign(subject, { plan, anchor: new Date(time).toISOString() }), newPeriod: time };
}

export function putGrant(policy: string, subject: string, id: string, amount?: bigint): PutGrant {
  return { kind: "grant", policy, subject, id, amount };
}

export class PlanDrawer {
  readonly credits: CreditDrawer;
  readonly #prng: Prng;
  readonly #stepMs: number;
  readonly #anchor: string;
  readonly #grants: PutGrant[] = [];
  readonly #calls: (readonly Limit[])[] = [];
  readonly #anchors: number[] = [];

  /** @param stepMs - the unit of all durations. The first month ends a few steps after `start`. */
  constructor(prng: Prng, start: number, stepMs: number) {
    this.credits = new CreditDrawer(prng);
    this.#prng = prng;
    this.#stepMs = stepMs;
    this.#anchor = new Date(start + 6 * stepMs).toISOString();
  }

  setup(): Operation[] {
    const created = [...PLANNED, "prepaid" as const].map((name) => this.#policy(name));
    return [...created, this.#plan("free"), this.#plan("pro")];
  }

  draw(time: number): Operation {
    const prng = this.#prng;
    const [dice, subject] = [prng.real(), prng.chance(0.8) ? "x" : ""];
    const name = prng.chance(0.5) ? "tokens" : prng.pick(PLANNED);
    if (dice < 0.03) return this.#policy(name);
    if (dice < 0.04) return putPolicy(prng.pick(QUOTAS), undefined);
    if (dice < 0.05) return this.#policy(prng.pick(QUOTAS));
    if (dice < 0.08) return prng.chance(0.7) ? this.#plan(this.#planName()) : putPlan(this.#planName());
    if (dice < 0.15)
      return { ...this.#assignment(subject, time), ...(prng.chance(0.05) && { policies: ["tokens"] }) };
    if (dice < 0.18) {
      const own = { ...this.#limit(name), anchor: prng.pick([undefined, undefined, this.#anchor]) };
      return putOverride(name, subject, prng.chance(0.4) ? own : undefined);
    }
    if (dice < 0.2) return resetSubject(name, subject);
    if (dice < 0.32) return this.#grant(subject, time);
    if (dice < 0.5) {
      const policy = prng.pick([name, name, "prepaid"]);
      const limit = (): Limit => ({ policy, subject, cost: this.#cost(), at: this.#timestamp(time) });
      const hold = prng.chance(policy === "jobs" ? 0.9 : 0.02) && { hold: { afterMs: this.#stepMs } };
      if (hold) return { ...check({ policy, subject, cost: 1n }), ...hold };
      return prng.chance(0.15) ? check(limit(), limit()) : check(limit());
    }
    return dice < 0.77 || this.#calls.length === 0 ? this.#call(subject, time) : this.#followUp();
  }

  /** Like {@link draw}, with blocks, seats, and the operations of credit-commands.ts. */
  drawInFormat6(time: number, earliestAsOf = 0): Operation {
    const prng = this.#prng;
    if (prng.chance(0.08)) return this.#subscription(prng.chance(0.9) ? "x" : "", time, earliestAsOf);
    if (prng.chance(0.12)) return this.credits.draw();
    return prng.chance(0.08) ? drawSeat(prng, this.#steps(1, 6)) : withBlocks(prng, this.draw(time));
  }

  #steps(...choices: readonly number[]): number {
    return this.#stepMs * this.#prng.pick(choices);
  }

  #timestamp(time: number): number | undefined {
    return this.#prng.chance(0.25) ? time - this.#steps(-1, 1, 2, 4, 8) : undefined;
  }

  #cost(): bigint {
    return this.#prng.pick([1n, 1n, 2n, 3n, 5n, 0n, -2n, -5n]);
  }

  #planName(): string {
    return this.#prng.pick(["free", "pro"]);
  }

  #limit(policy: PolicyName): PlanLimit {
    const prng = this.#prng;
    if (policy === "jobs") return { max: prng.pick([1n, SLOTS_MAX]) };
    const burst = prng.chance(policy === "rate" ? 0.5 : 0) ? 4n : undefined;
    return {
      max: prng.pick([undefined, 0n, 2n, 5n, 10n]),
      burst,
      enforce: prng.pick([undefined, true, true, false]),
    };
  }

  #policy(name: PolicyName): Operation {
    const [max, anchor, windowMs] = [this.#prng.pick([2n, 4n, 8n]), this.#anchor, 2 * this.#stepMs];
    const settings: Record<PolicyName, Settings> = {
      brief: { max, unit: "day", keepMs: 3 * DAY_MS, notifyAt: [100] },
      prepaid: { max: 0n, unit: "month", anchor },
      tokens: { max, unit: "month", anchor, lateMs: this.#steps(2, 6), notifyAt: [50, 100, 150] },
      jobs: { max: 2n, algorithm: "concurrent" },
      rate: { max, algorithm: "bucket", windowMs },
      window: { max, windowMs },
    };
    return { ...putPolicy(name, settings[name]), adopts: true };
  }

  #plan(name: string): PutPlan {
    const named = PLANNED.filter((one) => one === "rate" || this.#prng.chance(one === "tokens" ? 0.85 : 0.4));
    return putPlan(name, Object.fromEntries(named.map((one) => [one, this.#limit(one)])));
  }

  #assignment(subject: string, time: number): Assign {
    const prng = this.#prng;
    if (prng.chance(0.2)) return startPeriod(subject, this.#planName(), time - this.#steps(0, 0, 5));
    const maybe = <Value>(chance: number, value: Value): Value | null | undefined =>
      prng.chance(chance) ? prng.pick([value, value, value, null]) : undefined;
    return assign(subject, {
      plan: maybe(0.7, this.#planName()),
      next: maybe(0.6, { plan: prng.pick(["free", "pro", undefined]), from: time + this.#steps(0, 1, 1, 3) }),
      anchor: maybe(0.2, new Date(time + this.#steps(1, 3)).toISOString()),
      zone: maybe(0.1, "Asia/Tokyo"),
    });
  }

  /** What a webhook sends, often with an anchor that an earlier one had. */
  #subscription(subject: string, time: number, earliest: number): Assign {
    const prng = this.#prng;
    const asOf = Math.max(earliest, time - this.#steps(-1, 0, 1, 1, 2, 4, 8));
    const latest = Math.floor(Math.min(asOf, time) / 1_000) * 1_000;
    if (this.#anchors.length === 0 || prng.chance(0.3)) this.#anchors.push(latest);
    const start = Math.min(latest, prng.pick(this.#anchors.slice(-2)));
    const [anchor, from] = [new Date(start).toISOString(), latest + this.#steps(1, 2, 5)];
    const paid = {
      plan: this.#planName(),
      from,
      anchor: new Date(from).toISOString(),
      newPeriod: true,
    } as const;
    const next = prng.pick([null, null, paid, { ...paid, newPeriod: undefined }, { plan: undefined, from }]);
    const running = periodAt(perOf("month", "UTC", formatAnchor(start, "month")), time);
    return {
      ...assign(subject, {
        plan: prng.chance(0.3) ? prng.pick([null, null, undefined]) : this.#planName(),
        anchor,
        next,
      }),
      anchors: [
        { policy: "tokens", start, from: running.from, until: running.until, alignedWith: undefined },
      ],
      ...(prng.chance(0.85) && { asOf }),
      ...(prng.chance(0.8) && { newPeriod: start }),
    };
  }

  #grant(subject: string, time: number): PutGrant {
    const prng = this.#prng;
    const expiry = prng.pick([
      undefined,
      { afterMs: this.#steps(1, 2, 5) },
      { at: time + this.#steps(0, 1, 3) },
    ]);
    if (this.#grants.length > 0 && prng.chance(0.25)) {
      const earlier = prng.pick(this.#grants.slice(-4));
      return { ...earlier, expiry, amount: prng.pick([earlier.amount, undefined, 3n]) };
    }
    const policy = prng.chance(0.6) ? "tokens" : prng.pick([...QUOTAS, "prepaid", "rate"]);
    const grant = {
      ...putGrant(policy, subject, `g${this.#grants.length}`, prng.pick([1n, 3n, 6n])),
      expiry,
    };
    this.#grants.push(grant);
    return grant;
  }

  #call(subject: string, time: number): Operation {
    const prng = this.#prng;
    const event = {
      subject,
      event: `e${this.#calls.length}`,
      at: this.#timestamp(time),
      label: prng.pick([undefined, "a", "b"]),
    };
    const quota = prng.pick(["tokens", "tokens", "tokens", "brief"]);
    if (prng.chance(0.45)) {
      const limit = { ...event, policy: quota, cost: this.#cost() };
      this.#calls.push([limit]);
      return { ...check({ ...limit, ifClosed: prng.pick([undefined, "current" as const]) }), isUsage: true };
    }
    const names = prng.pick([
      [quota],
      [quota, "jobs"],
      ["jobs"],
      ["window", "jobs"],
      ["jobs", "rate", quota],
    ]);
    const limits = names.map((policy) => ({ ...event, policy, cost: prng.pick([1n, 1n, 2n]) }));
    this.#calls.push(limits);
    return { ...check(...limits), hold: { afterMs: this.#steps(0, 1, 1, 3, 3, 6) } };
  }

  /** Repeats, renews, releases or settles a recent call. */
  #followUp(): Operation {
    const prng = this.#prng;
    const [limits, dice] = [prng.pick(this.#calls.slice(-4)), prng.real()];
    const hold = { afterMs: this.#steps(0, 1, 2, 4) };
    if (dice < 0.1 && limits.every(({ cost }) => cost > 0n)) return { ...check(...limits), hold };
    if (dice < 0.3) return { ...check(...limits), change: "renew", hold };
    if (dice < 0.45) return { ...check(...limits), change: "release" };
    const settled = limits.map((limit) => ({
      ...limit,
      cost: prng.chance(0.6) ? limit.cost : this.#cost(),
      label: prng.pick([undefined, undefined, "c"]),
    }));
    return dice < 0.6 ? check(...settled) : { ...check(...settled), isUsage: true };
  }
}

/** Resolves the anchor of a subscription as a front end does, which also finds out whether it is on a boundary. */
export function withAnchors(table: WorkingSet, operation: Operation, time: number): Operation {
  if (operation.kind !== "assignment" || operation.anchors === undefined) return operation;
  const [rules, plans, { subject, patch }] = [table.rows(RULES), table.rows(PLANS), operation];
  const anchors = operation.policies.flatMap((name) => {
    const policy = rules.policy(name);
    const calendar = { anchor: patch.anchor ?? undefined, zone: plans.assignment(subject).zone };
    return (
      (policy &&
        resolveAnchor(
          policy,
          findOverrideAt(
            rules,
            plans,
            { policy, subject },
            { time: table.totals().time, behavior: findBehavior() },
          ),
          calendar,
          time,
        )) ??
      []
    );
  });
  return { ...operation, anchors };
}

/**
 * Most entries are a whole number of steps apart, so that they meet expiries and the ends of periods exactly.
 * @param upgradeAt - the position of the first entry of `format`. By default, all entries have format 5.
 */
export function planHistory(
  seed: number,
  entries: number,
  upgradeAt: number = Number.POSITIVE_INFINITY,
  format: Payload["format"] = 6,
): readonly (Payload & { items: Item[] })[] {
  const [prng, table] = [new Prng(seed), new MemoryTable()];
  const stepMs = prng.pick([60_000, DAY_MS / 4, 3 * DAY_MS]);
  const drawer = new PlanDrawer(prng, START_MS, stepMs);
  const operations: Operation[] = [];
  let [time, upgradedAt] = [START_MS, 0];
  const drawItem = (isUpgraded: boolean): Item => {
    if (operations.length === 0 || prng.chance(0.95))
      operations.push(isUpgraded ? drawer.drawInFormat6(time, upgradedAt) : drawer.draw(time));
    const operation = operations.at(-1) as Operation;
    const token = prng.chance(0.5) ? keyed(`k${operations.length}`) : undefined;
    return item(
      operation.kind === "limit"
        ? withProposals(table, operation, time, true)
        : withAnchors(table, operation, time),
      token,
    );
  };
  return Array.from({ length: entries }, (_, at) => {
    const toNextStep = stepMs - ((time - START_MS) % stepMs);
    time += prng.pick([0, 0, 1, 1, toNextStep - 1, toNextStep, toNextStep]);
    if (at === upgradeAt && at > 0) upgradedAt = time;
    const items =
      at === 0
        ? drawer.setup().map((one) => item(one))
        : Array.from({ length: prng.between(1, 6) }, () => drawItem(at >= upgradeAt));
    const payload = { format: at < upgradeAt ? 5 : format, elapsed: 1, time, items } as const;
    for (const [position, one] of applyPayload(table, payload, WIDE).entries()) {
      const drawn = items[position];
      if (one.kind === "command" && drawn?.kind === "command")
        drawer.credits.observe(drawn.command.operation, one.outcome);
    }
    return payload;
  });
}
