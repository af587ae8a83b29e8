/** Forbids anything that belongs to one machine, such as absolute paths and private registries. */

import { ban, type Rule, violation } from "./rule.ts";
import type { Tree } from "./tree.ts";

const LOCKFILE = "package-lock.json";
/** Folders that belong to a user or a machine. Tests get temporary folders from `os.tmpdir()`. */
const PRIVATE_FOLDERS = [
  "home",
  "root",
  "Users",
  "tmp",
  "work",
  "workspace",
  "mnt",
  "opt",
  "media",
  "private",
];
const PRIVATE_PATH = new RegExp(`(?<![\\w.:$}\\])*@~-])/(?:${PRIVATE_FOLDERS.join("|")})/[\\w.-]+`, "g");

/** Builds the path of an offender at run time, so that this file does not break its own rule. */
function at(...parts: readonly string[]): string {
  return ["", ...parts].join("/");
}

export const machinePaths: Rule = ban({
  holds: "no file contains a machine-specific absolute path",
  where: (path) => path !== LOCKFILE,
  within: "text",
  patterns: [PRIVATE_PATH],
  offenders: {
    "such a path in a string": { "test/a.test.ts": `const dir = "${at("tmp", "raftally")}";` },
    "such a path in a comment": { "src/raft/log.ts": `// see ${at("home", "ann", "notes.md")}` },
    "such a path in a document": { "README.md": `# A\n    cd ${at("work", "raftally")}` },
    "such a path in a script": { ".ci/run": `cd ${at("root", "checkout")}` },
  },
  clean: {
    "test/a.test.ts": "const dir = mkdtempSync(join(tmpdir(), 'raftally-'));",
    "src/store/disk.ts": "const a = b /tmp/ c; const url = 'https://example.org/home/page';",
    Dockerfile: "WORKDIR /app\nVOLUME /data",
  },
});

function checkRegistry(tree: Tree): ReturnType<Rule["check"]> {
  return tree.files.flatMap((file) => {
    if (file.path.endsWith(LOCKFILE)) {
      return [...file.text.matchAll(/"resolved":\s*"([^"]*)"/g)].map((match) =>
        violation(file, match.index, `resolves from ${match[1]}`),
      );
    }
    if (!/(?:^|\/)\.(?:npmrc|yarnrc(?:\.yml)?)$/.test(file.path)) return [];
    return [...file.text.matchAll(/^.*(?:registry|_auth|token).*$/gim)].map((match) =>
      violation(file, match.index, "configures a registry or its credentials"),
    );
  });
}

export const registries: Rule = {
  holds: "no lock file or .npmrc names a registry, so that npm uses the user's own",
  check: checkRegistry,
  offenders: {
    "a lock file that points to a mirror": {
      [LOCKFILE]: '{ "resolved": "https://mirror.example/hono.tgz" }',
    },
    "a lock file that points to a local file": { [LOCKFILE]: '{ "resolved": "file:../hono.tgz" }' },
    "a nested lock file that points to a mirror": {
      [`test/${LOCKFILE}`]: '{ "resolved": "https://mirror.example/hono.tgz" }',
    },
    "a registry in .npmrc": { ".npmrc": "registry=https://mirror.example/" },
  },
  clean: {
    [LOCKFILE]: '{ "integrity": "sha512-abc" }',
    ".npmrc": "fund=false",
  },
};
