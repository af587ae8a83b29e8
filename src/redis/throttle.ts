/**
 * Implements `--rate-limit` and the rate limits of tokens for one connection. A command counts against the connection's
 * token, or against the client's address if there is no valid token.
 */

import type { RateLimit } from "../base/index.ts";
import { networkOf } from "../base/index.ts";
import { type Caller, validCaller } from "../node/access/index.ts";
import type { Throttling } from "../node/service/index.ts";
import type { Identity } from "./identity.ts";
import { error } from "./replies.ts";

type Request = readonly string[];

export interface ThrottleOptions {
  /** The node's `--rate-limit`, if any. */
  readonly limit: RateLimit | undefined;
  readonly throttling: Throttling;
}

export class Throttle {
  readonly #address: string;
  readonly #options: ThrottleOptions;
  readonly #identity: Pick<Identity, "tokenHolder" | "find">;

  constructor(
    remoteAddress: string | undefined,
    options: ThrottleOptions,
    identity: Pick<Identity, "tokenHolder" | "find">,
  ) {
    this.#address = networkOf(remoteAddress);
    this.#options = options;
    this.#identity = identity;
  }

  /** Whether a rate limit applies to the connection's current client. */
  get applies(): boolean {
    return (this.#identity.tokenHolder?.rateLimit ?? this.#options.limit) !== undefined;
  }

  /**
   * Counts requests against the rate limit, in order. Resolves with one element per request: the error reply if the
   * request is refused, and otherwise undefined. Only the last request may change the client's identity.
   */
  admit(requests: readonly Request[]): Promise<readonly (string | undefined)[]> {
    const caller = this.#identity.tokenHolder;
    const charges = requests.map(async (request) => {
      const offered = offeredToken(request);
      const next = offered === undefined ? undefined : validCaller(await this.#identity.find(offered));
      if (next === undefined && !(caller !== undefined && isReset(request)))
        return await this.#charge(caller);
      // A command that changes the client's identity counts for the new identity, and is never refused. Otherwise the
      // following commands would run as the wrong client.
      await this.#charge(next);
      return undefined;
    });
    return Promise.all(charges);
  }

  async #charge(caller: Caller | undefined): Promise<string | undefined> {
    const own = caller?.rateLimit;
    const limit = own ?? this.#options.limit;
    if (limit === undefined) return undefined;
    const { isRefused, resetMs } = await this.#options.throttling.charge(this.#address, caller?.token, own);
    if (!isRefused) return undefined;
    const advice = own === undefined ? "" : ` with this token; retry in ${Math.ceil(resetMs / 1_000)} s`;
    return error(`TOOMANYREQUESTS more than ${limit.requests} commands in ${limit.seconds} s${advice}`);
  }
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
