/** `KEYS` and `SCAN MATCH`: patterns are limited, and are matched by the scan worker. */

import { expect, it, onTestFinished } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { serveMemory } from "./service.ts";

async function start(): Promise<{ readonly service: MemoryService; readonly client: RedisConnection }> {
  const service = new MemoryService();
  const server = await serveMemory({ service });
  onTestFinished(() => server.close(0));
  return { service, client: new RedisConnection(server.port) };
}

function bulkStrings(reply: string): readonly string[] {
  return reply.split("\r\n").filter((line) => /^[^*$]/.test(line));
}

const COMMANDS = [[["KEYS"]], [["SCAN", "0", "MATCH"]]];

it.each(COMMANDS)(
  "the command %j accepts a glob pattern of 1,024 bytes, and refuses a longer pattern",
  async (command) => {
    const { client } = await start();
    await client.ask("SET", "a", "1");
    const pattern = (bytes: number): string => `*[${"a".repeat(bytes - 3)}]`;
    expect(await client.ask(...command, pattern(1_024))).toContain("$1\r\na\r\n");
    for (const bytes of [1_025, 60_000])
      expect(await client.ask(...command, pattern(bytes))).toBeMessage("long pattern", "-ERR", 1_024);
  },
);

it.each(COMMANDS)(
  "the command %j returns the matches that a worker thread finds for its pattern, and an error if that thread runs out of time",
  async (command) => {
    const { service, client } = await start();
    service.insteadOfAnswers = {
      kind: "scan",
      rows: [{ key: "worker", value: 1n, revision: 1 }],
      more: false,
    };
    expect(await client.ask(...command, "*[a-c]")).toContain("$6\r\nworker\r\n");
    service.insteadOfAnswers = { kind: "tooMuch", detail: "out of time" };
    expect(await client.ask(...command, "*[a-c]")).toBeMessage("slow pattern", "-ERR");
  },
);

it("KEYS retries while the worker thread that matches patterns is busy, and then succeeds", async () => {
  const { service, client } = await start();
  await client.ask("SET", "a", "1");
  const read = service.read.bind(service);
  let refusals = 0;
  service.read = async (query, consistency) => {
    const isBusy = query.kind === "scan" && refusals < 2;
    if (isBusy) refusals++;
    service.insteadOfAnswers = isBusy ? { kind: "tooMuch", detail: "busy", busy: true } : undefined;
    return await read(query, consistency);
  };
  expect([await client.ask("KEYS", "?"), refusals]).toEqual(["*1\r\n$1\r\na\r\n", 2]);
});

it("KEYS and SCAN find rare matches among 3,500 keys, and each SCAN page examines only COUNT keys", async () => {
  const { client } = await start();
  const keys = Array.from({ length: 3_500 }, (_, at) => `k${String(at).padStart(4, "0")}`);
  await client.ask("MSET", ...keys.flatMap((key) => [key, "1"]));
  const wanted = ["k0007", "k3007"];
  expect(bulkStrings(await client.ask("KEYS", "k[03]007"))).toEqual(wanted);
  const pages: (readonly string[])[] = [];
  for (let cursor = "0"; pages.length === 0 || cursor !== "0";) {
    const [next = "0", ...found] = bulkStrings(
      await client.ask("SCAN", cursor, "MATCH", "k[03]007", "COUNT", "1000"),
    );
    pages.push(found);
    cursor = next;
  }
  expect(pages).toEqual([["k0007"], [], [], ["k3007"]]);
});
