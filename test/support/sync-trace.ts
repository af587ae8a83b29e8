/**
 * Traces a program's system calls, and finds the steps that rely on something that a power failure could still undo.
 * One trace covers a power failure at every step.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { text } from "node:stream/consumers";
import { onTestFinished } from "vitest";

const CALLS = "/^(open|mkdir|rename|link|unlink)(at2?)?$,/^(rmdir|p?writev?(64)?|ftruncate|f(data)?sync)$";
/** Temporary files, the lock, and SQLite's side files, whose content the log can replay. */
const DISPENSABLE = /(\.(tmp|new|part)|-(wal|shm|journal)|\/lock)$|\.verify|\.raftally-trial-/;

interface SyncTrace {
  readonly exitCode: number | null;
  readonly error: string;
  /** Such as "name a.json", "delete b.json" and "report", which is any output. Paths are relative to the root. */
  readonly steps: readonly string[];
  readonly violations: readonly string[];
}

/**
 * Runs Node.js with `argv`, and checks its changes below `root`, which must be a real path.
 * @param options - further options of strace, to inject errors.
 */
export async function traceSyncs(
  root: string,
  argv: readonly string[],
  options: readonly string[] = [],
): Promise<SyncTrace> {
  const checker = new SyncChecker(root);
  const file = join(root, "strace.txt");
  // -z prints only successful calls, each on one line when it completes. -y prints the paths of descriptors.
  const flags = ["-fyz", "-s0", "-o", file, "-e", `trace=${CALLS}`, ...options];
  // The filter makes tracing cheaper, but an injected signal does not arrive with it.
  if (!options.some((option) => option.includes(":signal="))) flags.push("--seccomp-bpf");
  const child = spawn("strace", [...flags, process.execPath, ...argv], {
    cwd: root,
    env: { ...process.env, UV_USE_IO_URING: "0" },
    stdio: ["ignore", "ignore", "pipe"],
    detached: true,
  });
  onTestFinished(() => {
    if (child.pid !== undefined && (child.exitCode ?? child.signalCode) === null)
      process.kill(-child.pid, "SIGKILL");
  });
  const [error] = await Promise.all([text(child.stderr), once(child, "close")]);
  for (const line of readFileSync(file, "utf8").split("\n")) checker.read(line);
  return { exitCode: child.exitCode, error, steps: checker.steps, violations: checker.violations };
}

function within(paths: Iterable<string>, folder: string): string[] {
  return [...paths].filter((path) => `${path}/`.startsWith(`${folder}/`));
}

function isData(path: string): boolean {
  return !DISPENSABLE.test(path);
}

class SyncChecker {
  readonly steps: string[] = [];
  readonly violations: string[] = [];
  readonly #root: string;
  readonly #existing: Set<string>;
  /** The descriptors that were opened with O_DSYNC. */
  readonly #writeThrough = new Set<string>();
  /** The paths whose change is not durable yet. A rename changes both of its paths. */
  readonly #unsynced = {
    content: new Set<string>(),
    creation: new Set<string>(),
    rename: new Set<string>(),
    deletion: new Set<string>(),
  };

  constructor(root: string) {
    this.#root = root;
    this.#existing = new Set(
      readdirSync(root, { recursive: true, encoding: "utf8" }).map((name) => join(root, name)),
    );
  }

  read(line: string): void {
    const [, call = "", fd = "", file = ""] = /^\d+ +(\w+)\((?:(\d+)<(.*?)>)?/.exec(line) ?? [];
    const [path = file, target = ""] = [...line.matchAll(/(?:<([^<>]*)>, )?"([^",]+)"/g)].map(
      ([, folder = this.#root, name = ""]) => resolve(folder, name),
    );
    if (call.startsWith("write") && (fd === "1" || fd === "2"))
      this.#step("report", this.#changesIn(this.#root));
    else if (!path.startsWith(this.#root)) return;
    else if (call.endsWith("sync")) this.#sync(path);
    else if (/^(open|mkdir)/.test(call)) this.#open(path, line);
    else if (/^(rename|link)/.test(call)) this.#name(path, target);
    else if (/^(unlink|rmdir)/.test(call)) this.#delete(path);
    else if (call === "ftruncate" || !this.#writeThrough.has(fd)) this.#unsynced.content.add(path);
  }

  #sync(path: string): void {
    const { content, ...names } = this.#unsynced;
    content.delete(path);
    for (const paths of Object.values(names)) {
      for (const name of paths) if (dirname(name) === path) paths.delete(name);
    }
  }

  #open(path: string, line: string): void {
    const [, fd = ""] = /= (\d+)</.exec(line) ?? [];
    if (line.includes("O_DSYNC")) this.#writeThrough.add(fd);
    else this.#writeThrough.delete(fd);
    if (path === this.#root || this.#existing.has(path)) return;
    this.#existing.add(path);
    this.#unsynced.creation.add(path);
    if (line.includes("O_CREAT")) this.#unsynced.content.add(path);
  }

  /** A final name needs durable content, durable earlier renames, and the durable deletion of what it replaces. */
  #name(from: string, to: string): void {
    const { content, creation, rename, deletion } = this.#unsynced;
    if (isData(to)) {
      const replaced = [to, `${to}-wal`].filter((path) => deletion.has(path));
      const own = content.has(from) ? [from] : this.#changesIn(from);
      this.#step(`name ${relative(this.#root, to)}`, [...own, ...rename, ...replaced]);
    }
    for (const paths of [this.#existing, content, creation]) {
      for (const path of within(paths, from)) {
        paths.delete(path);
        paths.add(to + path.slice(from.length));
      }
    }
    for (const path of [from, to].filter(isData)) rename.add(path);
  }

  /** An old copy may go once the new copy's name is durable, and a snapshot once its manifest is durably gone. */
  #delete(path: string): void {
    const { content, creation, rename, deletion } = this.#unsynced;
    const manifest = within(deletion, path.replace(/\.db$/, ".json"));
    if (isData(path))
      this.#step(`delete ${relative(this.#root, path)}`, [
        ...rename,
        ...(path.endsWith(".db") ? manifest : []),
      ]);
    for (const paths of [this.#existing, content, creation]) paths.delete(path);
    deletion.add(path);
  }

  #changesIn(folder: string): string[] {
    const { content, creation, rename } = this.#unsynced;
    return within([...content, ...creation, ...rename], folder).filter(isData);
  }

  #step(step: string, unsynced: readonly string[]): void {
    this.steps.push(step);
    for (const path of new Set(unsynced))
      this.violations.push(`${step}: ${relative(this.#root, path)} is not durable`);
  }
}
