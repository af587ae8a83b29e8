import { basename } from "node:path";
import { describe, expect, it } from "vitest";
import { cases } from "./corpus.ts";
import { feedAlone } from "./fuzz.ts";
import { TARGETS, targetOf } from "./targets/index.ts";

/** Tests only detect hangs. The time limit of each target applies in `npm run fuzz`. */
const HANG_MS = 60_000;

describe("a saved fuzz input that once found a bug", () => {
  it.each(cases().map((kept) => [kept.target, basename(kept.file), kept] as const))(
    "causes no crash, hang or invariant violation in the fuzz target %s (input %s)",
    async (_target, _file, { target, input }) => {
      const known = targetOf(target);
      if (known === undefined) throw new Error(`there is no target ${target}`);
      expect(await feedAlone({ ...known, msMax: HANG_MS }, input)).toBeUndefined();
    },
  );
});

describe("a deeply nested input that once found a bug", () => {
  /** A manifest with a field that no version knows, nested so deeply that JSON can be read and not written. */
  const manifest = `{"format":1,"origin":"taken","sha256":"${"0".repeat(64)}","later":${"[".repeat(9_000)}${"]".repeat(9_000)}}`;

  const payload = (depth: number): Buffer =>
    Buffer.concat([Buffer.from([0]), Buffer.alloc(depth, 0x91), Buffer.from([0xc0])]);

  it.each<readonly [string, string, Buffer]>([
    // Deep enough for whoever puts the list into words, and not too deep for the decoder itself.
    ["2,300", "payloads", payload(2_300)],
    ["3,300", "payloads", payload(3_300)],
    ["4,500", "payloads", payload(4_500)],
    ["9,000", "snapshot-manifest", Buffer.concat([Buffer.from([1]), Buffer.from(manifest)])],
  ])(
    "with arrays nested %s deep causes no crash, hang or invariant violation in the fuzz target %s",
    async (_, name, input) => {
      const target = targetOf(name);
      if (target === undefined) throw new Error(`there is no target ${name}`);
      expect(await feedAlone({ ...target, msMax: HANG_MS }, input)).toBeUndefined();
    },
  );
});

describe("the fuzz targets", () => {
  it("have unique names, and run at least a million inputs in total", () => {
    const all = TARGETS.reduce((sum, { inputs }) => sum + inputs, 0);
    expect(all).toBeGreaterThanOrEqual(1_000_000);
    expect(new Set(TARGETS.map(({ name }) => name)).size).toBe(TARGETS.length);
  });
});
