import { expect, it } from "vitest";
import { Machines } from "../../chaos/cluster/machines.ts";
import { requires } from "../support/capability.ts";
import { realOutages } from "./outages.ts";

const SYNC_MS = 300;

it("a cluster on disks slower than an election timeout elects a new leader and serves writes again after its leader is killed", async (context) => {
  requires(context, "compiler");
  const machines = await Machines.start();
  try {
    const [outage] = await realOutages(machines, SYNC_MS, 1);
    // test/sim/tests/failover.long.test.ts limits the duration of the outage, in virtual time.
    expect(outage?.terms).toBeGreaterThanOrEqual(1);
  } finally {
    await machines.scenarioCluster.stop();
  }
});
