/**
 * What the leader knows about one peer's log. There are three states, as in etcd:
 *
 *   probe      It is unknown where the peer's log matches: one append is sent at a time, until one is accepted.
 *   replicate  The matching position is known: appends are pipelined, up to the in-flight limits.
 *   snapshot   The peer needs entries that are gone even from the disk: nothing is sent until it has the snapshot.
 */

import { assert } from "../base/index.ts";
import { type Index, index, minIndex, next } from "./types.ts";

export type Progress =
  | (Common & { readonly state: "probe"; readonly paused: boolean })
  | (Common & { readonly state: "replicate"; readonly inflight: readonly Inflight[] })
  | (Common & { readonly state: "snapshot"; readonly pending: Index; readonly ticks: number });

interface Common {
  /** The highest index known to be durable on the peer. */
  readonly match: Index;
  /** The index of the next entry to send to the peer. */
  readonly next: Index;
  /** Whether the peer has answered since the last quorum check. */
  readonly active: boolean;
  /** The highest commit index sent to the peer. */
  readonly sentCommit: Index;
}

/** An append that the peer has not acknowledged yet. */
interface Inflight {
  readonly last: Index;
  readonly bytes: number;
}

/**
 * The progress of a peer whose log is still unknown. The first append assumes that the peer's log ends at `last`, like
 * the leader's.
 */
export function initialProgress(last: Index): Progress {
  return {
    state: "probe",
    match: index(0),
    next: next(last),
    active: false,
    sentCommit: index(0),
    paused: false,
  };
}

export function isPaused(progress: Progress, max: { messages: number; bytes: number }): boolean {
  switch (progress.state) {
    case "probe":
      return progress.paused;
    case "replicate":
      return progress.inflight.length >= max.messages || inflightBytes(progress.inflight) >= max.bytes;
    case "snapshot":
      return true;
  }
}

/**
 * Sums the sizes of the unacknowledged appends. The sum is not cached, because a cached total could go stale when the
 * peer's state changes (known bug T23 in test/raft/bugs.ts).
 */
export function inflightBytes(inflight: readonly Inflight[]): number {
  let bytes = 0;
  for (const one of inflight) bytes += one.bytes;
  return bytes;
}

export function sent(progress: Progress, inflight: Inflight, commit: Index): Progress {
  const sentCommit = progress.sentCommit < commit ? commit : progress.sentCommit;
  switch (progress.state) {
    case "probe":
      return { ...progress, sentCommit, paused: true };
    case "replicate":
      // Advance `next` optimistically, so that the following append does not wait for the response to this one.
      return {
        ...progress,
        sentCommit,
        next: next(inflight.last),
        inflight: [...progress.inflight, inflight],
      };
    case "snapshot":
      assert(false, "progress: nothing is sent while a snapshot is on its way");
  }
}

/**
 * Records that the peer has accepted all entries up to `match`. Returns undefined if that was
 * already known.
 */
export function accepted(progress: Progress, match: Index): Progress | undefined {
  if (match <= progress.match) return undefined;
  const nextIndex = progress.next > match ? progress.next : next(match);
  const moved: Progress = { ...progress, match, next: nextIndex };
  if (moved.state !== "replicate") return moved;
  return { ...moved, inflight: moved.inflight.filter((one) => one.last > match) };
}

/**
 * Records that the peer refused the append that followed index `rejected`. `candidate` is the latest index at which the
 * peer's log may match the leader's. Returns undefined if the refusal is outdated.
 */
export function refused(progress: Progress, rejected: Index, candidate: Index): Progress | undefined {
  switch (progress.state) {
    case "snapshot":
      return undefined;
    case "replicate":
      if (rejected <= progress.match) return undefined;
      return toProbe(progress);
    case "probe": {
      if (progress.next !== next(rejected)) return undefined;
      const retry = next(minIndex(candidate, rejected > 0 ? index(rejected - 1) : rejected));
      return { ...progress, next: retry > progress.match ? retry : next(progress.match), paused: false };
    }
  }
}

export function toProbe(progress: Progress): Progress & { readonly state: "probe" } {
  return { ...common(progress), state: "probe", next: next(progress.match), paused: false };
}

export function toReplicate(progress: Progress): Progress {
  return { ...common(progress), state: "replicate", next: next(progress.match), inflight: [] };
}

export function toSnapshot(progress: Progress, pending: Index): Progress {
  return { ...common(progress), state: "snapshot", pending, ticks: 0 };
}

function common({ match, next: nextIndex, active, sentCommit }: Progress): Common {
  return { match, next: nextIndex, active, sentCommit };
}

export function withActive(progress: Progress, active: boolean): Progress {
  return progress.active === active ? progress : { ...progress, active };
}
