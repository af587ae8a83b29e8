/** Decides whether a node's log, or a new backup, continues the history in a schedule's directory. It does no I/O. */

import type { LogPage } from "../../client/index.ts";
import {
  type BackupManifest,
  backupOrigin,
  type LogStart,
  type Origin,
  relate,
  type StoredBackup,
  type Stretch,
} from "../../store/index.ts";

/** A follower may have applied an entry a little before the leader, which is then current without it. */
const APPLY_SKEW_MS = 2_000;

export interface Position extends LogStart {
  /** The cluster time at which this was the end of the log; 0 if unknown. */
  readonly time: number;
}

export type Verdict =
  | "continues"
  /** The node is behind, or has not joined a cluster yet. */
  | "unknown"
  /** The entries after the position are lost, or no longer lead to the node's state. */
  | "gap"
  /** The directory is empty, or the cluster was restored. */
  | "newHistory"
  /** The same nodes have lost entries that the directory has. */
  | "reverted"
  /** The cluster restarted empty, is another one, or is one that a restore has replaced. */
  | "foreign";

/** A backup already contains the effect of every skipped entry up to its index. */
function backupPosition(backup: BackupManifest): Position {
  const { index, chain } = backup.meta;
  return { ...backupOrigin(backup), index, chain, skipped: index, time: 0 };
}

export class LogHistory {
  /** The position after which the log is copied next. */
  #position: Position | undefined;
  /** The log is complete from this index to the position. */
  #stretchStart = 0;
  /** The current cluster's log up to this index was deleted. */
  #droppedThrough = 0;
  /** The position of the current cluster's latest backup. */
  #backup: Position | undefined;
  /** The clusters that the directory has followed before a restore. */
  readonly #former: Origin[] = [];

  /** @param backups - oldest first. */
  constructor(backups: readonly StoredBackup[], lastStretch: Stretch | undefined) {
    const newest = backups.at(-1);
    const lastFile = lastStretch?.files.at(-1);
    if (lastStretch !== undefined && lastFile !== undefined) {
      this.#position = { ...lastFile.start, ...lastStretch.end };
      this.#stretchStart = lastStretch.start.index;
    }
    if (
      newest !== undefined &&
      (this.isCurrent(backupOrigin(newest.manifest)) || newest.createdAt > (lastFile?.createdAt ?? 0))
    )
      this.addBackup(newest.manifest);
    this.#former.push(
      ...backups.map(({ manifest }) => backupOrigin(manifest)).filter((origin) => !this.isCurrent(origin)),
    );
  }

  get position(): Position | undefined {
    return this.#position;
  }

  /** The position of the current cluster's latest backup. */
  get backup(): Position | undefined {
    return this.#backup;
  }

  /** Whether the log that is being copied is useless, because no backup leads to it. */
  get needsBackup(): boolean {
    return this.#position !== undefined && (this.#backup?.index ?? -1) < this.#stretchStart;
  }

  /** Whether the log after the latest backup was deleted to make room for the next backup. */
  get hasDroppedRecentLog(): boolean {
    return this.#backup !== undefined && this.#backup.index < this.#droppedThrough;
  }

  isCurrent(origin: Origin): boolean {
    return this.#position !== undefined && relate(this.#position, origin) === "same";
  }

  #judgeOrigin(origin: Origin): "continues" | "newHistory" | "foreign" {
    if (this.#position === undefined) return "newHistory";
    const relation = relate(this.#position, origin);
    if (relation === "same") return "continues";
    const isFormer = this.#former.some((former) => relate(former, origin) === "same");
    return relation === "unrelated" || isFormer ? "foreign" : "newHistory";
  }

  /** @param page - the response to a request for the entries after the position. */
  judgePage(page: LogPage): Verdict {
    if (page.incarnations.length === 0) return "unknown";
    const verdict = this.#judgeOrigin(page);
    if (verdict !== "continues" || this.#position === undefined) return verdict;
    const { index, time, skipped } = this.#position;
    if (page.status === "differs") return "reverted";
    if (page.status === "behind")
      return page.applied < index && time > 0 && page.time > time + APPLY_SKEW_MS ? "reverted" : "unknown";
    return page.status === "gone" || page.skipped > skipped ? "gap" : "continues";
  }

  /** Nodes of 2.0 serve no log, so a backup is judged by itself too. */
  judgeBackup(backup: BackupManifest): Verdict {
    const verdict = this.#judgeOrigin(backupOrigin(backup));
    if (verdict !== "continues" || this.#backup === undefined) return verdict;
    const { index, chain } = backup.meta;
    const isLater =
      index > this.#backup.index || (index === this.#backup.index && chain === this.#backup.chain);
    return isLater ? "continues" : "reverted";
  }

  /** Records that the entries of a page are durable. */
  advance({ index, chain, time, incarnations }: LogPage): void {
    if (this.#position === undefined) return;
    // A node that is behind may not know of the latest member.
    const hasMore = incarnations.length > this.#position.incarnations.length;
    this.#position = { ...this.#position, index, chain, time, ...(hasMore && { incarnations }) };
  }

  beginStretch(start: Position): void {
    if (this.#position !== undefined && !this.isCurrent(start)) {
      this.#former.push(this.#position);
      this.#backup = undefined;
      this.#droppedThrough = 0;
    }
    this.#position = start;
    this.#stretchStart = start.index;
  }

  addBackup(backup: BackupManifest): void {
    const position = backupPosition(backup);
    if (!this.isCurrent(position)) this.beginStretch(position);
    this.#backup = position;
  }

  /** Records that the files up to `index` were deleted. */
  dropLog(index: number): void {
    this.#stretchStart = Math.max(this.#stretchStart, index);
    this.#droppedThrough = Math.max(this.#droppedThrough, index);
  }
}
