/**
 * Old and new nodes share a cluster during an upgrade, so results, digests and rows must equal those of the releases,
 * whatever is cached, being flushed or replayed.
 */

import { describe, it } from "vitest";
import { differentialTests } from "./differential/suite.ts";

describe("the state machine, through evictions, flushes and crashes", () => {
  const { tiny, small, production } = differentialTests(0, 14);

  it("gives the same results and rows as earlier releases under tiny limits", tiny);
  it("gives the same results and rows as earlier releases under small limits", small);
  it("gives the same results and rows as earlier releases under the production limits", production);
});
