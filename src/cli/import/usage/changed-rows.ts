/**
 * Finds the rows without IDs that have changed since an earlier import, as a daily total does while its day runs. Such a row gets
 * another derived ID, so both of its values would be billed.
 *
 * Rows are compared within a *slot*: one subject, time and label. A new row is a change if the slot has an imported row with the
 * same sign that the file lacks, unless refunds cancel all that the file lacks there.
 *
 * Named labels are part of a derived ID, so a row also gets another ID if an import has other `--labels` than an earlier one. A stored
 * row is compared with the new rows whose named labels do not contradict its own.
 *
 * A reading that has grown simply raises its peak. It is a change only if it has fallen, and the earlier one is still the peak.
 */

import { isIPv6 } from "node:net";
import { DAY_MS, PAGE_MAX } from "../../../base/index.ts";
import type { RaftallyClient, RecordedEvent } from "../../../client/index.ts";
import { Concurrency } from "../records/concurrency.ts";
import { derivePrefix, type ImportedEvent, isDerivedId } from "./events.ts";
import { encodeLabels, haveOtherValues, type RowLabels } from "./labels.ts";
import type { Measure } from "./measures.ts";
import { type FileRange, PeriodCounters } from "./period-counters.ts";
import { findOpenPeriods, type OpenPeriod } from "./periods.ts";
import type { Target } from "./probe.ts";

/** Covers a month of daily totals. */
const FIRST_PAGE_EVENTS = 32;
/** The client sends this many concurrent reads in several requests, so the node's threads work on them side by side. */
const READS_MAX = 256;
/** The later pages of concurrent reads share this many events, because checks wait while a node reads them. */
const SHARED_EVENTS = 4_096;

interface StoredRow {
  readonly event: string;
  readonly by: bigint;
  readonly labels?: RowLabels | undefined;
}

interface ChangedRow {
  readonly row: ImportedEvent;
  /** Set if the cluster has this very row, but with more or fewer named labels. */
  readonly isRelabeled?: true;
  /** The sum of the slot's stored rows that the file lacks, or the peak that they have set. */
  readonly stored: bigint;
}

export interface UsageFile extends FileRange, Target {
  /** The period of each subject's earliest row, if it takes new events. */
  readonly earliestPeriods: ReadonlyMap<string, OpenPeriod>;
  readonly measure: Measure;
  readonly hasTypes: boolean;
  readonly isRounded: boolean;
}

const toSlot = (subject: string, at: number, label = ""): string => `${subject}\n${at}\n${label}`;
const toRowName = (subject: string, event: string): string => `${subject}\n${event}`;
const isRefund = ({ by }: StoredRow): boolean => by < 0n;
const sum = (rows: readonly StoredRow[]): bigint => rows.reduce((total, { by }) => total + by, 0n);
const contains = (period: OpenPeriod | undefined, at: number): boolean =>
  period !== undefined && period.from <= at && at < period.until;

function findFallenReading(rows: readonly ImportedEvent[], [peak]: readonly StoredRow[]): ChangedRow[] {
  if (peak === undefined || rows.some(({ by }) => by >= peak.by)) return [];
  return rows.slice(0, 1).map((row) => ({ row, stored: peak.by }));
}

/** Pairs each stored row with at most one new row that differs from it only in which labels it has. */
function findRelabeled(
  added: readonly ImportedEvent[],
  missing: readonly StoredRow[],
): Map<ImportedEvent, StoredRow> {
  const pairs = new Map<ImportedEvent, StoredRow>();
  if ([...added, ...missing].every(({ labels }) => labels === undefined)) return pairs;
  const unpaired = Map.groupBy(missing, ({ event }) => event.split("-", 2).join("-"));
  for (const row of added) {
    const twins = unpaired.get(derivePrefix(row).slice(0, -1)) ?? [];
    const at = twins.findIndex(
      ({ labels }) =>
        !haveOtherValues(labels, row.labels) && encodeLabels(labels) !== encodeLabels(row.labels),
    );
    for (const twin of at < 0 ? [] : twins.splice(at, 1)) pairs.set(row, twin);
  }
  return pairs;
}

export class ChangedRows {
  readonly #client: RaftallyClient;
  readonly #file: UsageFile;
  readonly #counters: PeriodCounters;
  readonly #concurrency = new Concurrency(READS_MAX);
  /** The period that was last found for each subject. */
  readonly #periods: Map<string, OpenPeriod>;
  readonly #readKeys = new Set<string>();
  /** For each subject, the latest time of a row that can be in an ended period (see period-counters.ts). */
  readonly #doubtfulUntil = new Map<string, number>();
  #runningReads = 0;
  /** The imported rows and the refunds that the cluster has, and the file has not shown yet, by subject and ID. */
  readonly #missing = new Map<string, StoredRow & { readonly slot: string }>();
  /** The slots that have such rows, each with the file's rows that the cluster lacks. */
  readonly #slots = new Map<string, ImportedEvent[] | undefined>();

  constructor(client: RaftallyClient, file: UsageFile) {
    this.#client = client;
    this.#file = file;
    this.#counters = new PeriodCounters(client, file);
    this.#periods = new Map(file.earliestPeriods);
  }

  /** Returns one row for each changed total, and each relabeled row. @param batches - the file's rows, with their derived IDs. */
  async find(batches: AsyncIterable<readonly ImportedEvent[]>): Promise<ChangedRow[]> {
    if (await this.#counters.isEmpty()) return [];
    for await (const batch of batches) {
      await this.#readPeriods(batch);
      if (this.#counters.mayHaveEnded) await this.#readEndedPeriods(batch);
      for (const row of batch) {
        const slot = toSlot(row.subject, row.at, row.label);
        if (this.#missing.delete(toRowName(row.subject, row.event)) || !this.#slots.has(slot)) continue;
        const added = this.#slots.get(slot) ?? [];
        added.push(row);
        this.#slots.set(slot, added);
      }
    }
    return [...Map.groupBy(this.#missing.values(), ({ slot }) => slot)]
      .flatMap(([slot, missing]) => this.#compare(this.#slots.get(slot) ?? [], missing))
      .sort((a, b) => a.row.line - b.row.line);
  }

  #compare(added: readonly ImportedEvent[], missing: readonly StoredRow[]): ChangedRow[] {
    const pairs = findRelabeled(added, missing);
    const paired = new Set(pairs.values());
    return [
      ...[...pairs].map(([row, { by }]): ChangedRow => ({ row, stored: by, isRelabeled: true })),
      ...this.#compareValues(
        added.filter((row) => !pairs.has(row)),
        missing.filter((row) => !paired.has(row)),
      ),
    ];
  }

  #compareValues(added: readonly ImportedEvent[], inSlot: readonly StoredRow[]): ChangedRow[] {
    return [...Map.groupBy(added, ({ traits, labels }) => traits + encodeLabels(labels)).values()].flatMap(
      (rows) => {
        const [sample] = rows;
        const missing = inSlot.filter(({ labels }) => !haveOtherValues(labels, sample?.labels));
        const imported = missing.filter(
          (one) =>
            sample !== undefined &&
            one.by !== 0n &&
            isDerivedId(one.event) &&
            this.#hasSameOrigin(sample, one),
        );
        if (this.#file.measure === "peak") return findFallenReading(rows, imported);
        const signs = new Set(imported.map(isRefund));
        const row = rows.find((one) => signs.has(isRefund(one)));
        const stored = sum(imported) + sum(missing.filter(({ event }) => !isDerivedId(event)));
        return row === undefined || stored + sum(rows.filter(isRefund)) === 0n ? [] : { row, stored };
      },
    );
  }

  /**
   * The cluster stores neither the type of a row nor its address within an IPv6 network, but the derived ID depends on both. The ID
   * of a rounded row cannot be recomputed from its stored value, so with `--round` any row of the slot may be the earlier total.
   */
  #hasSameOrigin(row: ImportedEvent, { event, by }: StoredRow): boolean {
    const mayShareSlot = this.#file.hasTypes || isIPv6(row.subject);
    return !mayShareSlot || this.#file.isRounded || event.startsWith(derivePrefix({ ...row, by }));
  }

  /** Reads the periods of these rows, unless they have been read. Each round asks for one row of each likely period. */
  async #readPeriods(batch: readonly ImportedEvent[]): Promise<void> {
    let unknown = batch.filter((row) => this.#findPeriod(row) === undefined);
    await this.#readCounters(batch.map((row) => ({ subject: row.subject, period: this.#findPeriod(row) })));
    while (unknown.length > 0) {
      const groups = [...Map.groupBy(unknown, (row) => this.#guessPeriod(row)).values()];
      const asked = groups.flatMap((rows) => rows.slice(0, 1));
      const periods = await findOpenPeriods(this.#client, this.#file.policy, asked);
      await this.#readCounters(asked.map(({ subject }, index) => ({ subject, period: periods[index] })));
      unknown = groups.flatMap((rows, index) =>
        rows.filter(({ at }) => at !== asked[index]?.at && !contains(periods[index], at)),
      );
    }
  }

  /** Reads all periods of each subject that has a new row which can be in an ended period. */
  async #readEndedPeriods(batch: readonly ImportedEvent[]): Promise<void> {
    const known = batch.flatMap(({ subject, event, at }) => {
      const period = this.#periods.get(subject);
      const isDoubtful =
        at <= (this.#doubtfulUntil.get(subject) ?? 0) && !this.#missing.has(toRowName(subject, event));
      return isDoubtful && period !== undefined ? { subject, key: period.key } : [];
    });
    const counters = await this.#counters.listOnce(known);
    await this.#concurrency.map(counters, ({ subject, key }) => this.#readCounter(subject, key));
  }

  #findPeriod({ subject, at }: ImportedEvent): OpenPeriod | undefined {
    const period = this.#periods.get(subject);
    return contains(period, at) ? period : undefined;
  }

  /** Assumes that all periods of a subject have the length of its known one. A wrong guess only costs another round. */
  #guessPeriod({ subject, at }: ImportedEvent): string {
    const known = this.#periods.get(subject);
    if (known === undefined || known.until === known.from) return subject;
    return `${subject}\n${Math.floor((at - known.from) / (known.until - known.from))}`;
  }

  async #readCounters(found: readonly { subject: string; period: OpenPeriod | undefined }[]): Promise<void> {
    await this.#concurrency.map(found, async ({ subject, period }) => {
      if (period === undefined) return;
      this.#periods.set(subject, period);
      await this.#readCounter(subject, period.key);
    });
  }

  async #readCounter(subject: string, key: string): Promise<void> {
    // Several addresses can share the counter of their network.
    const name = `${subject}\n${key}`;
    if (this.#readKeys.has(name)) return;
    this.#readKeys.add(name);
    const earliest = this.#file.earliest.get(subject) ?? 0;
    // The cluster refuses usage that is dated more than a day ahead, so an earlier recording belongs to no row of the file.
    const isRecent = ({ recordedAt }: RecordedEvent): boolean =>
      new Date(recordedAt).getTime() >= earliest - DAY_MS;
    let cursor: string | undefined;
    let oldest: RecordedEvent | undefined;
    this.#runningReads++;
    do {
      const share = Math.min(PAGE_MAX, Math.ceil(SHARED_EVENTS / this.#runningReads));
      const limit = cursor === undefined ? FIRST_PAGE_EVENTS : share;
      const page = await this.#client.events(key, { order: "newest", limit, cursor });
      const isPeak = this.#file.measure === "peak";
      for (const { event, by: counted, requested = counted, at, label, labels } of page.events) {
        const by = isPeak ? requested : counted;
        if (isPeak && by !== page.value - page.held) continue;
        const time = new Date(at).getTime();
        if (time < earliest || time > this.#file.last || (by >= 0 && !isDerivedId(event))) continue;
        const slot = toSlot(subject, time, label);
        this.#missing.set(toRowName(subject, event), { event, by: BigInt(by), labels, slot });
        this.#slots.set(slot, this.#slots.get(slot));
      }
      oldest = page.events.at(-1) ?? oldest;
      cursor = page.events.every(isRecent) ? page.cursor : undefined;
    } while (cursor !== undefined);
    this.#runningReads--;
    // An ended period has only the rows that were recorded before its successor's first event.
    const doubtfulUntil =
      oldest === undefined ? Number.POSITIVE_INFINITY : new Date(oldest.recordedAt).getTime() + DAY_MS;
    this.#doubtfulUntil.set(subject, Math.max(doubtfulUntil, this.#doubtfulUntil.get(subject) ?? 0));
  }
}
