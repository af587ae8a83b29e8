import { expect, it } from "vitest";
import { Machines } from "../../chaos/cluster/machines.ts";
import { requires } from "../support/capability.ts";
import { realOutages } from "./outages.ts";

const SYNC_MS = 300;

it("elects a leader and serves writes again after a leader's death, on disks slower than an election timeout", async (context) => {
  requires(context, "compiler");
  const machines = await Machines.start();
  try {
    const [outage] = await realOutages(machines, SYNC_MS, 1);
    // test/sim/failover.long.test.ts limits the duration of the outage, in virtual time.
    expect(outage?.terms).toBeGreaterThanOrEqual(1);
  } finally {
    await machines.scenarioCluster.stop();
  }
});
