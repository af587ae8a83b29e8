import { describe, expect, it } from "vitest";
import { Random } from "../../../chaos/random.ts";
import { requires } from "../../support/capability.ts";
import type { Step } from "./file-steps.ts";
import { withShimFixture } from "./kit.ts";

const write = (text: string, at = 0): Step => ({ do: "write", file: "f", at, text });
const durably = (text: string, at = 0): Step => ({ do: "writeDurably", file: "f", at, text });
const sync: Step = { do: "fsync", file: "f" };
const folder: Step = { do: "syncFolder", file: "." };

describe("the disk fault shim", () => {
  it("fails the nth fsync with EIO, and a later fsync does not make the affected data durable", async (context) => {
    requires(context, "compiler");
    await withShimFixture(({ disk, run, read }) => {
      run([write("a"), sync, folder]);
      disk.control.failSync(2, "/f");
      expect(run([sync, write("b"), sync, sync, sync])).toEqual(["ok", "1", "EIO", "ok", "ok"]);
      expect(disk.control.counts().syncsFailed).toBe(1);
      expect(read("f")).toBe("b");
      disk.losePower(new Random(1), "all");
      expect(read("f")).toBe("a");
    });
  });

  it("keeps data through a power loss if it was written and synced again after a failed fsync", async (context) => {
    requires(context, "compiler");
    await withShimFixture(({ disk, run, read }) => {
      run([write("a"), sync, folder]);
      disk.control.failSync(1);
      expect(run([durably("b"), durably("c")])).toEqual(["EIO", "1"]);
      disk.losePower(new Random(1), "all");
      expect(read("f")).toBe("c");
    });
  });

  it("simulates a full disk with a short write and then ENOSPC, but still allows overwrites", async (context) => {
    requires(context, "compiler");
    await withShimFixture(({ disk, run, read }) => {
      run([write("a"), sync]);
      disk.control.limitSpace(3);
      expect(run([write("bcdef", 1), write("g", 4), write("x"), durably("g", 4)])).toEqual([
        "3",
        "ENOSPC",
        "1",
        "ENOSPC",
      ]);
      expect(read("f")).toBe("xbcd");
      disk.control.limitSpace(undefined);
      expect(run([write("efg", 4)])).toEqual(["3"]);
      // libuv asks at once for the rest of a short write.
      expect(disk.control.counts().writesRefused).toBe(4);
    });
  });

  it("can skip fsyncs while reporting success, so that a power loss drops the synced data", async (context) => {
    requires(context, "compiler");
    await withShimFixture(({ disk, run, read }) => {
      run([write("a"), sync, folder]);
      disk.control.skipSyncs(true);
      expect(run([durably("b"), write("c"), sync])).toEqual(["1", "1", "ok"]);
      expect(disk.control.counts().syncsSkipped).toBe(2);
      disk.losePower(new Random(1), "all");
      expect(read("f")).toBe("a");
    });
  });

  it("delays fsync only for the files that match a pattern", async (context) => {
    requires(context, "compiler");
    await withShimFixture(({ disk, run }) => {
      const timed = (): number => {
        const began = performance.now();
        run([write("a"), sync, sync]);
        return performance.now() - began;
      };
      // If this delay applied to the wrong file, the test would time out.
      disk.control.delaySyncs(90_000, "another");
      timed();
      disk.control.delaySyncs(600, "/f");
      expect(timed()).toBeGreaterThan(1_200);
    });
  });

  it("kills the process exactly before or after a write or a rename, or after an fsync", async (context) => {
    requires(context, "compiler");
    const steps = [durably("b"), { do: "rename", file: "f", to: "g" }, durably("c")] as const;
    const cases = [
      { point: "beforeWrite", output: [], lost: undefined },
      { point: "afterWrite", output: [], lost: 1 },
      { point: "afterSync", output: [], lost: 0 },
      { point: "beforeName", output: ["1"], lost: 0 },
      { point: "afterName", output: ["1"], lost: 0 },
    ] as const;
    for (const { point, output, lost } of cases) {
      await withShimFixture(({ disk, run, read }) => {
        run([write("a"), sync, folder]);
        const pattern = point.endsWith("Name") ? "/g" : "/f";
        disk.control.killAt(point, { pattern });
        expect(run(steps)).toEqual(output);
        expect(disk.control.killIsArmed).toBe(false);
        if (point === "beforeWrite") expect(read("f")).toBe("a");
        if (point === "afterWrite") expect(read("f")).toBe("b");
        if (lost !== undefined) expect(disk.losePower(new Random(1), "all").undoneWrites).toBe(lost);
        expect(read("f")).toBe(point === "afterSync" || point.endsWith("Name") ? "b" : "a");
      });
    }
  });

  it("counts a hard link as an operation that a simulated power loss cannot undo", async (context) => {
    requires(context, "compiler");
    await withShimFixture(({ disk, run }) => {
      run([write("a"), { do: "link", file: "f", to: "g" }]);
      expect(disk.control.counts().notModelled).toBeGreaterThan(0);
    });
  });
});
