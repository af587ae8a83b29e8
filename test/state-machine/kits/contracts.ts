/** The contracts inside a working set that no outcome shows. Nodes that all break one still agree on their digests. */

import { assert } from "../../../src/base/index.ts";
import { TABLES, type WorkingSet } from "../../../src/state-machine/index.ts";
import { SEGMENTS } from "../../../src/state-machine/storage/event-log/id-index.ts";
import { segmentSize } from "../../../src/state-machine/storage/event-log/run-format.ts";
import { MapRows } from "../../../src/state-machine/storage/tables/map-rows.ts";

/** Call this between entries. It changes no cache. */
export function checkContracts(workingSet: WorkingSet): void {
  const { eventSerial = 0, eventRows = 0 } = workingSet.totals();
  let counted = 0;
  for (let start = 0; start < eventSerial; start += segmentSize(start))
    counted += workingSet.rows(SEGMENTS).get(start)?.events ?? 0;
  assert(counted === eventRows, "contracts: the segments count every logged event");
  for (const table of TABLES) {
    const rows = workingSet.rows(table);
    if (rows instanceof MapRows) rows.verify();
  }
}
