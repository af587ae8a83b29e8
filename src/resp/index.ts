/**
 * The Redis port (RESP2 and RESP3), which gives Redis clients access to the same counters as the HTTP API. A command passes
 * through these files in order:
 *
 * | file | contents |
 * |---|---|
 * | server.ts, connection.ts | connections, and their commands in order |
 * | parser.ts, replies.ts | bytes to requests, and replies to bytes |
 * | session.ts | protocol, name and transaction of a connection |
 * | rate-limit.ts | charges commands to a token or an address |
 * | commands.ts | the table of all commands |
 * | counting.ts, expiry.ts, scripts.ts, keyspace.ts, info.ts | the implementations of the commands |
 * | script-commands.ts, script-runner.ts, script-texts.ts | the commands for Lua scripts, their jobs, and their cached texts |
 * | plan.ts | a command as operations on counters |
 * | runner.ts, leadership.ts | executes the operations, and retries them while there is no leader |
 */

export { type RedisOptions, type RedisServer, serveRedis } from "./server.ts";
