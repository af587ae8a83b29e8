/** Checks the parts of the layer rules that the linter cannot see. */

import { posix } from "node:path";
import { type Rule, type Violation, violation } from "./rule.ts";
import { isScript, type Tree, textAt } from "./tree.ts";

const LAYERS = ".biome/layers.jsonc";

/** The main thread starts the script thread without loading the rest of the Redis port. */
const INNER_IMPORTS = ["src/redis/scripting/threaded-engine.ts"];

/** The nearest folder of a path that has a file of this name, or else the folder below the root's. */
function findOwner(paths: ReadonlySet<string>, path: string, name: string): string {
  let folder = path;
  while (folder.split("/").length > 2 && !paths.has(`${folder}/${name}`)) folder = posix.dirname(folder);
  return folder;
}

function checkBoundaries(tree: Tree): Violation[] {
  const paths = new Set(tree.files.map(({ path }) => path));
  const owner = (path: string): string => findOwner(paths, path, "index.ts");
  return tree.files
    .filter(({ path }) => path.startsWith("src/") && isScript(path))
    .flatMap((file) =>
      [...file.text.matchAll(/\b(?:from |import |import\(\s*)"(\.[^"]*)"/g)].flatMap((match) => {
        const target = posix.join(posix.dirname(file.path), match[1] ?? "");
        const isPublic = posix.basename(target) === "index.ts" || INNER_IMPORTS.includes(target);
        return isPublic || owner(target) === owner(file.path)
          ? []
          : [violation(file, match.index, `imports an inner file of ${owner(target)}`)];
      }),
    );
}

const NESTED = { "src/node/index.ts": "", "src/node/inner/index.ts": "" };

export const boundaries: Rule = {
  holds: "a folder with an index.ts is imported only through that file",
  check: checkBoundaries,
  offenders: {
    "an import of an inner file of a sibling folder": {
      "src/store/log/a.ts": 'import { a } from "../../raft/log.ts";',
    },
    "an import of an inner file of a subfolder": {
      "src/node/a.ts": 'import { a } from "./inner/b.ts";',
      ...NESTED,
    },
    "an import of an inner file of the parent folder": {
      "src/node/inner/a.ts": 'await import("../driver.ts");',
      ...NESTED,
    },
    "an import from outside src": { "src/node/a.ts": 'import "../../support/setup.ts";', ...NESTED },
  },
  clean: {
    "src/node/a.ts": 'import { a } from "./inner/index.ts";\nimport { b } from "./decide/b.ts";',
    "src/node/inner/deep/a.ts": 'import { a } from "../b.ts";',
    ...NESTED,
  },
};

interface Layer {
  readonly includes: readonly string[];
}

/** The names of the folders whose index.ts a layer allows, from patterns like `!…/{base,raft}/index.ts`. */
function allowedFolders(layer: Layer): string[] {
  const patterns = JSON.stringify(layer).matchAll(/"![^"]*\/\{?([\w,-]+)\}?\/index\.ts"/g);
  return [...patterns].flatMap(([, names = ""]) => names.split(","));
}

function parseJsonc<Content>(text: string): Content {
  return JSON.parse(text.replace(/^\s*\/\/.*$/gm, ""));
}

function checkReferences(tree: Tree): Violation[] {
  const { overrides } = parseJsonc<{ overrides: readonly Layer[] }>(textAt(tree, LAYERS) ?? "");
  const paths = new Set(tree.files.map(({ path }) => path));
  const folders = overrides.map(({ includes }) => posix.dirname(includes[0] ?? ""));
  const project = (folder: string): string => findOwner(paths, folder, "tsconfig.json");
  return folders.flatMap((folder) => {
    const file = tree.files.find(({ path }) => path === `${folder}/tsconfig.json`);
    if (file === undefined || folder === "test") return [];
    const { references = [] } = parseJsonc<{ references?: readonly { path: string }[] }>(file.text);
    const referenced = references.map(({ path }) => posix.basename(path)).sort();
    const names = overrides
      .filter((_, at) => project(folders[at] ?? "") === folder)
      .flatMap(allowedFolders)
      .map((name) => project(folders.find((one) => posix.basename(one) === name) ?? name))
      .filter((other) => other !== folder);
    const allowed = [...new Set(names)].map((other) => posix.basename(other)).sort();
    if (referenced.join() === allowed.join()) return [];
    return [violation(file, 0, `references ${referenced.join()}, but ${LAYERS} allows ${allowed.join()}`)];
  });
}

function project(...references: readonly string[]): Record<string, string> {
  const overrides = [
    { includes: ["src/store/**"], group: ["!**/{base,inner}/index.ts"] },
    { includes: ["src/store/inner/**"], group: ["!**/raft/index.ts"] },
  ];
  return {
    "src/store/tsconfig.json": JSON.stringify({ references: references.map((path) => ({ path })) }),
    [LAYERS]: JSON.stringify({ overrides }),
  };
}

export const projects: Rule = {
  holds: "a tsconfig.json references exactly the projects that its folders may import",
  check: checkReferences,
  offenders: {
    "a reference to a project that may not be imported": project("../base", "../raft", "../api"),
    "a missing reference": project("../base"),
  },
  clean: project("../../src/raft", "../base"),
};
