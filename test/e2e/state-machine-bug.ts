/**
 * Injects a bug that depends on the data: one part of the program throws when a counter reaches 666. `--import` loads this
 * file into every thread, and the variable `BUG_IN` names the part.
 */

import { Telemetry } from "../../src/node/index.ts";
import { countOutcomes } from "../../src/state-machine/index.ts";
import { COUNTERS, CounterRows } from "../../src/state-machine/storage/counter-rows/counter-rows.ts";

function check(value: bigint): void {
  if (value === 666n) throw new TypeError("an injected bug");
}

const part = process.env["BUG_IN"];
if (part === "apply") {
  const { put } = CounterRows.prototype;
  CounterRows.prototype.put = function withBug(slot, value, ...rest) {
    const hash = put.call(this, slot, value, ...rest);
    check(value);
    return hash;
  };
} else if (part === "commit") {
  const { write } = COUNTERS;
  COUNTERS.write = function withBug(changes, writer) {
    write(changes, writer);
    for (const value of changes.values) check(value);
  };
} else if (part === "apply telemetry") {
  const { applied } = Telemetry.prototype;
  Telemetry.prototype.applied = function withBug(result, ms) {
    if (result.totals.counters === 2) check(666n);
    applied.call(this, result, ms);
  };
} else if (part === "response telemetry") {
  let changes = 0;
  const { recordResponse } = Telemetry.prototype;
  Telemetry.prototype.recordResponse = function withBug(response) {
    const isApplied = response.kind === "write" && response.result.kind === "applied";
    // The main thread does not see values, so the bug depends on the number of changes.
    if (isApplied && countOutcomes(response.result.outcomes).changes === 1 && ++changes === 2) check(666n);
    recordResponse.call(this, response);
  };
}
