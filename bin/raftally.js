#!/usr/bin/env node
// Checks the Node.js version before it loads the program. This file uses old syntax on purpose, so that old versions
// can run it.
import { existsSync } from "node:fs";
import module from "node:module";
import { dirname, join, sep } from "node:path";
import { fileURLToPath } from "node:url";

const NEEDED = [26, 1];
// A copy of the flags in src/base/node-flags.ts. They cannot go in the shebang line: BusyBox's env has no -S, and npm
// on Windows generates raftally.cmd from that line.
const FLAGS = ["--max-semi-space-size=8"];

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const found = process.versions.node.split(".").map(Number);
const recent = found[0] > NEEDED[0] || (found[0] === NEEDED[0] && found[1] >= NEEDED[1]);

// The npm package and the Docker image contain bundled JavaScript instead of the sources. It starts faster, and Node.js
// does not strip types under node_modules.
const installed = root.split(sep).includes("node_modules") || !existsSync(join(root, "src", "main.ts"));

function refuse(sentence) {
  console.error(`raftally ${sentence}`);
  process.exitCode = 1;
}

// node_modules itself proves nothing: it may hold only the compile cache, or be in a parent directory.
function hasDependencies() {
  const folders = module.createRequire(import.meta.url).resolve.paths("better-sqlite3");
  return folders.some((folder) => existsSync(join(folder, "better-sqlite3")));
}

if (!recent) {
  refuse(`needs Node.js ${NEEDED.join(".")} or newer, but this is ${process.versions.node}.`);
} else if (!installed && !hasDependencies()) {
  refuse("needs its dependencies: in the project directory, run npm install first.");
} else if (installed && !existsSync(join(root, "dist", "main.js"))) {
  refuse("was installed from source but not built: reinstall it with --ignore-scripts=false.");
} else {
  // V8 accepts FLAGS only at startup, so `serve` re-executes Node.js with them. This is skipped under a launcher
  // (detected by its IPC channel), which has already passed the flags, and on Windows, which has no execve.
  const isNode =
    process.argv.includes("serve") && process.execArgv.length === 0 && process.send === undefined;
  if (isNode && process.platform !== "win32") {
    process.execve(process.execPath, [process.execPath, ...FLAGS, ...process.argv.slice(1)], process.env);
  }
  // Without the compile cache, every start strips the types of every file again, and a command takes three times as
  // long. The cache stays off if its directory is not writable. The variable enables it for workers and for the nodes
  // of a local cluster.
  if (process.env.NODE_COMPILE_CACHE === undefined) {
    const { directory } = module.enableCompileCache(join(root, "node_modules", ".cache", "node-compile"));
    if (directory !== undefined) process.env.NODE_COMPILE_CACHE = directory;
  }
  import(installed ? "../dist/main.js" : "../src/main.ts").catch((error) => {
    console.error(error);
    process.exitCode = 1;
  });
}
