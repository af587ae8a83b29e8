import { IDEMPOTENCY_WINDOW_MS, sumCounts } from "../../base/index.ts";
import { type Finding, listed } from "./finding.ts";
import type { RespondingNode } from "./poll.ts";

const NAMED_MAX = 3;
/** A token is not named if the busiest token has sent more than this many times as many keys. */
const NEGLIGIBLE_RATIO = 10;

export function idempotencyFindings(nodes: readonly RespondingNode[]): readonly Finding[] {
  return nodes.flatMap(({ status: { id, idempotencyWindowMs = IDEMPOTENCY_WINDOW_MS, role } }): Finding[] => {
    if (idempotencyWindowMs >= IDEMPOTENCY_WINDOW_MS || role !== "leader") return [];
    const what =
      `There are so many idempotency keys that each is kept for only ${Math.round(idempotencyWindowMs / 1_000)} s ` +
      `instead of ten minutes. A later retry would count twice. ${describeSenders(nodes)}`;
    const todo = "Use sessions or batches in the clients that write the most.";
    return [{ code: "short-window", severity: "warning", about: id, what, todo, section: "Run the doctor" }];
  });
}

/** Each node counts only the keys that it has received from clients, so the counts of all nodes are added up. */
function describeSenders(nodes: readonly RespondingNode[]): string {
  const counts = [...sumCounts(nodes.flatMap(({ recentKeys }) => recentKeys ?? []))];
  const [, most] = counts[0] ?? [];
  if (most === undefined)
    return nodes.some(({ status }) => status.state === "running" && status.digest === undefined)
      ? "To see which token sends the keys, run the doctor with a token that may read every counter."
      : "The nodes that responded do not know which token sent the keys.";
  const senders = counts
    .slice(0, NAMED_MAX)
    .filter(([, keys]) => keys * NEGLIGIBLE_RATIO >= most)
    .map(([name, keys]) => {
      const sender = name === "" ? "clients without a token" : `the token ${name}`;
      return `${sender} (${keys.toLocaleString("en-US")})`;
    });
  return `In the last ten minutes, the most keys came from ${listed(senders)}.`;
}
