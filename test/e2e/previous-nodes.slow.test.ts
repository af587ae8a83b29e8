/** Runs today's command line against nodes of 1.1.0, as an operator does during an upgrade. */

import { expect, it } from "vitest";
import { raftally } from "../cli/terminal.ts";
import { requires } from "../support/capability.ts";
import { RELEASE_1_1 } from "../support/released.ts";
import { LONG_TIMEOUTS } from "../support/timeouts.ts";
import { NODES, operator, programOf, startMixed, untilVersion } from "./mixed-cluster.ts";

it("top and a sum that skips numbers work with nodes of 1.1.0", async (context) => {
  requires(context, "history");
  const cluster = await startMixed(new Map(NODES.map((id) => [id, programOf(RELEASE_1_1)])), LONG_TIMEOUTS);
  await untilVersion(cluster, RELEASE_1_1.clusterVersion);
  const client = operator(cluster);
  await client.increment("cost:a", 2);
  await client.copySmallValues([{ key: "cost:b", value: "99.5" }], false);
  const env = { RAFTALLY_URL: cluster.node("n1").url, RAFTALLY_TIMEOUT: "60s" };
  expect(await raftally(["top"], env)).toMatchObject({ exitCode: 0, out: expect.stringContaining("sum 2") });
  expect(await raftally(["sum", "--skip-numbers"], env)).toMatchObject({ exitCode: 0, out: "2" });
});
