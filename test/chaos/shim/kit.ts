/** Runs lists of steps under the shim. Each list has its own process, which is killed at the end. */

import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ShimmedDisk } from "../../../chaos/shim/disk.ts";
import { shimLibrary } from "../../../chaos/shim/library.ts";
import type { Step } from "./file-steps.ts";

export interface ShimFixture {
  readonly disk: ShimmedDisk;
  /** Returns the output of each step. */
  run(steps: readonly Step[]): readonly string[];
  read(file: string): string;
}

/** Creates a folder under the shim for `use`, and removes it afterwards. */
export async function withShimFixture(use: (fixture: ShimFixture) => void): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "raftally-shim-test-"));
  try {
    const disk = new ShimmedDisk(join(directory, "root"), await shimLibrary());
    const list = join(directory, "list.json");
    use({
      disk,
      run: (steps) => {
        writeFileSync(list, JSON.stringify(steps));
        const program = join(import.meta.dirname, "file-steps.ts");
        const { stdout, stderr, signal } = spawnSync(process.execPath, [program, list, disk.root], {
          env: { ...process.env, ...disk.env },
          encoding: "utf8",
        });
        if (signal !== "SIGKILL" || stderr !== "") throw new Error(`file-steps.ts failed: ${stderr}`);
        return stdout.split("\n").slice(0, -1);
      },
      read: (file) => readFileSync(join(disk.root, file), "utf8"),
    });
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Repeats `steps` for this many independent files, so that a single run covers many outcomes. */
export function forEach(count: number, steps: (name: string) => readonly Step[]): readonly Step[] {
  return Array.from({ length: count }, (_, at) => steps(`f${at}`)).flat();
}
