/** The tests of differential.slow.test.ts, with more seeds. */

import { describe, it } from "vitest";
import { differentialTests } from "./differential/suite.ts";

describe("the state machine, on random commands with cache evictions, flushes to disk and crashes", () => {
  const { tiny, small, production } = differentialTests(100, 240);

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
