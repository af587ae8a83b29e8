/**
 * Rate limit middleware for web frameworks. The types describe only what the middleware uses, so the package needs none of
 * the frameworks. Headers are appended, because an application may check several limits on the way to one handler.
 */

import type { RaftallyClient } from "../client.ts";
import { type Decision, type RateLimitOptions, requestLimiter } from "./request-limiter.ts";
import { copyResponse, copyReusable, isDecoded } from "./response-copy.ts";
import { watchFetchResponse, watchNodeResponse } from "./response-end.ts";

interface NodeRequest {
  readonly method?: string | undefined;
  readonly url?: string | undefined;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly socket: { readonly remoteAddress?: string | undefined };
}

interface NodeResponse {
  statusCode: number;
  setHeader(name: string, value: string): unknown;
  appendHeader(name: string, value: string): unknown;
  end(text: string): unknown;
}

interface HonoContext {
  readonly req: { readonly raw: Request; header(name: string): string | undefined };
  res: { readonly status: number };
  header(name: string, value: string, options: { append: boolean }): void;
}

const PLAIN_TEXT = "text/plain; charset=utf-8";

/**
 * Middleware for Express, Connect or `node:http`. An error such as a missing policy or a wrong token goes to `next`.
 *
 *     app.use(nodeRateLimit(client, { policy: "api", subject: (request: Request) => request.ip }));
 *
 * @throws {RangeError} with a message that names the invalid option.
 */
export function nodeRateLimit<In extends NodeRequest = NodeRequest, Out extends NodeResponse = NodeResponse>(
  client: RaftallyClient,
  options: RateLimitOptions<[request: In, response: Out], unknown>,
): (request: In, response: Out, next: (error?: unknown) => void) => void {
  const decide = requestLimiter(client, options, (_, response) => response);
  const admit = async (request: In, response: Out): Promise<boolean> => {
    const { headers, refusal, end } = await decide(request, response);
    if (end !== undefined && !watchNodeResponse(request.socket, response, end)) return false;
    for (const [name, value] of Object.entries(headers)) response.appendHeader(name, value);
    if (refusal === undefined) return true;
    response.statusCode = refusal.status;
    if (refusal.result && options.refuse) await options.refuse(refusal.result, request, response);
    else {
      response.setHeader("Content-Type", PLAIN_TEXT);
      response.end(refusal.text);
    }
    return false;
  };
  return (request, response, next) =>
    void admit(request, response).then(
      (isAdmitted) => isAdmitted && next(),
      // Express serves the request if the error is falsy.
      (error: unknown) => next(error || new Error("a callback of the rate limit middleware failed")),
    );
}

/**
 * Middleware for Hono. An error such as a missing policy or a wrong token goes to `app.onError`.
 *
 *     app.use(honoRateLimit(client, { policy: "api", subject: (c) => c.req.header("x-customer") }));
 *
 * @throws {RangeError} with a message that names the invalid option.
 */
export function honoRateLimit<Context extends HonoContext = HonoContext>(
  client: RaftallyClient,
  options: RateLimitOptions<[context: Context], Response>,
): (context: Context, next: () => Promise<void>) => Promise<Response | undefined> {
  const decide = requestLimiter(client, options, (context) => context);
  return async (context, next) => {
    const { headers, refusal, end } = await decide(context);
    if (refusal !== undefined) {
      // Before Hono 4.13, `some` drops the response that a middleware returns.
      context.res = withHeaders(await refusalResponse(refusal, options, [context]), headers);
      return context.res as Response;
    }
    await (end === undefined ? next() : nextWithSlot(context, next, end));
    if (!canCopy(context.res)) return undefined;
    const response = context.res as Response;
    // A handler can reuse a response without a body, and not every Hono copies it before setting a header.
    const mayBeShared = Object.keys(headers).length > 0 && response.body === null;
    if (mayBeShared || isDecoded(response)) replaceResponse(context, copyResponse(response));
    // Hono drops headers that were set earlier if the handler returns its own `Response`.
    for (const [name, value] of Object.entries(headers)) context.header(name, value, { append: true });
    return undefined;
  };
}

async function nextWithSlot(context: HonoContext, next: () => Promise<void>, end: () => void): Promise<void> {
  const respond = (): Promise<Response> => next().then(() => context.res as Response);
  const response = await watchFetchResponse(context.req.raw, respond, end);
  if (response !== context.res) replaceResponse(context, response);
}

/** Hono would otherwise add the headers of the old response to the new one. */
function replaceResponse(context: HonoContext, response: Response): void {
  Reflect.set(context, "res", undefined);
  context.res = response;
}

/**
 * Wraps a Fetch handler, as in Deno, Bun, Cloudflare Workers or a Next.js route. The callbacks get all of the handler's
 * arguments. The returned handler rejects with an error such as a missing policy or a wrong token.
 * @throws {RangeError} with a message that names the invalid option.
 */
export function fetchRateLimit<In extends Request, Rest extends unknown[]>(
  client: RaftallyClient,
  options: NoInfer<RateLimitOptions<[request: In, ...rest: Rest], Response>>,
  handler: (request: In, ...rest: Rest) => Response | Promise<Response>,
): (request: In, ...rest: Rest) => Promise<Response> {
  const decide = requestLimiter<[In, ...Rest]>(client, options);
  if (typeof handler !== "function") throw new RangeError("the third argument must be the handler");
  const handle = async (...args: [In, ...Rest]): Promise<Response> => {
    const { headers, refusal, end } = await decide(...args);
    if (end !== undefined)
      return withHeaders(await watchFetchResponse(args[0], () => handler(...args), end), headers);
    return withHeaders(await (refusal ? refusalResponse(refusal, options, args) : handler(...args)), headers);
  };
  // `Deno.serve` omits the arguments that a function does not declare, and the callbacks may need them all.
  return Object.defineProperty(handle, "length", { value: Math.max(2, handler.length) });
}

async function refusalResponse<Args extends unknown[]>(
  { status, text, result }: NonNullable<Decision["refusal"]>,
  { refuse }: RateLimitOptions<Args, Response>,
  args: Args,
): Promise<Response> {
  if (!(result && refuse)) return new Response(text, { status, headers: { "Content-Type": PLAIN_TEXT } });
  const response = await refuse(result, ...args);
  return canCopy(response) ? copyReusable(response) : response;
}

function withHeaders(response: Response, headers: Decision["headers"]): Response {
  if (!canCopy(response)) return response;
  const copy = copyResponse(response);
  for (const [name, value] of Object.entries(headers)) copy.headers.append(name, value);
  return copy;
}

/** A WebSocket upgrade and a network error cannot be copied. Bun's handlers return nothing after an upgrade. */
function canCopy(response: Pick<Response, "status">): boolean {
  return response?.status >= 200;
}
