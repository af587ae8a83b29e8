/** Prints how many tests were skipped for each reason. `--reporter=verbose` lists them. */

import type { Reporter, TestModule, Vitest } from "vitest/node";

export class SkipReporter implements Reporter {
  /** With `-t`, vitest skips the tests that do not match and gives no reason. They are not counted. */
  #isFiltered = false;

  onInit(vitest: Vitest): void {
    this.#isFiltered = vitest.config.testNamePattern !== undefined;
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    const counts = new Map<string, number>();
    for (const test of modules.flatMap((module) => [...module.children.allTests("skipped")])) {
      const result = test.result();
      const note = result.state === "skipped" ? result.note : undefined;
      if (note === undefined && this.#isFiltered) continue;
      const reason = note ?? `no reason given, in ${test.module.relativeModuleId}`;
      counts.set(reason, (counts.get(reason) ?? 0) + 1);
    }
    for (const [reason, count] of counts) console.log(`${String(count).padStart(5)} skipped: ${reason}`);
  }
}
