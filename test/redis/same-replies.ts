/** Commands at the limits of the Redis port, and the errors that come from the state machine. */

import { expect } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";

type Pipeline = readonly (readonly string[])[];

interface Case {
  /** @param prefix - starts every key, and is one character long. */
  readonly commands: (prefix: string) => Pipeline;
  /** Matches the last reply. */
  readonly last: RegExp;
}

function keys(prefix: string, count: number, bytes = 0): readonly string[] {
  return Array.from({ length: count }, (_, at) => `${prefix}:${count}:${at}:`.padEnd(bytes, "x"));
}

const pairs = (names: readonly string[]): readonly string[] => names.flatMap((key) => [key, "5"]);
const multi = (commands: Pipeline): Pipeline => [["MULTI"], ...commands, ["EXEC"]];
const limited = (key: string): readonly string[] =>
  `INCREX ${key} BYINT 9000000000 LBOUND -9000000000000 UBOUND 9000000000000 EX 3600`.split(" ");

const CASES: readonly Case[] = [
  { commands: (p) => multi(keys(p, 9_000, 60).map(limited)), last: /^\*9000\r\n/ },
  { commands: (p) => keys(p, 9_001, 60).map(limited), last: /^\*2\r\n:9000000000\r\n/ },
  { commands: (p) => keys(p, 10_000, 54).map((key) => ["INCR", key]), last: /^:1\r\n/ },
  { commands: (p) => [["DEL", ...keys(p, 10_000, 54)]], last: /^:10000\r\n/ },
  { commands: (p) => [["DEL", ...keys(p, 10_001)]], last: /^-ERR .* at most 10000 operations/ },
  { commands: (p) => [["MSET", ...pairs(keys(p, 1_325, 512))]], last: /^\+OK/ },
  { commands: (p) => [["MSET", ...pairs(keys(p, 1_326, 512))]], last: /^-ERR .* at most 700 KB/ },
  { commands: (p) => [["MSETNX", ...pairs(keys(p, 1_000, 512))]], last: /^:1\r\n/ },
  { commands: (p) => [["MSETNX", ...pairs(keys(p, 1_001))]], last: /^-ERR .* at most 1000 counters/ },
  { commands: (p) => [["WATCH", p], ["INCR", p], ...multi([["INCR", p]])], last: /^\*-1/ },
  {
    commands: (p) => [["SET", p, "9223372036854775806"], ...Array.from({ length: 3 }, () => ["INCR", p])],
    last: /^-ERR increment or decrement would overflow/,
  },
  {
    commands: (p) => ["1", "1", "2"].map((by) => ["INCREX", `${p}:once`, "BYINT", by, "IDMP", p, "a"]),
    last: /^-IDEMPOTENCY_KEY_REUSED /,
  },
];

/** Sends each case to both ports, on separate keys, and expects identical replies. */
export async function expectSameReplies(leaderPort: number, followerPort: number): Promise<void> {
  for (const { commands, last } of CASES) {
    const expected = await exchange(leaderPort, commands("l"));
    expect(expected.at(-1)).toMatch(last);
    const replies = await exchange(followerPort, commands("f"));
    const at = replies.findIndex((reply, index) => reply !== expected[index]);
    expect(replies[at]?.slice(0, 300), `reply ${at} of the case ${last}`).toBeUndefined();
  }
}

async function exchange(port: number, commands: Pipeline): Promise<readonly string[]> {
  const client = new RedisConnection(port);
  client.send(...commands);
  const replies: string[] = [];
  for (const _ of commands) replies.push(await client.reply());
  client.socket.destroy();
  return replies;
}
