/** A copy of the repository in a temporary folder, to plant bugs. Packages are linked, not copied. */

import { cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { type Mutant, plant, type Sources, sourcesOf } from "./catalogue.ts";

/** What tests and simulator need of the repository; vitest reads every project that tsconfig.json names. */
const FOLDERS = ["src", "test", "chaos", "bench", "examples", "bin", "scripts"];
const FILES = ["package.json", "tsconfig.json", "tsconfig.base.json", "vitest.config.ts"];

export class Workspace {
  readonly path: string;
  /** The original sources, by path. */
  readonly #sources: Sources;
  /** The files that are currently changed. */
  #changed: readonly string[] = [];

  /** @param from the repository, or another copy of it. */
  constructor(from: string, packages: string) {
    this.path = mkdtempSync(join(tmpdir(), "raftally-mutant-"));
    const filter = (path: string): boolean => basename(path) !== "node_modules";
    for (const part of [...FOLDERS, ...FILES])
      cpSync(join(from, part), join(this.path, part), { recursive: true, filter });
    symlinkSync(packages, join(this.path, "node_modules"));
    // Some tests read the releases from the history.
    symlinkSync(join(from, ".git"), join(this.path, ".git"));
    this.#sources = sourcesOf(this.path);
  }

  /**
   * Plants a bug.
   * @throws {CatalogueError} if its place is not found; nothing is changed then.
   */
  apply(mutant: Pick<Mutant, "name" | "changes">): void {
    const planted = plant(mutant, this.#sources);
    this.#changed = [...planted.keys()];
    for (const [path, text] of planted) writeFileSync(join(this.path, path), text);
  }

  restore(): void {
    for (const path of this.#changed) writeFileSync(join(this.path, path), this.#sources.get(path) ?? "");
    this.#changed = [];
  }

  remove(): void {
    rmSync(this.path, { recursive: true, force: true });
  }
}
