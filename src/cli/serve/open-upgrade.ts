/**
 * Stops an upgrade that would lock out clients without a token. `/readyz` would not show their 401s, so a rolling upgrade
 * would continue through all nodes.
 */

import { SECRET_STRANGERS_VERSION, STRANGERS_VERSION } from "../../base/index.ts";
import { wasOpenBefore } from "../../node/index.ts";
import { StartRefusal } from "../shared/index.ts";

const ROLLBACK = "The previous release can still use the data directory.";

const LOCKS_OUT_EVERYBODY =
  "this cluster has served clients without a token, which a node with a secret refuses by default. " +
  "Give your applications tokens, and then run raftally access require on the previous release, or set RAFTALLY_ANONYMOUS_FROM=nowhere. " +
  "To keep serving this machine's clients, set RAFTALLY_ANONYMOUS_FROM=loopback, which is unsafe behind a proxy. " +
  `To serve every client, as releases before 2.0.0 did, set RAFTALLY_ANONYMOUS_FROM=anywhere. ${ROLLBACK}`;

const LOCKS_OUT_OTHER_MACHINES =
  "this cluster has served other machines without a token, which this release refuses by default. " +
  "To keep serving them, set RAFTALLY_ANONYMOUS_FROM=anywhere. " +
  `To refuse them, set RAFTALLY_ANONYMOUS_FROM=loopback. ${ROLLBACK}`;

/**
 * Checks the data directory of a node without `--anonymous-from`, before the node changes it.
 * @throws {StartRefusal} (rejects) if the default refuses clients that an older release has served.
 */
export async function checkStoredAccess(
  data: string,
  { hasSecret, beyondLoopback }: { readonly hasSecret: boolean; readonly beyondLoopback: boolean },
): Promise<void> {
  if (hasSecret) {
    if (await wasOpenBefore(data, SECRET_STRANGERS_VERSION)) throw new StartRefusal(LOCKS_OUT_EVERYBODY);
  } else if (beyondLoopback && (await wasOpenBefore(data, STRANGERS_VERSION)))
    throw new StartRefusal(LOCKS_OUT_OTHER_MACHINES);
}
