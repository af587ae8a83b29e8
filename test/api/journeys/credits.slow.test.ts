import { expect, it } from "vitest";
import { runCreditJourneys } from "./credit-journey.ts";

const SEEDS = Array.from({ length: 20 }, (_, at) => at + 1);

it("random histories with refunds, resets and voids spend credit grants as an independent model predicts", {
  timeout: 120_000,
}, async () => {
  expect(await runCreditJourneys(SEEDS, "prompt")).toEqual([]);
});

it("random histories with late webhooks spend no more credit than an independent model predicts", {
  timeout: 120_000,
}, async () => {
  expect(await runCreditJourneys(SEEDS, "late")).toEqual([]);
});

it.each(["prompt", "late"] as const)(
  "a subscriber with an erased name is billed like a new one: %s webhooks",
  { timeout: 120_000 },
  async (delivery) => {
    const missing = await runCreditJourneys(SEEDS.slice(0, 5), delivery, true);
    expect(missing).not.toContain("overage paid by a grant");
  },
);
