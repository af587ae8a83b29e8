/** The mapping of Redis keys to the names of counters. */

import { createHash } from "node:crypto";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { databasePrefix, parseKey, SINGLE_DATABASE } from "../../src/redis/keys.ts";
import { bytesOf } from "../../src/redis/replies.ts";
import { keyProblem } from "../../src/state-machine/index.ts";
import { ownSeed } from "../support/cases.ts";

const SEEDED = { seed: ownSeed(1), numRuns: 2_000 };
const piece = fc.oneof(
  fc.constantFrom(".", "__db:", "1:", "%", "\t", "\xc2\x85", "\xed\xa0\x80", "\xef\xbb\xbf"),
  fc.string({ unit: "binary", maxLength: 4 }).map(bytesOf),
  fc.uint8Array({ maxLength: 4 }).map((bytes) => Buffer.from(bytes).toString("latin1")),
  fc.integer({ min: 430, max: 515 }).map((length) => "x".repeat(length)),
);
const anyKey = fc.array(piece, { maxLength: 4 }).map((pieces) => pieces.join(""));
const anyDatabase = fc.constantFrom(SINGLE_DATABASE, 0, 1, 15);

it("maps any Redis key to a valid counter name in its database, and leaves a mapped name unchanged", async () => {
  const property = fc.property(anyKey, anyDatabase, (key, database) => {
    const [name, prefix] = [parseKey(key, database), databasePrefix(database)];
    expect(keyProblem(name)).toBeUndefined();
    expect(name.slice(0, prefix.length)).toBe(prefix);
    if (database === 0) expect(name).not.toMatch(/^__db:/);
    expect(parseKey(bytesOf(name.slice(prefix.length)), database)).toBe(name);
    expect(parseKey(`${key}x`, database)).not.toBe(name);
  });
  await fc.assert(property, SEEDED);
});

it("uses a valid Redis key unchanged as the counter name, unless it has the reserved prefix __db:", async () => {
  const property = fc.property(anyKey, (key) => {
    const text = Buffer.from(key, "latin1").toString("utf8");
    if (bytesOf(text) !== key || keyProblem(text) !== undefined) return;
    expect(parseKey(key, SINGLE_DATABASE)).toBe(text);
    if (!text.startsWith("__db:")) expect(parseKey(key, 0)).toBe(text);
  });
  await fc.assert(property, SEEDED);
});

it.for([
  ["is empty", "", 0, ""],
  ["is two dots", "..", 0, ".."],
  ["has binary bytes", "caf\xc3\xa9:\t\xff", 2, "__db:2:café:%09%FF"],
  ["has the reserved prefix __db:", "__db:1:a", 0, "%5F_db:1:a"],
  ["has 513 bytes", "x".repeat(513), 0, "x".repeat(447)],
] as const)(
  "maps a Redis key that %s to a counter name made of its escaped beginning and its SHA-256",
  ([, key, database, beginning]) => {
    const hash = createHash("sha256").update(key, "latin1").digest("hex");
    expect(parseKey(key, database)).toBe(`${beginning}~${hash}`);
  },
);
