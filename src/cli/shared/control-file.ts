/**
 * Reads and writes `control.json` in the data directory of a local cluster. The file tells other commands how to reach
 * the launcher, the `raftally cluster` process that runs the nodes.
 *
 * Only the file's owner can read it, so only that user can control the cluster. The file may be stale: a launcher
 * that is killed leaves it behind, and another program may then listen on the recorded port.
 */

import { readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { shellWord, systemReason } from "../../base/index.ts";
import { StartRefusal } from "./output.ts";

const FORMAT = 1;

/** The URL of a launcher's control server, and the token that it requires. */
export interface Endpoint {
  readonly url: string;
  readonly token: string;
}

/**
 * The endpoints at which a running `raftally cluster` accepts requests. Both have the same URL, unless the process is
 * an earlier version of raftally that runs two servers.
 */
interface Endpoints {
  /** For `raftally rolling-restart`. */
  readonly restart: Endpoint;
  /** For `raftally local`; undefined without `--chaos`. */
  readonly chaos: Endpoint | undefined;
}

/** @throws {StartRefusal} if the file cannot be written. */
export function writeControlFile(data: string, { url, token }: Endpoint, chaos: boolean): void {
  const path = pathIn(data);
  const local = chaos ? { local: { url, token } } : {};
  const content = { format: FORMAT, pid: process.pid, port: Number(new URL(url).port), token, ...local };
  try {
    // Write a temporary file and rename it, so that control.json has mode 0600 from the start and is never read half
    // written.
    rmSync(`${path}.new`, { force: true });
    writeFileSync(`${path}.new`, `${JSON.stringify(content)}\n`, { mode: 0o600, flag: "wx" });
    renameSync(`${path}.new`, path);
  } catch (error) {
    throw new StartRefusal(`${path} cannot be written: ${systemReason(error)}.`);
  }
}

export function removeControlFile(data: string): void {
  rmSync(pathIn(data), { force: true });
}

/** @throws {StartRefusal} if the file is missing or unusable. */
export function readControlFile(data: string): Endpoints {
  const path = pathIn(data);
  let text: string;
  try {
    text = readFileSync(path, "utf8");
  } catch (error) {
    const code = error instanceof Error && "code" in error ? error.code : undefined;
    if (code === "ENOENT") throw notRunning(data);
    throw new StartRefusal(`${path} cannot be read: ${systemReason(error)}.`);
  }
  try {
    const { port, token, local } = JSON.parse(text) as Readonly<Record<string, unknown>>;
    if (typeof port === "number" && typeof token === "string") {
      return { restart: { url: `http://127.0.0.1:${port}`, token }, chaos: parseEndpoint(local) };
    }
  } catch {
    // Invalid JSON: fall through to the error below.
  }
  throw new StartRefusal(`${path} is damaged: restart the cluster to recreate it.`);
}

/**
 * Whether the `raftally cluster` process named in control.json is still running. If it has exited, the cluster's ports
 * may now belong to another cluster.
 */
export function isLaunched(data: string): boolean {
  try {
    const { pid } = JSON.parse(readFileSync(pathIn(data), "utf8")) as { readonly pid?: unknown };
    return typeof pid === "number" && pid > 0 && process.kill(pid, 0);
  } catch (error) {
    // EPERM means that the process exists but belongs to another user.
    return error instanceof Error && "code" in error && error.code === "EPERM";
  }
}

export function notRunning(data: string): StartRefusal {
  return new StartRefusal(
    `the local cluster in ${data} is not running: raftally cluster --data ${shellWord(data)} starts it (add --chaos for raftally local). ` +
      "If you started the nodes separately, restart them one at a time with SIGTERM.",
  );
}

function pathIn(data: string): string {
  return join(data, "control.json");
}

function parseEndpoint(content: unknown): Endpoint | undefined {
  if (typeof content !== "object" || content === null) return undefined;
  const { url, token }: Partial<Record<keyof Endpoint, unknown>> = content;
  return typeof url === "string" && typeof token === "string" ? { url, token } : undefined;
}
