/** `raftally plan assign`, against the real API and state machine in this process. */

import { beforeEach, expect, it, vi } from "vitest";
import { type MemoryCluster, memoryCluster } from "../client/memory-cluster.ts";
import { raftally } from "./terminal.ts";

let cluster: MemoryCluster;

beforeEach(async () => {
  cluster = memoryCluster();
  await cluster.client.policies.put("tokens", { max: 5, per: "month" });
  await cluster.client.plans.put("pro", { limits: { tokens: { max: 1_000 } } });
  vi.stubGlobal("fetch", cluster.fetch);
  return () => void vi.unstubAllGlobals();
});

const assign = (line: string) =>
  raftally(`plan assign acme ${line}`.split(" "), {
    RAFTALLY_URL: "http://localhost",
    RAFTALLY_TIMEOUT: "60s",
  });

it.for([
  ["", 1_000n],
  [" --keep-period", 995n],
] as const)("a plan with --anchor%s leaves %s to a subject that has used 5", async ([option, remaining]) => {
  const { client, service } = cluster;
  service.time = Date.parse("2040-01-20T10:00:00Z");
  await client.limit({ policy: "tokens", subject: "acme", cost: 5 });
  service.time += 60_000;
  await client.limit({ policy: "tokens", subject: "acme", cost: 0 });
  expect((await assign(`pro --anchor 2040-01-20T10:00:30Z${option}`)).exitCode).toBe(0);
  service.time += 60_000;
  expect(await client.policies.subject("tokens", "acme")).toMatchObject({ remaining });
});

it.for(["pro --cancel-next", "--cancel-next"])(
  "%s cancels a scheduled change, and the plan alone does not",
  async (line) => {
    await assign("pro --until 2100-01-01T00:00:00Z");
    expect((await assign("pro")).exitCode).toBe(1);
    expect((await cluster.client.subjects.get("acme")).next).toBeDefined();
    expect((await assign(line)).exitCode).toBe(0);
    const { plan, next } = await cluster.client.subjects.get("acme");
    expect([plan, next]).toEqual(["pro", undefined]);
  },
);

it.for(["--cancel-next --until 2100-01-01T00:00:00Z", "--anchor 2020-01-01 --new-period --keep-period"])(
  "%s is a usage error",
  async (options) => expect((await assign(`pro ${options}`)).exitCode).toBe(2),
);
