/** Assigns a node's status snapshots to its processes. Snapshots arrive on several streams, so they can be late, repeated or missing. */

import type { NodePicture } from "../../client/index.ts";

/** Two snapshots of one process give start times that differ by less than this many ms. A restart takes longer. */
const START_TOLERANCE_MS = 250;

export interface Process {
  /** The snapshot with the highest uptime. */
  latest: NodePicture;
}

export class Processes {
  /** Every process that was seen, with the one that has advanced most recently at the end. */
  readonly all: Process[] = [];

  /** Returns false if a later snapshot of the same process has already arrived. */
  add(snapshot: NodePicture): boolean {
    const distanceMs = ({ latest }: Process): number => Math.abs(startMs(latest) - startMs(snapshot));
    const [process = { latest: snapshot }] = this.all
      .filter(({ latest }) => mayBeSameProcess(latest, snapshot))
      .sort((a, b) => distanceMs(a) - distanceMs(b));
    if (snapshot.status.uptimeMs < process.latest.status.uptimeMs) return false;
    process.latest = snapshot;
    if (this.all.includes(process)) this.all.splice(this.all.indexOf(process), 1);
    this.all.push(process);
    return true;
  }
}

/** Nodes before release 0.8.0 send no process ID. */
function mayBeSameProcess(known: NodePicture, next: NodePicture): boolean {
  const { status, tally } = known;
  if (status.id !== next.status.id || status.processId !== next.status.processId) return false;
  if (status.processId !== undefined) return true;
  if (tally.revisionAtStart !== next.tally.revisionAtStart) return false;
  // The wall clock can jump, so it identifies only a snapshot that seems to go back.
  if (next.status.uptimeMs < status.uptimeMs)
    return Math.abs(startMs(known) - startMs(next)) < START_TOLERANCE_MS;
  return (
    next.status.uptimeMs === status.uptimeMs || next.tally.acknowledgedChanges >= tally.acknowledgedChanges
  );
}

function startMs({ atMs, status }: NodePicture): number {
  return atMs - status.uptimeMs;
}
