/** Draws the most frequent calls of an application, with so few names that limits are reached and events repeat. */

import type { Prng } from "../../../src/base/index.ts";
import type { Fields } from "./limit-kit.ts";

export const CALL_KINDS = ["limit", "usage", "increment", "confirm", "release", "resize", "batch"] as const;
export type CallKind = (typeof CALL_KINDS)[number];

export interface DrawnCall {
  readonly kind: CallKind;
  readonly path: string;
  /** The counter in the path, if it has one. */
  readonly key: string;
  readonly body: Fields;
}

/** The settings of the policies that the calls name. */
export const POLICIES: Readonly<Record<string, Fields>> = {
  tokens: { max: 100, per: "month", lateEvents: "1d" },
  daily: { max: 20, per: "day", zone: "Asia/Tokyo", enforce: false },
  fixed: { max: 5, window: "1m", blockFor: "2m" },
  sliding: { max: 5, window: "1m", algorithm: "sliding" },
  bucket: { max: 5, window: "1m", algorithm: "bucket", burst: 8 },
  slots: { max: 2, algorithm: "concurrent" },
  addresses: { max: 5, window: "1m", subjects: "ip" },
};

const ODD_NAMES = [
  'a"b\\',
  "a:b/c%",
  "é",
  "\u{1f600}",
  "\ufeffa",
  "a\u2028",
  "{[,",
  "2001:db8::1",
  "n".repeat(300),
];

/** The time until the next call, ms. A few pauses outlast windows, holds and periods. */
export function drawPause(prng: Prng): number {
  return prng.chance(0.93) ? prng.between(0, 300) : prng.pick([61_000, 61_000, 400_000, 9 * 86_400_000]);
}

export class CallDrawer {
  readonly #prng: Prng;
  readonly #now: () => number;
  #latestHold: { readonly key: string; readonly event: unknown } | undefined;

  /** @param now - returns the cluster time, ms since 1970. */
  constructor(prng: Prng, now: () => number) {
    this.#prng = prng;
    this.#now = now;
  }

  kind(): CallKind {
    return this.#prng.pick([
      "limit",
      "limit",
      "usage",
      "usage",
      "increment",
      "increment",
      ...CALL_KINDS,
    ] as const);
  }

  call(kind: CallKind = this.kind()): DrawnCall {
    const changesHold = kind === "confirm" || kind === "release" || kind === "resize";
    const hold = changesHold && this.#prng.chance(0.7) ? this.#latestHold : undefined;
    const key = hold?.key ?? this.#name("stock", "seats");
    const body: Fields = { ...this.#body(kind), ...(hold && { event: hold.event }) };
    if (kind === "increment" && "hold" in body && "event" in body)
      this.#latestHold = { key, event: body["event"] };
    const counter = changesHold || kind === "increment" ? `/counters/${encodeURIComponent(key)}` : "";
    return { kind, path: `/v1${counter}/${kind}`, key, body };
  }

  #body(kind: CallKind): Fields {
    const prng = this.#prng;
    if (kind === "limit") {
      const limits = prng.chance(0.8) ? this.#limit() : { limits: this.#some(3, () => this.#limit()) };
      const event = { event: this.#id(), ...this.#maybe(0.6, { hold: "5m" }), ...this.#label() };
      return { ...limits, ...this.#maybe(0.3, event), ...this.#maybe(0.05, { dryRun: true }) };
    }
    if (kind === "usage")
      return prng.chance(0.6)
        ? this.#event()
        : { events: this.#some(prng.chance(0.85) ? 3 : 70, () => this.#event()) };
    if (kind === "batch") return { operations: this.#some(3, () => this.#operation()) };
    if (kind === "increment") return this.#increment();
    return { event: this.#id(), ...(kind !== "release" && this.#maybe(0.8, { by: this.#amount() })) };
  }

  #limit(): Fields {
    const prng = this.#prng;
    const cost = this.#maybe(0.4, { cost: this.#amount() });
    const policy = prng.chance(0.03) ? "none" : prng.pick(["tokens", ...Object.keys(POLICIES)]);
    if (prng.chance(0.75)) return { policy, subject: this.#name("acme", "203.0.113.7"), ...cost };
    const rule = prng.pick([
      { window: "1m", algorithm: prng.pick(["fixed", "sliding", "bucket"]) },
      { per: "day" },
    ]);
    return { key: this.#name("logins"), max: 5, ...rule, ...cost };
  }

  #event(): Fields {
    const prng = this.#prng;
    const at = new Date(this.#now() - prng.pick([0, 5_000, 86_400_000, 40 * 86_400_000])).toISOString();
    return {
      policy: prng.pick(["tokens", "tokens", "daily"]),
      subject: this.#name("acme", "203.0.113.7"),
      ...this.#maybe(0.8, { by: this.#amount() }),
      event: this.#id(),
      ...this.#label(),
      ...this.#maybe(0.25, { at, ...this.#maybe(0.3, { ifClosed: "current" }) }),
    };
  }

  #increment(): Fields {
    const id = this.#prng.chance(0.85) ? { event: this.#id() } : { once: this.#id() };
    return {
      ...this.#maybe(0.7, { by: this.#amount() }),
      ...this.#maybe(0.3, { max: 12, ...this.#maybe(0.2, { onLimit: "saturate" }) }),
      ...this.#maybe(0.75, { ...id, ...this.#maybe(0.7, { hold: "5m" }) }),
      ...this.#maybe(0.15, { expires: "1h" }),
      ...this.#maybe(0.1, { per: "day" }),
    };
  }

  #operation(): Fields {
    const key = this.#name("stock", "seats");
    if (this.#prng.chance(0.6)) return { key, ...this.#increment() };
    return this.#prng.pick([
      { op: "set", key, value: this.#amount() },
      { op: "delete", key },
      { op: this.#prng.pick(["confirm", "release"]), key, event: this.#id() },
    ]);
  }

  #name(...usual: readonly string[]): string {
    return this.#prng.pick(this.#prng.chance(0.9) ? usual : ODD_NAMES);
  }

  #id(): string {
    return this.#prng.chance(0.5) ? this.#name("e1", "e2", "e3") : `event-${this.#prng.next()}`;
  }

  #label(): Fields | undefined {
    return this.#maybe(0.2, { label: this.#name("small", "large") });
  }

  #amount(): number {
    return this.#prng.pick(this.#prng.chance(0.9) ? [1, 1, 2, 3] : [0, -1, 90, 2 ** 31, 2 ** 53 - 1]);
  }

  #maybe(probability: number, fields: Fields): Fields | undefined {
    return this.#prng.chance(probability) ? fields : undefined;
  }

  #some(most: number, draw: () => Fields): Fields[] {
    return Array.from({ length: this.#prng.between(1, most) }, draw);
  }
}
