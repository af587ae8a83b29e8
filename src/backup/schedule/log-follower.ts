/** The part of a backup schedule that copies the log, about once a second. */

import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { systemReason } from "../../base/index.ts";
import type { LogPage, NodeClient } from "../../client/index.ts";
import { encodeFrame, type LogWriter, relate } from "../../store/index.ts";
import type { Output } from "../output.ts";
import { pause } from "../pause.ts";
import type { LogHistory, Position, Verdict } from "./log-history.ts";
import type { LogSources, SourcePage } from "./log-sources.ts";

const POLL_MS = 1_000;
/** The pause between two pages while the schedule catches up. */
const CATCH_UP_MS = 50;
/** After a failed write the same page is requested again, for which a node may have to read a segment. */
const WRITE_RETRY_MS = 10_000;
/** A gap or a problem counts once this many polls in a row have found it. Behind a load balancer, each poll may reach another node. */
const PATIENCE_POLLS = 3;
const FILE_MS = 60_000;
const FILE_BYTES = 16_777_216;
/**
 * This file exists while the cluster is known to have lost entries. Once the cluster has compacted its new entries at the same
 * indexes, a restarted schedule could no longer tell that from a gap.
 */
const REVERTED_FILE = "reverted";
const NO_ENTRIES: Uint8Array = new Uint8Array();

export const STRANGER_REASONS = {
  reverted: "the cluster lacks writes that the directory has, as if its nodes had started from older copies",
  foreign: "the cluster has lost its data, or is not the one that the directory belongs to",
} as const;

export type Stranger = keyof typeof STRANGER_REASONS;

interface FollowerOptions {
  readonly folder: string;
  readonly output: Output;
  readonly history: LogHistory;
  readonly sources: LogSources;
  readonly writer: LogWriter;
  /** Rejects if the disk has no room for a frame of this size. */
  readonly reserve: (bytes: number) => Promise<void>;
  readonly shippedUntil: () => number | undefined;
  /** Called when a file has got its final name. */
  readonly onFinished: () => void;
}

interface OpenFile {
  /** When the file got its first frame. */
  readonly openedMs: number;
  /** The cluster time up to which the directory can be restored without this file. */
  readonly copiedBefore: number | undefined;
  /** The position after the last frame. */
  end: Position;
}

export class LogFollower {
  readonly #options: FollowerOptions;
  #backupTime: number | undefined;
  #copiedUntil: number | undefined;
  /** The node that continued the history in the latest poll, if any did. */
  source: SourcePage | undefined;
  /** The node that made the cluster a {@link stranger} in the latest poll. */
  strangerNode: NodeClient | undefined;
  #isForeign = false;
  #isReverted: boolean;
  #file: OpenFile | undefined;
  #failedPolls = 0;
  #gapPolls = 0;
  #problem: string | undefined;

  constructor(options: FollowerOptions) {
    this.#options = options;
    this.#isReverted = existsSync(join(options.folder, REVERTED_FILE));
    if (options.history.position === undefined) this.#setReverted(false);
  }

  /** The cluster time up to which the directory can be restored; undefined before its first backup. */
  get copiedUntil(): number | undefined {
    return this.#options.history.hasDroppedRecentLog ? this.#backupTime : this.#copiedUntil;
  }

  /** @param time - the directory's latest backup has every write that was acknowledged before this cluster time. */
  recordBackupTime(time: number): void {
    this.#backupTime = time;
    this.#copiedUntil = Math.max(this.#copiedUntil ?? 0, time);
  }

  /** Set while the cluster must be neither copied nor backed up. */
  get stranger(): Stranger | undefined {
    if (this.#isForeign) return "foreign";
    return this.#isReverted ? "reverted" : undefined;
  }

  get isCopying(): boolean {
    return this.#failedPolls < PATIENCE_POLLS;
  }

  /** Polls until `stop` aborts, and then once more. */
  async run(stop: AbortSignal): Promise<void> {
    while (!stop.aborted) {
      const beganMs = performance.now();
      await pause(beganMs + (await this.poll(stop)) - performance.now(), stop);
    }
    await this.poll(AbortSignal.timeout(POLL_MS));
    await this.#finishFile().catch((error: unknown) => this.#fail(systemReason(error), PATIENCE_POLLS));
  }

  /** Never rejects. Returns the time from the start of this poll to the next, in ms. */
  async poll(stop: AbortSignal): Promise<number> {
    try {
      if (await this.#options.writer.closeIfDeleted()) this.#skipDeletedFile();
      // This comes before the request, so that the last file reaches `--then-log` even if the cluster is gone.
      const isOld = this.#file !== undefined && performance.now() - this.#file.openedMs >= FILE_MS;
      if (isOld || this.#options.writer.bytes >= FILE_BYTES) await this.#finishFile();
      return await this.#copyPage(stop);
    } catch (error) {
      this.#fail(systemReason(error), PATIENCE_POLLS);
      return WRITE_RETRY_MS;
    }
  }

  async #copyPage(stop: AbortSignal): Promise<number> {
    const { history, sources, shippedUntil } = this.#options;
    const { position } = history;
    const coverage = { copiedUntil: this.copiedUntil, shippedUntil: shippedUntil() };
    const found: Map<Verdict, SourcePage> = new Map();
    for await (const read of sources.read(
      { after: position?.index, chain: position?.chain, ...coverage },
      stop,
    )) {
      // A backup has begun a new history meanwhile.
      if (history.position !== position) return CATCH_UP_MS;
      const verdict = history.judgePage(read.page);
      // A stretch begins only at a node that is known to be current.
      if (read.page.time > 0 || (verdict !== "gap" && verdict !== "newHistory")) found.set(verdict, read);
      if (verdict === "continues" || (position === undefined && found.has("newHistory"))) break;
    }
    const continued = found.get("continues");
    const restored = found.get("newHistory");
    if (continued || restored) this.#setReverted(false);
    else if (found.has("reverted")) this.#setReverted(true);
    const gap = this.#isReverted || continued || restored ? undefined : found.get("gap");
    this.#gapPolls = gap === undefined ? 0 : this.#gapPolls + 1;
    this.source = continued ?? restored ?? gap;
    this.#isForeign = this.source === undefined && found.has("foreign");
    this.strangerNode = this.stranger && (found.get(this.stranger) ?? found.get("gap"))?.node;
    if (continued !== undefined && position !== undefined) await this.#append(position, continued.page);
    else if (restored !== undefined) await this.#beginStretch(restored.page);
    else if (gap !== undefined && position !== undefined) return await this.#skipGap(position, gap.page);
    else if (!stop.aborted) this.#fail(this.#describeFailure(), 1);
    return continued !== undefined && continued.page.index < continued.page.applied ? CATCH_UP_MS : POLL_MS;
  }

  #describeFailure(): string {
    if (this.stranger !== undefined) return STRANGER_REASONS[this.stranger];
    return this.#options.sources.problems.join("; ") || "no node is up to date";
  }

  #setReverted(isReverted: boolean): void {
    const path = join(this.#options.folder, REVERTED_FILE);
    const wasReverted = this.#isReverted;
    this.#isReverted = isReverted;
    if (isReverted && !wasReverted) writeFileSync(path, "");
    else if (wasReverted && !isReverted) rmSync(path, { force: true });
  }

  async #skipGap(position: Position, page: LogPage): Promise<number> {
    const { history, output } = this.#options;
    if (this.#gapPolls < PATIENCE_POLLS) return POLL_MS;
    // The nodes may still have the log after the latest backup, which saves a new backup.
    if (history.backup !== undefined && history.backup.index > position.index)
      history.beginStretch(history.backup);
    else await this.#beginStretch(page);
    const range = `${position.index + 1} to ${history.position?.index}`;
    output.warn(
      `The log's copy has a gap: no node has the entries ${range}. A full backup covers their writes.`,
    );
    return CATCH_UP_MS;
  }

  /** Fetching the entries again would not do, because whoever has deleted the file may have deleted the backups too. */
  #skipDeletedFile(): void {
    const { history, output } = this.#options;
    this.#copiedUntil = this.#file?.copiedBefore;
    this.#file = undefined;
    if (this.#backupTime !== undefined) this.recordBackupTime(this.#backupTime);
    if (history.position !== undefined) history.beginStretch(history.position);
    output.warn(
      `The log's copy has a gap: its open file was deleted at index ${history.position?.index}. A full backup covers its writes.`,
    );
  }

  /** The log is followed before its backup is taken, or the nodes could drop the next entries during the download. */
  async #beginStretch(page: LogPage): Promise<void> {
    const { clusterId, incarnations, skipped, index, chain, time } = page;
    const start = { clusterId, incarnations, skipped, index, chain, time };
    await this.#write(start, { ...page, entries: NO_ENTRIES });
    this.#options.history.beginStretch(start);
    this.#succeed();
  }

  async #append(position: Position, page: LogPage): Promise<void> {
    const { history } = this.#options;
    if (page.entries.length > 0 || (this.#file === undefined && page.time > 0))
      await this.#write(position, page);
    if (history.position !== position) return;
    // An idle node that is cut off from the others reports an earlier time, or none.
    if (page.entries.length > 0 || page.time > position.time) history.advance(page);
    if (page.time > 0 && !history.needsBackup) this.#copiedUntil = history.position?.time;
    this.#succeed();
  }

  async #write(
    after: Position,
    page: Pick<LogPage, "index" | "chain" | "digest" | "time" | "entries">,
  ): Promise<void> {
    const end = this.#file?.end ?? after;
    // A file has no gap inside, and belongs to one cluster.
    if (end.chain !== after.chain || end.skipped !== after.skipped || relate(end, after) !== "same")
      await this.#finishFile();
    const frame = encodeFrame(page, page.entries);
    await this.#options.reserve(frame.length);
    // A failed append may leave a file with only its header.
    this.#file ??= { openedMs: performance.now(), copiedBefore: this.#copiedUntil, end: after };
    await this.#options.writer.append(after, frame, page);
    this.#file.end = { ...after, index: page.index, chain: page.chain, time: page.time };
  }

  /** A file ends with an empty frame if the cluster was idle, which proves that nothing was written until then. */
  async #finishFile(): Promise<void> {
    const { history, writer } = this.#options;
    const { position } = history;
    const end = this.#file?.end;
    const wasIdle = end !== undefined && position?.chain === end.chain && position.time > end.time;
    if (wasIdle)
      await this.#write(end, { ...position, digest: 0, entries: NO_ENTRIES }).catch(() => undefined);
    await writer.finish();
    this.#file = undefined;
    this.#options.onFinished();
  }

  #succeed(): void {
    const { history, output } = this.#options;
    if (this.#problem !== undefined)
      output.warn(`The log is being copied, at index ${history.position?.index}.`);
    this.#problem = undefined;
    this.#failedPolls = 0;
  }

  #fail(problem: string, polls: number): void {
    this.#failedPolls += polls;
    if (this.isCopying || problem === this.#problem) return;
    this.#problem = problem;
    this.#options.output.warn(`The log is NOT being copied: ${problem}.`);
  }
}
