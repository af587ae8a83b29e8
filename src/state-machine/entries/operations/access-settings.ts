/** The cluster settings that hold the access rules, and how to find a change of these rules in the log. */

import { MalformedBytes } from "../../storage/encoding/wire.ts";
import type { Operation } from "./all.ts";
import { decodePayload } from "./codec.ts";
import { SETTING_TAG } from "./setting.ts";

/**
 * The prefix of the cluster settings that store tokens: the token `shop` is stored as `token:shop`. The setting holds a
 * hash of the token, never the token itself.
 */
export const TOKEN_SETTING = "token:";
/**
 * The name of the setting that holds the permissions of anonymous clients. Without this setting, clients that are no
 * strangers have all permissions.
 */
export const ACCESS_SETTING = "access";
/**
 * Exists from a restore or a recovery until `raftally resume`. Only the operator token is served meanwhile, and no webhook is
 * sent. The value is a `Pause`.
 */
export const PAUSED_SETTING = "paused";

/** The MessagePack type bytes of arrays with 2 to 5 elements. */
const SHORT_ARRAY = { min: 0x92, max: 0x95 } as const;

/** Whether the payload of a log entry may take a permission away. Creating a token does not. */
export function mayRestrictAccess(payload: Uint8Array): boolean {
  if (!mayContainSetting(payload)) return false;
  try {
    const { items } = decodePayload(payload);
    return items.some((item) => item.kind === "command" && mayRestrict(item.command.operation));
  } catch (error) {
    // The state machine reports an entry that cannot be decoded.
    if (error instanceof MalformedBytes) return true;
    throw error;
  }
}

function mayRestrict(operation: Operation): boolean {
  if (operation.kind !== "setting") return false;
  const { name, ifAbsent } = operation;
  return name === ACCESS_SETTING || (name.startsWith(TOKEN_SETTING) && ifAbsent !== true);
}

/**
 * Searches for the first bytes of an item with a setting, `[kind, [13`. The main thread checks every entry, and cannot
 * afford to decode them.
 */
function mayContainSetting(payload: Uint8Array): boolean {
  const isArray = (at: number): boolean => {
    const byte = payload[at] ?? 0;
    return byte >= SHORT_ARRAY.min && byte <= SHORT_ARRAY.max;
  };
  for (let at = payload.indexOf(SETTING_TAG); at !== -1; at = payload.indexOf(SETTING_TAG, at + 1))
    if (isArray(at - 1) && isArray(at - 3)) return true;
  return false;
}
