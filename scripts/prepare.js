/**
 * Builds the package when npm installs it from a git URL, where npm runs `prepare` but not `prepack`. npm also runs this
 * file after every `npm ci` and `npm install` without arguments, so the package and the Dockerfile's stages include it.
 *
 * Plain JavaScript, because Node.js does not strip types inside node_modules.
 */

import { execSync } from "node:child_process";
import { existsSync } from "node:fs";

const {
  npm_package_resolved: resolved,
  npm_command: command,
  npm_config_local_prefix: project,
} = process.env;

// `npx raftally` in a clone installs the clone as a dependency, but runs the sources.
const isNpxInClone = command === "exec" && project === process.cwd();

// npm sets `resolved` only when it installs the package as a dependency.
if (resolved && !isNpxInClone && !existsSync("dist/main.js"))
  execSync("npm run prepack", { stdio: "inherit" });
