import type { MetricsText } from "../../base/index.ts";
import type { Finding } from "./finding.ts";

/** The client connections of one port of a node. */
export interface PortLoad {
  readonly port: string;
  readonly open: number;
  readonly limit: number;
  /** The address with the most connections. Undefined if the caller may not see addresses. */
  readonly top: { readonly address: string; readonly open: number } | undefined;
}

/** The alert RaftallyConnectionsNearLimit has the same threshold. */
const USED_SHARE_MAX = 0.8;

export function parsePortLoads(metrics: MetricsText): readonly PortLoad[] {
  return ["http", "redis"].flatMap((port) => {
    const [open, limit, most] = ["", "_limit", "_top"].map((suffix) =>
      metrics.samples(`raftally_client_connections${suffix}`).find(({ labels }) => labels["port"] === port),
    );
    const top = most && { address: most.labels["address"] ?? "", open: most.value };
    return open && limit ? { port, open: open.value, limit: limit.value, top } : [];
  });
}

export function connectionFindings(id: string, ports: readonly PortLoad[] = []): readonly Finding[] {
  return ports
    .filter(({ open, limit }) => open > limit * USED_SHARE_MAX)
    .map(({ port, open, limit, top }) => {
      const isFull = open >= limit;
      const room = isFull ? "refuses new ones" : `has room for ${limit - open} more`;
      const source =
        top === undefined
          ? "To see which address has the most, run the doctor with a token that may read every counter."
          : `The address with the most is ${top.address}, with ${top.open}.`;
      return {
        code: "connections-near-limit",
        severity: isFull ? "fault" : "warning",
        about: id,
        what: `The ${port === "http" ? "HTTP" : "Redis"} port of ${id} has ${open} connections, and ${room}. ${source}`,
        todo: "Restart the application if it leaks connections. Otherwise raise the node's limit on open files, and restart the node.",
        section: "Too many connections",
      };
    });
}

export function sheddingFinding(id: string): Finding {
  return {
    code: "overloaded",
    severity: "warning",
    about: id,
    what: `${id} gets more requests than it can serve before their callers time out, so it refuses some of them.`,
    todo: "Give the busiest callers' tokens a rate limit, or give the node more CPU. It recovers by itself when the load falls.",
    section: "Overload",
  };
}
