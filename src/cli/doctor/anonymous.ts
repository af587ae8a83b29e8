/** Reports that clients without a token can delete counters, although the cluster requires access. */

import { type Anyone, RaftallyClient, RaftallyError } from "../../client/index.ts";
import { type Finding, listed } from "./finding.ts";
import type { NodePoll } from "./poll.ts";

/** Only operators may read the permissions of anonymous clients, so other callers get no finding. */
export async function anonymousFindings(
  polls: readonly NodePoll[],
  timeoutMs: number,
  token: string | undefined,
): Promise<readonly Finding[]> {
  const hasLeader = polls.some(({ status }) => status?.role === "leader");
  const urls = polls.filter(({ status }) => status?.accessRequired === true).map(({ url }) => url);
  if (token === undefined || !hasLeader || urls.length === 0) return [];
  try {
    const { anyone } = await new RaftallyClient({ urls: [...new Set(urls)], token, timeoutMs }).tokens();
    return judgeAnonymous(anyone);
  } catch (error) {
    if (error instanceof RaftallyError) return [];
    throw error;
  }
}

function judgeAnonymous(anyone: Anyone): readonly Finding[] {
  const prefixes = anyone === "everything" ? [] : (anyone.count ?? []);
  if (prefixes.length === 0) return [];
  const counters = prefixes.includes("")
    ? "every counter"
    : `the counters under ${listed(prefixes.map((prefix) => JSON.stringify(prefix)))}`;
  return [
    {
      code: "anonymous-count",
      severity: "note",
      about: "the cluster",
      what: `Clients without a token have the count permission, so they can delete ${counters} with a TTL, or add any amount.`,
      todo: "For public page views, run raftally access require again with increment instead of count in --anyone-may.",
      section: "Ask the doctor",
    },
  ];
}
