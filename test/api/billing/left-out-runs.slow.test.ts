/** Consecutive invoice runs over random increments, against a model that keeps each counter's closing time in a list. */

import { expect, it } from "vitest";
import { DAY_MS, Prng } from "../../../src/base/index.ts";
import { ownSeed, slowCases } from "../../support/cases.ts";
import { CreditBench } from "../kits/credit-kit.ts";

const HOUR_MS = 3_600_000;
const START = Date.parse("2030-11-20T00:00:00Z");
const LENGTHS_MS = { minute: 60_000, hour: HOUR_MS, day: DAY_MS, week: 7 * DAY_MS } as const;
const UNITS = ["minute", "hour", "day", "week", "month", "year"] as const;
const STEPS_MS = { hour: HOUR_MS, day: 12 * HOUR_MS, week: 2 * DAY_MS, month: 8 * DAY_MS, year: 20 * DAY_MS };
const SUBJECTS = ["a", "a-1", "b"];
/** No two have the same day of the week or of the month. */
const ANCHORS = ["2029-01-31", "2029-12-15", "2029-06-03"];

type Unit = (typeof UNITS)[number];

interface Calendar {
  readonly per: Unit;
  readonly anchor?: string | undefined;
}

/** The first boundary after `time`, in UTC. */
function findEnd({ per, anchor }: Calendar, time: number): number {
  // 1 January 2001 was a Monday.
  const origin = new Date(anchor ?? "2001-01-01");
  if (per !== "month" && per !== "year")
    return +origin + (Math.floor((time - +origin) / LENGTHS_MS[per]) + 1) * LENGTHS_MS[per];
  for (let month = origin.getUTCMonth(); ; month += per === "year" ? 12 : 1) {
    const end = Math.min(Date.UTC(2001, month, origin.getUTCDate()), Date.UTC(2001, month + 1, 0));
    if (end > time) return end;
  }
}

interface Counter {
  readonly end: number;
  value: number;
  closedAt?: number;
}

class Story {
  readonly #api: CreditBench;
  readonly #prng: Prng;
  readonly #unit: keyof typeof STEPS_MS;
  readonly #anchors = new Map<string, string | undefined>();
  readonly #leftOut = new Map<string, Counter>();
  #time = START;
  #lateMs = DAY_MS;
  #checkpoint = START;
  named = 0;

  constructor(seed: number) {
    this.#api = new CreditBench();
    this.#prng = new Prng(seed);
    this.#unit = (["hour", "day", "week", "month", "year"] as const)[seed % 5] ?? "month";
  }

  async run(): Promise<void> {
    await this.#createPolicy();
    for (let step = 0; step < 30; step++) {
      for (let left = this.#prng.between(0, 3); left > 0; left--) await this.#increment();
      if (this.#prng.chance(0.15)) await this.#changePolicy();
      await this.#wait();
      if (this.#prng.chance(0.6)) await this.#invoice();
    }
    await this.#passTo(this.#time + 400 * DAY_MS);
    await this.#invoice();
    expect(this.named).toBe(this.#leftOut.size);
  }

  #drawAnchor(per: Unit): string | undefined {
    return ["week", "month", "year"].includes(per) ? this.#prng.pick([undefined, ...ANCHORS]) : undefined;
  }

  /** Some subjects leave the policy's calendar for their own, before any period of the story begins. */
  async #createPolicy(): Promise<void> {
    const per = this.#unit;
    const anchor = this.#drawAnchor(per);
    await this.#api.put("tokens", { max: 100, per, anchor, lateEvents: "1d" });
    const hasOwnCalendars = per !== "year" && this.#prng.chance(0.6);
    for (const subject of SUBJECTS) {
      const own = hasOwnCalendars ? this.#drawAnchor(per) : undefined;
      if (own) await this.#api.ok("PUT", `/v1/policies/tokens/subjects/${subject}`, { anchor: own });
      this.#anchors.set(subject, own ?? anchor);
    }
    await this.#passTo(START);
  }

  async #increment(): Promise<void> {
    const subject = this.#prng.pick(SUBJECTS);
    const per = this.#prng.chance(0.5) ? this.#unit : this.#prng.pick(UNITS);
    const calendar = { per, anchor: this.#drawAnchor(per) };
    const by = this.#prng.between(1, 9);
    const isOwn = per === this.#unit && calendar.anchor === this.#anchors.get(subject);
    const body = { by, at: new Date(this.#time), ...calendar };
    // In another zone, the subject's own period of this name may have closed.
    if (isOwn) return void (await this.#api.send("POST", `/v1/counters/tokens:${subject}/increment`, body));
    const { key } = await this.#api.increment(`tokens:${subject}`, body);
    this.#leftOut.getOrInsert(`${key}`, { end: findEnd(calendar, this.#time), value: 0 }).value += by;
  }

  async #changePolicy(): Promise<void> {
    const hours = this.#prng.pick([1, 24, 72, 240]);
    const zone = this.#prng.pick(["UTC", "UTC", "Asia/Tokyo", "America/Los_Angeles"]);
    await this.#api.patch("tokens", { lateEvents: `${hours}h`, zone, force: true });
    this.#lateMs = hours * HOUR_MS;
    await this.#passTo(this.#time);
  }

  /** Many runs end exactly at a closing time, or a millisecond beside it. */
  async #wait(): Promise<void> {
    const latest = this.#time + this.#prng.between(1, 2 * STEPS_MS[this.#unit]);
    const edges = [...this.#leftOut.values()]
      .map(({ end }) => end + this.#lateMs + this.#prng.between(-1, 1))
      .filter((time) => time > this.#time && time < latest);
    await this.#passTo(this.#prng.pick([latest, ...edges]));
  }

  async #passTo(time: number): Promise<void> {
    for (const counter of this.#leftOut.values())
      if (counter.end + this.#lateMs <= time)
        counter.closedAt ??= Math.max(counter.end + this.#lateMs, this.#time);
    this.#time = time;
    await this.#api.passTo(new Date(time).toISOString());
  }

  async #invoice(): Promise<void> {
    const path = `/v1/usage?policy=tokens&closedFrom=${new Date(this.#checkpoint).toISOString()}`;
    const limit = this.#prng.pick([1, 2, 3, 100]);
    const named: string[] = [];
    let page: {
      usage: unknown[];
      leftOutCounters?: { key: string; value: number }[];
      closedTo: string;
      next?: string;
    };
    let cursor = "";
    do {
      page = (await this.#api.get(`${path}&limit=${limit}${cursor}`)) as typeof page;
      const { usage, leftOutCounters = [] } = page;
      expect(usage.length + leftOutCounters.length).toBeLessThanOrEqual(limit);
      named.push(...leftOutCounters.map(({ key, value }) => `${key}=${value}`));
      cursor = `&cursor=${page.next}`;
    } while (page.next !== undefined);
    const closedTo = Date.parse(page.closedTo);
    const expected = [...this.#leftOut]
      .filter(([, { closedAt = closedTo }]) => this.#checkpoint <= closedAt && closedAt < closedTo)
      .map(([key, { value }]) => `${key}=${value}`);
    expect(named.sort(), `${path}&closedTo=${page.closedTo}`).toEqual(expected.sort());
    this.named += named.length;
    this.#checkpoint = closedTo;
  }
}

it("consecutive invoice runs name each left-out counter once, in the run in which its own period would close", async () => {
  const seeds = slowCases(80);
  let named = 0;
  for (let seed = ownSeed(1); seed < ownSeed(1) + seeds; seed++) {
    const story = new Story(seed);
    await expect(story.run(), `seed ${seed}`).resolves.toBeUndefined();
    named += story.named;
  }
  expect(named).toBeGreaterThan(10 * seeds);
});
