import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { readLog } from "../../../examples/replay/access-log.ts";
import { counterKey, idempotencyKeyOf, operationsOf } from "../../../examples/replay/counting.ts";
import { countDirectly, differences, type Totals } from "../../../examples/replay/totals.ts";
import { applyPayload, idProblem, keyProblem, LIMITS } from "../../../src/state-machine/index.ts";
import { MemoryTable } from "../../state-machine/kits/memory-table.ts";
import { anyText } from "../../support/any-text.ts";
import { some } from "../../support/cases.ts";

const LINE = '1.2.3.4 - - [17/May/2015:10:05:03 +0000] "GET /a?b=1 HTTP/1.1" 200 50 "-" "x"';

/** Applies every line as the nodes would, without nodes; what the counters then hold. */
function countByBatches(lines: readonly string[]): Totals {
  const table = new MemoryTable();
  const items = lines.map((line, at) => {
    const changes = operationsOf(line).map((operation) => {
      if (operation.op === "set" || operation.op === "delete") throw new Error("the example only adds");
      const { key, by = 1, once } = operation;
      return { kind: "add" as const, key, by: BigInt(by), ...(once === undefined ? {} : { once }) };
    });
    const once = { kind: "key" as const, key: idempotencyKeyOf(at + 1) };
    return { kind: "command" as const, command: { operation: { kind: "batch" as const, changes }, once } };
  });
  for (const { outcome } of applyPayload(table, { elapsed: 0, items }, LIMITS).flatMap((item) =>
    item.kind === "command" ? [item] : [],
  )) {
    expect(outcome.kind).toBe("done");
  }
  return new Map([...table.counters()].map(({ key, value }) => [key, value]));
}

describe("counting a line of an access log", () => {
  it("increments the counters for its path, status, hour, bytes and unique visitors", () => {
    expect(operationsOf(LINE)).toEqual([
      { key: "path:/a" },
      { key: "status:200" },
      { key: "hour:2015-05-17T10" },
      { key: "bytes", by: 50 },
      { key: "visitors:/a", once: "1.2.3.4" },
    ]);
  });

  it("counts an unparsable line as unreadable instead of dropping it", () => {
    expect(operationsOf("what?")).toEqual([{ key: "unreadable" }]);
  });

  it("turns any path into a valid counter key", async () => {
    await fc.assert(
      fc.property(anyText({ maxLength: 700 }), (text) => {
        const name = Buffer.from(text).toString("latin1");
        expect(keyProblem(counterKey("visitors", name))).toBeUndefined();
      }),
    );
  });

  it("gives different keys to two overlong paths with the same prefix", () => {
    const long = `/${"x".repeat(600)}`;
    expect(counterKey("path", `${long}a`)).not.toBe(counterKey("path", `${long}b`));
    expect(counterKey("path", long)).toHaveLength(512);
    expect(counterKey("path", "/".padEnd(507, "y"))).toBe(`path:${"/".padEnd(507, "y")}`);
  });

  it("percent-encodes unprintable characters in a key", () => {
    expect(counterKey("path", "/a\x00\x7f\xe9 ")).toBe("path:/a%00%7F%E9%20");
  });

  it("gives each line a unique idempotency key that depends only on its line number", () => {
    const keys = readLog().map((_, at) => idempotencyKeyOf(at + 1));
    expect(new Set(keys).size).toBe(keys.length);
    expect(idempotencyKeyOf(7)).toBe("access.log:7");
  });

  it("produces only counter keys and once IDs that the API accepts, for lines of the sample log", () => {
    const operations = some(readLog()).flatMap(operationsOf);
    const problems = operations.flatMap((operation) => [
      keyProblem(operation.key),
      "once" in operation && operation.once !== undefined ? idProblem(operation.once) : undefined,
    ]);
    expect(problems.filter((problem) => problem !== undefined)).toEqual([]);
  });
});

describe("the log replay example's reference totals, computed directly from the access log", () => {
  const lines = readLog();
  const expected = countDirectly(lines);

  it("match the figures that awk computes from the sample log", () => {
    // From `awk '{print $9}' | sort | uniq -c` and the like.
    expect(expected.get("status:200")).toBe(9_126n);
    expect(expected.get("path:/favicon.ico")).toBe(807n);
    expect(expected.get("visitors:/favicon.ico")).toBe(683n);
    expect(expected.get("bytes")).toBe(2_747_282_740n);
    expect([...expected.keys()].filter((key) => key.startsWith("hour:"))).toHaveLength(84);
    expect(expected.size).toBe(2_829);
  });

  it("equal the counters after the state machine has applied each line's batch", () => {
    const tried = some(lines);
    expect(differences(countDirectly(tried), countByBatches(tried))).toEqual([]);
  });

  it("count two unparsable lines as unreadable, and match the state machine's counters", () => {
    const odd = [LINE, "", LINE, "what?"];
    expect(countDirectly(odd).get("unreadable")).toBe(2n);
    expect(differences(countDirectly(odd), countByBatches(odd))).toEqual([]);
  });

  it("cannot be computed, and throw, if two different paths would map to the same counter key", () => {
    const plain = LINE.replace("/a?b=1", "/%E9");
    const raw = LINE.replace("/a?b=1", "/\xe9");
    expect(() => countDirectly([plain, raw])).toThrow("two names share the counter path:/%E9");
  });

  it("differ from the counters if a line was lost, counted twice or counted in part", () => {
    const few = lines.slice(0, 500);
    const right = countDirectly(few);
    expect(differences(right, countByBatches(few.slice(1))).length).toBeGreaterThan(0);
    const twice = differences(right, countByBatches([...few, few[0] ?? ""]));
    expect(twice).toContainEqual({ key: "status:200", expected: 433n, found: 434n });
    const halves = new Map(countByBatches(few)).set("bytes", 0n);
    expect(differences(right, halves)).toEqual([{ key: "bytes", expected: right.get("bytes"), found: 0n }]);
  });

  it("are reported as different from counters in which one key is missing and another is unexpected", () => {
    const found = new Map(expected).set("path:/never", 1n);
    found.delete("status:416");
    expect(differences(expected, found)).toEqual([
      { key: "status:416", expected: 2n, found: undefined },
      { key: "path:/never", expected: undefined, found: 1n },
    ]);
  });
});
