/** Scans that refuse instead of giving a plausible wrong result, and the list of blocked subjects, on a real node. */

import { afterAll, beforeAll, expect, it } from "vitest";
import { RaftallyClient } from "../../src/client/index.ts";
import { startTestNode, type TestNode } from "../../src/testing/index.ts";
import { raftally } from "./terminal.ts";

let node: TestNode;
let client: RaftallyClient;
beforeAll(async () => {
  node = await startTestNode({ now: "2030-03-10T12:00:00Z" });
  client = new RaftallyClient({ urls: [node.url], timeoutMs: 60_000 });
}, 120_000);
afterAll(() => node.stop());

const run = (line: string) => raftally(line.split(" "), { RAFTALLY_URL: node.url, RAFTALLY_TIMEOUT: "60s" });
const refused = (text: string) => ({ exitCode: 1, error: expect.stringContaining(text) });

it("a sum fails if it would leave out a string that is a number", async () => {
  await client.increment("cost:a", 2);
  await client.copySmallValues(
    [
      { key: "cost:note", value: "1 a" },
      { key: "cost:map", value: [["f", "1"]] },
    ],
    false,
  );
  expect((await run("sum cost:")).out).toBe("2");
  for (const value of ["99.5", "-1e3", "007", "99999999999999999999"]) {
    await client.copySmallValues([{ key: "cost:b", value }], false);
    expect(await run("sum cost:"), value).toMatchObject(refused("cost:b"));
  }
  expect((await run("sum cost: --skip-numbers")).out).toBe("2");
  expect((await run("top --prefix cost:")).exitCode).toBe(0);
});

it("a ranking fails if its prefix has only periods of another unit", async () => {
  const top = (per: string) => run(`top --prefix calls: --per ${per} --last 1`);
  await run("incr calls:acme:1234");
  expect((await top("day")).exitCode).toBe(0);
  await run("delete calls:acme:1234");
  await run("incr calls:acme --per hour --at 2030-03-10T09:00:00Z");
  for (const per of ["minute", "day", "week", "month", "year"])
    expect(await top(per), per).toMatchObject(refused("calls:acme:2030-03-10T09"));
  for (const per of ["minute", "day", "week", "month", "year"]) {
    await run(`incr calls:globex --per ${per} --at 2029-03-09T09:00:00Z`);
    expect((await top(per)).exitCode, per).toBe(0);
  }
  expect((await top("hour")).exitCode).toBe(0);
});

it("lists more blocked subjects than fit one page", async () => {
  await client.policies.put("login", { max: 1, window: "1h", algorithm: "sliding", blockFor: "1h" });
  const subjects = Array.from({ length: 300 }, (_, at) => `user-${at}`);
  await Promise.all(
    subjects.map((subject, at) => client.limit({ policy: "login", subject, cost: 1 + (at % 2) })),
  );
  const rows = (await run("policy blocked login --json")).out
    .split("\n")
    .map((line) => JSON.parse(line).subject);
  expect(rows).toEqual(subjects.filter((_, at) => at % 2 === 1).sort());
});
