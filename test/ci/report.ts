/**
 * Reads a JSON report of vitest for `.ci/run`. It prints the numbers of passed and failed tests, and appends the failures
 * and the duration of each test file to two files.
 *
 *     node test/ci/report.ts REPORT FAILURES DURATIONS
 */

import { appendFileSync, readFileSync } from "node:fs";
import { relative } from "node:path";
import type { JsonTestResults } from "vitest/node";

const [, , report = "", failures = "", durations = ""] = process.argv;
const { numPassedTests, testResults } = JSON.parse(readFileSync(report, "utf8")) as JsonTestResults;

let failed = 0;
for (const { name, status, message, assertionResults, startTime, endTime } of testResults) {
  const file = relative(process.cwd(), name);
  appendFileSync(durations, `${Math.round((endTime - startTime) / 1_000)}\t${file}\n`);
  const texts = assertionResults
    .filter((test) => test.status === "failed")
    .map((test) => `=== ${file}: ${test.fullName}\n${test.failureMessages?.join("\n")}\n`);
  // A file can fail without a failed test, for example if it does not load.
  if (status === "failed" && texts.length === 0) texts.push(`=== ${file}\n${message}\n`);
  appendFileSync(failures, texts.join(""));
  failed += texts.length;
}
console.log(`${numPassedTests} ${failed}`);
