/**
 * The HTTP API of one node: routes over a `NodeService`.
 *
 *     const api = createApi(service, { onFatal: (error) => stopTheProcess(error) });
 *     const server = await serveApi(api, { host: "127.0.0.1", port: 4000 });
 *     …
 *     await server.close(3_000); // stop accepting, let requests in flight finish for up to 3 s, close
 *
 * Each route is one declaration in routes/ (see route.ts). Its validation, its permission check, the help at `/`,
 * /openapi.json, /docs and the API reference all follow from that declaration. To add a route, declare it in a file of routes/ and
 * append it to the list at the end of that file.
 *
 * server.ts reads a request from the socket, and app.ts finds its route. gate.ts checks the origin and the rate limit, and
 * steps/access.ts checks the permission. route.ts parses the inputs (request/) and calls the handler. Requests that need the leader
 * go through forward.ts. For an invalid request the code throws a `ProblemError`, which problem.ts turns into the response.
 */

export { type ApiOptions, createApi } from "./app.ts";
export type { Api } from "./http/call.ts";
export { ProblemError, problemResponse } from "./http/problem.ts";
export type { AnsweredRequest } from "./http/request-log.ts";
export { type ApiServer, type ServeOptions, type ServerTls, serveApi } from "./http/server.ts";
export { Metrics } from "./metrics/metrics.ts";
export type { HttpUse } from "./metrics/node-metrics.ts";
export type { PageControl } from "./pages/control.ts";
export type { PageOptions } from "./pages/page.ts";
export { parseExpiry, parseTimestamp } from "./request/expiry.ts";
export { type OperatorRequest, parseBearer } from "./steps/access.ts";
export { WebhookSender } from "./webhooks/sender.ts";
