/** Runs the code blocks of one document: against a fresh local cluster, with the commands on the path that they use. */

import { spawn } from "node:child_process";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { LocalCluster, PEER_PORT_OFFSET, REDIS_PORT_OFFSET, type Running } from "../../../chaos/index.ts";
import { ROOT } from "./blocks.ts";
import { layTools, type Printed, runIn } from "./tools.ts";

/** The documents use the ports of three nodes, and of two more that may join. */
const NODES = 5;
const API = 4000;
const PEER = 4100;

export class Scene {
  readonly directory: string;
  readonly env: Readonly<Record<string, string>>;
  readonly #base: number;
  readonly #launcher: Running;

  private constructor({ directory, port, urls }: LocalCluster, launcher: Running) {
    this.directory = directory;
    this.#base = port;
    this.env = { ...layTools(directory), RAFTALLY_URL: urls.join(",") };
    this.#launcher = launcher;
  }

  /** Starts a local cluster that ends with the test. With `--chaos` it is the one of `npm start`. */
  static async open(size: number, ...flags: readonly string[]): Promise<Scene> {
    const cluster = await LocalCluster.make({ size, spare: NODES - size });
    onTestFinished(() => cluster.stop());
    return new Scene(cluster, await cluster.launch("--nodes", String(size), ...flags));
  }

  /** What the launcher of the cluster has printed. */
  get launched(): string {
    return this.there(this.#launcher.text());
  }

  /** The status of a GET without a token, at one of the documents' ports. */
  async status(port: number, path: string): Promise<number> {
    const response = await fetch(this.here(`http://127.0.0.1:${port}${path}`));
    await response.arrayBuffer();
    return response.status;
  }

  /** Replaces the ports of the documents by those of this cluster. */
  here(text: string): string {
    return text.replace(
      /(\b127\.0\.0\.1:|\blocalhost:|-p )(4[013]0[0-4])\b/g,
      (_, host: string, port: string) => {
        // The documents' ports are as far apart as those of this cluster.
        return `${host}${Number(port) - API + this.#base}`;
      },
    );
  }

  /** Replaces the ports of this cluster by those of the documents. */
  there(text: string): string {
    let changed = text.replaceAll(this.directory, ".");
    for (let at = 0; at < NODES; at++) {
      changed = changed
        .replaceAll(`127.0.0.1:${this.#base + at}`, `127.0.0.1:${API + at}`)
        .replaceAll(`127.0.0.1:${this.#base + PEER_PORT_OFFSET + at}`, `127.0.0.1:${PEER + at}`)
        .replaceAll(`-p ${this.#base + REDIS_PORT_OFFSET + at}`, `-p ${API + REDIS_PORT_OFFSET + at}`);
    }
    return changed;
  }

  /** Runs commands with `bash -e`, as a reader would type them. */
  shell(script: string): Promise<Printed> {
    return this.#run("bash", "-e", "-o", "pipefail", "-c", this.here(script));
  }

  /** Starts commands that do not end by themselves, and returns their output once it matches. They end with the test. */
  begin(script: string, until: RegExp): Promise<string> {
    const child = spawn("bash", ["-e", "-c", this.here(script)], {
      cwd: this.directory,
      env: { ...this.env, RAFTALLY_FOUNDING_WAIT: "0s" },
      stdio: ["ignore", "pipe", "pipe"],
      // A process group, so that everything the commands started can be killed.
      detached: true,
    });
    onTestFinished(() => {
      if (child.pid !== undefined && child.exitCode === null && child.signalCode === null)
        process.kill(-child.pid, "SIGKILL");
    });
    let text = "";
    return new Promise((resolve, reject) => {
      const hear = (chunk: Buffer): void => {
        text += chunk.toString("utf8");
        if (until.test(text)) resolve(text);
      };
      child.stdout.on("data", hear);
      child.stderr.on("data", hear);
      child.once("close", () => reject(new Error(`it ended before it said ${until}:\n${text}`)));
    });
  }

  /** Runs a TypeScript program. @param file an absolute path */
  program(file: string): Promise<Printed> {
    return this.#run(process.execPath, "--disable-warning=ExperimentalWarning", file);
  }

  #run(...line: readonly [string, ...string[]]): Promise<Printed> {
    return runIn(line, { cwd: this.directory, env: this.env }, (text) => this.there(text));
  }
}

/** The programs of the documents lie below the root of the repository, so that they find its packages. */
export const PROGRAMS: string = join(ROOT, ".build", "docs-programs");
