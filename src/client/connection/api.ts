/** Sends the management calls, which are those of the table `encoding/endpoints.ts`. */

import { TIMER_MS_MAX } from "../../base/index.ts";
import { withReason } from "../changes/reason.ts";
import { callLimits } from "../encoding/checks.ts";
import { type Decode, decoder } from "../encoding/decode.ts";
import { buildRequest, type Endpoint, type RequestValues } from "../encoding/endpoint.ts";
import type { ReasonOptions, WriteOptions } from "../types.ts";
import type { Caller } from "./call.ts";
import { followCursor } from "./pages.ts";
import { type HttpRequest, jsonHeaders } from "./transport.ts";

/**
 * The timeout of one attempt to change the cluster, in ms. It exceeds the server's write timeout (5 s by default),
 * because a retry that came sooner would only interfere with the first attempt.
 */
const CHANGE_ATTEMPT_MS = 8_000;
/** A node works on a step for this long before it responds, so each step gets this time on top of its timeout. */
const STEP_MS = 2_000;

interface Options extends WriteOptions, ReasonOptions {
  readonly dryRun?: boolean | undefined;
}

interface Arguments<Result> extends RequestValues {
  /** Replaces the endpoint's `result`. */
  readonly decode?: Decode<Result>;
  /** Whether an earlier step of the same task has had a response. A cursor implies this. */
  readonly hasBegun?: boolean;
}

/** Sends a request with an idempotency token. */
type Write = <T>(request: HttpRequest, options: WriteOptions, decode: Decode<T>) => Promise<T>;

interface Paged {
  readonly next?: string;
}

type Page<T> = Omit<T, "next"> & { readonly cursor: string | undefined };

export class Api {
  readonly #caller: Caller;
  readonly #write: Write;
  readonly #stepTimeoutMs: number;

  /** @param stepTimeoutMs - the default timeout of a step. */
  constructor(caller: Caller, write: Write, stepTimeoutMs: number) {
    this.#caller = caller;
    this.#write = write;
    this.#stepTimeoutMs = stepTimeoutMs;
  }

  /** Sends one request, with retries. The method must have checked `options`. */
  call<T>(
    endpoint: Endpoint<object, string>,
    options: Options,
    given: Arguments<T> & { readonly decode: Decode<T> },
  ): Promise<T>;
  call<T extends object>(endpoint: Endpoint<T, string>, options: Options, given?: Arguments<T>): Promise<T>;
  async call(
    endpoint: Endpoint<object, string>,
    options: Options,
    given: Arguments<object> = {},
  ): Promise<object> {
    const { kind, method, result } = endpoint;
    const { decode = decoder(result), hasBegun = given.cursor !== undefined } = given;
    const plain = withReason(buildRequest(endpoint, options, given), options);
    const isRead = method === "GET" || (given.query ?? options).dryRun === true;
    if (kind === "write" && !isRead) return this.#write(plain, options, decode);
    const request = { ...plain, headers: jsonHeaders(plain) };
    const read = { ...callLimits(options), request, effect: { kind: "none" }, decode } as const;
    if (kind === "step")
      return this.#caller.run({
        ...read,
        request: { ...request, isSlow: true },
        timeoutMs: Math.min((read.timeoutMs ?? this.#stepTimeoutMs) + STEP_MS, TIMER_MS_MAX),
        ...(!isRead && { effect: { kind: "step", hasBegun }, decode: markingLoss(decode) }),
      });
    if (isRead) return this.#caller.run(read);
    return this.#caller.run({ ...read, effect: { kind: "change" }, attemptTimeoutMs: CHANGE_ATTEMPT_MS });
  }

  /** Like {@link call}, and returns the response's `next` as `cursor`. */
  async page<T extends Paged>(
    endpoint: Endpoint<T, string>,
    options: Options,
    given: RequestValues,
  ): Promise<Page<T>> {
    const { next, ...page } = await this.call(endpoint, options, given);
    return { ...page, cursor: next };
  }

  pages<T extends Paged>(
    endpoint: Endpoint<T, string>,
    options: Options,
    given: RequestValues,
  ): AsyncGenerator<Page<T>, void, void> {
    return followCursor((cursor) => this.page(endpoint, options, { ...given, cursor }));
  }

  /** Reads all pages, adds up their numbers, and joins their lists. `onProgress` gets the totals before each further page. */
  async all<T extends Paged>(
    endpoint: Endpoint<T, string>,
    options: Options & { readonly onProgress?: ((totals: NoInfer<Omit<T, "next">>) => void) | undefined },
    given: RequestValues,
  ): Promise<Omit<T, "next">> {
    const totals: Record<string, unknown> = {};
    for await (const { cursor, ...page } of this.pages(endpoint, options, given)) {
      for (const [name, value] of Object.entries(page)) totals[name] = addUp(totals[name], value);
      if (cursor !== undefined) options.onProgress?.({ ...totals } as Omit<T, "next">);
    }
    return totals as Omit<T, "next">;
  }
}

/** The figures of a step lack whatever an attempt has changed whose response was lost. */
function markingLoss(decode: Decode<object>): Decode<object> {
  return (response) => ({ ...decode(response), ...(response.followsLoss && { incomplete: true }) });
}

function addUp(total: unknown, value: unknown): unknown {
  if (Array.isArray(total)) return total.concat(value);
  // Both are numbers, or both are bigints.
  return typeof total === "number" || typeof total === "bigint"
    ? (total as number) + (value as number)
    : value;
}
