import { expect, it } from "vitest";
import { runCreditJourneys } from "./credit-journey.ts";

const SEEDS = Array.from({ length: 20 }, (_, at) => at + 1);

it("spends grants as customers expect, with refunds, resets and voids", { timeout: 120_000 }, async () => {
  expect(await runCreditJourneys(SEEDS, "prompt")).toEqual([]);
});

it("takes no credit for a late webhook", { timeout: 120_000 }, async () => {
  expect(await runCreditJourneys(SEEDS, "late")).toEqual([]);
});
