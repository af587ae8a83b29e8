/** Starts the slowest test files first, because a slow file at the end would leave the other core idle. */

import { relative } from "node:path";
import { BaseSequencer, type TestSpecification } from "vitest/node";
import { readDurations } from "../../scripts/ci/durations.ts";

const SLOW_SECONDS = 5;

export class LongFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const durations = readDurations();
    const seconds = ({ moduleId }: TestSpecification): number => {
      const recorded = durations.get(relative(this.ctx.config.root, moduleId))?.seconds ?? 0;
      return recorded < SLOW_SECONDS ? 0 : recorded;
    };
    // The other files stay grouped by project, because only files of the same project can share a worker.
    return (await super.sort(files)).sort((a, b) => seconds(b) - seconds(a));
  }
}
