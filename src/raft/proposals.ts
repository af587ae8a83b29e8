/**
 * Tracks the proposals that have no outcome yet. Each proposal gets exactly one outcome (invariant I19 in
 * docs/internals/testing/simulator.md):
 *
 * - committed or superseded, when the commit index reaches the proposal's index
 * - superseded, when an entry of a later term is committed at a lower index, because terms never
 *   decrease in a log
 * - unknown, when a snapshot has replaced the log at the proposal's index
 *
 * Losing leadership or truncating the entry decides nothing, because another node may still have
 * the entry and commit it.
 */

import type { ProposalOutcome } from "./events.ts";
import type { RaftLog } from "./log.ts";
import type { EntryId, Index, ProposalId } from "./types.ts";

interface Pending {
  readonly id: ProposalId;
  readonly at: EntryId;
}

export class Proposals {
  #pending: Pending[] = [];

  add(id: ProposalId, at: EntryId): void {
    this.#pending.push({ id, at });
  }

  /**
   * Removes the proposals whose outcomes are certain now that the log is committed up to `committed`, and returns those
   * outcomes.
   */
  takeSettled(log: RaftLog, committed: Index): readonly ProposalOutcome[] {
    if (this.#pending.length === 0) return [];
    const settled: ProposalOutcome[] = [];
    const open: Pending[] = [];
    const term = log.termAt(committed);
    for (const one of this.#pending) {
      if (one.at.index <= committed) settled.push(decideOutcome(log, one));
      else if (term !== undefined && term > one.at.term) settled.push(superseded(one.id));
      else open.push(one);
    }
    this.#pending = open;
    return settled;
  }
}

function decideOutcome(log: RaftLog, { id, at }: Pending): ProposalOutcome {
  const found = log.termAt(at.index);
  if (found === undefined || (at.index === log.base.index && found !== at.term)) {
    return { id, kind: "unknown" };
  }
  return found === at.term ? { id, kind: "committed", at } : superseded(id);
}

function superseded(id: ProposalId): ProposalOutcome {
  return { id, kind: "rejected", reason: "superseded" };
}
