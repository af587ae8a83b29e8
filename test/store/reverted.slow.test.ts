import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { nodeId } from "../../src/raft/index.ts";
import { markReverted, revertedMarkPath } from "../../src/store/directory/reverted.ts";
import { inspectDirectory, joinDirectory, openDirectory, recoverDirectory } from "../../src/store/index.ts";
import type { Identity } from "../../src/store/types.ts";
import { form } from "./formed-directory.ts";

const id = nodeId("n1");
const REVERTED = { name: "RevertedDirectory" };

let directory: string;
let identity: Identity;
const open = (clusterId: string) => openDirectory({ directory, clusterId, id, members: [] });

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "raftally-reverted-"));
  identity = await form(directory, "n1");
  const data = await open("c1");
  data.markReverted();
  data.close();
});
afterEach(() => rmSync(directory, { recursive: true }));

describe("a data directory with the marker file that records its rollback to an older copy", () => {
  it("is refused at startup with and without --join, and an offline inspection reports it as damaged", async () => {
    await expect(open("c1")).rejects.toMatchObject(REVERTED);
    await expect(joinDirectory({ directory, id })).rejects.toMatchObject(REVERTED);
    expect((await inspectDirectory(directory)).damage).toMatchObject([REVERTED]);
  });

  it("opens again after a disaster recovery, even if the marker file remains, as after a recovery by an older release", async () => {
    const mark = revertedMarkPath(directory, identity.incarnation);
    await recoverDirectory({ directory, clusterId: "c2" });
    expect(existsSync(mark)).toBe(false);
    writeFileSync(mark, "");
    (await open("c2")).close();
  });

  it("still gets the RevertedDirectory error, which then includes the I/O error, if writing the marker file fails", () => {
    const error = markReverted(join(directory, "missing"), identity);
    expect(error).toMatchObject({ ...REVERTED, message: expect.stringContaining("ENOENT") });
  });
});
