/** The tests of differential.slow.test.ts, with more seeds. */

import { describe, it } from "vitest";
import { differentialTests } from "./differential/suite.ts";

describe("the state machine, through evictions, flushes and crashes", () => {
  const { tiny, small, production } = differentialTests(100, 240);

  it("gives the same results and rows as earlier releases under tiny limits", tiny);
  it("gives the same results and rows as earlier releases under small limits", small);
  it("gives the same results and rows as earlier releases under the production limits", production);
});
