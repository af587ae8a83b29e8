/** A client may not read a pipeline's replies, so a pipeline must never lose a command to shedding, however TCP splits its bytes. */

import { once } from "node:events";
import type { Socket } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { cases, least } from "../support/cases.ts";
import { LOOPBACK, shedCallers } from "../support/shedding.ts";
import { serveMemory } from "./service.ts";

/** Commands that can be shed, that are never shed, that are answered at once, and that stop the parser until they are answered. */
const COMMANDS = [
  ...["INCR a", "INCR b", "GET a", "DECR a", "SET b 1"],
  ...["EXPIRE a 60", "DBSIZE"],
  ...["PING", "MULTI", "EXEC", "NOSUCH"],
  ...["HELLO 2", "RESET", "SELECT 0"],
];

/** A number of turns of the event loop. */
const turns = fc.nat(6);
const command = fc.record({
  words: fc.constantFrom(...COMMANDS),
  /** Where the client splits the command's bytes, and how long it pauses there. */
  cut: fc.option(fc.record({ at: fc.nat(40), turns }), { freq: 2 }),
  /** What the client does after the command: it continues in the same write, pauses, or reads all replies. */
  next: fc.oneof(fc.constant("joins" as const), turns, fc.constant("reads" as const)),
});
type Command = typeof command extends fc.Arbitrary<infer T> ? T : never;

async function pause(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await nextTurn();
}

function encode({ words }: Command): string {
  const parts = words.split(" ");
  return `*${parts.length}\r\n${parts.map((part) => `$${part.length}\r\n${part}\r\n`).join("")}`;
}

/** A service whose reads and writes take these numbers of turns, in rotation. */
function delayedService(delays: readonly number[]): MemoryService {
  const service = new MemoryService();
  let calls = 0;
  for (const method of ["write", "writeNow", "read"] as const) {
    const run = service[method].bind(service) as (...args: unknown[]) => unknown;
    const delayed = (...args: unknown[]) =>
      pause(delays[calls++ % delays.length] ?? 0).then(() => run(...args));
    Object.assign(service, { [method]: delayed });
  }
  return service;
}

async function converse(client: RedisConnection, commands: readonly Command[]): Promise<readonly string[]> {
  const replies: string[] = [];
  let unsent = "";
  const send = (bytes: string): void => {
    client.write(unsent + bytes);
    unsent = "";
  };
  for (const [at, one] of commands.entries()) {
    const bytes = encode(one);
    const cutAt = (one.cut?.at ?? 0) % bytes.length;
    if (one.cut !== null) send(bytes.slice(0, cutAt));
    await pause(one.cut?.turns ?? 0);
    const next = at === commands.length - 1 ? "reads" : one.next;
    if (next === "joins") unsent += bytes.slice(cutAt);
    else send(bytes.slice(cutAt));
    if (typeof next === "number") await pause(next);
    while (next === "reads" && replies.length <= at) replies.push(await client.reply());
  }
  return replies;
}

/** How many of `texts` are complete within their first `bytes`. */
function countComplete(texts: readonly string[], bytes: number): number {
  let end = 0;
  return texts.filter(({ length }) => {
    end += length;
    return end <= bytes;
  }).length;
}

/** Returns the replies, and how many commands had been answered when the server first had two without a reply. */
async function run(commands: readonly Command[], delays: readonly number[]) {
  const shedding = shedCallers([LOOPBACK]);
  const arrivals: Pick<Socket, "bytesRead" | "bytesWritten">[] = [];
  const watch = shedding.watch.bind(shedding);
  shedding.watch = (socket, ...rest) => {
    const record = () => arrivals.push({ bytesRead: socket.bytesRead, bytesWritten: socket.bytesWritten });
    watch(socket.prependListener("data", record), ...rest);
  };
  const server = await serveMemory({ shedding, service: delayedService(delays) });
  const client = new RedisConnection(server.port);
  try {
    await once(client.socket, "connect");
    const replies = await converse(client, commands);
    const overlap = arrivals
      .map(({ bytesRead, bytesWritten }) => ({
        received: countComplete(commands.map(encode), bytesRead),
        answered: countComplete(replies, bytesWritten),
      }))
      .find(({ received, answered }) => received - answered >= 2);
    return { replies, answered: overlap?.answered };
  } finally {
    client.socket.resetAndDestroy();
    await server.close(0);
  }
}

describe("a Redis connection to an overloaded node", () => {
  it("has no further command shed once two of its commands have been unanswered together", async () => {
    const seen = { shed: 0, pipelines: 0 };
    const isShed = (reply: string): boolean => reply.startsWith("-OVERLOADED");
    const property = fc.property(
      fc.array(command, { minLength: 2, maxLength: 8 }),
      fc.array(turns, { minLength: 1, maxLength: 4 }),
      async (commands, delays) => {
        // A pipelined handshake is no pipeline, which shed.test.ts covers.
        fc.pre(!/^(?:HELLO|SELECT)/.test(commands[0]?.words ?? ""));
        const { replies, answered } = await run(commands, delays);
        expect(replies).not.toContain("");
        seen.shed += replies.filter(isShed).length;
        if (answered === undefined) return;
        seen.pipelines += 1;
        // The older of the two commands may have been refused before the newer one arrived.
        expect(replies.slice(answered + 1).filter(isShed)).toEqual([]);
      },
    );
    await fc.assert(property, { numRuns: cases(400) });
    expect(Math.min(seen.shed, seen.pipelines)).toBeGreaterThanOrEqual(least(50));
  });
});
