import { rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, expect, it } from "vitest";
import { IdentityError } from "../../src/store/errors.ts";
import { restoreBackup } from "../../src/store/index.ts";
import { contentsOf, oldBackup, SELF } from "./backup-source.ts";
import { newDirectory } from "./sparse-node.ts";

describe("a restore into a directory that holds data", () => {
  it("is refused and changes no file, even if the marker of an earlier restore is left or identity.json is lost", async () => {
    const directory = newDirectory();
    const { file } = await oldBackup(dirname(directory), 3);
    const restore = () => restoreBackup({ ...SELF, file, directory, clusterId: "c2" });
    const expectRefusal = async (): Promise<void> => {
      const before = contentsOf(directory);
      expect(Object.keys(before)).toContain("state.db");
      await expect(restore()).rejects.toThrow(IdentityError);
      expect(contentsOf(directory)).toEqual(before);
    };
    await restore();
    await expectRefusal();

    writeFileSync(join(directory, "restoring.json"), "{}");
    await expectRefusal();

    for (const name of ["restoring.json", "identity.json"]) rmSync(join(directory, name));
    await expectRefusal();
  });
});
