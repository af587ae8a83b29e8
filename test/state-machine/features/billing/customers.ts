/** Draws what customers and their operator do, and sends it to a cluster. */

import { DAY_MS, Prng } from "../../../../src/base/index.ts";
import { HOUR_MS, MINUTE_MS } from "../../../../src/node/service/time-zones.ts";
import {
  type OverrideSettings,
  type PolicySettings,
  takesAnchor,
} from "../../../../src/state-machine/index.ts";
import { type Program, type Reply, StateMachineCluster, type Usage } from "./cluster.ts";
import { Timeline } from "./timeline.ts";

const PERIOD_MS = { month: 30 * DAY_MS, week: 7 * DAY_MS, day: DAY_MS, hour: HOUR_MS };
const UNITS = ["month", "week", "month", "day", "month", "hour"] as const;
const ZONES = [undefined, "Europe/Berlin", "America/Los_Angeles", "Asia/Kathmandu", "Pacific/Kiritimati"];
const SUBJECTS = ["a", "a", "a", "b", "b", "c"];
/** The clocks change in Berlin at these times, which lie in the middle of the histories. */
const MIDDLES = ["2030-03-31T01:00Z", "2030-10-27T01:00Z"];

export class Customers {
  readonly prng: Prng;
  readonly cluster: StateMachineCluster;
  readonly timeline: Timeline;
  readonly periodMs: number;
  /** The events that can be delivered again. */
  readonly sent: Usage[] = [];
  /** Whether the cluster runs 0.4.0, which lacks PATCH and `ifClosed`. */
  isReleased: boolean;
  onReply: (usage: Usage, reply: Reply) => void = () => undefined;
  readonly #unit: keyof typeof PERIOD_MS;
  readonly #reserved: Usage[] = [];
  readonly #newPeriods = new Map<string, number>();
  readonly #trace: unknown[][] = [];
  #events = 0;

  constructor(seed: number, release?: Program) {
    this.prng = new Prng(seed);
    this.#unit = UNITS[seed % UNITS.length] ?? "month";
    this.periodMs = PERIOD_MS[this.#unit];
    this.isReleased = release !== undefined;
    this.cluster = new StateMachineCluster(Date.parse(this.prng.pick(MIDDLES)) - 3 * this.periodMs, release);
    const shape = { algorithm: "fixed", unit: this.#unit, enforce: true } as const;
    const settings = { ...shape, max: 30n, lateMs: this.periodMs / 10, keepMs: this.#drawKeep() };
    this.cluster.changePolicy({ settings });
    this.timeline = new Timeline(this.cluster.time, settings);
    this.note("created", seed, settings);
  }

  note(...parts: unknown[]): void {
    this.#trace.push([this.cluster.time, ...parts]);
  }

  /** Adds the history to the message of a failure. */
  explain(cause: unknown): Error {
    const format = (_: string, value: unknown): unknown => {
      if (typeof value === "bigint") return Number(value);
      return typeof value === "number" && value > 1e12 && value < 1e14
        ? new Date(value).toISOString()
        : value;
    };
    return new Error(this.#trace.map((line) => JSON.stringify(line, format).replaceAll('"', "")).join("\n"), {
      cause,
    });
  }

  /** Runs one of the actions, chosen by their weights. */
  step(actions: readonly (readonly [number, () => unknown])[]): void {
    const { prng, cluster } = this;
    cluster.frontEnd = prng.chance(0.8) ? 0 : 1;
    if (prng.chance(0.1)) cluster.flush();
    if (prng.chance(0.02)) cluster.restart();
    let dice = prng.real() * actions.reduce((sum, [weight]) => sum + weight, 0);
    for (const [weight, action] of actions) {
      dice -= weight;
      if (dice < 0) return void action();
    }
  }

  /** Often stops at the end of a period, or when it closes. */
  drawLaterTime(): number {
    const { time } = this.cluster;
    const { lateMs = 0 } = this.timeline.current.policy;
    const later = time + this.prng.between(1, this.periodMs / 3);
    const offset = this.prng.pick([-MINUTE_MS, -1, 0, lateMs]);
    return Math.min(later, this.timeline.calendarPeriod("a", time - offset).until + offset);
  }

  drawTimestamp(): number {
    const { prng, periodMs } = this;
    const { time } = this.cluster;
    const at = time + Math.round(prng.real() * periodMs * prng.pick([-4, -1, -1, -0.2, -0.01, 0.01, 0.5]));
    if (prng.chance(0.8)) return prng.chance(0.9) ? at : time + 3 * MINUTE_MS;
    return this.timeline.calendarPeriod("a", at).from - prng.between(0, 1);
  }

  call(): void {
    this.#send({ ...this.#drawUsage(), event: undefined });
  }

  record(): void {
    const usage = this.#drawUsage();
    this.sent.push({ ...usage, at: usage.at ?? this.cluster.time });
    this.deliver(usage);
  }

  redeliver(): void {
    if (this.sent.length > 0) this.deliver(this.prng.pick(this.sent.slice(this.prng.pick([0, -15]))));
  }

  deliver(usage: Usage): void {
    this.#send(!this.isReleased && this.prng.chance(0.5) ? { ...usage, ifClosed: "current" } : usage);
  }

  reserve(): void {
    const usage = this.#drawUsage();
    this.#reserved.push({ ...usage, at: usage.at ?? this.cluster.time });
    this.#send(usage, this.periodMs / this.prng.pick([1, 1, 20]));
  }

  /** Settles with the timestamp of the reservation, or with that of the end of the work. */
  settle(): void {
    const reserved = this.#reserved.shift();
    if (reserved === undefined) return;
    const at = this.isReleased || this.prng.chance(0.5) ? reserved.at : this.cluster.time;
    const usage = { ...reserved, at, cost: BigInt(this.prng.between(0, 9)) };
    this.sent.push(usage);
    this.deliver(usage);
  }

  resetSubject(): void {
    this.cluster.check({
      kind: "limit",
      resets: true,
      limits: [{ policy: "p", subject: this.prng.pick(SUBJECTS), cost: 0n }],
    });
  }

  changeExpires(): void {
    this.changePolicy({ keepMs: this.#drawKeep() });
  }

  changePolicy(change: Partial<PolicySettings> = this.#drawPolicyChange()): void {
    const settings = { ...this.timeline.current.policy, ...change };
    if (!this.cluster.changePolicy({ settings })) return;
    this.note("policy", settings);
    this.timeline.setPolicy(this.cluster.time, settings);
  }

  recreatePolicy(): void {
    const settings = { ...this.timeline.current.policy, ...this.#drawChange(), max: this.#drawMax() };
    this.note("recreated", settings);
    this.cluster.changePolicy({});
    this.cluster.changePolicy({ settings, adopts: true });
    this.timeline.recreate(this.cluster.time, settings);
  }

  /** Calls `erase`, which returns whether the subject is gone. */
  leave(erase: (subject: string, isForced: boolean) => boolean): void {
    const [subject, isForced] = [this.prng.pick(["a", "b", "c", "c"]), this.prng.chance(0.2)];
    this.note("erasure", { subject, isForced });
    if (!erase(subject, isForced)) return;
    this.timeline.erase(subject);
    this.#newPeriods.delete(subject);
    this.note("erased");
  }

  changeOverride(): void {
    const [subject, change] = [this.prng.pick(SUBJECTS), this.#drawChange()];
    const isPatch = !this.isReleased && this.prng.chance(0.6);
    const patch = Object.fromEntries(Object.entries(change).map(([name, value]) => [name, value ?? null]));
    const settings = isPatch
      ? { ...this.timeline.current.overrides[subject], ...change }
      : this.prng.pick([change, change, undefined]);
    if (!this.cluster.changeOverride(subject, isPatch ? { patch } : { settings })) return;
    this.note("override", { subject, ...settings });
    this.timeline.setOverride(this.cluster.time, subject, settings);
  }

  /** Sends `newPeriod`, sometimes as a replayed webhook. Calls `onCut` if that must end the running period, for its new end. */
  subscribe(onCut: (subject: string) => number | undefined): void {
    if (!takesAnchor(this.#unit)) return;
    const { prng, cluster, timeline } = this;
    const subject = prng.pick(SUBJECTS);
    const latest = this.#newPeriods.get(subject) ?? 0;
    const recent = cluster.time - prng.pick([0, 3_000, this.periodMs / 2]);
    const time = prng.pick([
      recent,
      recent,
      latest || recent,
      timeline.calendarPeriod(subject, cluster.time).from,
    ]);
    const patch = {
      anchor: new Date(Math.min(time, cluster.time)).toISOString().replace(/\.\d+/, ""),
      max: this.#drawMax(),
    };
    const newPeriod = Date.parse(patch.anchor);
    if (!cluster.changeOverride(subject, { patch, newPeriod }) || newPeriod <= latest) return;
    this.note("newPeriod", { subject, ...patch });
    this.#newPeriods.set(subject, newPeriod);
    const cut = onCut(subject) ?? Number.POSITIVE_INFINITY;
    // A period that ends within five minutes keeps its limit.
    cluster.advanceTo(cut <= cluster.time + 300_000 ? cut : cluster.time + 1);
    timeline.setOverride(cluster.time, subject, { ...timeline.current.overrides[subject], ...patch });
  }

  #send(usage: Usage, holdMs?: number): void {
    const reply = this.cluster.send(usage, holdMs);
    this.note(usage, reply);
    this.onReply(usage, reply);
  }

  #drawUsage(): Usage {
    const { prng } = this;
    const at = prng.chance(0.7) ? this.drawTimestamp() : undefined;
    return {
      subject: prng.pick(SUBJECTS),
      event: `e${++this.#events}`,
      cost: BigInt(prng.between(1, 9)),
      at,
    };
  }

  #drawMax(): bigint {
    return BigInt(this.prng.between(5, 60));
  }

  #drawKeep(): number | undefined {
    return this.prng.pick([
      undefined,
      this.periodMs / 4,
      this.periodMs,
      2 * this.periodMs,
      13 * this.periodMs,
    ]);
  }

  #drawChange(): Pick<OverrideSettings, "max" | "zone" | "anchor"> {
    const { prng } = this;
    if (prng.chance(0.3)) return { max: this.#drawMax() };
    if (!takesAnchor(this.#unit) || prng.chance(0.3)) return { zone: prng.pick(ZONES) };
    const time = new Date(this.drawTimestamp()).toISOString();
    return { anchor: prng.pick([undefined, time.slice(0, 10), time.slice(0, 10), `${time.slice(0, 19)}Z`]) };
  }

  #drawPolicyChange(): Partial<PolicySettings> {
    const { max = this.timeline.current.policy.max, ...calendar } = this.#drawChange();
    const lateMs = this.prng.pick([
      undefined,
      1_000,
      this.periodMs / 10,
      this.periodMs / 2,
      1.5 * this.periodMs,
    ]);
    return this.prng.pick([
      { ...calendar, max, enforce: this.prng.chance(0.8) },
      { lateMs },
      { keepMs: this.#drawKeep() },
    ]);
  }
}
