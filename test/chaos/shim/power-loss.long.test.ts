import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { Random } from "../../../chaos/random.ts";
import { requires } from "../../support/capability.ts";
import type { Step } from "./file-steps.ts";
import { forEach, type ShimFixture, withShimFixture } from "./kit.ts";

const FILES = 40;
const NAMES = Array.from({ length: FILES }, (_, at) => `f${at}`);
const folder: Step = { do: "syncFolder", file: "." };
const old = "a".repeat(8_192);
const fresh = "b".repeat(8_192);

/** Writes `old` to each file, durably, and then does `steps`. */
function onDurable(steps: (name: string) => readonly Step[]): readonly Step[] {
  const first = forEach(FILES, (file) => [
    { do: "write", file, at: 0, text: old },
    { do: "fsync", file },
  ]);
  return [...first, folder, ...forEach(FILES, steps)];
}

function contents({ read, disk }: ShimFixture): readonly string[] {
  return readdirSync(disk.root).map(read);
}

describe("a simulated power loss", () => {
  it("keeps all synced writes, renames and deletes, however much unsynced data it is set to drop", async (context) => {
    requires(context, "compiler");
    for (const mode of ["all", "order", "some", "little"] as const) {
      await withShimFixture((fixture) => {
        const steps = onDurable((file) => [
          { do: "write", file, at: 100, text: "c".repeat(1_000) },
          { do: file.endsWith("1") ? "fsync" : "fdatasync", file },
          { do: "writeDurably", file, at: 8_192, text: "d".repeat(700) },
        ]);
        fixture.run([...steps, { do: "rename", file: "f0", to: "g0" }, { do: "unlink", file: "f1" }, folder]);
        const lost = fixture.disk.losePower(new Random(1), mode);
        expect(lost).toMatchObject({ unsynced: 0, undoneWrites: 0, undoneNames: 0 });
        const wanted = `${"a".repeat(100)}${"c".repeat(1_000)}${"a".repeat(7_092)}${"d".repeat(700)}`;
        expect(contents(fixture)).toEqual(Array(FILES - 1).fill(wanted));
        expect(readdirSync(fixture.disk.root)).toContain("g0");
      });
    }
  });

  it("drops all, some or none of the blocks of an unsynced write, and may tear a sector", async (context) => {
    requires(context, "compiler");
    await withShimFixture((fixture) => {
      fixture.run(onDurable((file) => [{ do: "write", file, at: 0, text: fresh }]));
      const lost = fixture.disk.losePower(new Random(3), "some");
      const found = contents(fixture);
      expect(found.every((text) => text.length === 8_192 && /^[ab]*$/.test(text))).toBe(true);
      expect(found).toContain(fresh);
      expect(found.some((text) => /ab/.test(text))).toBe(true);
      const taken = found.filter((text) => text !== fresh).length;
      expect(lost.undoneWrites).toBeGreaterThanOrEqual(taken);
      expect(taken).toBeGreaterThan(FILES / 4);
      expect(lost.torn).toBeGreaterThan(0);
      const borders = found.flatMap((text) => [...text.matchAll(/ab|ba/g)].map(({ index }) => index + 1));
      expect(borders.some((at) => at % lost.block !== 0)).toBe(true);
      expect(borders.some((at) => at % lost.block === 0)).toBe(true);
    });
  });

  it("that is set to preserve the write order keeps the unsynced writes up to some point, and drops the later ones", async (context) => {
    requires(context, "compiler");
    await withShimFixture((fixture) => {
      fixture.run(onDurable((file) => [{ do: "write", file, at: 0, text: "b".repeat(512) }]));
      fixture.disk.losePower(new Random(5), "order");
      const kept = NAMES.map((name) => fixture.read(name).slice(0, 512) === "b".repeat(512));
      const end = kept.lastIndexOf(true);
      expect(kept.slice(0, end + 1)).not.toContain(false);
      expect(end).toBeLessThan(FILES - 1);
    });
  });

  it("undoes unsynced truncations and extensions, and restores the truncated data", async (context) => {
    requires(context, "compiler");
    await withShimFixture((fixture) => {
      fixture.run(
        onDurable((file) => [
          file.endsWith("1")
            ? { do: "truncate", file, length: 10 }
            : { do: "write", file, at: 9_000, text: "b" },
        ]),
      );
      fixture.disk.losePower(new Random(1), "all");
      expect(contents(fixture)).toEqual(Array(FILES).fill(old));
    });
  });

  it("undoes the creation and renaming of files whose directory was not synced", async (context) => {
    requires(context, "compiler");
    await withShimFixture((fixture) => {
      fixture.run(
        onDurable((file) => [
          { do: "write", file: `new-${file}`, at: 0, text: "n" },
          { do: "fsync", file: `new-${file}` },
          { do: "write", file: `${file}.tmp`, at: 0, text: "t" },
          { do: "fsync", file: `${file}.tmp` },
          { do: "rename", file: `${file}.tmp`, to: file },
        ]),
      );
      const lost = fixture.disk.losePower(new Random(4), "all");
      expect(lost.undoneNames).toBe(2 * FILES);
      expect(readdirSync(fixture.disk.root).sort()).toEqual([...NAMES].sort());
      expect(contents(fixture)).toEqual(Array(FILES).fill(old));
    });
  });

  it("leaves either the old or the new file after an unsynced rename, and never a missing file", async (context) => {
    requires(context, "compiler");
    const seen = new Set<string>();
    for (const seed of [1, 2, 3, 4]) {
      await withShimFixture((fixture) => {
        fixture.run(
          onDurable((file) => [
            { do: "write", file: `${file}.tmp`, at: 0, text: "t" },
            { do: "fsync", file: `${file}.tmp` },
            { do: "rename", file: `${file}.tmp`, to: file },
          ]),
        );
        fixture.disk.losePower(new Random(seed), "some");
        for (const name of NAMES) seen.add(fixture.read(name));
      });
    }
    expect([...seen].sort()).toEqual([old, "t"].sort());
  });

  it("undoes an unsynced unlink and an unsynced mkdir", async (context) => {
    requires(context, "compiler");
    await withShimFixture((fixture) => {
      const inside: Step = { do: "write", file: "folder/inside", at: 0, text: "i" };
      fixture.run([
        ...onDurable((file) => [{ do: "unlink", file }]),
        { do: "mkdir", file: "folder" },
        inside,
      ]);
      fixture.disk.losePower(new Random(1), "all");
      expect(contents(fixture)).toEqual(Array(FILES).fill(old));
      expect(existsSync(join(fixture.disk.root, "folder"))).toBe(false);
    });
  });

  it("can undo the unsynced writes of several earlier processes, and a second power loss keeps the data that survived the first", async (context) => {
    requires(context, "compiler");
    await withShimFixture((fixture) => {
      fixture.run(onDurable(() => []));
      for (const text of ["b", "c"])
        fixture.run(forEach(FILES, (file) => [{ do: "write", file, at: 0, text }]));
      fixture.disk.losePower(new Random(1), "some");
      const left = contents(fixture).map((text) => text[0]);
      expect([...new Set(left)].sort()).toEqual(["a", "b", "c"]);
      fixture.run(forEach(FILES, (file) => [{ do: "write", file, at: 0, text: "d" }]));
      fixture.disk.losePower(new Random(1), "all");
      expect(contents(fixture).map((text) => text[0])).toEqual(left);
    });
  });
});
