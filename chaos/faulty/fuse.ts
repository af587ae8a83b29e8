/** A file that tells another process where to die. */

import { readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { NodePoint } from "./points.ts";

/** The entry point, for `Launch.program`. */
export const FAULTY_NODE: string = fileURLToPath(new URL("./node.ts", import.meta.url));

/** The environment variable of the node that has the path of the file. */
export const FUSE_VARIABLE = "RAFTALLY_CHAOS_FUSE";
/**
 * If set, the node takes a snapshot after this many entries and keeps as few in its log, so that other nodes need
 * snapshots.
 */
export const SMALL_VARIABLE = "RAFTALLY_CHAOS_SNAPSHOT_ENTRIES";
/**
 * If set, the log has segments of this many bytes, and about one segment of it stays in memory. A start then leaves
 * segments unread. Without `SMALL_VARIABLE`, a snapshot is due whenever the log has a quarter of the last one's size.
 */
export const SEGMENT_VARIABLE = "RAFTALLY_CHAOS_SEGMENT_BYTES";

export class Fuse {
  readonly path: string;
  /** The armed fuse that `#reached` belongs to, as the text of the file. */
  #armed = "";
  #reached = 0;

  constructor(path: string) {
    this.path = path;
  }

  /** Makes the node die when it reaches `point` for the nth time from now on. */
  arm(point: NodePoint, nth: number): void {
    rmSync(this.#blown, { force: true });
    // Replace the file atomically, because the node may read it at any time. The timestamp makes two equal requests
    // differ.
    writeFileSync(`${this.path}.new`, `${point} ${nth} ${performance.now()}`);
    renameSync(`${this.path}.new`, this.path);
  }

  disarm(): void {
    rmSync(this.path, { force: true });
  }

  /** Whether the fuse has killed a node. */
  get isBlown(): boolean {
    return statSync(this.#blown, { throwIfNoEntry: false }) !== undefined;
  }

  get #blown(): string {
    return `${this.path}.blown`;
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
    renameSync(this.path, this.#blown);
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
