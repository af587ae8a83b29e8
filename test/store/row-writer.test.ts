import { expect, it, onTestFinished } from "vitest";
import { applyPayload, LIMITS } from "../../src/state-machine/index.ts";
import { RowWriter } from "../../src/store/state/row-writer.ts";
import { add, command, keyed } from "../state-machine/generators/commands.ts";
import { SteppedFlush } from "./stepped-flush.ts";

it("writing the stored outcome of an idempotency key twice fails instead of overwriting it", () => {
  const { database, table } = new SteppedFlush(Number.POSITIVE_INFINITY);
  onTestFinished(() => void database.close());
  applyPayload(
    table,
    { elapsed: 1, items: [{ kind: "command", command: command(add("k"), keyed("a")) }] },
    LIMITS,
  );
  const flush = table.beginFlush();
  const writer = new RowWriter(database);
  writer.write(flush);
  expect(() => writer.write(flush)).toThrow(
    expect.objectContaining({ code: "SQLITE_CONSTRAINT_PRIMARYKEY" }),
  );
});
