/** Records each test file in the journal as soon as it ends, so that an interrupted run keeps its results. */

import type { Reporter, SerializedError, TestModule } from "vitest/node";
import type { Journal } from "./journal.ts";

function formatErrors(title: string, errors: readonly SerializedError[]): string {
  return [title, ...errors.flatMap((error) => [error.stack ?? error.message, error["diff"] ?? ""])].join(
    "\n",
  );
}

export class JournalReporter implements Reporter {
  readonly #journal: Journal;

  constructor(journal: Journal) {
    this.#journal = journal;
  }

  onTestModuleEnd(module: TestModule): void {
    this.#record(module, []);
  }

  /** An error outside any test fails its file, or every file if vitest does not know where it came from. */
  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly SerializedError[]): void {
    for (const module of modules) {
      const errors = unhandled.filter(
        (error) => (error["VITEST_TEST_PATH"] ?? module.moduleId) === module.moduleId,
      );
      if (errors.length > 0) this.#record(module, errors);
    }
  }

  #record(module: TestModule, unhandled: readonly SerializedError[]): void {
    const errors = [
      ...[module, ...module.children.allSuites()].flatMap((suite) => suite.errors()),
      ...unhandled,
    ];
    const failures = errors.length === 0 ? [] : [formatErrors("outside a test", errors)];
    let passed = 0;
    for (const test of module.children.allTests()) {
      const result = test.result();
      if (result.state === "passed") passed++;
      else if (result.state === "failed") failures.push(formatErrors(test.fullName, result.errors));
      else if (errors.length === 0 && (result.state === "pending" || result.note === undefined))
        failures.push(`${test.fullName}\ndid not run, and gave no reason`);
    }
    const { collectDuration, duration } = module.diagnostic();
    const { cpuSeconds = 0 } = module.meta() as { readonly cpuSeconds?: number };
    const seconds = (collectDuration + duration) / 1_000;
    this.#journal.record({ job: module.relativeModuleId, passed, failures, seconds, cpuSeconds });
  }
}
