/** Receives webhooks, and verifies each with the reference library of Standard Webhooks. */

import { once } from "node:events";
import { createServer, type IncomingHttpHeaders, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { Webhook } from "standardwebhooks";
import { onTestFinished } from "vitest";

export interface Received {
  readonly id: string;
  readonly type: string;
  readonly timestamp: string;
  readonly data: Record<string, unknown>;
  readonly body: string;
  readonly headers: IncomingHttpHeaders;
}

export class Receiver {
  url = "";
  secret = "";
  /** Every request with a valid signature. */
  readonly attempts: Received[] = [];
  readonly accepted: Received[] = [];
  /** Returns the status, or undefined if it has dealt with the response. */
  respond: (message: Received, response: ServerResponse) => number | undefined | Promise<number> = () => 204;

  static async start(): Promise<Receiver> {
    const receiver = new Receiver();
    const server = createServer(async (request, response) => {
      const { headers } = request;
      const body = await text(request).catch(() => "");
      const message = receiver.#verify(body, headers);
      const status = message === undefined ? 503 : await receiver.respond(message, response);
      if (status === undefined) return;
      if (message !== undefined && status < 300) receiver.accepted.push(message);
      response.writeHead(status).end();
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void server.close().closeAllConnections());
    receiver.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/hook`;
    return receiver;
  }

  /** The values of a field in the accepted messages of a type, without repeats of a message. */
  fields(type: string, name: string): unknown[] {
    const distinct = new Map(this.accepted.map((message) => [message.id, message]));
    return [...distinct.values()].filter((message) => message.type === type).map(({ data }) => data[name]);
  }

  /** The first request can arrive before the test has the secret. */
  #verify(body: string, headers: IncomingHttpHeaders): Received | undefined {
    try {
      const content = new Webhook(this.secret).verify(body, headers as Record<string, string>) as Received;
      const message = { ...content, id: String(headers["webhook-id"]), body, headers };
      this.attempts.push(message);
      return message;
    } catch {
      return undefined;
    }
  }
}
