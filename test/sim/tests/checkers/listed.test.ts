import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";

const TESTS = join(import.meta.dirname, "..");
const FOLDER = join(TESTS, "../checkers");
/** What the checkers share, and which checks nothing by itself. */
const SHARED = ["committed-log.ts", "configurations.ts", "reference.ts"];
const CHECKERS = readdirSync(FOLDER).filter((name) => name.endsWith(".ts") && !SHARED.includes(name));

describe("the test suite of the simulator's invariant checkers", () => {
  it.each(CHECKERS)("includes a test that imports the checker %s and expects a violation", (file) => {
    const tests = readdirSync(TESTS, { recursive: true, encoding: "utf8" }).filter((name) =>
      name.endsWith(".test.ts"),
    );
    const using = tests.filter((name) => {
      const text = readFileSync(join(TESTS, name), "utf8");
      return text.includes(`../checkers/${file}`) && /toThrow\(|toContain\(/.test(text);
    });
    expect(using).not.toEqual([]);
  });
});
