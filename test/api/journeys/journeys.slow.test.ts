import { expect, it } from "vitest";
import { IS_QUICK } from "../../support/cases.ts";
import { runJourneys } from "./journey.ts";

it("the invoices of random subscription histories pass an independent audit", {
  timeout: 120_000,
}, async () => {
  const unreached = await runJourneys(IS_QUICK ? [1] : [1, 2, 3, 4, 5, 6, 22]);
  if (!IS_QUICK) expect(unreached).toEqual([]);
});
