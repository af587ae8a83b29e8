/** The tests that Stryker runs: quick tests of pure code. */

import type { ViteUserConfig } from "vitest/config";

const config: ViteUserConfig = {
  test: {
    include: [
      "test/raft/{change-problem,configuration,counting,durability,late-messages,log,log-model,progress,quorum}.*test.ts",
      "test/state-machine/*/{apply,batch,change,combiner,digest,idempotency,model,run,sessions}.*test.ts",
    ],
    setupFiles: ["test/support/setup.ts"],
    testTimeout: 20_000,
  },
};

export default config;
