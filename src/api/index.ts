/**
 * The HTTP API of one node: routes over a `NodeService`.
 *
 *     const api = createApi(service, { onFatal: (error) => stopTheProcess(error) });
 *     const server = await serveApi(api, { host: "127.0.0.1", port: 4000 });
 *     …
 *     await server.close(3_000); // stop accepting, let requests in flight finish for up to 3 s, close
 *
 * docs/api.md describes every route, and reference/ is where it is described: docs/api.md, /docs and /openapi.json are
 * generated from there. A test compares the description with the routes, and every answer that a test gets with its schema.
 *
 * The way of a request: server.ts takes it from the socket; app.ts finds its route; gate.ts checks its origin and its rate;
 * a handler reads it (call.ts, target.ts, headers.ts, schemas.ts), asks the node, and answers. Handlers throw a
 * `ProblemError` for what is wrong with a request, and problem.ts turns it into the answer. Requests that need the leader go
 * through forward.ts.
 *
 * To add a route, write a handler, add it to the list of its file (`writeRoutes`, `readRoutes`, …), and describe it in
 * reference/openapi-*.ts.
 */
export type { OperatorRequest } from "./access.ts";
export { type ApiOptions, createApi } from "./app.ts";
export type { BackupWriter } from "./backup.ts";
export { type Api, BODY_BYTES_MAX } from "./call.ts";
export type { PageControl } from "./control.ts";

export { parseExpiry } from "./expiry.ts";
export { FORWARDED_BY } from "./forward.ts";
export { Metrics } from "./metrics.ts";
export type { HttpUse } from "./metrics-node.ts";
export type { PageOptions } from "./page.ts";
export { PAGE_MAX } from "./reads.ts";
export type { AnsweredRequest } from "./request-log.ts";
export { type BatchBody, batchBody, type IncrementBody, incrementBody } from "./schemas.ts";
export { type ApiServer, type ServeOptions, type ServerLimits, type ServerTls, serveApi } from "./server.ts";
