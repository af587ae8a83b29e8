/** The policies that `raftally resume` names, against the real API and state machine in this process. */

import { expect, it } from "vitest";
import { findClosedPolicies } from "../../src/cli/storage/closed-periods.ts";
import type { PolicySettings } from "../../src/client/index.ts";
import { memoryCluster } from "../client/memory-cluster.ts";

const MONTHLY: PolicySettings = { max: 9, per: "month", lateEvents: "3d" };

/** Policies without any usage, in a cluster that lacks the writes between two times. */
async function findClosed(from: string, to: string): Promise<string[]> {
  const { client, service } = memoryCluster();
  service.time = Date.parse(from);
  const { policies } = client;
  for (const name of ["calendar", "planned"]) await policies.put(name, MONTHLY);
  await policies.put("never", { max: 9, per: "month" });
  await policies.put("tokyo", { ...MONTHLY, zone: "Asia/Tokyo" });
  await policies.put("anchored", { ...MONTHLY, anchor: "2039-06-15" });
  await client.plans.put("pro", { limits: { planned: { max: 99 } } });
  await client.subjects.update("acme", { plan: "pro", anchor: "2039-06-07" });
  service.time = Date.parse(to);
  await client.increment("tick");
  return await findClosedPolicies(client, await policies.list(), {
    from: Date.parse(from),
    to: service.time,
  });
}

it.for([
  ["2040-01-31T10:00:00Z", "2040-02-03T10:00:00Z", []],
  ["2040-02-02T00:00:00Z", "2040-02-04T00:00:00Z", ["tokyo"]],
  ["2040-02-04T00:00:00Z", "2040-02-04T00:00:01Z", ["calendar", "planned"]],
  ["2040-02-17T00:00:00Z", "2040-02-18T00:00:01Z", ["anchored"]],
  ["2040-02-06T00:00:00Z", "2040-02-11T00:00:00Z", ["planned"]],
] as const)("from %s to %s, a period without stored usage closes in %j", async ([from, to, expected]) => {
  expect(await findClosed(from, to)).toEqual(expected);
});
