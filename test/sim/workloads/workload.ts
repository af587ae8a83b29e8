/** The commands of the clients: all kinds, on few keys, so that they conflict. */

import type { Prng } from "../../../src/base/index.ts";
import { INT64_MAX } from "../../../src/base/index.ts";
import {
  type Add,
  type Change,
  type IdempotencyToken,
  type Operation,
  perOf,
} from "../../../src/state-machine/index.ts";
import type { Query } from "../../../src/store/index.ts";
import { saidOnce } from "../../state-machine/generators/commands.ts";
import { SMALL_KEYS, smallOperation } from "../../state-machine/generators/small-commands.ts";
import type { Profile } from "../engine/profile.ts";
import { START_MS } from "../engine/wall-clock.ts";
import type { Billing } from "./billing.ts";

/** Counters that only get the commands that the history checkers support. The first one only counts up. */
const PLAIN = ["plain-count", "plain-mixed"] as const;
const CHANCE_OF_PLAIN = 0.15;
const CHANCE_OF_EXPIRY = 0.08;
/** Right clocks show a full hour at the start (`START_MS`), and wrong ones other hours. */
const PER = perOf("hour", "UTC");

/** Whether this counter only gets adds, sets and reads, and none in a batch. */
export function isPlain(key: string): boolean {
  return key.startsWith("plain-");
}

function plain(prng: Prng): Operation {
  const [counted, mixed] = PLAIN;
  if (prng.chance(0.5)) return { kind: "add", key: counted, by: 1n };
  const dice = prng.real();
  if (dice < 0.1) return { kind: "set", key: mixed, value: BigInt(prng.between(-5, 20)) };
  const by = BigInt(prng.between(-3, 5));
  return {
    kind: "add",
    key: mixed,
    by,
    ...(dice < 0.5 ? {} : { min: 0n, max: BigInt(prng.between(5, 60)) }),
  };
}

/** One of so many writes changes a setting of the cluster. */
const SETTING_EVERY = 25;

/** The `count`th. */
function setting(count: number): Operation {
  const operation = { kind: "setting", name: `s${count % 3}`, value: `${count}` } as const;
  if (count % 4 === 0) return { ...operation, value: undefined };
  return count % 4 === 1 ? { ...operation, ifAbsent: true } : operation;
}

/** Some carts have one product on two lines, with the same amount or another. Not drawn, so that seeds keep their runs. */
function withSecondLine(change: Change, position: number): Change[] {
  if (change.kind !== "add" || change.once === undefined || position > 1) return [change];
  return [change, { ...change, by: change.by + BigInt(position) }];
}

export class Workload {
  readonly #prng: Prng;
  readonly #profile: Profile;
  readonly #billing: Billing;
  /** The number of idempotency keys that each tenant has used. */
  readonly #keys = new Map<string | undefined, number>();
  #gets = 0;
  #lists = 0;
  #writes = 0;

  constructor(prng: Prng, profile: Profile, billing: Billing) {
    this.#billing = billing;
    this.#prng = prng;
    this.#profile = profile;
  }

  get prng(): Prng {
    return this.#prng;
  }

  /** What is rare is counted and not drawn, so that earlier seeds still draw the same. */
  operation(prng: Prng = this.#prng): Operation {
    if (this.#isSmall(prng)) return smallOperation(prng);
    const operation = this.#counting(prng);
    if (++this.#writes % SETTING_EVERY === 0) return setting(this.#writes / SETTING_EVERY);
    return this.#billing.operation(this.#profile.billing) ?? operation;
  }

  #isSmall(prng: Prng): boolean {
    return this.#profile.smallValues > 0 && prng.chance(this.#profile.smallValues);
  }

  #counting(prng: Prng): Operation {
    if (prng.chance(CHANCE_OF_PLAIN)) return plain(prng);
    const dice = prng.real();
    if (dice < 0.88) return this.#change(dice / 0.88, prng);
    const changes = Array.from({ length: prng.between(1, 4) }, () => this.#change(prng.real(), prng));
    return saidOnce(changes.flatMap(withSecondLine));
  }

  /** Some changes give their counter an expiry, or take it away. */
  #change(dice: number, prng: Prng): Change {
    const change = this.#lasting(dice, prng);
    if (!prng.chance(CHANCE_OF_EXPIRY)) return change;
    const expiry = prng.chance(0.8)
      ? { afterMs: prng.between(1, 2_000) }
      : { at: START_MS + prng.between(0, 5_000) };
    const isOther = prng.chance(0.3);
    if (change.kind === "add") {
      const holds = change.once === undefined ? {} : { holds: true as const };
      // Not drawn, so that earlier seeds still give the same runs.
      const period = ("at" in expiry ? expiry.at : expiry.afterMs) % 4 === 0 ? { per: PER } : {};
      return {
        ...change,
        ...period,
        expiry: { ...expiry, ...holds, ...(isOther ? { renews: true as const } : {}) },
      };
    }
    if (change.kind === "set") return { ...change, ...(isOther ? { keepExpiry: true } : { expiry }) };
    if (change.kind !== "delete") return change;
    return { ...change, kind: "expire", expiry: isOther ? undefined : expiry };
  }

  #lasting(dice: number, prng: Prng): Change {
    const key = this.#key(prng);
    // Mostly plain increments of 1, which become runs.
    if (dice < 0.6) return { kind: "add", key, by: 1n };
    if (dice < 0.7) return { kind: "add", key, by: BigInt(prng.between(-3, 5)) };
    if (dice < 0.8) {
      const [by, max] = [BigInt(prng.between(-2, 3)), BigInt(prng.between(5, 60))];
      return { kind: "add", key, by, min: 0n, max, ...(max % 2n === 0n ? {} : { saturate: true }) };
    }
    if (dice < 0.88)
      return { kind: "add", key, by: 1n, once: `m${prng.between(1, 12)}`, ...this.#held(prng) };
    if (dice < 0.9)
      return { kind: "resolveHold", key, id: `m${prng.between(1, 12)}`, confirms: prng.chance(0.5) };
    const ifRevision = prng.chance(0.5) ? { ifRevision: prng.between(0, 40) } : {};
    if (dice < 0.94) return { kind: "set", key, value: BigInt(prng.between(-5, 20)), ...ifRevision };
    // Almost at the end of the range, so that runs overflow in the middle.
    if (dice < 0.97) return { kind: "set", key, value: INT64_MAX - BigInt(prng.between(0, 3)) };
    return { kind: "delete", key, ...ifRevision };
  }

  /** A third of the members go by themselves, soon enough to be seen. */
  #held(prng: Prng): Pick<Add, "expiry"> {
    return prng.chance(0.3) ? { expiry: { afterMs: prng.between(1, 1_500), holds: true } } : {};
  }

  query(): Query {
    const holds = this.#billing.query(this.#profile.billing / 2);
    if (holds !== undefined) return holds;
    const prng = this.#prng;
    if (this.#isSmall(prng))
      return prng.pick<Query>([
        { kind: "get", key: prng.pick(SMALL_KEYS) },
        { kind: "list", prefix: "v", after: undefined, limit: prng.between(1, 3) },
        { kind: "sum", prefix: "v", depth: 0, limit: 1 },
      ]);
    if (prng.chance(CHANCE_OF_PLAIN)) return { kind: "get", key: prng.pick(PLAIN) };
    if (prng.chance(0.8)) {
      const key = this.#key(prng);
      return ++this.#gets % 16 === 0 ? { kind: "get", key, per: PER } : { kind: "get", key };
    }
    const after = prng.chance(0.3) ? this.#key(prng) : undefined;
    const list = {
      kind: "list",
      prefix: prng.pick(["", "k", "x"]),
      after,
      limit: prng.between(1, 4),
    } as const;
    const turn = ++this.#lists % 4;
    if (turn === 2) return { kind: "sum", prefix: list.prefix, depth: 0, limit: 1 };
    return turn === 0 ? { kind: "settings" } : list;
  }

  /** Mostly an unused key. Sometimes one that was used for another operation. All tenants use the same keys. */
  freshKey(prng: Prng = this.#prng, tenant?: string): IdempotencyToken {
    const used = this.#keys.get(tenant) ?? 0;
    if (used > 0 && prng.chance(0.01)) return { kind: "key", key: `op-${prng.between(1, used)}` };
    this.#keys.set(tenant, used + 1);
    return { kind: "key", key: `op-${used + 1}` };
  }

  #key(prng: Prng): string {
    return `k${prng.between(1, this.#profile.keys)}`;
  }
}
