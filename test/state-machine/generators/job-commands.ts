/** Draws jobs that are reserved, retried, settled and cancelled, and the stock that they sell. */

import { Prng } from "../../../src/base/index.ts";
import {
  applyPayload,
  changesOf,
  FOREVER,
  type Item,
  type Limit,
  type Operation,
  type Outcome,
  type Payload,
  withNetwork,
} from "../../../src/state-machine/index.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { ID_LIKE_ADDRESS, IPV4, MAPPED_IPV4 } from "../model/naive-rules.ts";
import { add, batch, item, WIDE } from "./commands.ts";
import { resolveOperation } from "./erasure-commands.ts";
import { check, putPolicy } from "./limiter-commands.ts";

const HOLD = { afterMs: 3_000 };
/** Expires while the fixed window runs. */
const BRIEF_HOLD = { afterMs: 100 };
const RATES = ["pace", "burst"];
const JOB_LIMITS = [
  ["spend", "calls"],
  ["running"],
  ["frame"],
  ["spend", "running"],
  ["calls", "frame"],
  ["running", "frame"],
];
const VISITS = { max: 20n, algorithm: "sliding", windowMs: 1_000, enforce: true } as const;

export const JOB_POLICIES: readonly Operation[] = [
  putPolicy("spend", { max: 1_000_000n, unit: "day" }),
  putPolicy("calls", { max: 1_000_000n, unit: "day" }),
  putPolicy("running", { max: 30n, algorithm: "concurrent" }),
  putPolicy("users", { max: 3n, algorithm: "concurrent" }),
  putPolicy("frame", { max: 1_000n, windowMs: 2_000 }),
  putPolicy("pace", { max: 60n, algorithm: "sliding", windowMs: 1_000 }),
  putPolicy("burst", { max: 60n, algorithm: "bucket", windowMs: 1_000 }),
];

/** Whether an operation is one of the direct changes of counters that {@link JobDrawer} draws. */
export function isJobChange(operation: Operation): boolean {
  return changesOf(operation).some(({ key }) => /^(?:shelf|calls):/.test(key));
}

export class JobDrawer {
  readonly #prng: Prng;
  #job = 0;
  #policies = ["spend", "pace"];
  /** The counter of the latest period of `calls`. */
  #key = "calls:x";

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  observe(outcome: Outcome): void {
    const verdicts = outcome.kind === "done" ? (outcome.verdicts ?? []) : [];
    this.#key = verdicts.find(({ counter }) => counter?.startsWith("calls:"))?.counter ?? this.#key;
  }

  /** @param isUpgraded - false for an entry before payload format 10. */
  draw(isUpgraded: boolean): Operation {
    const dice = this.#prng.real();
    if (dice < 0.55) return this.#step(isUpgraded);
    if (dice < 0.8) return this.#stock();
    return dice < 0.92 || !isUpgraded ? this.#seat() : this.#visit();
  }

  #step(isUpgraded: boolean): Operation {
    const prng = this.#prng;
    const dice = prng.real();
    if (dice < 0.2) {
      this.#job++;
      this.#policies = [...prng.pick(JOB_LIMITS), prng.pick(RATES)];
    }
    const event = `job${this.#job}`;
    const limits = (cost: bigint) => this.#policies.map((policy) => ({ policy, subject: "x", cost, event }));
    const hold = prng.chance(0.2) ? BRIEF_HOLD : HOLD;
    if (dice < 0.55) return { ...check(...limits(prng.pick([2n, 2n, 2n, 3n]))), hold };
    if (dice < 0.68) return { kind: "resolveHold", key: this.#key, id: event, confirms: false };
    // A settlement may leave out the job's first limit.
    const settled = limits(prng.pick([1n, 7n, 7n])).slice(this.#policies.length > 2 && dice < 0.78 ? 1 : 0);
    const events = settled.flatMap((limit) => {
      if (!RATES.includes(limit.policy) && !(isUpgraded && prng.chance(0.05))) return limit;
      return isUpgraded ? { ...limit, reserved: 2n } : [];
    });
    return { ...check(...(prng.chance(0.1) ? events.reverse() : events)), isUsage: true };
  }

  #stock(): Operation {
    const prng = this.#prng;
    const [key, once, by] = [
      `shelf:${this.#job >> 1}`,
      prng.pick(["a", "b"]),
      prng.pick([-2n, -2n, -3n, 1n]),
    ];
    const expiry = { ...HOLD, holds: true, ...(prng.chance(0.3) && { renews: true as const }) } as const;
    const hold = add(key, by, { once, expiry, ...(prng.chance(0.2) && { saturate: true, min: -4n }) });
    const sale = add(key, by, { once });
    const set = { kind: "set", key, value: 10n } as const;
    return prng.pick([
      ...[hold, hold, hold, sale],
      ...[batch(hold, sale), batch(sale, sale), batch(hold, hold)],
      ...[set, { ...set, refusesHolds: true }, { ...set, refusesHolds: true, ifRevision: "any" }],
    ] as const);
  }

  #seat(): Operation {
    const prng = this.#prng;
    const seat = { policy: "users", subject: "x", cost: 1n, event: prng.pick(["ada", "bob"]) };
    const taken = { ...check(seat), hold: { at: FOREVER } };
    return prng.pick([
      ...[taken, taken, { ...check(seat), hold: HOLD }],
      ...[check(seat, { ...seat, policy: "pace" }), { ...check(seat), isUsage: true }],
      { ...check(seat), change: "release" },
    ] as const);
  }

  #visit(): Operation {
    const prng = this.#prng;
    if (prng.chance(0.2))
      return { ...putPolicy("visits", { ...VISITS, subjects: "auto" }), requested: VISITS };
    return check({ policy: "visits", subject: prng.pick([IPV4, MAPPED_IPV4, ID_LIKE_ADDRESS]), cost: 1n });
  }
}

/** A log of cluster version 10 that continues in version 11, and then in version 12. */
export function jobHistory(seed: number, entries: number): (Payload & { items: Item[] })[] {
  const [prng, table] = [new Prng(seed), new MemoryTable()];
  const [drawer, upgradeAt] = [new JobDrawer(prng), prng.pick([1, 10, 25])];
  const guessNetwork = (limit: Limit): Limit =>
    "policy" in limit
      ? withNetwork({ subjects: prng.pick(["auto", "auto", "ip", undefined]) }, limit)
      : limit;
  let time = Date.parse("2027-03-01T23:59:50Z");
  return Array.from({ length: entries }, (_, at) => {
    const elapsed = prng.pick([10, 100, 1_000]);
    time += elapsed;
    const drawn = at === 0 ? JOB_POLICIES : [1, 2, 3].map(() => drawer.draw(at >= upgradeAt));
    const items = drawn.map((one) => {
      const named = one.kind === "limit" ? { ...one, limits: one.limits.map(guessNetwork) } : one;
      return item(resolveOperation(table, named, time, () => table.subjectKeys()));
    });
    const payload = {
      time,
      elapsed,
      format: at < upgradeAt ? 9 : at < 2 * upgradeAt ? 10 : 11,
      items,
    } as const;
    for (const one of applyPayload(table, payload, WIDE))
      if (one.kind === "command") drawer.observe(one.outcome);
    return payload;
  });
}
