/** `raftally dev --from-backup`: fills the throwaway node with a past state, and stops its clock there. */

import { restoreThrowaway, type Until } from "../../backup/index.ts";
import { formatAddress } from "../../base/index.ts";
import { nodeId } from "../../node/service/index.ts";
import { stopSharedClock } from "../../threads/index.ts";
import {
  createSourceListener,
  describePoint,
  type ServeValues,
  StartRefusal,
  type Terminal,
} from "../shared/index.ts";

/**
 * Call this before any front-end thread starts.
 * @returns the time at which the clock stands, ms since 1970.
 * @throws {StartRefusal} (rejects)
 */
export async function restorePast(
  source: { readonly file: string; readonly until: Until | undefined },
  { data, id = "", clusterId = "", listenPeer, advertise = "" }: ServeValues,
  terminal: Terminal,
): Promise<number> {
  const { point, stateTime, clockTime } = await restoreThrowaway({
    ...source,
    listener: createSourceListener(terminal),
    directory: data,
    clusterId,
    id: nodeId(id),
    peer: formatAddress(listenPeer),
    api: advertise,
  }).catch((error: Error) => {
    throw ["BackupError", "StorageFailure"].includes(error.name) ? new StartRefusal(error.message) : error;
  });
  if (point !== undefined) terminal.error(describePoint(point, stateTime));
  stopSharedClock(clockTime);
  return clockTime;
}
