/** Requests that need a later cluster version. No operation does today, so `set` stands in for one. */

import { beforeEach, expect, it, vi } from "vitest";
import { requireClusterVersion } from "../../../src/api/steps/cluster-version.ts";
import { NEWEST_VERSION } from "../../../src/base/index.ts";
import { nodeId } from "../../../src/raft/index.ts";
import { definitionOf } from "../../../src/state-machine/index.ts";
import { type Bench, expectRefusal, INCREMENT, makeBench, post } from "../kits/kit.ts";

const NEXT_VERSION = NEWEST_VERSION + 1;
const PATH = "/v1/counters/a";
const LEADER = { id: nodeId("n2"), url: "http://127.0.0.1:4001" };

let bench: Bench;
beforeEach(() => {
  bench = makeBench();
  const definition = Object.assign(definitionOf({ kind: "set" }), { version: () => NEXT_VERSION });
  return () => Reflect.deleteProperty(definition, "version");
});

async function set(): Promise<Response> {
  const headers = { "Content-Type": "application/json" };
  return await bench.api.request(PATH, { method: "PUT", headers, body: '{"value":1}' });
}

async function changeWhileWaiting(about: typeof bench.service.about): Promise<void> {
  const subscribe = vi.spyOn(bench.service.cluster, "subscribe");
  await vi.waitFor(() => expect(subscribe).toHaveBeenCalled(), { interval: 1 });
  bench.service.about = about;
}

it("such a write is refused with the name of the old member until that is upgraded, while other writes succeed", async () => {
  bench.service.about = { upgradeAwaits: [nodeId("n3")] };
  await expectRefusal(await set(), "UPGRADE_PENDING", /n3$/);
  expect(bench.service.index).toBe(0);
  expect((await post(bench, INCREMENT)).status).toBe(200);
  bench.service.about = { clusterVersion: NEXT_VERSION };
  expect((await set()).status).toBe(200);
});

it("such a write waits and then succeeds if every member is upgraded and the cluster version is about to rise", async () => {
  bench.service.about = { upgradeAwaits: [] };
  const response = set();
  await changeWhileWaiting({ upgradeAwaits: [], clusterVersion: NEXT_VERSION });
  expect((await response).status).toBe(200);
});

it("such a write waits for an election and is redirected, but gets NO_LEADER while the cluster is still forming", async () => {
  bench.service.about = { role: "follower", leader: undefined, upgradeAwaits: undefined };
  const response = set();
  await changeWhileWaiting({ role: "follower", leader: LEADER, upgradeAwaits: undefined });
  expect((await response).headers.get("location")).toBe(LEADER.url + PATH);
  bench.service.about = { role: "follower", state: "forming", leader: undefined, clusterVersion: 0 };
  await expectRefusal(await set(), "NO_LEADER");
});

it("a route that requires the version is refused until the cluster has it", async () => {
  const check = () => requireClusterVersion(bench.service, NEXT_VERSION, "a feature");
  bench.service.about = { upgradeAwaits: [nodeId("n3")] };
  await expect(check()).rejects.toMatchObject({ code: "UPGRADE_PENDING" });
  bench.service.about = { clusterVersion: NEXT_VERSION };
  await expect(check()).resolves.toBeUndefined();
});
