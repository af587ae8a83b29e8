/** Reports that clients without a token can delete counters, although the cluster requires access. */

import type { Anyone } from "../index.ts";
import { type Finding, listed } from "./finding.ts";

export function judgeAnonymous(anyone: Anyone): readonly Finding[] {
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
      section: "Run the doctor",
    },
  ];
}
