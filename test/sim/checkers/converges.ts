/**
 * I20: when all faults have ended, the cluster elects a leader, answers every waiting client, finishes every membership
 * change, and converges.
 */

import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";
import type { CommittedLog } from "./committed-log.ts";

/**
 * Whether the cluster has converged. No change is in progress, and one leader has committed an entry of its term. Every
 * member has its original disk, has applied everything that is committed, and uses the committed configuration.
 */
export function isOne(nodes: readonly SimNode[], log: CommittedLog): boolean {
  const { index, configuration } = log.configuration;
  if (configuration.outgoing.length > 0) return false;
  let opened = 0;
  for (const member of configuration.members) {
    const node = nodes.find(({ id, incarnation }) => id === member.id && incarnation === member.incarnation);
    if (node?.reducer === undefined || node.disk.state.position.index !== log.last) return false;
    const status = node.reducer.status();
    if (status.applied !== log.last || status.configurationIndex !== index) return false;
    if (status.opened) opened++;
  }
  return opened === 1;
}

/** @throws {Violation} unless the cluster has converged and no client or operator waits. */
export function converged(
  nodes: readonly SimNode[],
  log: CommittedLog,
  idle: { readonly clients: boolean; readonly operator: boolean },
): void {
  if (idle.clients && idle.operator && isOne(nodes, log)) return;
  const standing = nodes.map(({ id, reducer }) => {
    const { role, term, applied, committed, last, configurationIndex } = reducer?.status() ?? {};
    return `${id} ${role} term ${term} applied ${applied} committed ${committed} last ${last} configuration ${configurationIndex}`;
  });
  const { voters, outgoing, learners } = log.configuration.configuration;
  standing.push(`voters ${voters} outgoing ${outgoing} learners ${learners}`);
  const client = idle.clients ? "" : "; somebody still waits for an answer";
  const waits = idle.operator ? client : `${client}; a change is neither made nor refused`;
  throw new Violation("I20 liveness", `not one cluster long after healing: ${standing.join("; ")}${waits}`);
}
