/**
 * Implements `--rate-limit`, which limits the requests of each client. A client is identified by its token, or by its
 * address if it has no valid token. Each node counts separately, in bounded memory.
 *
 * This does not protect against insiders: any program on a member's machine has that member's address, and can claim
 * that its requests were forwarded. Behind a proxy, all clients without a token share the proxy's address.
 */

import { type Authenticator, validTokenName } from "../access/index.ts";
import { type Charge, type NodeLimits, networkOf, type RateLimit } from "../service/index.ts";
import { tokenOf } from "./access.ts";
import type { ApiContext } from "./call.ts";
import { FORWARDED_BY } from "./forward.ts";
import type { MemberAddresses } from "./member-addresses.ts";
import { ProblemError } from "./problem.ts";

export class RateLimiter {
  readonly #limit: RateLimit;
  readonly #limits: NodeLimits;
  readonly #peers: MemberAddresses;
  readonly #access: Pick<Authenticator, "identify">;
  readonly #charges = new WeakMap<ApiContext, Charge>();

  /** @param limits - keeps the request counts of the whole node. */
  constructor(
    limit: RateLimit,
    limits: NodeLimits,
    peers: MemberAddresses,
    access: Pick<Authenticator, "identify">,
  ) {
    this.#access = access;
    this.#limit = limit;
    this.#limits = limits;
    this.#peers = peers;
  }

  /**
   * Counts one request.
   * @throws {ProblemError} TOO_MANY_REQUESTS.
   */
  async admit(context: ApiContext): Promise<void> {
    const incoming = context.env?.incoming;
    const address = incoming?.socket.remoteAddress;
    const headers = incoming?.headers;
    // A request that a member has forwarded is not counted again, because that member has already counted it.
    const isForwarded = headers?.[FORWARDED_BY.toLowerCase()] !== undefined;
    if (isForwarded && address !== undefined && (await this.#peers.has(address))) return;
    const token = tokenOf(context);
    const name =
      token === undefined ? undefined : validTokenName(await this.#access.identify(token, "latest"));
    const charge = await this.#limits.charge(networkOf(address), name);
    this.#charges.set(context, charge);
    if (!charge.isRefused) return;
    const { requests, seconds } = this.#limit;
    const detail = `more than ${requests} requests in ${seconds} s with this ${charge.of}`;
    throw new ProblemError("TOO_MANY_REQUESTS", detail, { retryAfterMs: charge.resetMs });
  }

  /** Adds the `RateLimit` and `RateLimit-Policy` headers (draft-ietf-httpapi-ratelimit-headers) to a response. */
  mark(response: Response, context: ApiContext): Response {
    const charge = this.#charges.get(context);
    if (charge === undefined) return response;
    const { requests, seconds } = this.#limit;
    response.headers.set("RateLimit-Policy", `"default";q=${requests};w=${seconds}`);
    const wait = Math.ceil(charge.resetMs / 1_000);
    response.headers.set("RateLimit", `"default";r=${charge.remaining};t=${wait}`);
    return response;
  }
}
