/** Random commands, and Redis beside them: every reply has the same bytes. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import { CAPABILITIES, requires } from "../support/capability.ts";
import { cases } from "../support/cases.ts";
import { compare } from "./compare.ts";
import { startRedis } from "./redis-server.ts";
import { exchange } from "./restricted.ts";
import { serveMemory } from "./service.ts";

/** DBSIZE is not possible in a transaction here: only operations on counters are part of an entry. */
function mayDiffer(command: readonly string[], [ours, theirs]: readonly [string, string]): boolean {
  return command[0] === "EXEC" && ours.includes("'dbsize' is not possible") && ours[0] === theirs[0];
}

const directory = mkdtempSync(join(tmpdir(), "raftally-"));
let redis: Awaited<ReturnType<typeof startRedis>>;

beforeAll(async () => {
  if (CAPABILITIES["redis-server"].probe() === "present") redis = await startRedis(directory);
});

beforeEach((context) => requires(context, "redis-server"));

afterAll(() => {
  redis?.stop();
  rmSync(directory, { recursive: true, force: true });
});

/** Subscribers, who get a reply for each name. */
const SUBSCRIBING = [
  "PING\r\nUNSUBSCRIBE\r\nSUBSCRIBE a b a\r\nPSUBSCRIBE x*\r\nPING\r\nPING hi\r\nGET k\r\nUNSUBSCRIBE b c",
  "PUNSUBSCRIBE\r\nUNSUBSCRIBE\r\nGET k\r\nSUBSCRIBE a\r\nRESET\r\nPING\r\nQUIT\r\n",
].join("\r\n");

it.each(["2", "3"])(
  "replies to SUBSCRIBE, PSUBSCRIBE and their UNSUBSCRIBE commands with the same bytes as Redis, in RESP%s",
  async (protocol) => {
    const server = await serveMemory();
    const said = [];
    for (const port of [server.port, redis.port]) {
      const client = new RedisConnection(port);
      await client.ask("HELLO", protocol);
      client.write(SUBSCRIBING);
      const replies: string[] = [];
      for (let reply = await client.reply(); reply !== ""; reply = await client.reply()) replies.push(reply);
      said.push(replies);
    }
    await server.close(0);
    expect(said[0]).toEqual(said[1]);
    expect(said[0]?.length).toBeGreaterThan(15);
  },
);

/** Sends each text on its own connection to Redis and to an empty node, and compares the replies. */
async function expectSameReplies(texts: readonly string[]): Promise<void> {
  const server = await serveMemory();
  onTestFinished(() => server.close(0));
  for (const text of texts)
    expect(await exchange(server.port, text), JSON.stringify(text)).toBe(await exchange(redis.port, text));
}

it("splits an inline command into the same arguments as Redis, whichever byte stands between or before them", async () => {
  // Redis reads the line as a C string, so it never answers one with a NUL byte.
  const bytes = Array.from({ length: 255 }, (_, at) => String.fromCharCode(at + 1));
  await expectSameReplies(
    bytes.flatMap((byte) => [`ECHO a${byte}b\r\n`, `ECHO ${byte}b\r\n`, `ECHO "a"${byte}\r\n`]),
  );
});

it("gives the same replies as Redis to EXPIRE, SET and GETEX with hugely negative expiry times", async () => {
  const times = [
    "-4000000000001",
    "-4000000000000001",
    "-9223372036854775",
    "-9223372036854776",
    `${-(2n ** 63n)}`,
  ];
  const commands = [
    ...["EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT"].flatMap((name) =>
      ["", "NX", "XX", "GT", "LT"].map((condition) => `${name} k TIME ${condition}`),
    ),
    ...["EX", "PX", "EXAT", "PXAT"].flatMap((unit) => [`SET k 2 ${unit} TIME`, `GETEX k ${unit} TIME`]),
    ...["SETEX k TIME 2", "PSETEX k TIME 2"],
  ];
  await expectSameReplies(
    commands.flatMap((command) =>
      times.flatMap((time) =>
        ["SET k 1", "SET k 1 EX 1000"].map(
          (set) => `${set}\r\n${command.replace("TIME", time)}\r\nGET k\r\n`,
        ),
      ),
    ),
  );
});

it("replies to random commands as Redis does, byte for byte", { timeout: 300_000 }, async () => {
  let commands = 0;
  for (let seed = 1; commands < cases(50_000); seed++) {
    const server = await serveMemory();
    const clients = [new RedisConnection(server.port), new RedisConnection(redis.port)] as const;
    await clients[1].ask("FLUSHALL");
    commands += await compare(clients, { seed, turns: 200, mayDiffer });
    for (const client of clients) client.socket.destroy();
    await server.close(0);
  }
  expect(commands).toBeGreaterThanOrEqual(cases(50_000));
});
