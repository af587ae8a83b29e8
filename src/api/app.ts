/** Puts all routes together, and answers requests that match no route or fail unexpectedly. */

import { Hono } from "hono";
import { Authenticator } from "../access/index.ts";
import { InvariantViolation } from "../base/index.ts";
import { type NodeLimits, type NodeService, OwnLimits, type RateLimit } from "../service/index.ts";
import { AccessGate, type OperatorRequest } from "./access.ts";
import { type BackupWriter, backupRoutes, writeBackupFile } from "./backup.ts";
import { badgeRoutes } from "./badge.ts";
import { type Api, type ApiContext, type ApiEnv, Call, type Route, targetOf } from "./call.ts";
import { compatRoutes } from "./compat.ts";
import { controlRoutes } from "./control.ts";
import { eventRoutes } from "./events.ts";
import { forwarding, passOnForPages, redirectWithinScheme, type ToLeader } from "./forward.ts";
import { Gate, Origins, preflightResponse } from "./gate.ts";
import { healthRoutes, helpHandler } from "./health.ts";
import { MemberAddresses } from "./member-addresses.ts";
import { MEMBERS_PATH, memberIdOf, memberRoutes } from "./members.ts";
import { Metrics } from "./metrics.ts";
import { operationRoutes } from "./operations.ts";
import { type PageOptions, pageRoutes } from "./page.ts";
import { ProblemError, problemResponse } from "./problem.ts";
import { RateLimiter } from "./rate-limit.ts";
import { readRoutes } from "./reads.ts";
import { docsRoutes } from "./reference/docs.ts";
import { type AnsweredRequest, tellRequests } from "./request-log.ts";
import { COUNTERS_PATH, keyOf, pathOf } from "./target.ts";
import { tokenRoutes } from "./tokens.ts";
import { type WatchLimits, watchRoutes } from "./watch.ts";
import { writeRoutes } from "./writes.ts";

export interface ApiOptions {
  /** An invariant was violated. The process must stop. */
  readonly onFatal: (error: InvariantViolation) => void;
  /** An unexpected error. The client got 500 with an unknown outcome and this request id. */
  readonly onError?: (error: unknown, requestId: string) => void;
  /**
   * What followers do with writes and membership changes: redirect the client to the leader (307, the default), or forward
   * the request.
   */
  readonly writes?: "redirect" | "forward";
  /** Timeout for the answer to a forwarded request, ms. 6,000 by default; must be above the write timeout. */
  readonly forwardAnswerMs?: number;
  /** How long to look for a leader before giving up, ms. 3,000 by default, as for writes at the node itself. */
  readonly forwardHoldMs?: number;
  /** Whether there is `GET /hit/{key}.svg`. */
  readonly badges?: boolean;
  /** Origins of web pages that may use the whole API, besides those of the members. */
  readonly origins?: readonly string[] | undefined;
  /** The rate limit of each client; undefined for none. */
  readonly rateLimit?: RateLimit | undefined;
  /** Knows who is asking. Without it nobody is an operator. */
  readonly access?: Authenticator | undefined;
  /** Where requests and streams are counted; here, if left out. */
  readonly limits?: NodeLimits | undefined;
  /** Replaces limits of watches, for tests. */
  readonly watch?: Partial<WatchLimits>;
  /** Called when a request has changed the cluster, its tokens, or who may do what: for the log. */
  readonly onOperated?: (request: OperatorRequest) => void;
  /** Called for every answered request, which costs a little: for access logs. */
  readonly onRequest?: (request: AnsweredRequest) => void;
  /** What `/metrics` shows, with options of its own in place of those that follow. */
  readonly metrics?: Metrics;
  /** Whether `/metrics` has the values of the first 1,000 counters. */
  readonly exportCounters?: boolean | undefined;
  /** Called once with the number of counters beyond those. */
  readonly onLeftOut?: (counters: number) => void;
  /** Log lines dropped because their reader was too slow, for `/metrics`. */
  readonly droppedLogLines?: () => number | Promise<number>;
  /** The dashboard. */
  readonly page?: PageOptions;
  /** Replaces the store's format of backups, for tests. */
  readonly writeBackup?: BackupWriter;
}

/** If two routes match a request, the first one serves it. */
function routesOf({
  service,
  limits,
  toLeader,
  passOn,
  options,
  onError,
  metrics,
  authenticator,
}: RouteParts): readonly Route[] {
  const write = options.writeBackup ?? writeBackupFile;
  return [
    ...readRoutes(service, authenticator),
    ...writeRoutes({ service, toLeader }),
    ...operationRoutes({ service, toLeader }),
    ...compatRoutes({ service, toLeader: passOn }, (withCounters) => metrics.text(withCounters)),
    ...badgeRoutes({ service, toLeader }, options.badges),
    ...memberRoutes({ service, toLeader }),
    ...tokenRoutes({ service, toLeader }, authenticator),
    ...backupRoutes({ service, toLeader }, { write, onError }),
    ...pageRoutes(service, options.page, helpHandler()),
    ...controlRoutes(options.page),
    ...eventRoutes(service, limits),
    ...healthRoutes(service),
    ...docsRoutes(service),
    ...watchRoutes(service, limits, options.watch),
  ];
}

interface RouteParts {
  readonly service: NodeService;
  readonly limits: NodeLimits;
  readonly toLeader: ToLeader;
  /** Forwards always, for clients that cannot follow a redirect. */
  readonly passOn: ToLeader;
  readonly options: ApiOptions;
  readonly onError: (error: unknown, requestId: string) => void;
  readonly metrics: Metrics;
  readonly authenticator: Authenticator;
}

/**
 * The HTTP API of the node behind `service`.
 *
 * Routes are matched against the target as it was sent, not against a normalised URL.
 */
export function createApi(service: NodeService, options: ApiOptions): Api {
  const api: Api = new Hono<ApiEnv>({
    getPath: (request, from) => pathOf(targetOf(request, from?.env)),
  });
  const forwards = options.writes === "forward";
  const passOn = forwarding(service, options, !forwards);
  const toLeader = forwards ? passOn : passOnForPages(passOn, redirectWithinScheme(passOn));
  const onError = options.onError ?? ((): void => undefined);
  const metrics = options.metrics ?? new Metrics(service, options);
  const { rateLimit, limits = new OwnLimits(rateLimit) } = options;
  const authenticator = options.access ?? new Authenticator(service, []);
  const access = new AccessGate(authenticator, options.onOperated);
  const routes = routesOf({ service, limits, toLeader, passOn, options, onError, metrics, authenticator });
  const limiter =
    rateLimit === undefined
      ? undefined
      : new RateLimiter(rateLimit, limits, new MemberAddresses(service), authenticator);
  const gate = new Gate(new Origins(service, options.origins), limiter);
  for (const route of routes)
    api.on(
      route.method,
      route.path,
      metrics.time(route, gate.guard({ ...route, handler: access.guard(route) })),
    );
  api.notFound(
    metrics.timeOthers(async (context) => {
      // Preflights are not limited: a browser sends no token with them, and hides the error from the page.
      if (!isPreflight(new Call(context))) await gate.admit(context);
      return gate.leave(context, refuseRoute(context, routes, gate));
    }),
  );
  api.onError((error, context) => {
    access.count(error);
    return gate.leave(context, answerThrown(error, context, options));
  });
  if (options.onRequest !== undefined) tellRequests(api, options.onRequest);
  return api;
}

/** 404, 405 with the allowed methods, or 400 if the key in the path is empty. */
function refuseRoute(context: ApiContext, routes: readonly Route[], gate: Gate): Response {
  const call = new Call(context);
  const path = pathOf(call.target);
  const fitting = routes.filter((route) => matches(route.path, path));
  if (fitting.length === 0) {
    const advice = routes.some((route) => fitsWithSlashes(route, context.req.method, path))
      ? "a slash in a key is written %2F. If it was sent like that, a proxy on the way has decoded it, and has to pass paths on as they come"
      : "GET / lists the routes";
    const detail = `there is no ${path.slice(0, 200)}; ${advice}`;
    return problemResponse("ROUTE_NOT_FOUND", { detail }, call.requestId());
  }
  if (isPreflight(call)) {
    if (gate.knows(context)) return preflightResponse(allowed(fitting), call.requestId());
    throw new ProblemError(
      "FOREIGN_ORIGIN",
      "only pages that a member of the cluster has served may ask for this",
    );
  }
  const asked = context.req.method === "HEAD" ? "GET" : context.req.method;
  // The route matches, but the router refused it: the key or the id is empty, and these functions say so.
  if (fitting.some(({ method }) => method === asked)) {
    if (path.startsWith(COUNTERS_PATH)) keyOf(path);
    if (path.startsWith(MEMBERS_PATH)) memberIdOf(path);
    const detail = `there is no ${path.slice(0, 200)}: a part of it is empty`;
    return problemResponse("ROUTE_NOT_FOUND", { detail }, call.requestId());
  }
  const allow = allowed(fitting);
  const detail = `${context.req.method} does not fit ${path.slice(0, 200)}; allowed: ${allow}`;
  return problemResponse("METHOD_NOT_ALLOWED", { detail, allow }, call.requestId());
}

function isPreflight(call: Call): boolean {
  return (
    call.method === "OPTIONS" &&
    call.header("origin") !== undefined &&
    call.header("access-control-request-method") !== undefined
  );
}

function allowed(routes: readonly Route[]): string {
  return routes.map(({ method, noHead }) => (method === "GET" && !noHead ? "GET, HEAD" : method)).join(", ");
}

/** Whether `path` matches `route`. Parameters may be empty here, unlike in the router. */
function matches(route: string, path: string): boolean {
  const wanted = route.split("/");
  const given = path.split("/");
  return (
    wanted.length === given.length && wanted.every((part, at) => part.startsWith(":") || part === given[at])
  );
}

/** Whether `path` would match `route` if the key may contain slashes. */
function fitsWithSlashes({ method, path: route }: Route, asked: string, path: string): boolean {
  const [before, after] = route.split(/:(?:key|tenant)/);
  if (before === undefined || after === undefined || method !== (asked === "HEAD" ? "GET" : asked))
    return false;
  return path.startsWith(before) && path.endsWith(after) && path.length > before.length + after.length;
}

function answerThrown(error: Error, context: ApiContext, options: ApiOptions): Response {
  const requestId = new Call(context).requestId();
  if (error instanceof ProblemError) return problemResponse(error.code, error.particulars, requestId);
  if (error instanceof InvariantViolation) options.onFatal(error);
  else options.onError?.(error, requestId);
  const detail = "an unexpected error; the node's log has it under this request id";
  return problemResponse("INTERNAL", { detail }, requestId);
}
