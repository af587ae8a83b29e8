/**
 * Runs tests of this copy of the repository for killers.ts, one request after the other: starting vitest takes longer than
 * most tests. Each run has a new worker, so that it loads the sources as they are then.
 */

import { createVitest } from "vitest/node";
import type { TestOutcome, TestRequest } from "./killers.ts";

async function run({ files, pattern, isFull }: TestRequest): Promise<readonly TestOutcome[]> {
  process.env["TEST_FULL"] = isFull ? "1" : "";
  const options = { watch: false, reporters: [{}], maxWorkers: 1, testNamePattern: pattern };
  const vitest = await createVitest("test", options);
  try {
    await vitest.start([...files]);
    return vitest.state.getTestModules().map((module) => ({
      file: module.relativeModuleId,
      errors: module.errors().map(({ message }) => message),
      tests: [...module.children.allTests()].map((test) => ({
        title: test.name,
        state: test.result().state,
      })),
    }));
  } finally {
    await vitest.close();
  }
}

process.on("message", (request: TestRequest) => {
  void run(request).then(
    (outcome) => process.send?.(outcome),
    (error: unknown) => process.send?.(String(error)),
  );
});
