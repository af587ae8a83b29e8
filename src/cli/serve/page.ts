/** Locates the built dashboard, and builds it if it is missing or outdated. */

import { spawn } from "node:child_process";
import { accessSync, constants, existsSync, readdirSync, statSync } from "node:fs";
import { chmod, mkdir, mkdtemp, rename, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import type { PageControl, PageOptions } from "../../api/index.ts";
import { isLoopback } from "../../base/index.ts";
import { unrestrictedMode } from "../shared/index.ts";

/** The package root. It is two folders above this file, both in the sources and in the built package. */
const ROOT: string = fileURLToPath(new URL("../../..", import.meta.url));

/** The folders under `src` from which the dashboard is built. */
const SOURCE_FOLDERS: readonly string[] = ["base", "client", "dashboard"];

function dashboardDirectory(root: string): string {
  return join(root, "dist", "dashboard");
}

function vitePath(root: string): string {
  return join(root, "node_modules", "vite", "bin", "vite.js");
}

type Warn = (message: string) => void;

/** Another user's build may be unreadable. A missing build is no error. */
function checkReadable(directory: string, warn: Warn): boolean {
  try {
    for (const name of readdirSync(directory, { recursive: true, encoding: "utf8" }))
      accessSync(join(directory, name), constants.R_OK);
    return true;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === "ENOENT") return true;
    warn(`the dashboard is unavailable: its build cannot be read (${message}). Run chmod -R a+rX on dist.`);
    return false;
  }
}

/**
 * Returns the options with which the HTTP API serves the dashboard.
 * @param environment - the process environment, in which `raftally cluster --chaos` passes the URL and token of its
 * control server.
 * @param host - the host on which the node listens for clients.
 */
export function pageOptions(environment: NodeJS.ProcessEnv, host: string, warn: Warn): PageOptions {
  const directory = dashboardDirectory(ROOT);
  const control = readControlVariables(environment);
  const beyondLoopback = !isLoopback(host);
  return {
    directory: checkReadable(directory, warn) ? directory : undefined,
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

export function hasPage(root: string = ROOT): boolean {
  return existsSync(join(dashboardDirectory(root), "index.html"));
}

/** Returns true if the dashboard of a clone was built after the last change to its sources. */
function isPageCurrent(root: string): boolean {
  const built = statSync(join(dashboardDirectory(root), "index.html"), { throwIfNoEntry: false });
  if (built === undefined) return false;
  const sources = SOURCE_FOLDERS.map((name) => join(root, "src", name))
    .filter((folder) => existsSync(folder))
    .flatMap((folder) => readdirSync(folder, { recursive: true, withFileTypes: true }))
    .map(({ parentPath, name }) => join(parentPath, name));
  return [join(root, "vite.config.ts"), ...sources].every((path) => statSync(path).mtimeMs <= built.mtimeMs);
}

/**
 * Builds the dashboard if `root` is a clone of the repository, and the build is missing or older than its sources.
 * @param warn - receives a message if the dashboard cannot be built.
 * @param root - the root of the repository or of the installed package.
 */
export async function buildPageIfOutdated(warn: Warn, root: string = ROOT): Promise<void> {
  // Only a clone of the repository has the build tools.
  const isClone = existsSync(join(root, "vite.config.ts"));
  if (!isClone || !checkReadable(dashboardDirectory(root), warn) || isPageCurrent(root)) return;
  const problem = `the dashboard is ${hasPage(root) ? "outdated" : "unavailable"}`;
  if (!existsSync(vitePath(root))) {
    return warn(`${problem}: it is built with vite, which is not installed (run npm install).`);
  }
  try {
    await build(root);
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    warn(`${problem}: the build failed (${why}).`);
  }
}

/**
 * Builds the dashboard in a temporary folder and renames the folder atomically. Several `raftally cluster` processes
 * may build at once, while running nodes serve the files.
 */
async function build(root: string): Promise<void> {
  await mkdir(join(root, "dist"), { recursive: true });
  const scratch = await mkdtemp(join(root, "dist", ".dashboard-"));
  const hadPage = hasPage(root);
  try {
    await runVite(root, scratch);
    await shareBuild(scratch);
    // Another process may have replaced the outdated build in the meantime.
    if (hadPage && !isPageCurrent(root)) await rm(dashboardDirectory(root), { recursive: true, force: true });
    await rename(scratch, dashboardDirectory(root)).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== "ENOTEMPTY" && error.code !== "EEXIST") throw error;
    });
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

/** The build holds no data, and other users may run the same clone. */
async function shareBuild(folder: string): Promise<void> {
  for (const entry of readdirSync(folder, { recursive: true, withFileTypes: true }))
    await chmod(join(entry.parentPath, entry.name), unrestrictedMode(entry.isFile() ? "file" : "directory"));
  await chmod(folder, unrestrictedMode("directory"));
  // `dist` may belong to another user, or be shared with a group on purpose.
  const dist = dirname(folder);
  await chmod(dist, statSync(dist).mode | unrestrictedMode("directory")).catch(() => undefined);
}

function runVite(root: string, outDir: string): Promise<void> {
  // Vite refuses concurrent builds of one project, but each of these has a folder of its own.
  const args = [vitePath(root), "build", "--bypass-lock", "--logLevel", "error", "--outDir", outDir];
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

/** Returns the line of Vite's output that names the error. The lines before it only say what Vite was doing. */
function findErrorLine(stderr: string): string | undefined {
  const lines = stderr.split("\n").map((line) => line.trim());
  return lines.find((line) => /^\w*Error\b/.test(line)) ?? lines.find((line) => line !== "");
}
