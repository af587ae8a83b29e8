/** Rules for comments, which Biome's plugins cannot see. */

import { ban, type Rule, violation } from "./rule.ts";
import { isScript, type Tree } from "./tree.ts";

function checkOverviews(tree: Tree): ReturnType<Rule["check"]> {
  const inside = tree.files.filter(({ path }) => /^src\/[^/]+\/.+\.tsx?$/.test(path));
  const folders = [...new Set(inside.map(({ path }) => path.split("/").slice(0, 2).join("/")))];
  return folders.flatMap((folder) => {
    const members = inside.filter(({ path }) => path.startsWith(`${folder}/`));
    // Nothing imports the dashboard, so it has an entry point in place of an index.
    const first = folder === "src/dashboard" ? "main.tsx" : "index.ts";
    const index = members.find(({ path }) => path === `${folder}/${first}`);
    if (index === undefined)
      return members.slice(0, 1).map((file) => violation(file, 0, `${folder} has no ${first}`));
    return /^\/\*\*\s*(?:\*\s*)?[A-Z]/.test(index.text)
      ? []
      : [violation(index, 0, "does not begin with an overview")];
  });
}

export const overviews: Rule = {
  holds: "every folder of src has an index.ts that begins with an overview",
  check: checkOverviews,
  offenders: {
    "a folder without an index.ts": { "src/raft/raft.ts": "export class Raft {}" },
    "an index.ts without an overview comment": { "src/raft/index.ts": 'export { Raft } from "./raft.ts";' },
    "an empty overview comment": { "src/raft/index.ts": '/** */\nexport { Raft } from "./raft.ts";' },
  },
  clean: {
    "src/raft/index.ts": '/**\n * The algorithm.\n */\nexport { Raft } from "./raft.ts";',
    "src/raft/raft.ts": "export class Raft {}",
    "src/main.ts": "run();",
  },
};

export const silencers: Rule = ban({
  holds: "neither the compiler nor the linter is silenced",
  where: isScript,
  within: "comments",
  patterns: [
    /@ts-(?:ignore|expect-error|nocheck)\b/g,
    /\b(?:biome|eslint|oxlint|prettier)-(?:ignore|disable)\b/g,
  ],
  offenders: {
    "a ts-ignore comment": { "src/raft/raft.ts": "// @ts-ignore\nlet a = b;" },
    "a ts-expect-error comment": { "test/a.test.ts": "// @ts-expect-error it does not compile\nlet a = b;" },
    "a comment that disables a lint rule": { "src/raft/raft.ts": "// biome-ignore lint: because\nlet a;" },
  },
  clean: {
    "test/a.test.ts": 'const offender = "// biome-ignore lint: because";\n// The compiler checks this.',
  },
});

export const leftovers: Rule = ban({
  holds: "no comment marks unfinished work",
  where: isScript,
  within: "comments",
  patterns: [/\b(?:TODO|FIXME|XXX|HACK)\b/g],
  offenders: {
    "a to-do marker in a line comment": { "src/raft/raft.ts": "// TODO: the other half" },
    "a fix-me marker in a block comment": { "test/a.test.ts": "/*\n * FIXME\n */" },
  },
  clean: {
    "src/raft/raft.ts": 'const a = "TODO"; // todos is a counter that people keep',
    "bin/a.js": "let XXX;",
  },
});
