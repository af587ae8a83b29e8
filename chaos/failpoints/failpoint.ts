/** A file through which a test sets the point at which a node kills itself. */

import { readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { NodePoint } from "./points.ts";

/** The entry point, for `Launch.program`. */
export const FAILPOINT_NODE: string = fileURLToPath(new URL("./node.ts", import.meta.url));

/** The environment variable that passes the path of the file to the node. */
export const FAILPOINT_VARIABLE = "RAFTALLY_CHAOS_FAILPOINT";
/**
 * If set, the node takes a snapshot after this many entries and keeps as few in its log, so that other nodes need
 * snapshots.
 */
export const SNAPSHOT_VARIABLE = "RAFTALLY_CHAOS_SNAPSHOT_ENTRIES";
/**
 * If set, the log has segments of this many bytes, and about one segment of it stays in memory. A start then leaves
 * segments unread. Without `SNAPSHOT_VARIABLE`, a snapshot is due whenever the log has a quarter of the last one's size.
 */
export const SEGMENT_VARIABLE = "RAFTALLY_CHAOS_SEGMENT_BYTES";

export class Failpoint {
  readonly path: string;
  /** The armed failpoint that `#reached` belongs to, as the text of the file. */
  #armed = "";
  #reached = 0;

  constructor(path: string) {
    this.path = path;
  }

  /** Makes the node die when it reaches `point` for the nth time from now on. */
  arm(point: NodePoint, nth: number): void {
    rmSync(this.#firedPath, { force: true });
    // Replace the file atomically, because the node may read it at any time. The timestamp makes two equal requests
    // differ.
    writeFileSync(`${this.path}.new`, `${point} ${nth} ${performance.now()}`);
    renameSync(`${this.path}.new`, this.path);
  }

  disarm(): void {
    rmSync(this.path, { force: true });
  }

  /** Whether the failpoint has killed a node. */
  get hasFired(): boolean {
    return statSync(this.#firedPath, { throwIfNoEntry: false }) !== undefined;
  }

  get #firedPath(): string {
    return `${this.path}.fired`;
  }

  /** Called by the node at each point. Does not return if the node has to die here. */
  reach(point: NodePoint): void {
    const armed = this.#read();
    const [wanted, nth] = armed.split(" ");
    if (wanted !== point) return;
    if (armed !== this.#armed) this.#reached = 0;
    this.#armed = armed;
    this.#reached += 1;
    if (this.#reached < Number(nth)) return;
    renameSync(this.path, this.#firedPath);
    process.kill(process.pid, "SIGKILL");
  }

  #read(): string {
    try {
      return readFileSync(this.path, "utf8");
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return "";
      throw error;
    }
  }
}
