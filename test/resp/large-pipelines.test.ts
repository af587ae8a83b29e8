import { expect, it, onTestFinished } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import { serveMemory } from "./service.ts";

/** Eleven commands of 1,000 keys each: more than one list may hold. */
const COMMANDS = Array.from({ length: 11 }, (_, command) => [
  "MSETNX",
  ...Array.from({ length: 1_000 }, (_, at) => [`${command}:${at}`, "1"]).flat(),
]);

async function repliesTo(commands: readonly (readonly string[])[]): Promise<readonly string[]> {
  const server = await serveMemory();
  const connection = new RedisConnection(server.port);
  onTestFinished(() => server.close(0));
  connection.send(...commands);
  const replies = [];
  for (const _ of commands) replies.push(await connection.reply());
  return replies;
}

it("runs pipelined commands that are too large for one log entry together", async () => {
  expect(await repliesTo([...COMMANDS, ["DBSIZE"]])).toEqual([...COMMANDS.map(() => ":1\r\n"), ":11000\r\n"]);
});

it("refuses a transaction that changes more than 10,000 counters, and changes nothing", async () => {
  const replies = await repliesTo([["MULTI"], ...COMMANDS, ["EXEC"], ["DBSIZE"]]);
  expect(replies.slice(-2)).toEqual(["-ERR too much for one step: at most 10000 operations\r\n", ":0\r\n"]);
});
