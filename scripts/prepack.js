/** Builds `dist` for the npm package and the image. Plain JavaScript, for the reasons given in prepare.js. */

import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, rmSync } from "node:fs";

const COMMANDS = [
  "tsc -p tsconfig.dist.json",
  "rolldown --config --log-level warn",
  "npm run build:dashboard",
];

// Running nodes may be serving dist/dashboard, or building it in dist/.dashboard-*.
for (const name of existsSync("dist") ? readdirSync("dist") : []) {
  if (!/^\.?dashboard/.test(name)) rmSync(`dist/${name}`, { recursive: true });
}

for (const command of COMMANDS) {
  const { status } = spawnSync(command, { shell: true, stdio: "inherit" });
  if (status !== 0) process.exit(status ?? 1);
}
