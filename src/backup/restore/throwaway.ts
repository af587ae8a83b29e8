/** Restores a past state for a node that only shows it, as `raftally dev --from-backup` does. */

import { WEBHOOK_SETTINGS } from "../../node/service/index.ts";
import { ACCESS_SETTING, TOKEN_SETTING } from "../../state-machine/index.ts";
import { type RestoredSource, type RestoreOptions, restoreBackup } from "../../store/index.ts";

interface Throwaway extends RestoredSource {
  /** The time at which the node's clock must stand, ms since 1970. */
  readonly clockTime: number;
}

/** Omits the search of the later log, because the node gets no tokens. Throws like {@link restoreBackup}. */
export async function restoreThrowaway(
  options: Omit<RestoreOptions, "withoutSettings" | "amend" | "isPaused" | "resetClock">,
): Promise<Throwaway> {
  // Tokens that were revoked since would be valid again, and the webhooks' secrets are still in use.
  const withoutSettings = [ACCESS_SETTING, TOKEN_SETTING, WEBHOOK_SETTINGS];
  const restored = await restoreBackup({ ...options, withoutSettings, isPaused: false });
  // The point's time is exclusive. A state without any time has nothing that expires, and 0 would mean an unknown time.
  return { ...restored, clockTime: Math.max(restored.stateTime, (restored.point?.time ?? 0) - 1, 1) };
}
