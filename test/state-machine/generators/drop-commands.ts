/** Seeded histories of a daily policy whose `keepEvents` is set, raised, lowered and removed while events are redelivered. */

import { Prng } from "../../../src/base/index.ts";
import {
  applyPayload,
  type Item,
  type Limit,
  type Operation,
  type Payload,
} from "../../../src/state-machine/index.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { add, item, WIDE } from "./commands.ts";
import { eraseStep, resolveOperation } from "./erasure-commands.ts";
import { check, DAY_MS, HOUR_MS, putOverride, putPolicy, START_MS } from "./limiter-commands.ts";

type Entry = Payload & { items: Item[] };

const POLICY = "kept";
const SETTINGS = { max: 20n, unit: "day", lateMs: 6 * HOUR_MS } as const;
/** The first value is too short. */
const KEPT_MS = [3, 3.25, 3.25, 3.25, 4, 6].map((days) => days * DAY_MS);
/** The entries before this one have cluster version 12. */
const UPGRADE_AT = 8;

class DropDrawer {
  time: number = START_MS;
  readonly #prng: Prng;
  readonly #sent: (Limit & { readonly subject: string })[] = [];
  #isDeleted = false;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  usage(mayReserve: boolean): Operation {
    const prng = this.#prng;
    const event = this.#event();
    const dice = prng.real();
    if (dice < 0.1 && mayReserve) return { ...check(event), hold: { afterMs: DAY_MS } };
    if (dice < 0.2) return check(event);
    if (dice > 0.3)
      return { ...check({ ...event, ifClosed: prng.pick([undefined, "current"]) }), isUsage: true };
    const day = new Date(event.at ?? this.time).toISOString().slice(0, 10);
    return add(`${POLICY}:${event.subject}:${day}`, event.cost, { once: event.event ?? "", event: {} });
  }

  redeliverLatest(): Operation {
    return { ...check(...this.#sent.slice(-3)), isUsage: true };
  }

  change(): Operation[] {
    const prng = this.#prng;
    const keepEvents = prng.pick(KEPT_MS);
    const dice = prng.real();
    if (this.#isDeleted) {
      this.#isDeleted = false;
      return [{ ...putPolicy(POLICY, { ...SETTINGS, keepEventsMs: 4 * DAY_MS }), adopts: true }];
    }
    const applyExpiry = { kind: "applyExpiry", policy: POLICY, periods: [], dropsEvents: true } as const;
    const patch = { ...putPolicy(POLICY, undefined), patch: { keepEvents } };
    if (dice < 0.35) return [patch];
    if (dice < 0.65) return [patch, applyExpiry];
    if (dice < 0.75) return [{ ...patch, patch: { keepEvents: null } }];
    if (dice < 0.8) return [{ ...patch, patch: { expires: prng.pick([null, 9 * DAY_MS]) } }, applyExpiry];
    if (dice < 0.87) return [putOverride(POLICY, "y", { zone: prng.pick(["Asia/Tokyo", "UTC"]) })];
    if (dice < 0.93) return [eraseStep("x", POLICY)];
    this.#isDeleted = true;
    return [putPolicy(POLICY, undefined)];
  }

  /** A new event, or a redelivery, which may have a corrected timestamp. */
  #event(): Limit & { readonly subject: string } {
    const prng = this.#prng;
    if (this.#sent.length > 0 && prng.chance(0.5)) {
      const earlier = prng.pick(this.#sent);
      return { ...earlier, at: (earlier.at ?? 0) + prng.pick([0, 0, 0, DAY_MS, -DAY_MS]) };
    }
    const event = {
      policy: POLICY,
      subject: prng.pick(["x", "y"]),
      cost: BigInt(prng.between(1, 4)),
      event: `e${this.#sent.length}`,
      at: this.time - prng.pick([0, 0, 0, 5 * HOUR_MS, 2 * DAY_MS, 5 * DAY_MS]),
    };
    this.#sent.push(event);
    return event;
  }
}

/** The operations need {@link resolveOperation}. Entries fall on multiples of six hours, like the timers. */
export function* drawDrops(seed: number, steps: number): Generator<Entry> {
  const prng = new Prng(seed);
  const drawer = new DropDrawer(prng);
  drawer.time -= START_MS % (6 * HOUR_MS);
  const workLimits = prng.pick([[0, 0, 0, 1], [1, 1, 100], [10_000]]);
  // The model expects each entry to release an expired hold.
  const mayReserve = !workLimits.includes(0);
  for (let step = 0; step < steps; step++) {
    drawer.time += prng.pick([0, 1, 1, 2, 4]) * 6 * HOUR_MS;
    const head = { format: step < UPGRADE_AT ? 11 : 12, elapsed: 1, time: drawer.time } as const;
    const changes = step === UPGRADE_AT || (step > UPGRADE_AT && prng.chance(0.25)) ? drawer.change() : [];
    const first = step === 0 ? [putPolicy(POLICY, SETTINGS)] : changes;
    for (const operation of [...first, drawer.usage(mayReserve), drawer.usage(mayReserve)])
      yield { ...head, workLimit: prng.pick(workLimits), items: [item(operation)] };
    if (step < 2 * UPGRADE_AT || !prng.chance(0.04)) continue;
    // The clock jumps ahead by a week, and is reset. The model does not know that a reset waits for the backlog.
    const ahead = { ...head, time: drawer.time + 7 * DAY_MS, workLimit: 1_000_000 };
    yield { ...ahead, resetTo: drawer.time, items: [] };
    yield { ...head, workLimit: 1, items: [item(drawer.redeliverLatest())] };
  }
}

export function dropHistory(seed: number, steps: number): Entry[] {
  const table = new MemoryTable();
  return Array.from(drawDrops(seed, steps), (drawn) => {
    const items = drawn.items.map((one) =>
      one.kind === "run"
        ? one
        : item(resolveOperation(table, one.command.operation, drawn.time ?? 0, () => table.subjectKeys())),
    );
    applyPayload(table, { ...drawn, items }, WIDE);
    return { ...drawn, items };
  });
}
