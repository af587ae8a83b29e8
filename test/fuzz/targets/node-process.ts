/** A node in its own process, started from the command line. */

import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { EXECUTABLE, freePortRange, PEER_PORT_OFFSET } from "../../../chaos/index.ts";
import { demand, Fault } from "../target.ts";

export const NODE_SECRET = "a secret of the fuzzer";
/** The number of log lines to keep. */
const LINES_MAX = 400;

export class NodeProcess {
  readonly port: number;
  readonly peerPort: number;
  readonly #child: ChildProcess;
  readonly #directory: string;
  readonly #lines: string[] = [];
  readonly #ended: Promise<string>;
  #hasEnded = false;
  #heard: () => void = () => undefined;

  private constructor(port: number, directory: string) {
    this.port = port;
    this.peerPort = port + PEER_PORT_OFFSET;
    this.#directory = directory;
    const listen = ["--listen", `127.0.0.1:${port}`, "--listen-peer", `127.0.0.1:${this.peerPort}`];
    const founding = ["--new-cluster", "--founding-wait", "0s"];
    const own = ["--id", "n1", "--cluster-id", "c1", ...founding, "--data", join(directory, "n1")];
    this.#child = spawn(process.execPath, [EXECUTABLE, "serve", ...own, ...listen], {
      env: {
        PATH: process.env["PATH"],
        RAFTALLY_SECRET: NODE_SECRET,
        RAFTALLY_ANONYMOUS_FROM: "loopback",
        NODE_COMPILE_CACHE: process.env["NODE_COMPILE_CACHE"],
      },
      stdio: ["ignore", "pipe", "pipe"],
    });
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream?.on("data", (chunk: Buffer) => this.#hear(chunk));
    this.#ended = new Promise((resolve) => {
      this.#child.once("close", (code, signal) => {
        this.#hasEnded = true;
        resolve(`${code ?? signal}`);
      });
    });
  }

  /** Starts a cluster of one node, and waits until it is ready. */
  static async start(): Promise<NodeProcess> {
    const directory = mkdtempSync(join(tmpdir(), "raftally-fuzz-node-"));
    const node = new NodeProcess(await freePortRange(1), directory);
    await node.#until(/"msg":"ready"/);
    return node;
  }

  /** @throws {Fault} with the end of the log if the process has exited. */
  demandAlive(): void {
    demand(!this.#hasEnded, `crash: the node has ended: ${this.#lines.slice(-5).join(" ")}`);
  }

  /** The resident memory of the process in bytes. Undefined if the system does not report it. */
  residentBytes(): number | undefined {
    try {
      const status = readFileSync(`/proc/${this.#child.pid}/status`, "utf8");
      return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1]) * 1_024;
    } catch {
      return undefined;
    }
  }

  /** Stops the node as an operator does. @throws {Fault} if it does not exit properly. */
  async stop(): Promise<void> {
    this.#child.kill("SIGTERM");
    const code = await this.#ended;
    demand(code === "0", `stop: the node ended with ${code}: ${this.#lines.slice(-5).join(" ")}`);
  }

  async dispose(): Promise<void> {
    if (!this.#hasEnded) this.#child.kill("SIGKILL");
    await this.#ended;
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 5 });
  }

  #hear(chunk: Buffer): void {
    this.#lines.push(...chunk.toString("utf8").split("\n").filter(Boolean));
    if (this.#lines.length > LINES_MAX) this.#lines.splice(0, this.#lines.length - LINES_MAX);
    this.#heard();
  }

  async #until(pattern: RegExp): Promise<void> {
    while (!this.#lines.some((line) => pattern.test(line))) {
      if (this.#hasEnded)
        throw new Fault(`the node ended before it said ${pattern}: ${this.#lines.join(" ")}`);
      await Promise.race([this.#ended, new Promise<void>((resolve) => (this.#heard = resolve))]);
    }
  }
}
