import { expect, it } from "vitest";
import { diskBytes } from "../../src/store/disk.ts";

it("computes disk space from the fragment size if the block size is larger, as on Docker Desktop's mounts", () => {
  expect(diskBytes({ bavail: 10, blocks: 100, bsize: 2 ** 20, frsize: 4_096 })).toEqual({
    freeBytes: 40_960,
    totalBytes: 409_600,
  });
});

it("computes free and total disk space from the block size if statfs reports no fragment size", () => {
  expect(diskBytes({ bavail: 10, blocks: 100, bsize: 512 })).toEqual({
    freeBytes: 5_120,
    totalBytes: 51_200,
  });
});
