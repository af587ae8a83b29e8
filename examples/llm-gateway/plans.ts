/** The limits of the gateway, and the tiers that customers can buy. */

import type { RaftallyClient } from "../../src/client/index.ts";
import { CENT, DOLLAR } from "./prices.ts";

/** A customer without a plan can spend only its credits. Repeating the setup changes nothing. */
export async function setUp(client: RaftallyClient, per: "minute" | "month"): Promise<void> {
  const lateEvents = per === "minute" ? "8s" : "1d";
  await client.policies.put("llm-requests", { max: 60, window: "1m", algorithm: "bucket" });
  await client.policies.put("llm-streams", { max: 2, algorithm: "concurrent" });
  await client.policies.put("llm-spend", {
    max: 0,
    per,
    lateEvents,
    notifyAt: [80, 100],
    labels: ["project", "key"],
  });
  await client.plans.put("free", { limits: { "llm-spend": { max: 20n * CENT } } });
  await client.plans.put("trial", { limits: { "llm-spend": { max: 5n * DOLLAR } } });
  await client.plans.put("pro", {
    limits: {
      "llm-requests": { max: 600 },
      "llm-streams": { max: 50 },
      "llm-spend": { max: 10n * DOLLAR, maxOverage: 30n * DOLLAR },
    },
  });
}
