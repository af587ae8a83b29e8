import { expect, it, onTestFinished, vi } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import { findCommand } from "../../src/redis/commands.ts";
import { serveMemory } from "./service.ts";

/** Eleven commands of 1,000 keys each. */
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

it("applies a transaction of 11 MSETNX commands with 1,000 keys each, and stores all 11,000 keys", async () => {
  const replies = await repliesTo([["MULTI"], ...COMMANDS, ["EXEC"], ["DBSIZE"]]);
  expect(replies.slice(-2)).toEqual([`*11\r\n${":1\r\n".repeat(11)}`, ":11000\r\n"]);
});

it("refuses a pipelined command that would make an invalid log entry, and runs the other commands", async () => {
  // No real command is known to do this, so the test plants the bug.
  const operations = [{ kind: "expire", key: "a", expiry: { at: -1 } }] as const;
  const planted = vi.spyOn(findCommand(["PERSIST", "a"]), "plan");
  onTestFinished(() => planted.mockRestore());
  planted.mockReturnValue({ kind: "count", operations, reply: () => "" });
  expect(
    await repliesTo([
      ["SET", "a", "1"],
      ["INCR", "a"],
      ["PERSIST", "a"],
      ["INCR", "a"],
    ]),
  ).toEqual(["+OK\r\n", ":2\r\n", expect.stringMatching(/^-ERR an expiry must be between/), ":3\r\n"]);
});
