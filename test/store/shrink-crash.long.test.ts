/** Kills `raftally shrink` before each change of a file's name, and cuts the power before each sync. */

import { readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { Random } from "../../chaos/random.ts";
import { ShimmedDisk } from "../../chaos/shim/disk.ts";
import { shimLibrary } from "../../chaos/shim/library.ts";
import { LOSS_MODES } from "../../chaos/shim/power-loss.ts";
import { shrinkDirectory } from "../../src/store/index.ts";
import { run } from "../cli/processes.ts";
import { requires } from "../support/capability.ts";
import { findInFiles } from "../support/find-in-files.ts";
import { copyDirectory, DELETED_KEY, makeSparseNode, promisedBy } from "./sparse-node.ts";

function isShrunk(directory: string, original: string): boolean {
  return statSync(join(directory, "state.db")).size < statSync(join(original, "state.db")).size / 2;
}

function findStage(directory: string, original: string): string | undefined {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
  if (names.includes("snapshots/taking.tmp")) return "copying";
  if (names.includes("state.db.new")) return "restoring";
  if (!isShrunk(directory, original)) return undefined;
  if (names.some((name) => name.endsWith(".wal.tmp"))) return "rotating";
  const oldSegments = readdirSync(join(original, "log"));
  if (!oldSegments.some((name) => names.includes(`log/${name}`))) return "moved";
  return readdirSync(join(directory, "log")).every((name) => oldSegments.includes(name))
    ? "restored"
    : "rotated";
}

it.for([
  { crash: "is killed", point: "beforeName" },
  { crash: "loses power", point: "beforeSync" },
] as const)(
  "no data is lost if raftally shrink (which compacts a data directory) $crash at any step, and a rerun removes the deleted data",
  { timeout: 900_000 },
  async ({ point }, context) => {
    requires(context, "compiler");
    const original = await makeSparseNode(4);
    const promised = await promisedBy(original);
    expect(findInFiles(original, DELETED_KEY)).not.toEqual([]);
    const stages: string[] = [];
    for (let nth = 1, isKilled = true; isKilled; nth++) {
      const disk = new ShimmedDisk(copyDirectory(original), await shimLibrary());
      const { root, control, env } = disk;
      control.killAt(point, { nth });
      const { signal, exitCode, error } = await run(["shrink", "--data", root], { env });
      isKilled = signal === "SIGKILL";
      expect(control.counts().notModelled).toBe(0);
      const stage = findStage(root, original);
      if (point === "beforeSync")
        disk.losePower(new Random(nth), isKilled ? LOSS_MODES[nth % LOSS_MODES.length] : "all");
      if (!isKilled) expect([exitCode, isShrunk(root, original)], error).toEqual([0, true]);
      expect(await promisedBy(root), `crash ${nth}`).toEqual(promised);
      if (isKilled) await shrinkDirectory(root);
      expect([isShrunk(root, original), findInFiles(root, DELETED_KEY)], `crash ${nth}`).toEqual([true, []]);
      if (stage === undefined || stages.includes(stage)) continue;

      stages.push(stage);
      rmSync(join(root, "state.db"));
      expect(await promisedBy(root), `rebuilt after ${stage}`).toEqual(promised);
    }
    expect(stages).toEqual(["copying", "restoring", "restored", "rotating", "rotated", "moved"]);
  },
);
