/** A node behind a load balancer, whose behaviour a test controls. */

import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

/** A request that has reached a node. */
export interface Came {
  readonly method: string;
  readonly target: string;
  readonly id: string;
}

/** What a node does with a request: answer it, read it and break the connection, never answer, fail it with a status, or redirect it. */
export type Manner = "answer" | "break" | "hang" | 503 | 504 | `http://${string}`;

/** A fake node. It reports that it is ready, records requests, and behaves as the test says. */
export class FakeNode {
  readonly came: Came[] = [];
  /** Returns the behaviour for each request, by its target. A health check can only be answered or hang. */
  manner: (target: string) => Manner = () => "answer";
  /** The number of health checks so far. */
  checks = 0;
  leads = false;
  isReady = true;
  readonly #server: Server = createServer((asked, answer) => this.#serve(asked, answer));

  static async start(): Promise<FakeNode> {
    const node = new FakeNode();
    node.#server.listen(0, "127.0.0.1");
    await once(node.#server, "listening");
    return node;
  }

  get address(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  #serve(asked: IncomingMessage, answer: ServerResponse): void {
    const { method = "", url: target = "" } = asked;
    asked.resume().once("end", () => {
      const manner = this.manner(target);
      if (manner === "hang") return;
      if (target.startsWith("/readyz")) {
        this.checks++;
        answer.writeHead(this.isReady && (this.leads || !target.includes("leader")) ? 200 : 503).end("");
        return;
      }
      this.came.push({ method, target, id: asked.headers["x-request-id"]?.toString() ?? "" });
      if (manner === "break") asked.socket.destroy();
      else if (manner === "answer") answer.writeHead(200, { "Content-Type": "application/json" }).end("{}");
      else if (typeof manner === "number") answer.writeHead(manner).end(`refused with ${manner}`);
      else answer.writeHead(307, { Location: manner + target }).end("");
    });
  }

  /** Stops listening. */
  async stop(): Promise<void> {
    if (!this.#server.listening) return;
    const closed = once(this.#server, "close");
    this.#server.close();
    this.#server.closeAllConnections();
    await closed;
  }
}
