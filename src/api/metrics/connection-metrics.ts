/** Adds up the client connections of all front-end threads. */

import { sumCounts } from "../../base/index.ts";
import type { ClientPort, ConnectionUse } from "../../node/connections/index.ts";

export interface PortTotals {
  readonly port: ClientPort;
  readonly open: number;
  readonly limit: number;
  readonly refused: number;
  readonly top: readonly [address: string, connections: number] | undefined;
}

/** A port that is less full reports no address, because each address would be a new series in Prometheus. */
const NAMING_SHARE_MIN = 0.5;

export function sumConnections(
  uses: readonly ConnectionUse[],
  withAddresses: boolean,
): readonly PortTotals[] {
  return [...new Set(uses.map(({ port }) => port))].map((port) => {
    const threads = uses.filter((use) => use.port === port);
    const sum = (field: "open" | "refused"): number => threads.reduce((total, use) => total + use[field], 0);
    const open = sum("open");
    const limit = open + (threads.at(-1)?.available ?? 0);
    const isNamed = withAddresses && open >= limit * NAMING_SHARE_MIN;
    const [top] = isNamed ? sumCounts(threads.map((use) => use.top)) : [];
    return { port, open, limit, refused: sum("refused"), top };
  });
}
