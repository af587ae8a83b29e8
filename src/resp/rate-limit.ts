/**
 * Implements `--rate-limit` for one connection. A command counts against the connection's token, or against the
 * client's address if there is no valid token.
 *
 * Pipelined commands are counted before a preceding AUTH has run, so the limiter tracks AUTH, HELLO and RESET itself.
 * The limiter grants no permissions: those come from `Identity`.
 */

import { type Authenticator, validTokenName } from "../access/index.ts";
import { type NodeLimits, networkOf, type RateLimit } from "../service/index.ts";
import { error } from "./replies.ts";

type Request = readonly string[];

/**
 * Counts requests against the rate limit, in order. Resolves with one element per request: the error reply if the
 * request is refused, and otherwise undefined. Calls must not overlap.
 */
export type Admit = (requests: readonly Request[]) => Promise<readonly (string | undefined)[]>;

export function rateLimiter(
  remoteAddress: string | undefined,
  { limit, limits }: { readonly limit: RateLimit; readonly limits: NodeLimits },
  access: Pick<Authenticator, "identify" | "find">,
): Admit {
  const address = networkOf(remoteAddress);
  const refusal = error(`TOOMANYREQUESTS more than ${limit.requests} commands in ${limit.seconds} s`);
  let token: string | undefined;
  return async (requests) => {
    const offered = requests.map(offeredToken);
    // All tokens are looked up concurrently, so that unknown tokens share one query to the cluster.
    const [current, ...callers] = await Promise.all([
      token === undefined ? undefined : access.identify(token, "latest"),
      ...offered.map((one) => (one === undefined ? undefined : access.find(one))),
    ]);
    let name = current === undefined ? undefined : validTokenName(current);
    const charges = requests.map(async (request, at) => {
      const caller = callers[at];
      const signedIn = caller === undefined ? undefined : validTokenName(caller);
      const switches = signedIn !== undefined || (token !== undefined && isReset(request));
      if (switches) [token, name] = [offered[at], signedIn];
      // The node is starting and cannot verify the offered token yet. Remember the token anyway, because the node may
      // accept it by the time that AUTH runs.
      else if (typeof caller === "object" && "kind" in caller) token ??= offered[at];
      const { isRefused } = await limits.charge(address, name);
      // A command that changes the client's identity is never refused. Otherwise the following commands would run as
      // one client but be counted against another.
      return isRefused && !switches ? refusal : undefined;
    });
    return await Promise.all(charges);
  };
}

/** The token in `AUTH [user] token` or `HELLO version [AUTH user token] [SETNAME name]`. */
function offeredToken(request: Request): string | undefined {
  const command = request[0]?.toLowerCase();
  if (command === "auth") return request.length === 2 || request.length === 3 ? request.at(-1) : undefined;
  if (command !== "hello") return undefined;
  const at = request[2]?.toLowerCase() === "setname" ? 4 : 2;
  return request[at]?.toLowerCase() === "auth" ? request[at + 2] : undefined;
}

function isReset(request: Request): boolean {
  return request.length === 1 && request[0]?.toLowerCase() === "reset";
}
