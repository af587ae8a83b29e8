/**
 * Removes erased subjects from the recent refusals of all members. A member accepts only 32 queries at a time, so the erasures that
 * finish during one round of queries share the next.
 */

import { type NodeService, nodeId } from "../../../node/service/index.ts";

interface Round {
  /** Undefined once the queries are sent. */
  subjects: string[] | undefined;
  readonly missing: Promise<string[]>;
}

const latestRounds = new WeakMap<NodeService, Round>();

/** Returns the members that did not respond. They keep the subject's refusals in memory until they restart. */
export function forgetRefusals(service: NodeService, subjects: readonly string[]): Promise<string[]> {
  const latest = latestRounds.get(service);
  if (latest?.subjects !== undefined) {
    latest.subjects.push(...subjects);
    return latest.missing;
  }
  const wanted = [...subjects];
  const send = (): Promise<string[]> => {
    round.subjects = undefined;
    return queryMembers(service, wanted);
  };
  const round: Round = { subjects: wanted, missing: Promise.allSettled([latest?.missing]).then(send) };
  latestRounds.set(service, round);
  return round.missing;
}

async function queryMembers(service: NodeService, wanted: readonly string[]): Promise<string[]> {
  const ids = (await service.members()).map(({ id }) => id);
  const request = { prefixes: [], wanted, forgets: true } as const;
  const reports = await Promise.all(ids.map((id) => service.memberRefusalLogs(nodeId(id), request)));
  return ids.filter((_, at) => reports[at]?.kind === "failed");
}
