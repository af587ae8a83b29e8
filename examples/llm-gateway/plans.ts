/** The limits of the gateway, and the tiers that customers can buy. */

import type { RaftallyClient } from "../../src/client/index.ts";
import { CENT, DOLLAR } from "./prices.ts";

const PER_MINUTE = {
  "llm-rpm-small": 60,
  "llm-tpm-small": 200_000,
  "llm-rpm-large": 30,
  "llm-tpm-large": 30_000,
};

/** A customer without a plan can spend only its credits. Repeating the setup changes nothing. */
export async function setUp(client: RaftallyClient, per: "minute" | "month"): Promise<void> {
  const lateEvents = per === "minute" ? "8s" : "1d";
  // Labels do not divide a rate limit, so each model has its own policies.
  for (const [name, max] of Object.entries(PER_MINUTE))
    await client.policies.put(name, { max, window: "1m", algorithm: "bucket" });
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
      "llm-rpm-small": { max: 600 },
      "llm-tpm-small": { max: 2_000_000 },
      "llm-rpm-large": { max: 300 },
      "llm-tpm-large": { max: 300_000 },
      "llm-streams": { max: 50 },
      "llm-spend": { max: 10n * DOLLAR, maxOverage: 30n * DOLLAR },
    },
  });
}
