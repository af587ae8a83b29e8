/**
 * The port that speaks Redis' protocol (RESP 2 and 3), beside the one for HTTP: the same counters, for every client that speaks to
 * Redis. A command goes this way:
 *
 * | file | contents |
 * |---|---|
 * | server.ts, connection.ts | connections, and their commands in order |
 * | parser.ts, replies.ts | bytes to requests, and replies to bytes |
 * | session.ts | protocol, name and transaction of a connection |
 * | rate-limit.ts | charges commands to a token or an address |
 * | commands.ts | the table of all commands |
 * | counting.ts, expiry.ts, scripts.ts, keyspace.ts, info.ts | what they do |
 * | plan.ts | a command as operations on counters |
 * | runner.ts, to-leader.ts | has the operations carried out, here or at the leader |
 */
export { COMMANDS } from "./commands.ts";
export type { PortUse } from "./info.ts";
export { type RedisOptions, type RedisServer, serveRedis } from "./server.ts";
