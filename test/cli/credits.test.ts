/** `raftally grant` and `raftally notices`, against the real API and state machine in this process. */

import { beforeEach, expect, it, vi } from "vitest";
import { type MemoryCluster, memoryCluster } from "../client/memory-cluster.ts";
import { raftally } from "./terminal.ts";

let cluster: MemoryCluster;

beforeEach(async () => {
  cluster = memoryCluster();
  await cluster.client.policies.put("tokens", { max: 0, per: "month", notifyBelow: 500 });
  vi.stubGlobal("fetch", cluster.fetch);
  return () => void vi.unstubAllGlobals();
});

const run = (line: string, answer?: string) =>
  raftally(line.split(" "), { RAFTALLY_URL: "http://localhost", RAFTALLY_TIMEOUT: "60s" }, answer);

it("grants once, and says what a prepaid subject has left", async () => {
  expect((await run("grant add tokens ada payment 10000")).out).toMatch(
    /^~ .*had 0 left, and now has 10000$/,
  );
  expect((await run("grant add tokens ada payment 10000")).out).toMatch(/^= .*now has 10000$/);
  await run("limit tokens ada --cost 9000");
  expect((await run("limit tokens ada --cost 2000")).out).toMatch(/^refused: 1000 left with credit/);
  expect((await run("policy show tokens ada")).out).toMatch(/^9000 used, 1000 left with credit/);
  expect((await run("grant list tokens ada")).out).toMatch(/^payment +live +10000 +9000 +1000 +never/m);
  expect((await run("grant add tokens ada unpaid")).exitCode).toBe(2);
});

it("shows what stays spent before it voids a grant", async () => {
  await run("grant add tokens ada typo 5000000");
  await run("limit tokens ada --cost 70");
  for (const answer of [undefined, "no"])
    expect(await run("grant void tokens ada typo", answer)).toMatchObject({
      exitCode: 2,
      error: expect.stringContaining("70 of 5000000 are spent"),
    });
  expect((await run("grant void tokens ada typo", "yes")).out).toMatch(
    /voided.*had 4999930 left, and now has 0$/,
  );
  expect((await run("grant void tokens ada none --yes")).exitCode).toBe(1);
});

it("lists each notice once across runs", async () => {
  await run("grant add tokens ada payment 1000");
  await run("limit tokens ada --cost 600");
  await run("limit tokens ada --cost 400");
  const first = await run("notices --limit 1");
  expect(first.out).toMatch(/^\S+ tokens "ada": 400 left$/);
  const second = await run(`notices ${/--cursor [^)]+/.exec(first.error)?.[0]}`);
  expect(second.out).toMatch(/^\S+ tokens "ada": credit is used up$/);
});

it("asks a user, but not a script, before lateEvents closes periods", async () => {
  const change = async (line: string, answer?: string) => {
    await run(line, answer);
    return (await cluster.client.policies.get("tokens"))?.lateEvents;
  };
  expect(await change("policy update tokens --late-events 3d", "")).toBeUndefined();
  expect(await change("policy set tokens --max 0 --per month --late-events 3d", "no")).toBeUndefined();
  expect(await change("policy update tokens --late-events 5d", "yes")).toBe("5d");
  expect(await change("policy update tokens --late-events 6d", "no")).toBe("6d");
  expect(await change("policy update tokens --late-events 4d", "no")).toBe("6d");
  expect(await change("policy update tokens --late-events 4d --yes", "no")).toBe("4d");
  expect(await change("policy update tokens --late-events 3d")).toBe("3d");
});
