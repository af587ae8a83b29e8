/** `raftally dev --from-backup`: fills the throwaway node with a past state, and stops its clock there. */

import { formatAddress } from "../../base/index.ts";
import { restoreBackup, type Until } from "../../node/index.ts";
import { nodeId, WEBHOOK_SETTINGS } from "../../node/service/index.ts";
import { ACCESS_SETTING, TOKEN_SETTING } from "../../state-machine/index.ts";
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
  const { point, stateTime } = await restoreBackup({
    ...source,
    listener: createSourceListener(terminal),
    directory: data,
    clusterId,
    id: nodeId(id),
    peer: formatAddress(listenPeer),
    api: advertise,
    // Tokens that were revoked since would be valid again, and the webhooks' secrets are still in use.
    withoutSettings: [ACCESS_SETTING, TOKEN_SETTING, WEBHOOK_SETTINGS],
    isPaused: false,
    isThrowaway: true,
  }).catch((error: Error) => {
    throw ["BackupError", "StorageFailure"].includes(error.name) ? new StartRefusal(error.message) : error;
  });
  if (point !== undefined) terminal.error(describePoint(point, stateTime));
  // The point's time is exclusive. A state without any time has nothing that expires, and 0 would mean an unknown time.
  const time = Math.max(stateTime, (point?.time ?? 0) - 1, 1);
  stopSharedClock(time);
  return time;
}
