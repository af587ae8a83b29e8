/**
 * Lists the counters in which earlier imports can have left the rows of a file. A row is usually in the period of its time. A change
 * of plan can end a period in the past, however, and the rows since that end then stay in the *ended period*.
 */

import { DAY_MS, PAGE_MAX } from "../../../base/index.ts";
import { type RaftallyClient, Refused } from "../../../client/index.ts";
import {
  LONGEST_PERIOD_MS,
  type PeriodUnit,
  parseUtcPeriod,
  takesAnchor,
} from "../../../state-machine/index.ts";
import { Concurrency } from "../records/concurrency.ts";

/** The request for one subject's counters takes about as long as this many rows in a list of the whole policy. */
const ROWS_PER_REQUEST = 100;

export interface FileRange {
  readonly policy: string;
  readonly per: PeriodUnit;
  /** The time of each subject's earliest row. */
  readonly earliest: ReadonlyMap<string, number>;
  /** The earliest and the latest time of all rows. */
  readonly first: number;
  readonly last: number;
}

export interface SubjectCounter {
  readonly subject: string;
  readonly key: string;
}

/** The subject as a key has it: escaped, hashed, or replaced by its network. */
const toStoredSubject = (key: string): string | undefined => key.split(":", 2)[1];

/** A token may be limited to some subjects. Returns undefined for its refusal, and rethrows any other error. */
function unlessForbidden(error: unknown): undefined {
  if (error instanceof Refused && error.code === "NOT_ALLOWED") return undefined;
  throw error;
}

export class PeriodCounters {
  readonly #client: RaftallyClient;
  readonly #file: FileRange;
  readonly #concurrency = new Concurrency();
  readonly #listedSubjects = new Set<string>();
  /** The keys of the whole policy, by stored subject. Resolves to undefined if they cannot be listed. */
  #policyKeys: Promise<ReadonlyMap<string | undefined, readonly string[]> | undefined> | undefined;

  constructor(client: RaftallyClient, file: FileRange) {
    this.#client = client;
    this.#file = file;
  }

  /** Only a period with an anchor can end in the past. */
  get mayHaveEnded(): boolean {
    return takesAnchor(this.#file.per);
  }

  /** Saves the first import of a policy a read for each subject. Returns false if the token may not read all subjects. */
  async isEmpty(): Promise<boolean> {
    const { policy, first, last } = this.#file;
    const selection = { policy, since: new Date(this.#earliestEnd(first)), at: new Date(last) };
    const page = await this.#client.usage.page({ ...selection, limit: 1 }).catch(unlessForbidden);
    return page?.usage.length === 0 && page.leftOut === 0 && page.cursor === undefined;
  }

  /** Returns the counters of the subjects that no earlier call has named. @param known - any one counter of each subject. */
  async listOnce(known: readonly SubjectCounter[]): Promise<SubjectCounter[]> {
    const wanted: SubjectCounter[] = [];
    for (const counter of known) {
      if (!this.#listedSubjects.has(counter.subject)) wanted.push(counter);
      this.#listedSubjects.add(counter.subject);
    }
    // In the first days of a month, an import needs the periods of all its subjects.
    if (this.#listedSubjects.size * ROWS_PER_REQUEST > this.#file.earliest.size)
      this.#policyKeys ??= this.#listPolicy();
    const policyKeys = await this.#policyKeys;
    const lists = await this.#concurrency.map(wanted, async ({ subject, key: own }) => {
      const stored = toStoredSubject(own);
      const keys = policyKeys ? (policyKeys.get(stored) ?? []) : await this.#listSubject(stored);
      const first = this.#file.earliest.get(subject) ?? 0;
      return keys.filter((key) => this.#mayHaveRows(key, first)).map((key) => ({ subject, key }));
    });
    return lists.flat();
  }

  /**
   * Lists counters, because a usage row would cost the node ten times as much. Gives up once a request for each of the file's subjects
   * would have been faster.
   */
  async #listPolicy(): Promise<Map<string | undefined, string[]> | undefined> {
    const { policy, earliest, first } = this.#file;
    const keys: string[] = [];
    let cursor: string | undefined;
    for (let left = earliest.size * ROWS_PER_REQUEST; left > 0; left -= PAGE_MAX) {
      const options = { prefix: `${policy}:`, limit: Math.min(left, PAGE_MAX), ...(cursor && { cursor }) };
      const page = await this.#client.list(options).catch(unlessForbidden);
      if (page === undefined) break;
      for (const { key } of page.counters) if (this.#mayHaveRows(key, first)) keys.push(key);
      cursor = page.cursor;
      if (cursor === undefined) return Map.groupBy(keys, toStoredSubject);
    }
    return undefined;
  }

  #listSubject(stored: string | undefined): Promise<string[]> {
    const counters = this.#client.counters({ prefix: `${this.#file.policy}:${stored}:`, limit: PAGE_MAX });
    return Array.fromAsync(counters, ({ key }) => key);
  }

  /**
   * Whether the key is that of a period which can have rows from `first` on. A period's name has its bounds before any change of plan,
   * in a local time that differs from UTC by less than a day.
   */
  #mayHaveRows(key: string, first: number): boolean {
    const [, , suffixed = "", rest] = key.split(":", 4);
    const [name = ""] = suffixed.split("~");
    const period = rest === undefined ? parseUtcPeriod(this.#file.per, name) : undefined;
    if (period === undefined) return false;
    return period.from - DAY_MS <= this.#file.last && period.until + DAY_MS > this.#earliestEnd(first);
  }

  /** A change of plan can move the end of a period that contained `first`, earlier or later, but by less than one period. */
  #earliestEnd(first: number): number {
    return this.mayHaveEnded ? Math.max(0, first - LONGEST_PERIOD_MS[this.#file.per]) : first;
  }
}
