/** Runs the example configurations with the real nginx and HAProxy on free ports. */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { waitUntil } from "../wait.ts";
import { RedisConnection } from "../workload/redis-connection.ts";
import { ROOT } from "./checkout.ts";
import { freePortRange, REDIS_PORT_OFFSET } from "./ports.ts";

/** The address on which the examples listen, and their first node. */
const FRONT = "127.0.0.1:8080";
const FIRST_NODE = "127.0.0.1:4000";
const REDIS_FRONT = "127.0.0.1:6380";
const FIRST_REDIS_NODE = "127.0.0.1:4300";

export type Program = "nginx" | "haproxy";

/** The lists of nodes: `server` lines, and the lines that tell nginx the URLs of the leaders. */
const LISTS = /(?:^ +server n?[\d.]+[^\n{]*\n)+|(?:^ +location = \/leader\/\d+ [^\n]*\n)+/gm;
/** HAProxy's internal socket. Its name is valid for the whole machine, so each process needs its own. */
const OWN_SOCKET = "abns@raftally-once";

/** The address on which a balancer listens, and the nodes behind it, each as host:port. */
interface Route {
  readonly front: string;
  readonly nodes: readonly string[];
}

/**
 * Replaces the addresses in an example. Its lists of nodes get one line for each node, and nothing else changes.
 * @param redis the addresses for Redis clients. Without them, the example's own stay.
 * @throws {Error} if the example does not have the expected form.
 */
export function configuration(
  file: string,
  front: string,
  nodes: readonly string[],
  redis?: Route,
  checkout: string = ROOT,
): string {
  const text = readFileSync(join(checkout, "examples/load-balancer", file), "utf8");
  if (text.split(FRONT).length > 2) throw new Error(`${file} listens at most once on ${FRONT}`);
  let lists = 0;
  const served = text.replace(LISTS, (list) => {
    const [first = ""] = list.split("\n");
    const [example, own] = first.includes(FIRST_REDIS_NODE)
      ? [FIRST_REDIS_NODE, redis?.nodes]
      : [FIRST_NODE, nodes];
    if (!first.includes(example)) throw new Error(`${file} lists ${example} first`);
    lists++;
    const lines = own?.map((node, at) =>
      first
        .replace(example, node)
        .replace(/ n1[ .]|\/1 |\/n1$/g, (name) => name.replace("1", String(at + 1))),
    );
    return lines === undefined ? list : `${lines.join("\n")}\n`;
  });
  if (lists === 0) throw new Error(`${file} lists no nodes`);
  const ownSocket = front === FRONT ? OWN_SOCKET : `${OWN_SOCKET}-${front}`;
  return served
    .replace(FRONT, front)
    .replace(REDIS_FRONT, redis?.front ?? REDIS_FRONT)
    .replaceAll(OWN_SOCKET, ownSocket);
}

type Edit = (text: string) => string;

interface Example {
  readonly file: string;
  readonly program: Program;
  /** The Redis ports of the nodes, as host:port. Only a test of Redis clients sets them. */
  readonly redisNodes?: readonly string[];
  /** The checkout that contains the file; by default this one. */
  readonly checkout?: string | undefined;
}

export class Balancer {
  readonly url: string;
  readonly redisPort: number;
  readonly #redisNodes: readonly string[] | undefined;
  readonly file: string;
  readonly #checkout: string | undefined;
  readonly #program: Program;
  readonly #directory: string;
  readonly #process: ChildProcess;
  readonly #edit: Edit;
  #said = "";

  private constructor(
    { file, program, redisNodes, checkout }: Example,
    front: string,
    { nodes, edit }: { readonly nodes: readonly string[]; readonly edit: Edit },
  ) {
    this.url = `http://${front}`;
    this.redisPort = Number(new URL(this.url).port) + REDIS_PORT_OFFSET;
    this.#redisNodes = redisNodes;
    this.file = file;
    this.#checkout = checkout;
    this.#program = program;
    this.#edit = edit;
    this.#directory = mkdtempSync(join(tmpdir(), "raftally-balancer-"));
    // The worker processes of nginx run as the user nobody.
    chmodSync(this.#directory, 0o755);
    this.#write(nodes);
    const path = this.#path;
    const flags = program === "nginx" ? ["-p", this.#directory, "-c", path] : ["-W", "-f", path];
    this.#process = spawn(program, flags, { stdio: ["ignore", "pipe", "pipe"] });
    for (const stream of [this.#process.stdout, this.#process.stderr]) {
      stream?.on("data", (chunk: Buffer) => {
        this.#said += chunk.toString("utf8");
      });
    }
  }

  /**
   * Starts the balancer in front of `nodes`, each given as host:port, and waits until it reaches one of them.
   * @param edit changes the text of the configuration.
   */
  static async start(
    example: Example,
    nodes: readonly string[],
    edit: Edit = (text) => text,
  ): Promise<Balancer> {
    const { file, program } = example;
    const balancer = new Balancer(example, `127.0.0.1:${await freePortRange(1)}`, { nodes, edit });
    try {
      await waitUntil(`${file} lets a request through`, () => {
        if (balancer.#process.exitCode !== null) throw new Error(`${program} ended: ${balancer.#said}`);
        return balancer.#answers();
      });
    } catch (error) {
      await balancer.stop();
      throw error;
    }
    return balancer;
  }

  get #path(): string {
    return join(this.#directory, this.file);
  }

  #write(nodes: readonly string[]): void {
    const redis = { front: `127.0.0.1:${this.redisPort}`, nodes: this.#redisNodes ?? nodes };
    writeFileSync(
      this.#path,
      this.#edit(configuration(this.file, new URL(this.url).host, nodes, redis, this.#checkout)),
    );
  }

  async #answers(): Promise<boolean> {
    if (this.#redisNodes !== undefined) {
      const connection = new RedisConnection(this.redisPort);
      return (await connection.ask("PING").finally(() => connection.socket.destroy())) === "+PONG\r\n";
    }
    const answer = await fetch(`${this.url}/readyz`).catch(() => undefined);
    await answer?.body?.cancel();
    return answer?.status === 200;
  }

  /** Changes the list of nodes and reloads the configuration, as an operator would. */
  serve(nodes: readonly string[]): void {
    this.#write(nodes);
    this.#process.kill(this.#program === "nginx" ? "SIGHUP" : "SIGUSR2");
  }

  async stop(): Promise<void> {
    const child = this.#process;
    if (child.exitCode === null && child.signalCode === null && child.pid !== undefined) {
      const exit = once(child, "exit");
      child.kill("SIGTERM");
      await exit;
    }
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 5 });
  }
}
