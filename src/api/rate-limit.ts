/**
 * Implements `--rate-limit`, which limits the requests of each client. A client is identified by its token, or by its
 * address if it has no valid token. Each node counts separately, in bounded memory.
 *
 * A forwarded request is counted once, by the node that received it from the client. Behind a proxy, all clients
 * without a token share the proxy's address.
 */

import { type Authenticator, validTokenName } from "../access/index.ts";
import type { MemberAddresses } from "../legacy-forwarding/index.ts";
import { type Charge, type NodeLimits, networkOf, type RateLimit } from "../service/index.ts";
import { tokenOf } from "./access.ts";
import type { ApiContext } from "./call.ts";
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
    if (incoming !== undefined && (await this.#peers.isForwarded(incoming))) return;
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
