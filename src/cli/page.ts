/** Where the dashboard is, and building it where it is not. */

import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir, mkdtemp, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { PageControl, PageOptions } from "../api/index.ts";
import { isLoopback } from "./values.ts";

/** The same from the sources and from the packed JavaScript: both are two folders below. */
const ROOT: string = fileURLToPath(new URL("../..", import.meta.url));

function dashboardDirectory(root: string): string {
  return join(root, "dist", "dashboard");
}

function vitePath(root: string): string {
  return join(root, "node_modules", "vite", "bin", "vite.js");
}

/**
 * Options of the API for the page.
 * @param environment of the process: a launcher names its control server there.
 * @param host where the node listens for clients.
 */
export function pageOptions(environment: NodeJS.ProcessEnv, host: string): PageOptions {
  const control = readControlVariables(environment);
  const beyondLoopback = !isLoopback(host);
  return {
    directory: dashboardDirectory(ROOT),
    beyondLoopback,
    ...(control === undefined ? {} : { control }),
  };
}

function readControlVariables({
  RAFTALLY_CONTROL_URL: url,
  RAFTALLY_CONTROL_TOKEN: token,
}: NodeJS.ProcessEnv): PageControl | undefined {
  return url === undefined || token === undefined || !URL.canParse(url) ? undefined : { url, token };
}

/** Returns true if the page was built. */
export function hasPage(root: string = ROOT): boolean {
  return existsSync(join(dashboardDirectory(root), "index.html"));
}

/**
 * Builds the page in a clone of the repository that has none yet. Does not check whether an existing one is outdated.
 * @param warn gets one sentence if there will be no page.
 * @param root of the repository or the installed package; that of this file by default.
 */
export async function buildPageIfMissing(
  warn: (message: string) => void,
  root: string = ROOT,
): Promise<void> {
  // Only a clone of the repository has the build tools.
  const isClone = existsSync(join(root, "vite.config.ts"));
  if (!isClone || hasPage(root)) return;
  if (!existsSync(vitePath(root))) {
    return warn("there is no dashboard: vite, which builds it, is not installed (npm install brings it).");
  }
  try {
    await build(root);
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    warn(`there is no dashboard: building it failed (${why}).`);
  }
}

/** Built beside its place and moved there whole: several launchers may do this at once, and nodes read it meanwhile. */
async function build(root: string): Promise<void> {
  await mkdir(join(root, "dist"), { recursive: true });
  const scratch = await mkdtemp(join(root, "dist", ".dashboard-"));
  try {
    await runVite(root, scratch);
    await rename(scratch, dashboardDirectory(root)).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== "ENOTEMPTY" && error.code !== "EEXIST") throw error;
    });
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

function runVite(root: string, outDir: string): Promise<void> {
  const args = [vitePath(root), "build", "--logLevel", "error", "--outDir", outDir];
  const child = spawn(process.execPath, args, { cwd: root, stdio: ["ignore", "ignore", "pipe"] });
  let stderr = "";
  child.stderr.setEncoding("utf8").on("data", (text: string) => {
    stderr = (stderr + text).slice(0, 1_000);
  });
  return new Promise((resolve, reject) => {
    child.once("error", reject);
    child.once("close", (code) => {
      if (code === 0) resolve();
      else reject(new Error(findErrorLine(stderr) ?? `exit code ${code}`));
    });
  });
}

/** The line that names an error; before it Vite says only what it was doing. */
function findErrorLine(stderr: string): string | undefined {
  const lines = stderr.split("\n").map((line) => line.trim());
  return lines.find((line) => /^\w*Error\b/.test(line)) ?? lines.find((line) => line !== "");
}
