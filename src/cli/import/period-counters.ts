/**
 * Lists the counters in which earlier imports can have left the rows of a file. A row is usually in the period of its time. A change
 * of plan can end a period in the past, however, and the rows since that end then stay in the *ended period*.
 */

import { PAGE_MAX } from "../../base/index.ts";
import { type RaftallyClient, Refused, type UsagePage } from "../../client/index.ts";
import { LONGEST_PERIOD_MS, type PeriodUnit, takesAnchor } from "../../state-machine/index.ts";
import { Concurrency } from "./concurrency.ts";

/** The request for one subject's periods takes about as long as this many rows in a list of the whole policy. */
const ROWS_PER_REQUEST = 10;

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
    const page = await this.#readPolicyPage(1);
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
      const keys = policyKeys
        ? (policyKeys.get(toStoredSubject(own)) ?? [])
        : await this.#listSubject(subject);
      return keys.map((key) => ({ subject, key }));
    });
    return lists.flat();
  }

  /** Gives up once a request for each of the file's subjects would have been faster. */
  async #listPolicy(): Promise<Map<string | undefined, string[]> | undefined> {
    const keys: string[] = [];
    let cursor: string | undefined;
    for (let left = this.#file.earliest.size * ROWS_PER_REQUEST; left > 0; left -= PAGE_MAX) {
      const page = await this.#readPolicyPage(Math.min(left, PAGE_MAX), cursor);
      if (page === undefined) break;
      keys.push(...page.usage.map(({ key }) => key));
      cursor = page.cursor;
      if (cursor === undefined) return Map.groupBy(keys, toStoredSubject);
    }
    return undefined;
  }

  #listSubject(subject: string): Promise<string[]> {
    const selection = this.#select(this.#file.earliest.get(subject) ?? 0);
    // An expired period has no rows to compare, so its warning is ignored.
    const rows = this.#client.usage.list({ ...selection, subject, onWarning: () => undefined });
    return Array.fromAsync(rows, ({ key }) => key);
  }

  /** Returns undefined if the token may not read all subjects. */
  async #readPolicyPage(limit: number, cursor?: string): Promise<UsagePage | undefined> {
    try {
      return await this.#client.usage.page({ ...this.#select(this.#file.first), limit, cursor });
    } catch (error) {
      if (error instanceof Refused && error.code === "NOT_ALLOWED") return undefined;
      throw error;
    }
  }

  /** An ended period once contained the timestamps of its rows, so its new end is less than one period before them. */
  #select(first: number): { readonly policy: string; readonly since: Date; readonly at: Date } {
    const { policy, per, last } = this.#file;
    const since = this.mayHaveEnded ? Math.max(0, first - LONGEST_PERIOD_MS[per]) : first;
    return { policy, since: new Date(since), at: new Date(last) };
  }
}
