import { expect, it } from "vitest";
import { IS_QUICK } from "../../support/cases.ts";
import { runJourneys } from "./journey.ts";

it("random histories of plan changes and usage produce invoices that match the customer's contract, according to an independent checker", {
  timeout: 120_000,
}, async () => {
  const unreached = await runJourneys(IS_QUICK ? [1] : [1, 2, 3, 4, 5, 6, 22]);
  if (!IS_QUICK) expect(unreached).toEqual([]);
});
