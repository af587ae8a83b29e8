/** The log files that `--then-log` has yet to accept. They go in order and never past a failure, so that the copy has no hole. */

import { join } from "node:path";
import {
  advanceEnd,
  continuesStretch,
  inspectLog,
  type LogFile,
  listLogNames,
  type NamedLog,
  parseLogName,
  type Stretch,
} from "../../store/index.ts";
import type { Backlog } from "./shipping-queue.ts";
import { ShippingRecord } from "./shipping-record.ts";

const RECORD_FILE = "shipped";

export type SentStretch = Pick<Stretch, "start" | "end">;

interface SentLog {
  /** The `createdAt` of the last file that the command has accepted. */
  readonly through: number;
  /** The last stretch of the copy. A restore ignores the earlier ones. */
  readonly stretch?: SentStretch | undefined;
}

interface LogBacklogOptions {
  readonly folder: string;
  readonly command: string;
  /** The log in the directory, oldest first. */
  readonly stretches: readonly Stretch[];
  /** The log index of the latest backup; 0 if there is none. */
  readonly backupIndex: number;
}

export class LogBacklog implements Backlog<NamedLog> {
  readonly #folder: string;
  readonly #record: ShippingRecord<SentLog>;
  #sent: SentLog;

  constructor(options: LogBacklogOptions) {
    const { folder, command } = options;
    this.#folder = folder;
    this.#record = new ShippingRecord(join(folder, RECORD_FILE), command);
    const { through, stretch } = loadSentLog(this.#record, options);
    // If the log files were removed, a new one may get an earlier name than the last one that was sent.
    this.#sent = { through: Math.min(through, listLogNames(folder).at(-1)?.createdAt ?? 0), stretch };
  }

  get stretch(): SentStretch | undefined {
    return this.#sent.stretch;
  }

  isUnsent({ createdAt }: NamedLog): boolean {
    return createdAt > this.#sent.through;
  }

  listUnsent(): readonly NamedLog[] {
    return listLogNames(this.#folder).filter((file) => file.end !== undefined && this.isUnsent(file));
  }

  async send(name: NamedLog, command: () => Promise<void>): Promise<void> {
    const file = inspectLog(name);
    const before = file && this.#findStretchBefore(file);
    // Even a command that fails may deliver the file, and so begin a new stretch in the copy.
    this.#sent = { ...this.#sent, stretch: before };
    await command();
    const stretch = file && before && { start: before.start, end: advanceEnd(before.end, file.end) };
    this.#sent = { through: name.createdAt, stretch };
    this.#record.write(this.#sent);
  }

  /** Returns the stretch that the file continues, which is empty after a gap. */
  #findStretchBefore({ start }: LogFile): SentStretch {
    const { stretch } = this.#sent;
    if (stretch !== undefined && continuesStretch(stretch, start)) return stretch;
    return { start, end: { index: start.index, chain: start.chain, time: 0 } };
  }
}

function loadSentLog(
  record: ShippingRecord<SentLog>,
  { stretches, backupIndex }: LogBacklogOptions,
): SentLog {
  const stored = record.read();
  if (stored === undefined) return parseFileName(record.readText(), stretches);
  if (stored.isSameCommand) return stored.content;
  // Sending a week of files again would delay the current log for hours. A restore needs only the log since the latest backup.
  const files = stretches.at(-1)?.files ?? [];
  const first = files.findLast(({ start }) => start.index <= backupIndex) ?? files[0];
  return { through: Math.min(stored.content.through, (first?.createdAt ?? Number.POSITIVE_INFINITY) - 1) };
}

/** The record of a schedule of 3.0.0 is the name of the last file that was accepted. */
function parseFileName(text: string, stretches: readonly Stretch[]): SentLog {
  const { createdAt = 0, end } = parseLogName(text) ?? {};
  const start = stretches.find(({ files }) => files.some((file) => file.createdAt === createdAt))?.start;
  return { through: createdAt, stretch: start && end && { start, end } };
}
