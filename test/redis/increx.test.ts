/** `INCREX` of Redis 8.8: src/commands/increx.json and tests/unit/type/increx.tcl of redis/redis. */

import { afterAll, beforeAll, expect, it } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import type { RedisServer } from "../../src/redis/index.ts";
import { serveMemory } from "./service.ts";

const MAX = "9223372036854775807";

let server: RedisServer;
let client: RedisConnection;

beforeAll(async () => {
  server = await serveMemory();
  client = new RedisConnection(server.port);
});

afterAll(async () => {
  client.socket.destroy();
  await server.close(0);
});

/** Commands and their replies, written as redis-cli does. */
const CASES: Readonly<Record<string, readonly (readonly [command: string, reply: string])[]>> = {
  "adds 1 by default, or the amount of BYINT": [
    ["INCREX k", "1 1"],
    ["increx k byint -5", "-4 -5"],
    ["INCREX k BYINT 0", "-4 0"],
    ["INCREX new BYINT 0", "0 0"],
    ["EXISTS new", "1"],
  ],
  "changes nothing and reports an increment of 0 if it would cross UBOUND or LBOUND": [
    ["SET k 8 EX 100", "OK"],
    ["INCREX k BYINT 5 UBOUND 10 EX 500", "8 0"],
    ["TTL k", "100"],
    ["INCREX k BYINT 2 UBOUND 10", "10 2"],
    ["INCREX k BYINT -11 LBOUND 0", "10 0"],
    ["INCREX new BYINT 5 UBOUND 3", "0 0"],
    ["EXISTS new", "0"],
  ],
  "changes nothing and reports an increment of 0 if it would overflow 64 bits": [
    [`SET k ${MAX}`, "OK"],
    ["INCREX k", `${MAX} 0`],
    ["SET k -5", "OK"],
    [`INCREX k BYINT -${MAX}`, "-5 0"],
  ],
  "with SATURATE clamps the value to the bound, even if the value was already beyond it": [
    ["SET k 8", "OK"],
    ["INCREX k BYINT 5 UBOUND 10 SATURATE EX 100", "10 2"],
    ["TTL k", "100"],
    ["INCREX k BYINT 5 UBOUND 10 SATURATE", "10 0"],
    ["SET k 50", "OK"],
    ["INCREX k BYINT 5 UBOUND 30 SATURATE", "30 -20"],
    ["INCREX k BYINT -1 LBOUND 40 SATURATE", "40 10"],
    ["SET k 5", "OK"],
    [`INCREX k BYINT ${MAX} SATURATE`, `${MAX} 9223372036854775802`],
  ],
  "sets a TTL with EX or PX, keeps an existing TTL with ENX, and removes the TTL with PERSIST": [
    ["INCREX k EX 100", "1 1"],
    ["INCREX k", "2 1"],
    ["TTL k", "100"],
    ["INCREX k EX 500 ENX", "3 1"],
    ["TTL k", "100"],
    ["INCREX k PX 500000", "4 1"],
    ["TTL k", "500"],
    ["INCREX k PERSIST", "5 1"],
    ["TTL k", "-1"],
    ["INCREX k EX 200 ENX", "6 1"],
    ["TTL k", "200"],
  ],
  "deletes the counter if the expiry is in the past, unless ENX keeps an existing TTL": [
    ["INCREX k EXAT 4100000000", "1 1"],
    ["INCREX k EXAT 1 ENX", "2 1"],
    ["EXISTS k", "1"],
    ["INCREX k EXAT 1", "3 1"],
    ["INCREX past PXAT -5000000000000000", "1 1"],
    ["INCREX past PXAT 4000000000000000", "1 1"],
    ["INCREX past PXAT 4000000000000001", "ERR invalid expire time in 'increx' command"],
    ["EXISTS k", "0"],
  ],
  "counts once if it is repeated with the same two IDMP (idempotency) arguments": [
    ["INCREX k IDMP app 1", "1 1"],
    ["INCREX k IDMP app 1", "1 1"],
    ["INCREX k IDMP app 2", "2 1"],
    ["INCREX k IDMP ap p1", "3 1"],
    ["GET k", "3"],
  ],
  "refuses conflicting or malformed options, and creates no key": [
    ["INCREX k ENX", "ERR ENX flag requires an expiration"],
    ["INCREX k LBOUND 5 UBOUND 4", "ERR LBOUND can't be greater than UBOUND"],
    ["INCREX k PERSIST EX 5", "ERR syntax error"],
    ["INCREX k PERSIST ENX", "ERR syntax error"],
    ["INCREX k BYINT 1 BYINT 2", "ERR syntax error"],
    ["INCREX k BYINT", "ERR syntax error"],
    ["INCREX k FOO", "ERR syntax error"],
    ["INCREX k BYINT 1.5", "ERR value is not an integer or out of range"],
    ["EXISTS k", "0"],
  ],
};

it.each(Object.entries(CASES))("INCREX %s", async (_, steps) => {
  await client.ask("DEL", "k", "new");
  for (const [command, expected] of steps) {
    const reply = await client.ask(...command.split(" "));
    const lines = reply
      .trimEnd()
      .split("\r\n")
      .filter((line) => !/^[*$]/.test(line));
    expect(lines.map((line) => line.replace(/^[-+:]/, "")).join(" "), command).toBe(expected);
  }
});
