/** The parent's side of a test node's process. It uses no timers, because a test may have replaced them with fakes. */

import { type ChildProcess, fork } from "node:child_process";
import { rm } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { NODE_FLAGS } from "../../../base/index.ts";
import type { NodeState, Reply, Request } from "./protocol.ts";

// The entry module is a .ts file in the repository, and a .js file in an installed package.
const ENTRY = new URL(
  `../../../testing/child.${import.meta.url.endsWith(".ts") ? "ts" : "js"}`,
  import.meta.url,
);
/** The compile cache of bin/raftally.js. */
const CACHE = fileURLToPath(new URL("../../../../node_modules/.cache/node-compile", import.meta.url));

export class NodeProcess {
  readonly #child: ChildProcess;
  /** Resolves with the reason when the process has ended. */
  readonly #ended: Promise<string>;
  #onReply: (reply: Reply) => void = () => {};
  #directory: string | undefined;
  /** Set if the node has refused to start. */
  #exitCode: number | undefined;

  constructor() {
    this.#child = fork(ENTRY, {
      execArgv: [...NODE_FLAGS],
      env: { NODE_COMPILE_CACHE: CACHE, ...process.env },
      // The node's warnings go to the test's standard error.
      stdio: ["ignore", 2, 2, "ipc"],
    });
    let reason: string | undefined;
    this.#child.on("message", (reply: Reply) => {
      if (reply.kind === "stopping") [reason, this.#exitCode] = [reply.sentence, reply.exitCode];
      else if (["state", "invalid", "refused"].includes(reply.kind)) this.#onReply(reply);
    });
    this.#ended = new Promise((resolve) => {
      this.#child.on("error", ({ message }) => resolve(message));
      this.#child.on("close", (code, signal) => resolve(reason ?? `it exited with ${signal ?? code}`));
    });
  }

  /** Sends one request at a time. Between requests, the node does not keep the test's process alive. */
  async call(request: Request): Promise<NodeState> {
    this.#keepAlive("ref");
    const reply = await new Promise<Reply>((resolve) => {
      this.#onReply = resolve;
      void this.#ended.then((sentence) => resolve({ kind: "stopping", sentence }));
      // A send fails only if the process has ended, which `#ended` reports.
      this.#child.send(request, () => {});
    });
    this.#keepAlive("unref");
    if (reply.kind === "invalid") throw new RangeError(`test node: ${reply.sentence}`);
    if (reply.kind !== "state")
      throw Object.assign(new Error(`test node: ${reply.sentence}`), { exitCode: this.#exitCode });
    this.#directory = reply.directory;
    return reply;
  }

  async kill(): Promise<void> {
    this.#keepAlive("ref");
    // A node that has not reported its directory deletes it when it is asked to stop.
    this.#child.kill(this.#directory === undefined ? "SIGTERM" : "SIGKILL");
    await this.#ended;
    if (this.#directory !== undefined) await rm(this.#directory, { recursive: true, force: true });
  }

  #keepAlive(method: "ref" | "unref"): void {
    this.#child[method]();
    this.#child.channel?.[method]();
  }
}
