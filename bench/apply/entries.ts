/** Generates the log entries for the measurement of the apply thread. Every run gets the same entries. */

import { assert, crc32c, Prng } from "../../src/base/index.ts";
import { chainHash, type Entry, index, term } from "../../src/raft/index.ts";
import {
  encodePayload,
  type IdempotencyToken,
  type Item,
  LIMITS,
  type Operation,
  type Payload,
  type PeriodProposal,
} from "../../src/state-machine/index.ts";
import { LIST_EVENTS } from "../application/job.ts";

export const KINDS = {
  plain: "plain increments",
  "limit-ttl": "increments with a limit and a TTL",
  keyed: "increments with an idempotency key, in a full window",
  event: "increments with an event ID",
  hold: "holds, each confirmed by the next entry",
  usage: "usage events of a monthly policy",
  limit: "checks of a fixed window, in a session",
  reserve: "holds and their confirmations, each with an idempotency key",
  lists: "usage events in lists of 1,000",
} as const;

export type IncrementKind = keyof typeof KINDS;

/** The first kinds keep old payload formats, so that old commits can apply them. */
const FORMATS = {
  plain: 2,
  "limit-ttl": 2,
  keyed: 2,
  event: 6,
  hold: 6,
  usage: 6,
  limit: 8,
  reserve: 8,
  lists: 8,
} as const;

/** A leader puts about this many increments into an entry when 64 clients wait for it. */
const ENTRY_INCREMENTS = 50;
/** The work limit for background work that a leader gives an entry while nothing is due. */
const WORK_LIMIT = 100;
const START_TIME = 1_800_000_000_000;
const TTL_MS = 30 * 86_400_000;
const HOLD_MS = 900_000;
const LIMIT = 1_000_000_000n;

const POLICY = "tokens";
const FIXED = { max: LIMIT, algorithm: "fixed", enforce: true } as const;
const MONTHLY: Operation = {
  kind: "policy",
  name: POLICY,
  mayCreate: true,
  settings: { ...FIXED, unit: "month" },
};
/** The operations that precede the first increment. */
const SETUP: Readonly<Partial<Record<IncrementKind, readonly Operation[]>>> = {
  usage: [MONTHLY],
  lists: [MONTHLY],
  limit: [{ ...MONTHLY, settings: { ...FIXED, windowMs: TTL_MS } }, { kind: "openSession" }],
};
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

type LogEnd = Readonly<Record<"index" | "chain", number>>;

export function createEntry(last: LogEnd, payload: Payload): Entry {
  const id = { index: index(last.index + 1), term: term(1) };
  const data = new Uint8Array(encodePayload(payload));
  const body = { kind: "command", data, crc: crc32c(data) } as const;
  return { ...id, ...body, chain: chainHash(last.chain, id, body) };
}

export class IncrementLog {
  readonly #kind: IncrementKind;
  readonly #keys: number;
  readonly #random = new Prng(1);
  #increments = 0;
  #ids = 0;
  #last: LogEnd = { index: 0, chain: 0 };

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
    const entries: Entry[] = [];
    for (const end = this.#increments + increments; this.#increments < end;) {
      const first = this.#increments;
      const setup = first === 0 ? (SETUP[this.#kind] ?? []) : [];
      const commands = this.#kind === "lists" ? [this.#usage(LIST_EVENTS)] : this.#items();
      const count = this.#increments - first;
      entries.push(this.#entry([...setup.map((operation) => command(operation)), ...commands], count));
      if (this.#kind === "hold" || this.#kind === "reserve")
        entries.push(
          this.#entry(
            commands.map((hold) => this.#confirm(hold)),
            count,
          ),
        );
    }
    return entries;
  }

  #entry(items: readonly Item[], increments: number): Entry {
    // The deduplication window is full once every counter exists. From then on, each new idempotency key replaces an
    // old one, as on a node that has run for a long time.
    const elapsed = Math.ceil((LIMITS.windowMs * increments) / Math.max(this.#keys, 2 * increments));
    const time = START_TIME + (this.#last.index + 1) * elapsed;
    const format = FORMATS[this.#kind];
    const head = format < 7 ? { format, elapsed, time } : { format, elapsed, time, workLimit: WORK_LIMIT };
    const entry = createEntry(this.#last, { ...head, items });
    this.#last = entry;
    return entry;
  }

  #items(): Item[] {
    const firstUnanswered = this.#increments;
    return Array.from({ length: ENTRY_INCREMENTS }, () => {
      if (this.#kind === "usage") return this.#usage(1);
      if (this.#kind !== "limit") return this.#add();
      const token = { kind: "session", session: 1, seq: this.#increments, firstUnanswered } as const;
      const limits = [{ policy: POLICY, subject: `${this.#nextNumber()}`, cost: 1n }];
      return command({ kind: "limit", limits }, token);
    });
  }

  #add(): Item {
    const key = `key:${String(this.#nextNumber()).padStart(12, "0")}`;
    if (this.#kind === "plain") return { kind: "run", key, by: 1n, count: 1 };
    const add = { kind: "add", key, by: 1n } as const;
    if (this.#kind === "limit-ttl") return command({ ...add, max: LIMIT, expiry: { afterMs: TTL_MS } });
    if (this.#kind === "keyed") return command(add, this.#token());
    const event = { ...add, once: this.#uuid(), event: {} };
    if (this.#kind === "event") return command(event);
    return command({ ...event, max: LIMIT, expiry: { afterMs: HOLD_MS, holds: true } }, this.#token());
  }

  #confirm(hold: Item): Item {
    assert(hold.kind === "command" && hold.command.operation.kind === "add", "bench: a hold is an add");
    const { key, once: id = "" } = hold.command.operation;
    return command({ kind: "resolveHold", key, id, confirms: true }, this.#token());
  }

  #usage(events: number): Item {
    const limits = Array.from({ length: events }, () => ({
      policy: POLICY,
      subject: `${this.#nextNumber()}`,
      cost: 1n,
      event: this.#uuid(),
      proposal: MONTH,
    }));
    return command({ kind: "limit", limits, isUsage: true });
  }

  /** Counts an increment, and returns the number of its key or subject. */
  #nextNumber(): number {
    const serial = this.#increments++;
    return serial < this.#keys ? serial : this.#random.between(0, this.#keys - 1);
  }

  #token(): IdempotencyToken | undefined {
    return this.#kind === "hold" ? undefined : { kind: "key", key: this.#uuid() };
  }

  /** As long and as unordered as a UUID. */
  #uuid(): string {
    return `${this.#random.between(0, 999_999_999)}-${this.#ids++}-`.padEnd(36, "0");
  }
}

function command(operation: Operation, idempotency?: IdempotencyToken): Item {
  return { kind: "command", command: idempotency === undefined ? { operation } : { operation, idempotency } };
}
