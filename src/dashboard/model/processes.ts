/** Assigns a node's status snapshots to its processes. Snapshots arrive on several streams, so they can be late, repeated or missing. */

import type { NodePicture } from "../../client/index.ts";

/** Two snapshots of one process give start times that differ by less than this many ms. A restart takes longer. */
const START_TOLERANCE_MS = 250;

export interface Process {
  /** The snapshot with the highest uptime. */
  latest: NodePicture;
  /** The start times that its snapshots gave. They differ if the node's wall clock has jumped. */
  readonly startsMs: Set<number>;
}

export class Processes {
  /** Every process that was seen, with the one that has advanced most recently at the end. */
  readonly all: Process[] = [];

  /** Returns false if a later snapshot of the same process has already arrived. */
  add(snapshot: NodePicture): boolean {
    const [process = { latest: snapshot, startsMs: new Set<number>() }] = this.all
      .filter((known) => mayBeSameProcess(known, snapshot))
      .sort((a, b) => distanceMs(a, snapshot) - distanceMs(b, snapshot));
    process.startsMs.add(startMs(snapshot));
    if (snapshot.status.uptimeMs < process.latest.status.uptimeMs) return false;
    process.latest = snapshot;
    if (this.all.includes(process)) this.all.splice(this.all.indexOf(process), 1);
    this.all.push(process);
    return true;
  }
}

/** Nodes before release 0.8.0 send no process ID. */
function mayBeSameProcess(known: Process, next: NodePicture): boolean {
  const { status, tally } = known.latest;
  if (status.id !== next.status.id || status.processId !== next.status.processId) return false;
  if (status.processId !== undefined) return true;
  if (tally.revisionAtStart !== next.tally.revisionAtStart) return false;
  // The wall clock can jump, so it identifies only a snapshot that seems to go back.
  if (next.status.uptimeMs < status.uptimeMs) return distanceMs(known, next) < START_TOLERANCE_MS;
  return (
    next.status.uptimeMs === status.uptimeMs || next.tally.acknowledgedChanges >= tally.acknowledgedChanges
  );
}

function distanceMs({ startsMs }: Process, snapshot: NodePicture): number {
  return Math.min(...[...startsMs].map((ms) => Math.abs(ms - startMs(snapshot))));
}

function startMs({ atMs, status }: NodePicture): number {
  // Rounding keeps `startsMs` small.
  return Math.round((atMs - status.uptimeMs) / 50) * 50;
}
