/** Generates the log entries for the measurement of the apply thread. Every run gets the same entries. */

import { assert, crc32c, Prng } from "../../src/base/index.ts";
import { chainHash, type Entry, index, term } from "../../src/raft/index.ts";
import { encodePayload, type Item, LIMITS, type PeriodProposal } from "../../src/state-machine/index.ts";

export type IncrementKind = "plain" | "limit-ttl" | "keyed" | "event" | "hold" | "usage";

/** A leader puts about this many increments into an entry when 64 clients wait for it. */
const ENTRY_INCREMENTS = 50;
const START_TIME = 1_800_000_000_000;
const TTL_MS = 30 * 86_400_000;
const HOLD_MS = 900_000;
const LIMIT = 1_000_000_000n;

const POLICY = {
  kind: "policy",
  name: "tokens",
  mayCreate: true,
  settings: { max: LIMIT, algorithm: "fixed", unit: "month", enforce: true },
} as const;
/** The month of `START_TIME`, as a front end proposes it. */
const MONTH: PeriodProposal = {
  serial: 1,
  name: "2027-01",
  from: Date.UTC(2027, 0),
  until: Date.UTC(2027, 1),
  nominalUntil: Date.UTC(2027, 1),
  mayCollide: false,
  nearby: ["2026-12"],
  legacyEnds: [],
  inferred: [],
};

export class IncrementLog {
  readonly #kind: IncrementKind;
  readonly #keys: number;
  readonly #random = new Prng(1);
  #increments = 0;
  #index = 0;
  #chain = 0;

  constructor(kind: IncrementKind, keys: number) {
    this.#kind = kind;
    this.#keys = keys;
  }

  /** The number of increments generated so far. */
  get increments(): number {
    return this.#increments;
  }

  /** The next entries, with at least this many increments. The log creates every counter, then picks them at random. */
  next(increments: number): readonly Entry[] {
    return Array.from({ length: Math.ceil(increments / ENTRY_INCREMENTS) }).flatMap(() => {
      const items = Array.from({ length: ENTRY_INCREMENTS }, () => this.#item());
      if (this.#kind === "usage" && this.#index === 0)
        items.unshift({ kind: "command", command: { operation: POLICY } });
      return this.#kind === "hold"
        ? [this.#entry(items), this.#entry(items.map(confirm))]
        : this.#entry(items);
    });
  }

  #entry(items: readonly Item[]): Entry {
    // The deduplication window is full once every counter exists. From then on, each new idempotency key replaces an
    // old one, as on a node that has run for a long time.
    const elapsed = Math.ceil((LIMITS.windowMs * ENTRY_INCREMENTS) / this.#keys);
    const id = { index: index(++this.#index), term: term(1) };
    const time = START_TIME + this.#index * elapsed;
    const format = ["event", "hold", "usage"].includes(this.#kind) ? 6 : 2;
    const data = new Uint8Array(encodePayload({ format, elapsed, time, items }));
    const body = { kind: "command", data, crc: crc32c(data) } as const;
    this.#chain = chainHash(this.#chain, id, body);
    return { ...id, ...body, chain: this.#chain };
  }

  #item(): Item {
    const serial = this.#increments++;
    const number = serial < this.#keys ? serial : this.#random.between(0, this.#keys - 1);
    const key = `key:${String(number).padStart(12, "0")}`;
    if (this.#kind === "plain") return { kind: "run", key, by: 1n, count: 1 };
    if (this.#kind === "usage") {
      const event = this.#eventId(serial);
      const limits = [{ policy: POLICY.name, subject: `${number}`, cost: 1n, event, proposal: MONTH }];
      return { kind: "command", command: { operation: { kind: "limit", limits, isUsage: true } } };
    }
    const add = { kind: "add", key, by: 1n } as const;
    if (this.#kind === "limit-ttl") {
      return { kind: "command", command: { operation: { ...add, max: LIMIT, expiry: { afterMs: TTL_MS } } } };
    }
    if (this.#kind !== "keyed") {
      const hold =
        this.#kind === "hold" && ({ max: LIMIT, expiry: { afterMs: HOLD_MS, holds: true } } as const);
      return {
        kind: "command",
        command: { operation: { ...add, once: this.#eventId(serial), event: {}, ...hold } },
      };
    }
    const idempotency = { kind: "key", key: `${this.#random.between(0, 999_999_999)}-${serial}` } as const;
    return { kind: "command", command: { operation: add, idempotency } };
  }

  /** As long and as unordered as a UUID. */
  #eventId(serial: number): string {
    return `${this.#random.between(0, 999_999_999)}-${serial}-`.padEnd(36, "0");
  }
}

function confirm(hold: Item): Item {
  assert(hold.kind === "command" && hold.command.operation.kind === "add", "bench: a hold is an add");
  const { key, once: id = "" } = hold.command.operation;
  return { kind: "command", command: { operation: { kind: "resolveHold", key, id, confirms: true } } };
}
