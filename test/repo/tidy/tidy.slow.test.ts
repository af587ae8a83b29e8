/**
 * The repository's rules that Biome cannot check: those for documents, comments and configuration files.
 *
 * Each rule must catch its offenders, accept its clean example, and hold in the repository.
 */

import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { leftovers, overviews, silencers } from "./comments.ts";
import { excerpts, files, index, links, names, pages, paths, titles } from "./documents.ts";
import { formatComparisons } from "./formats.ts";
import { boundaries, projects } from "./layers.ts";
import { messages } from "./messages.ts";
import { machinePaths, registries } from "./places.ts";
import { format, type Rule } from "./rule.ts";
import { exists, readTree, treeOf } from "./tree.ts";

const RULES: readonly Rule[] = [
  boundaries,
  projects,
  overviews,
  silencers,
  leftovers,
  formatComparisons,
  messages,
  titles,
  links,
  index,
  pages,
  files,
  names,
  paths,
  excerpts,
  machinePaths,
  registries,
];

const tree = readTree(join(import.meta.dirname, "../../.."));

describe.each(RULES.map((rule) => [rule.holds, rule] as const))("the repository check that %s", (_, rule) => {
  it.each(Object.entries(rule.offenders))("reports a violation for sample files with %s", (_, files) => {
    const [blamed] = Object.keys(files);
    expect(rule.check(treeOf(files)).map(({ path }) => path)).toContain(blamed);
  });

  it("reports nothing for valid sample files that resemble a violation", () => {
    expect(rule.check(treeOf(rule.clean)).map(format)).toEqual([]);
  });

  it("finds no violation in this repository", () => {
    expect(rule.check(tree).map(format)).toEqual([]);
  });
});

describe("the list of files that the repository checks examine", () => {
  it("includes sources, tests and dotfiles, but not node_modules or .git", () => {
    for (const path of [
      "package.json",
      "src/raft/types.ts",
      "test/repo/tidy/tidy.slow.test.ts",
      ".ci/run",
      ".gitignore",
    ]) {
      expect(exists(tree, path), path).toBe(true);
    }
    expect(tree.files.some(({ path }) => /node_modules|\.git\//.test(path))).toBe(false);
  });
});
