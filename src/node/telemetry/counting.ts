/** Turns the responses that a node sends into counts of writes, reads and changes. */

import type { ItemOutcome, Outcome } from "../../counter/index.ts";
import { COUNTS, type CountName, type Counts, type Tally } from "../../service/index.ts";
import type { Response } from "../decide/events.ts";

export type MutableCounts = Record<CountName, number>;

export function zeroCounts(): MutableCounts {
  return Object.fromEntries(Object.keys(COUNTS).map((name) => [name, 0])) as MutableCounts;
}

export function toTally(counts: Counts, revisionAtStart: number): Tally {
  return {
    acknowledgedWrites: counts.writesDone,
    acknowledgedChanges: counts.revisionsAcknowledged,
    replays: counts.replays,
    reads: counts.readsDone,
    refused: counts.writesRefused,
    unknown: counts.writesUnknown,
    revisionAtStart,
  };
}

export function countResponse(counts: MutableCounts, response: Response): void {
  if (response.kind === "write") countWrite(counts, response);
  else if (response.kind === "read")
    counts[response.result.kind === "answer" ? "readsDone" : "readsRefused"] += response.reads;
}

function countWrite(
  counts: MutableCounts,
  { commands, result }: Extract<Response, { readonly kind: "write" }>,
): void {
  if (result.kind === "redirect") return;
  if (result.kind === "failed") {
    counts.writesFailed += commands;
    counts[result.code === "OUTCOME_UNKNOWN" ? "writesUnknown" : "writesRefused"] += commands;
    return;
  }
  const done = result.outcomes.reduce((sum, outcome) => sum + countItem(counts, outcome), 0);
  counts.writesDone += done;
  counts.writesRefused += commands - done;
}

/**
 * Adds one item's counter changes and idempotent replays to `counts`. An item is one command, or several identical adds
 * that were merged.
 * @returns how many of the item's commands succeeded.
 */
function countItem(counts: MutableCounts, item: ItemOutcome): number {
  if (item.kind === "command") {
    const { outcome } = item;
    if (outcome.replayed) counts.replays += 1;
    else countChanges(counts, outcome);
    return outcome.kind === "refused" ? 0 : 1;
  }
  counts.changesAcknowledged += item.kind === "series" ? item.changes : item.applied;
  counts.revisionsAcknowledged += item.kind === "series" ? distinctRevisions(item.revisions) : item.applied;
  return item.kind === "run" ? item.applied : 1;
}

function countChanges(counts: MutableCounts, outcome: Outcome): void {
  if (outcome.kind === "refused") return;
  const revisions = outcome.results.flatMap(({ changed, revision }) => (changed ? revision : []));
  counts.changesAcknowledged += revisions.length;
  counts.revisionsAcknowledged += distinctRevisions(revisions);
  for (const part of outcome.parts ?? []) countChanges(counts, part);
}

/**
 * Returns how many revisions one command created, given the revision of each of its changes. A counter that the command
 * changes twice has the same revision both times. A new revision is higher than all earlier ones, so this counts the
 * revisions that exceed the highest seen so far.
 */
function distinctRevisions(revisions: readonly number[] | Float64Array): number {
  let [count, highest] = [0, 0];
  for (const revision of revisions) {
    if (revision <= highest) continue;
    highest = revision;
    count += 1;
  }
  return count;
}
