/** Servers that deliver the real page and send it recorded status snapshots. */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { getRequestListener } from "@hono/node-server";
import { createApi } from "../../src/api/index.ts";
import type { NodePicture } from "../../src/client/index.ts";
import { hashOfToken, type Permissions } from "../../src/node/access/index.ts";
import { nodeId } from "../../src/raft/index.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { PAGE } from "../support/bundle.ts";
import { type Change, changed, healthy, type Seat } from "./recorded.ts";

const PICTURE_MS = 100;

/** What each token may do. That of "" is for requests without one. */
type Grants = Readonly<Record<string, Permissions>>;

export class FakeCluster {
  readonly seats: readonly Seat[];
  readonly #nodes: readonly FakeNode[];

  private constructor(nodes: readonly FakeNode[]) {
    this.#nodes = nodes;
    this.seats = nodes.map(({ id, url }) => ({ id, url }));
    for (const node of nodes) node.join(this.seats);
  }

  /**
   * @param host the address on which all of them listen.
   * @param name returns the ID of a node from its number, which starts at 1.
   */
  static async start(
    count: number,
    host: "127.0.0.1" | "::1" = "127.0.0.1",
    name = (number: number): string => `n${number}`,
  ): Promise<FakeCluster> {
    const nodes = Array.from({ length: count }, (_, at) => new FakeNode(name(at + 1), host));
    for (const node of nodes) await node.listen();
    return new FakeCluster(nodes);
  }

  get url(): string {
    return this.seats[0]?.url ?? "";
  }

  /** Changes the pictures of node `id` compared with those of a healthy cluster. Undefined removes the change. */
  set(id: string, change: Change | ((healthy: NodePicture) => Change) | undefined): void {
    this.#node(id).change = typeof change === "object" ? () => change : change;
  }

  /** Keeps the connections of a node open but sends nothing, like a paused process. */
  silence(id: string): void {
    this.#node(id).silent = true;
  }

  /** Makes a node refuse connections, like a killed process. */
  async down(id: string): Promise<void> {
    await this.#node(id).close();
  }

  /** Makes all nodes require access. Undefined opens the cluster to everybody. */
  async require(grants: Grants | undefined): Promise<void> {
    for (const node of this.#nodes) await node.require(grants);
  }

  /** Makes all nodes healthy again. */
  async heal(): Promise<void> {
    await this.require(undefined);
    for (const node of this.#nodes) {
      node.change = undefined;
      node.silent = false;
      await node.listen();
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.close()));
  }

  #node(id: string): FakeNode {
    const node = this.#nodes.find((each) => each.id === id);
    if (node === undefined) throw new Error(`there is no ${id}`);
    return node;
  }
}

class FakeNode implements Seat {
  readonly id: string;
  change: ((healthy: NodePicture) => Change) | undefined;
  silent = false;
  #tokens: readonly string[] = [];
  readonly #service = new MemoryService();
  #seats: readonly Seat[] = [];
  #server: Server | undefined;
  readonly #host: string;
  #port = 0;

  constructor(id: string, host: string) {
    this.id = id;
    this.#host = host;
  }

  get url(): string {
    return `http://${this.#host.includes(":") ? `[${this.#host}]` : this.#host}:${this.#port}`;
  }

  join(seats: readonly Seat[]): void {
    this.#seats = seats;
    const members = seats.map(({ id, url }) => ({
      id: nodeId(id),
      incarnation: "0".repeat(32),
      peer: "127.0.0.1:1",
      api: url,
    }));
    const voters = seats.map(({ id }) => nodeId(id));
    this.#service.about = {
      id: nodeId(this.id),
      apiUrl: this.url,
      configuration: { voters, outgoing: [], learners: [], members, removed: [] },
    };
  }

  async listen(): Promise<void> {
    if (this.#server !== undefined) return;
    const api = createApi(this.#service, { onFatal: () => undefined, page: { directory: PAGE } });
    const serve = getRequestListener(api.fetch);
    const server = createServer((asked, answer) => {
      if (asked.method !== "GET" || !asked.url?.startsWith("/v1/cluster/events"))
        return void serve(asked, answer);
      // The recorded stream is for those who may read this.
      const { authorization = "" } = asked.headers;
      void Promise.resolve(api.request("/v1/cluster", { headers: { authorization } })).then(({ ok }) => {
        if (ok) this.#stream(asked, answer);
        else void serve(asked, answer);
      });
    });
    await new Promise<void>((resolve) => server.listen(this.#port, this.#host, resolve));
    this.#port = (server.address() as AddressInfo).port;
    this.#server = server;
  }

  async require(grants: Grants | undefined): Promise<void> {
    const set = (name: string, value: object | undefined): unknown =>
      this.#service.write({
        operation: { kind: "setting", name, value: value && JSON.stringify(value) },
      });
    await set("access", grants && { may: grants[""] ?? {} });
    const tokens = Object.keys(grants ?? {}).filter((token) => token !== "");
    for (const token of new Set([...this.#tokens, ...tokens])) {
      const may = grants?.[token];
      await set(`token:${token}`, may && { hash: hashOfToken(token), may });
    }
    this.#tokens = tokens;
  }

  #stream({ headers }: IncomingMessage, answer: ServerResponse): void {
    answer.writeHead(200, {
      "Content-Type": "text/event-stream",
      "Cache-Control": "no-store",
      "Access-Control-Allow-Origin": headers.origin ?? "*",
    });
    let beat = 0;
    const send = (): void => {
      if (this.silent) return;
      beat += 1;
      const picture = healthy(this.#seats, this, Math.floor(beat / 4));
      answer.write(`event: picture\ndata: ${JSON.stringify(changed(picture, this.change?.(picture)))}\n\n`);
    };
    const timer = setInterval(send, PICTURE_MS);
    answer.once("close", () => clearInterval(timer));
    send();
  }

  async close(): Promise<void> {
    const server = this.#server;
    this.#server = undefined;
    if (server === undefined) return;
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  }
}
