/** Decides which clients share one turn in the queues of writes, scripts and scans. */

import { memoize, networkOf } from "../../base/index.ts";
import { INCREMENT_TENANT, LIMIT_TENANT } from "../../state-machine/index.ts";
import type { Caller } from "./authenticator.ts";

const addressKey = memoize((address: string | undefined): string => `address ${networkOf(address)}`);

/**
 * Names a client for a `FairQueue`: by its tenant, else by its token, else by its address. The default tenants of
 * clients that may only increment or check limits do not count, because those clients are unrelated to each other.
 */
export function fairnessKey(
  caller: Pick<Caller, "tenant" | "token"> | undefined,
  address: string | undefined,
): string {
  if (caller?.tenant !== undefined && caller.tenant !== INCREMENT_TENANT && caller.tenant !== LIMIT_TENANT)
    return `tenant ${caller.tenant}`;
  return caller?.token === undefined ? addressKey(address) : `token ${caller.token}`;
}
