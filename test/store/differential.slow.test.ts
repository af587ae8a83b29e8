/**
 * Old and new nodes share a cluster during an upgrade, so results, digests and rows must equal those of the releases,
 * whatever is cached, being flushed or replayed.
 */

import { describe, it } from "vitest";
import { differentialTests } from "./differential/suite.ts";

describe("the state machine, on random commands with cache evictions, flushes to disk and crashes", () => {
  const { tiny, small, production } = differentialTests(0, 14);

  it(
    "gives the same results and rows as earlier releases with room for only 4 idempotency keys and 3 client sessions",
    tiny,
  );
  it(
    "gives the same results and rows as earlier releases with room for only 40 idempotency keys and 12 client sessions",
    small,
  );
  it(
    "gives the same results and rows as earlier releases with the default capacity for idempotency keys and client sessions",
    production,
  );
});
