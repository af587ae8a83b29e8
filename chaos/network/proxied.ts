/** Runs all nodes on 127.0.0.1 and connects them through proxies. Does not need root. */

import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import type { Launch } from "../cluster/node-process.ts";
import { freePorts } from "../cluster/ports.ts";
import { canFindOwners } from "./owner.ts";
import type { NumberedRequest, ProxyRequest, ProxyResponse } from "./proxy-protocol.ts";
import type { FaultableNetwork, LinkFault, Links, LinkTraffic, NodeAddresses } from "./types.ts";

const PROGRAM = fileURLToPath(new URL("./proxy-process.ts", import.meta.url));

interface Waiting {
  resolve(value: unknown): void;
  reject(error: Error): void;
}

export class ProxiedNetwork implements FaultableNetwork {
  readonly links: Links;
  readonly #process: ChildProcess;
  readonly #waiting: Map<number, Waiting> = new Map();
  readonly #inconclusiveReasons: string[] = [];
  #requests = 0;
  #dead: Error | undefined;

  constructor(seed: number) {
    this.#process = fork(PROGRAM, [String(seed)]);
    this.#process.on("message", (response: ProxyResponse) => this.#onResponse(response));
    this.#process.on("error", (error) => this.#fail(error));
    this.#process.on("exit", () => this.#fail(new Error("the process of the proxies has ended")));
    this.links = {
      setFault: async (from, to, linkFault) => this.#setFault(from, to, linkFault),
      traffic: async (from, to) => (await this.#request({ kind: "traffic", from, to })) as LinkTraffic,
      reset: async (a, b) => Number(await this.#request({ kind: "reset", a, b })),
    };
  }

  /** Why this machine cannot run the proxies, or undefined if it can. */
  static skipReason(): string | undefined {
    return canFindOwners() ? undefined : "needs Linux, where /proc tells who has connected to a proxy";
  }

  async allocate(id: string): Promise<NodeAddresses> {
    const [port, peerPort, proxyPort] = await freePorts(3);
    if (port === undefined || peerPort === undefined || proxyPort === undefined)
      throw new Error("three ports were asked for");
    await this.#request({ kind: "serve", to: id, port: proxyPort, target: peerPort });
    return {
      listen: `127.0.0.1:${port}`,
      listenPeer: `127.0.0.1:${peerPort}`,
      peer: `127.0.0.1:${proxyPort}`,
    };
  }

  get inconclusiveReasons(): readonly string[] {
    return this.#inconclusiveReasons;
  }

  launch(): Launch {
    return {};
  }

  started(id: string, pid: number): void {
    // If the proxies are gone, the next request reports it.
    this.#request({ kind: "started", id, pid }).catch(() => undefined);
  }

  async close(): Promise<void> {
    if (this.#dead === undefined) {
      const ended = once(this.#process, "exit");
      this.#process.kill("SIGKILL");
      await ended;
    }
  }

  async #setFault(from: string, to: string, linkFault: LinkFault): Promise<void> {
    await this.#request({ kind: "setFault", from, to, linkFault });
  }

  #request(request: ProxyRequest): Promise<unknown> {
    if (this.#dead !== undefined) return Promise.reject(this.#dead);
    const number = ++this.#requests;
    return new Promise((resolve, reject) => {
      this.#waiting.set(number, { resolve, reject });
      this.#process.send({ number, request } satisfies NumberedRequest);
    });
  }

  #onResponse(response: ProxyResponse): void {
    if (response.kind === "unreliable") {
      this.#inconclusiveReasons.push(response.sentence);
      return;
    }
    const waiting = this.#waiting.get(response.number);
    this.#waiting.delete(response.number);
    if (response.kind === "done") waiting?.resolve(response.value);
    else waiting?.reject(new Error(response.reason));
  }

  #fail(error: Error): void {
    this.#dead ??= error;
    for (const { reject } of this.#waiting.values()) reject(error);
    this.#waiting.clear();
  }
}
