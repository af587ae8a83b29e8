/** The tests of differential.slow.test.ts, with more seeds. */

import { describe, it } from "vitest";
import { differentialTests } from "./differential/suite.ts";

describe("the state machine, through evictions, flushes and crashes", () => {
  const { tiny, small, production } = differentialTests(100, 240);

  it("agrees with the release under tiny limits", tiny);
  it("agrees with the release under small limits", small);
  it("agrees with the release under the production limits", production);
});
