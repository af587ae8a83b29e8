import { TOKEN_NAME } from "../../base/index.ts";
import type { Api } from "../connection/api.ts";
import { PERMISSIONS } from "../encoding/arguments.ts";
import { decodeAccess, decodeNewToken } from "../encoding/decode.ts";
import * as endpoints from "../encoding/endpoints.ts";
import type { Json } from "../encoding/json.ts";
import { OutcomeUnknown, Refused } from "../errors.ts";
import type { Anyone, ChangeOptions, CreateTokenOptions, NewToken, Rights } from "../types.ts";

/**
 * Creates an API token. The server sends the token's secret only once, so if the response is lost, the token must be
 * revoked and created again.
 */
export async function createToken(
  api: Api,
  name: string,
  may: Rights,
  options: CreateTokenOptions,
): Promise<NewToken> {
  const encoded = { name, may: permissionsBody(may) };
  try {
    return await api.call(endpoints.createToken, options, { encoded, decode: decodeNewToken });
  } catch (error) {
    if (!(error instanceof OutcomeUnknown)) throw error;
    const lost = `a response was lost, so the token ${name} may exist although you did not receive it: revoke it, and create it again`;
    throw new OutcomeUnknown(undefined, `${lost} (${error.message})`, error.attempts, error);
  }
}

export async function revokeToken(api: Api, name: string, options: ChangeOptions): Promise<void> {
  // An unchecked name could change the request's path.
  if (typeof name !== "string" || !TOKEN_NAME.test(name)) {
    throw new Refused("TOKEN_NOT_FOUND", `${JSON.stringify(name)} is not a valid token name`, []);
  }
  try {
    await api.call(endpoints.revokeToken, options, { names: [name] });
  } catch (error) {
    // If the last attempt got TOKEN_NOT_FOUND, the token is gone, so the call has succeeded. This happens when an
    // earlier attempt revoked the token but its response was lost.
    const isGone = error instanceof OutcomeUnknown && error.attempts.at(-1)?.result === "TOKEN_NOT_FOUND";
    if (!isGone) throw error;
  }
}

export function setAccess(api: Api, anyone: Anyone, options: ChangeOptions): Promise<Anyone> {
  const encoded = { anyone: anyone === "everything" ? anyone : permissionsBody(anyone) };
  return api.call(endpoints.setAccess, options, { encoded, decode: decodeAccess });
}

/**
 * Builds the JSON for a set of permissions. Rejects unknown permission names, so that a typo does not silently drop
 * one.
 * @throws {Refused} INVALID_BODY.
 */
function permissionsBody(permissions: Rights): Json {
  PERMISSIONS.check(permissions);
  const { read, increment, limit, count, write, customers, policies, operate } = permissions;
  return { read, increment, limit, count, write, customers, policies, operate };
}
