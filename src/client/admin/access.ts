import { TOKEN_NAME } from "../../base/index.ts";
import { withReason } from "../changes/reason.ts";
import type { Caller } from "../connection/call.ts";
import type { HttpRequest } from "../connection/transport.ts";
import { PERMISSIONS } from "../encoding/arguments.ts";
import { type CallLimits, callLimits, formatTime } from "../encoding/checks.ts";
import { decodeAccess, decodeNewToken, decodeTokens } from "../encoding/decode.ts";
import { type Json, printExact } from "../encoding/json.ts";
import { anyObject } from "../encoding/readers.ts";
import { OutcomeUnknown, Refused } from "../errors.ts";
import type { Anyone, ChangeOptions, CreateTokenOptions, NewToken, Rights, Tokens } from "../types.ts";
import { CHANGE_ATTEMPT_MS } from "./operations.ts";

const TOKENS = "/v1/tokens";
const ACCEPT = { accept: "application/json" };
const WITH_BODY = { ...ACCEPT, "content-type": "application/json" };

export function listTokens(caller: Caller, limits: CallLimits): Promise<Tokens> {
  const request: HttpRequest = { method: "GET", path: TOKENS, headers: ACCEPT };
  return caller.run({ ...limits, request, effect: { kind: "none" }, decode: decodeTokens });
}

/**
 * Creates an API token. The server sends the token's secret only once, so if the response is lost, the token must be
 * revoked and created again.
 */
export async function createToken(
  caller: Caller,
  {
    name,
    may,
    expires,
    tenant,
    rateLimit,
  }: CreateTokenOptions & { readonly name: string; readonly may: Rights },
  options: ChangeOptions,
): Promise<NewToken> {
  const body = printExact({
    name,
    may: permissionsBody(may),
    expires: formatTime(expires),
    tenant,
    rateLimit: rateLimit && { ...rateLimit },
  });
  const request = withReason<HttpRequest>(
    { method: "POST", path: TOKENS, headers: WITH_BODY, body },
    options,
  );
  const effect = { kind: "change" } as const;
  const attemptTimeoutMs = CHANGE_ATTEMPT_MS;
  try {
    return await caller.run({
      ...callLimits(options),
      request,
      effect,
      attemptTimeoutMs,
      decode: decodeNewToken,
    });
  } catch (error) {
    if (!(error instanceof OutcomeUnknown)) throw error;
    const lost = `a response was lost, so the token ${name} may exist although you did not receive it: revoke it, and create it again`;
    throw new OutcomeUnknown(undefined, `${lost} (${error.message})`, error.attempts, error);
  }
}

export async function revokeToken(caller: Caller, name: string, options: ChangeOptions): Promise<void> {
  // An unchecked name could change the request's path.
  if (typeof name !== "string" || !TOKEN_NAME.test(name)) {
    throw new Refused("TOKEN_NOT_FOUND", `${JSON.stringify(name)} is not a valid token name`, []);
  }
  const request = withReason<HttpRequest>(
    { method: "DELETE", path: `${TOKENS}/${name}`, headers: ACCEPT },
    options,
  );
  const decode = ({ json }: { readonly json: Json | undefined }): void => void anyObject(json, "answer");
  const effect = { kind: "change" } as const;
  try {
    await caller.run({
      ...callLimits(options),
      request,
      effect,
      attemptTimeoutMs: CHANGE_ATTEMPT_MS,
      decode,
    });
  } catch (error) {
    // If the last attempt got TOKEN_NOT_FOUND, the token is gone, so the call has succeeded. This happens when an
    // earlier attempt revoked the token but its response was lost.
    const isGone = error instanceof OutcomeUnknown && error.attempts.at(-1)?.result === "TOKEN_NOT_FOUND";
    if (!isGone) throw error;
  }
}

export function setAccess(caller: Caller, anyone: Anyone, options: ChangeOptions): Promise<Anyone> {
  const body = printExact({ anyone: anyone === "everything" ? anyone : permissionsBody(anyone) });
  const request = withReason<HttpRequest>(
    { method: "PUT", path: "/v1/access", headers: WITH_BODY, body },
    options,
  );
  const effect = { kind: "change" } as const;
  return caller.run({
    ...callLimits(options),
    request,
    effect,
    attemptTimeoutMs: CHANGE_ATTEMPT_MS,
    decode: decodeAccess,
  });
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
