/** Checks that the compiler's project references agree with the linter's import rules. */

import { posix } from "node:path";
import { type Rule, type Violation, violation } from "./rule.ts";
import { type Tree, textAt } from "./tree.ts";

const LAYERS = ".biome/layers.jsonc";

interface Layer {
  readonly includes: readonly string[];
}

/** The names of the folders whose index.ts a layer allows, from patterns like `!…/{base,raft}/index.ts`. */
function allowedFolders(layer: Layer): string[] {
  const patterns = JSON.stringify(layer).matchAll(/"![^"]*\/\{?([\w,-]+)\}?\/index\.ts"/g);
  return [...patterns].flatMap(([, names = ""]) => names.split(","));
}

function checkReferences(tree: Tree): Violation[] {
  const json = (textAt(tree, LAYERS) ?? "").replace(/^\s*\/\/.*$/gm, "");
  const { overrides } = JSON.parse(json) as { overrides: readonly Layer[] };
  return overrides.flatMap((layer) => {
    const folder = posix.dirname(layer.includes[0] ?? "");
    const file = tree.files.find(({ path }) => path === `${folder}/tsconfig.json`);
    if (file === undefined || folder === "test") return [];
    const { references = [] } = JSON.parse(file.text.replace(/^\s*\/\/.*$/gm, "")) as {
      references?: readonly { path: string }[];
    };
    const referenced = references.map(({ path }) => posix.basename(path)).sort();
    const allowed = allowedFolders(layer).sort();
    if (referenced.join() === allowed.join()) return [];
    return [violation(file, 0, `references ${referenced.join()}, but ${LAYERS} allows ${allowed.join()}`)];
  });
}

function project(...references: readonly string[]): Record<string, string> {
  return {
    "src/store/tsconfig.json": JSON.stringify({ references: references.map((path) => ({ path })) }),
    [LAYERS]: '{ "overrides": [{ "includes": ["src/store/**"], "group": ["!**/{base,raft}/index.ts"] }] }',
  };
}

export const projects: Rule = {
  holds: "a folder's tsconfig.json references exactly the folders that it may import",
  check: checkReferences,
  offenders: {
    "an extra reference": project("../base", "../raft", "../api"),
    "a missing reference": project("../base"),
  },
  clean: project("../../src/raft", "../base"),
};
