import { expect, it } from "vitest";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import { requires } from "../support/capability.ts";
import { LATEST_RELEASE } from "../support/released.ts";
import { expectEqualStates, makeLeader, NODES, programOf, startMixed } from "./mixed-cluster.ts";
import { startUsageLoad } from "./usage-load.ts";

it("checks, events and holds count once while a loaded cluster of the latest release is upgraded node by node, and back", {
  timeout: 600_000,
}, async (context) => {
  requires(context, "history");
  context.skip(LATEST_RELEASE.clusterVersion < NEWEST_VERSION, "a new cluster version has no way back");
  const released = programOf(LATEST_RELEASE);
  const programs = new Map(NODES.map((id) => [id, released]));
  const cluster = await startMixed(programs);
  const load = await startUsageLoad(cluster);
  await load.advance();
  for (const id of [...NODES, ...NODES]) {
    expect(await cluster.terminate(id)).toBe(0);
    if (!programs.delete(id)) programs.set(id, released);
    await cluster.startNode(id);
    await load.advance();
    await makeLeader(cluster, id);
    await load.advance();
  }
  await load.stop();
  await expectEqualStates(cluster);
  expect(cluster.crashes).toEqual([]);
});
