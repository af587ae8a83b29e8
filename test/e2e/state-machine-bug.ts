/**
 * Injects a bug that depends on the data: one part of the program throws when a counter reaches 666. `--import` loads this
 * file into every thread, and the variable `BUG_IN` names the part.
 */

import type { ItemOutcome } from "../../src/counter/index.ts";
import { Telemetry } from "../../src/node/index.ts";
import { RowWriter } from "../../src/store/state/changed-rows.ts";
import { SqliteTable } from "../../src/store/state/sqlite-table.ts";

function check(value: bigint): void {
  if (value === 666n) throw new TypeError("an injected bug");
}

function checkRuns(outcomes: readonly ItemOutcome[] = []): void {
  for (const outcome of outcomes) if (outcome.kind === "run") check(outcome.first.value);
}

const part = process.env["BUG_IN"];
if (part === "apply") {
  const { putCounter } = SqliteTable.prototype;
  SqliteTable.prototype.putCounter = function withBug(row) {
    putCounter.call(this, row);
    check(row.value);
  };
} else if (part === "commit") {
  const { write } = RowWriter.prototype;
  RowWriter.prototype.write = function withBug(rows) {
    write.call(this, rows);
    for (const value of rows.counters.values) check(value);
  };
} else if (part === "apply telemetry") {
  const { applied } = Telemetry.prototype;
  Telemetry.prototype.applied = function withBug(result, ms) {
    if (result.totals.counters === 2) check(666n);
    applied.call(this, result, ms);
  };
} else if (part === "response telemetry") {
  const { recordResponse: answered } = Telemetry.prototype;
  Telemetry.prototype.recordResponse = function withBug(response) {
    if (response.kind === "write" && response.result.kind === "applied") checkRuns(response.result.outcomes);
    answered.call(this, response);
  };
}
