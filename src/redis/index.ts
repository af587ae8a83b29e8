/**
 * The Redis port (RESP2 and RESP3), which gives Redis clients access to the same counters as the HTTP API. A
 * `Connection` parses requests, its `Session` turns each request into a `Plan` by the table of commands, and the
 * `Runner` executes the plan's operations, if its `Authorizer` permits them.
 */

export { type RedisOptions, type RedisServer, serveRedis } from "./server.ts";
