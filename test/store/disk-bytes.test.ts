import { expect, it } from "vitest";
import { diskBytes } from "../../src/store/disk.ts";

it("computes disk space from the fragment size if the block size is larger, as on Docker Desktop's mounts", () => {
  const stats = { bavail: 10, blocks: 100, bsize: 2 ** 20, frsize: 4_096 };
  expect(diskBytes(stats)).toEqual({
    freeBytes: 40_960,
    totalBytes: 409_600,
  });
});
