/** Divides the process's limit on open files between the node and its clients. */

import { readFileSync } from "node:fs";
import { createPools, type DescriptorPools } from "../../node/connections/index.ts";

/** For the log, SQLite, snapshots, the worker threads, the peers and webhooks. */
const NODE_FILES = 88;
/** The event loop and the listening sockets of a front-end thread. */
const THREAD_FILES = 8;
/** A higher limit also leaves room for a large cluster, and for stray connections to the peer port. */
const MARGIN = { share: 1 / 32, max: 256 } as const;
/** The connections of the probe port, and the excess connections of each client port. */
const SPARE = { share: 1 / 64, min: 6, max: 64 } as const;
/** The part of the budget that is kept for each port. */
const OWN = { share: 1 / 8, max: 1_024 } as const;
/** A node with a very low limit still takes this many connections, and relies on not needing its whole reserve. */
const BUDGET_MIN = 32;

export interface FilePlan {
  readonly pools: DescriptorPools;
  readonly probeConnections: number;
  readonly warning: string | undefined;
}

interface Ports {
  readonly threads: number;
  readonly hasRedis: boolean;
  readonly hasProbes: boolean;
}

export function planFiles(
  { threads, hasRedis, hasProbes }: Ports,
  limit: number = readFileLimit(),
): FilePlan {
  const part = ({ share, max }: { share: number; max: number }, whole: number): number =>
    Math.min(max, Math.floor(whole * share));
  const spare = Math.max(SPARE.min, part(SPARE, limit));
  const ports = hasRedis ? 2 : 1;
  // A new connection is open before it displaces an excess connection.
  const frontEnd = threads * (THREAD_FILES + ports * spare + 1);
  const reserve = NODE_FILES + part(MARGIN, limit) + frontEnd + (hasProbes ? spare : 0);
  const budget = Math.max(BUDGET_MIN, limit - reserve);
  const own = hasRedis ? part(OWN, budget) : 0;
  return {
    pools: createPools({ common: budget - ports * own, own, excess: spare }),
    probeConnections: spare,
    warning:
      budget + reserve > limit
        ? `the limit of ${limit} open files is too low, so this node may fail under load; raise it with ulimit -n or LimitNOFILE`
        : undefined,
  };
}

/** The ceiling of Linux (fs.nr_open) by default. It stands in where the system reports no limit, as on Windows. */
const FILES_MAX = 1_048_576;

/** Returns the soft limit, which Node.js has raised to the hard limit at its start. */
function readFileLimit(): number {
  try {
    return Number(
      /^Max open files +(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1] ?? FILES_MAX,
    );
  } catch {
    // Without /proc, only the diagnostic report has the limit. Its network section would look up host names.
    Object.assign(process.report, { excludeNetwork: true });
    const { userLimits } = process.report.getReport() as { userLimits?: { open_files?: { soft?: unknown } } };
    return Number(userLimits?.open_files?.soft) || FILES_MAX;
  }
}
