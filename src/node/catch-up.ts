/** Estimates how far each learner has caught up with the leader's log, and how long it still needs. */

import type { NodeId, RaftStatus } from "../raft/index.ts";

export interface CatchUpSample {
  readonly match: number;
  /** The snapshot that is being sent to the learner: its index, and the fraction sent so far, from 0 to 1. */
  readonly snapshot: { readonly index: number; readonly share: number } | undefined;
  /** The last index of the leader's log. */
  readonly last: number;
}

export interface CatchUpProgress {
  /**
   * The progress in percent, at most 99. The goal is the length that the leader's log had when tracking of this learner
   * began.
   */
  readonly percent: number;
  /**
   * The estimated time left, in ms. Undefined until the catch-up rate is known, and while the learner makes no
   * progress.
   */
  readonly msLeft: number | undefined;
}

interface Track {
  /** The last index of the log when the learner was first seen. */
  readonly goal: number;
  /** The learner's recent positions in the log, oldest first. */
  points: { readonly atMs: number; readonly position: number }[];
  last: number;
}

/** Returns the learners that have not caught up. The result is empty unless this node is the leader. */
export function learnersBehind(
  { configuration, caughtUp, progress, last }: RaftStatus,
  sendingTo: (id: NodeId) => CatchUpSample["snapshot"],
): ReadonlyMap<NodeId, CatchUpSample> {
  const behind = new Map<NodeId, CatchUpSample>();
  for (const id of configuration.learners) {
    const known = progress.get(id);
    if (known === undefined || caughtUp.includes(id)) continue;
    behind.set(id, { match: known.match, snapshot: sendingTo(id), last });
  }
  return behind;
}

const WINDOW_MS = 5_000;
/** Samples must span at least this many ms to give a meaningful rate. */
const SPAN_MS_MIN = 200;

export class CatchUp {
  readonly #tracks: Map<NodeId, Track> = new Map();

  sample(learners: ReadonlyMap<NodeId, CatchUpSample>, nowMs: number): void {
    for (const id of this.#tracks.keys()) if (!learners.has(id)) this.#tracks.delete(id);
    for (const [id, { match, snapshot, last }] of learners) {
      const track = this.#tracks.getOrInsert(id, { goal: Math.max(1, last), points: [], last });
      const ahead = snapshot === undefined ? 0 : Math.max(0, snapshot.index - match) * snapshot.share;
      track.points = track.points.filter(({ atMs }) => nowMs - atMs <= WINDOW_MS);
      // Do not let the position move backwards: after a snapshot transfer, `match` is outdated until the learner's next
      // response.
      const reached = snapshot === undefined ? (track.points.at(-1)?.position ?? 0) : 0;
      track.points.push({ atMs: nowMs, position: Math.max(match + ahead, reached) });
      track.last = last;
    }
  }

  /** Returns undefined if the node has caught up or is not being tracked. */
  progress(id: NodeId): CatchUpProgress | undefined {
    const track = this.#tracks.get(id);
    const newest = track?.points.at(-1);
    const oldest = track?.points[0];
    if (track === undefined || newest === undefined || oldest === undefined) return undefined;
    const percent = Math.min(99, Math.floor((100 * newest.position) / track.goal));
    const spanMs = newest.atMs - oldest.atMs;
    const moved = newest.position - oldest.position;
    if (spanMs < SPAN_MS_MIN || moved <= 0) return { percent, msLeft: undefined };
    const left = Math.max(0, track.last - newest.position);
    return { percent, msLeft: Math.round((left * spanMs) / moved) };
  }
}
