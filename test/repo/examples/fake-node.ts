/** A node behind a load balancer, whose behaviour a test controls. */

import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

/** A request that has reached a node. */
export interface Came {
  readonly method: string;
  readonly target: string;
  readonly id: string;
  readonly headers: IncomingMessage["headers"];
  /** The load balancer's port, which identifies the connection. */
  readonly remotePort: number | undefined;
}

/** What a node does with a request: answer it, read it and close or reset the connection, never answer, fail it with a status, or redirect it. */
export type Manner = "answer" | "break" | "reset" | "hang" | 503 | 504 | `http://${string}`;

/** The body for each status. */
export const PROBLEMS: Readonly<Record<503 | 504, string>> = {
  503: JSON.stringify({ status: 503, code: "NO_LEADER", outcome: "not-applied" }),
  504: JSON.stringify({ status: 504, code: "OUTCOME_UNKNOWN", outcome: "unknown" }),
};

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
    const { method = "", url: target = "", headers, socket } = asked;
    asked.resume().once("end", () => {
      const manner = this.manner(target);
      if (manner === "hang") return;
      if (target.startsWith("/readyz")) {
        this.checks++;
        answer.writeHead(this.isReady && (this.leads || !target.includes("leader")) ? 200 : 503).end("");
        return;
      }
      const id = headers["x-request-id"]?.toString() ?? "";
      this.came.push({ method, target, id, headers, remotePort: socket.remotePort });
      if (manner === "break") socket.destroy();
      else if (manner === "reset") socket.resetAndDestroy();
      else if (manner === "answer") answer.writeHead(200, { "Content-Type": "application/json" }).end("{}");
      else if (typeof manner === "number")
        answer.writeHead(manner, { "Content-Type": "application/problem+json" }).end(PROBLEMS[manner]);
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
