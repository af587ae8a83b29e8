/** The flags `replayed` and `changed` of an outcome. */

import { expect, it } from "vitest";
import { applyPayload, LIMITS } from "../../../../src/state-machine/index.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

it("a newly applied batch reports replayed: false, and each of its increments, like merged increments, reports changed: true", () => {
  const table = new MemoryTable();
  const add = { kind: "add", key: "a", by: 1n } as const;
  const [batch, run] = applyPayload(
    table,
    {
      elapsed: 0,
      items: [
        { kind: "command", command: { operation: { kind: "batch", changes: [add, { ...add, min: 0n }] } } },
        { kind: "run", key: "a", by: 2n, count: 3 },
      ],
    },
    LIMITS,
  );
  expect(batch).toMatchObject({
    outcome: { kind: "done", replayed: false, results: [{ changed: true }, { changed: true }] },
  });
  expect(run).toMatchObject({ kind: "run", applied: 3, first: { value: 4n, changed: true } });
});
