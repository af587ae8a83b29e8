import { EventEmitter, once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { type Disk, realDisk } from "../../src/store/disk.ts";
import { syncWhileGrowing } from "../../src/store/snapshots/write-behind.ts";
import { temporaryDirectory } from "./real-log.ts";

it("a file is synced in the background while it grows, and a failed sync is reported even if the writer succeeds", async () => {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const path = join(directory.path, "copy");
  const writer = new EventEmitter();
  const sync = async (): Promise<void> => {
    writer.emit("end");
    throw new Error("EIO");
  };
  const disk: Disk = {
    ...realDisk,
    open: async (name) => Object.assign(await realDisk.open(name), { sync }),
  };
  const result = syncWhileGrowing(path, once(writer, "end"), disk);
  writeFileSync(path, Buffer.alloc(5_000_000));
  await expect(result).rejects.toThrow("EIO");
});
