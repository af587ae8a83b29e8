import { DAY_MS } from "../../base/index.ts";

export const MINUTE_MS = 60_000;
export const HOUR_MS = 3_600_000;

/**
 * The abbreviations that `Intl` accepts although they have several meanings, each with the zones that a user is likely
 * to mean. `Intl` reads BST as Bangladesh, for example, and EST as Panama, which has no daylight saving time.
 */
const AMBIGUOUS: ReadonlyMap<string, readonly string[]> = new Map([
  ["act", ["Australia/Sydney", "Australia/Adelaide", "Australia/Darwin", "America/Rio_Branco"]],
  ["art", ["America/Argentina/Buenos_Aires", "Africa/Cairo"]],
  ["ast", ["America/Halifax", "America/Puerto_Rico", "Asia/Riyadh", "America/Anchorage"]],
  ["bet", ["America/Sao_Paulo", "America/Adak"]],
  ["bst", ["Europe/London", "Asia/Dhaka"]],
  ["cst", ["America/Chicago", "America/Mexico_City", "Asia/Shanghai", "America/Havana"]],
  ["ect", ["Europe/Paris", "America/Guayaquil"]],
  ["est", ["America/New_York", "America/Panama", "Australia/Sydney"]],
  ["ist", ["Asia/Kolkata", "Europe/Dublin", "Asia/Jerusalem"]],
  ["mit", ["Pacific/Marquesas", "Pacific/Apia"]],
  ["mst", ["America/Denver", "America/Phoenix", "Asia/Kuala_Lumpur"]],
  ["nst", ["America/St_Johns", "Pacific/Auckland"]],
  ["pnt", ["America/Phoenix", "Pacific/Pitcairn"]],
  ["prt", ["Europe/Lisbon", "America/Puerto_Rico"]],
  ["pst", ["America/Los_Angeles", "Asia/Manila"]],
  ["sst", ["Asia/Singapore", "Pacific/Pago_Pago", "Pacific/Guadalcanal"]],
  ["vst", ["Asia/Ho_Chi_Minh", "America/Caracas"]],
]);

/** The zones that an ambiguous abbreviation may stand for. Returns undefined for any other text. */
export function likelyZones(text: string): readonly string[] | undefined {
  return AMBIGUOUS.get(text.toLowerCase());
}

const ZONE = /^[A-Za-z][A-Za-z0-9_+/-]{0,63}$/;

/**
 * Whether this is the name of a time zone, such as Europe/Berlin or UTC. Ambiguous abbreviations count as names, because
 * stored policies may have them.
 */
export function isTimeZone(text: string): boolean {
  if (!ZONE.test(text)) return false;
  try {
    findZone(text);
    return true;
  } catch {
    return false;
  }
}

/** The zones used so far, by their name in lower case. Only about 600 exist, so the map needs no limit. */
const zones = new Map<string, TimeZone>();

/** @throws {RangeError} if there is no such time zone. */
export function findZone(name: string): TimeZone {
  return zones.getOrInsertComputed(name.toLowerCase(), createZone);
}

function createZone(name: string): TimeZone {
  return new TimeZone(name, zones.size);
}

/** A zone's offsets from UTC during one UTC day, in ms. No zone changes its offset twice in a day. */
interface DayOffsets {
  readonly before: number;
  /** The timestamp from which `after` applies. */
  readonly changesAt: number;
  readonly after: number;
}

/** The cache of offsets is emptied when it has this many entries. */
const CACHED_DAYS_MAX = 20_000;
/** Exceeds the number of zones, so that a day and a zone combine into one cache key. */
const ZONES_MAX = 4_096;
/**
 * The offsets of all zones, by day and zone. Calling `Intl` is the only slow step in finding a period, and this cache
 * serves every unit, anchor and event timestamp.
 */
const cachedDays = new Map<number, DayOffsets>();

const OFFSET = /GMT(?:([+-])([0-9]{2}):([0-9]{2}))?/;

/**
 * A local time is a timestamp plus the zone's offset, so the UTC methods of `Date` return its calendar fields.
 *
 * The offsets come from `Intl`, because some builds of Node.js 26 have no Temporal, such as conda-forge's 26.10. Temporal
 * also lacks zones such as SystemV/EST5EDT, which stored policies may have.
 */
export class TimeZone {
  readonly #format: Intl.DateTimeFormat;
  readonly #id: number;

  constructor(timeZone: string, id: number) {
    this.#format = new Intl.DateTimeFormat("en-US", { timeZone, timeZoneName: "longOffset" });
    this.#id = id;
  }

  /** The offset from UTC at a timestamp, in ms. */
  offset(time: number): number {
    const day = Math.floor(time / DAY_MS);
    const key = day * ZONES_MAX + this.#id;
    let offsets = cachedDays.get(key);
    if (offsets === undefined) {
      offsets = this.#readDay(day * DAY_MS);
      if (cachedDays.size >= CACHED_DAYS_MAX) cachedDays.clear();
      cachedDays.set(key, offsets);
    }
    return time < offsets.changesAt ? offsets.before : offsets.after;
  }

  localTime(time: number): number {
    return time + this.offset(time);
  }

  /**
   * The first timestamp at which the zone's clocks show `local` or a later time. If the clocks skip `local`, this is
   * when they jump. If they show it twice, this is the first occurrence.
   */
  firstReached(local: number): number {
    const withOld = local - this.offset(local - DAY_MS);
    if (this.localTime(withOld) === local) return withOld;
    const withNew = local - this.offset(local + DAY_MS);
    if (this.localTime(withNew) === local) return withNew;
    return firstMinute(withNew, withOld, (time) => this.localTime(time) >= local);
  }

  /** Whether the local hour at `time` had already begun once before the clocks went back. */
  isRepeatedHour(time: number): boolean {
    const before = this.offset(time - DAY_MS);
    const now = this.offset(time);
    if (before <= now) return false;
    const changedAt = firstMinute(time - DAY_MS, time, (at) => this.offset(at) === now);
    return Math.floor((time + now) / HOUR_MS) * HOUR_MS < changedAt + before;
  }

  #readDay(start: number): DayOffsets {
    const end = start + DAY_MS;
    const before = this.#readOffset(start);
    const after = this.#readOffset(end);
    const changesAt =
      before === after ? end : firstMinute(start, end, (at) => this.#readOffset(at) === after);
    return { before, changesAt, after };
  }

  #readOffset(time: number): number {
    const [, sign, hours, minutes] = OFFSET.exec(this.#format.format(time)) ?? [];
    const ahead = Number(hours ?? 0) * HOUR_MS + Number(minutes ?? 0) * MINUTE_MS;
    return sign === "-" ? -ahead : ahead;
  }
}

/**
 * Finds by binary search the whole minute at which `holds` becomes true. It must be false at `from` and true at `to`.
 * Minutes are precise enough, because time zones change their offset only at whole minutes.
 */
export function firstMinute(from: number, to: number, holds: (time: number) => boolean): number {
  let low = Math.floor(from / MINUTE_MS);
  let high = Math.floor(to / MINUTE_MS);
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    if (holds(middle * MINUTE_MS)) high = middle;
    else low = middle;
  }
  return high * MINUTE_MS;
}
