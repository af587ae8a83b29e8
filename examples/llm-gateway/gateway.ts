/** Reserves the most that a completion can cost, streams the completion, and settles what it did cost. */

import { randomUUID } from "node:crypto";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { json } from "node:stream/consumers";
import type { RaftallyClient } from "../../src/client/index.ts";
import { type Completion, countTokens, type Model } from "./model.ts";
import type { Outbox } from "./outbox.ts";

export interface GatewayOptions {
  readonly client: RaftallyClient;
  readonly policy: string;
  /** How long a reservation lasts. A longer stream is still billed, but no longer counts against the limit meanwhile. */
  readonly hold: string;
  readonly model: Model;
  readonly outbox: Outbox;
  onError(error: unknown): void;
}

interface Call extends Completion {
  readonly customer: string;
}

const BODY_BYTES_MAX = 100_000;
const TOKENS_MAX = 4_096;
const USAGE = `POST {"customer":"acme","prompt":"Hello","maxTokens":100}, with maxTokens up to ${TOKENS_MAX}`;

export function createGateway(options: GatewayOptions): Server {
  return createServer((request, response) => {
    handle(options, request, response).catch((error: unknown) => {
      options.onError(error);
      if (response.headersSent) response.destroy();
      else refuse(response, 503, "the quota cannot be checked");
    });
  });
}

async function handle(
  { client, policy, hold, model, outbox, onError }: GatewayOptions,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const disconnect = new AbortController();
  response.once("close", () => disconnect.abort());
  const call = await readCall(request);
  if (call === undefined) return refuse(response, 400, USAGE);

  // The gateway chooses the ID. A caller that could repeat an ID would get its second completion for free.
  const usage = { policy, subject: call.customer, event: randomUUID() };
  let tokens = countTokens(call.prompt);
  const { allowed, at, retryAfterMs } = await client.limit({ ...usage, cost: tokens + call.maxTokens, hold });
  if (!allowed || at === undefined) {
    if (Number.isFinite(retryAfterMs)) response.setHeader("Retry-After", Math.ceil(retryAfterMs / 1_000));
    return refuse(response, 429, "the quota has no room for the prompt and maxTokens");
  }

  response.writeHead(200, { "Content-Type": "application/x-ndjson" });
  response.write(line({ id: usage.event, at }));
  let error: string | undefined;
  try {
    for await (const token of model(call, disconnect.signal)) {
      tokens++;
      response.write(line({ token }));
    }
  } catch (cause) {
    error = "the model failed";
    if (!disconnect.signal.aborted) onError(cause);
  }
  await outbox.add({ ...usage, by: tokens, at });
  response.end(line({ tokens, error }));
}

/** A real gateway takes the customer from an API key instead. */
async function readCall(request: IncomingMessage): Promise<Call | undefined> {
  const isSmall = Number(request.headers["content-length"]) <= BODY_BYTES_MAX;
  if (request.method !== "POST" || !isSmall) return undefined;
  const body = await json(request).catch(() => undefined);
  const { customer, prompt, maxTokens } = (body ?? {}) as Record<keyof Call, unknown>;
  if (typeof customer !== "string" || !/^[\w-]{1,64}$/.test(customer)) return undefined;
  if (typeof prompt !== "string" || typeof maxTokens !== "number") return undefined;
  const isInRange = Number.isInteger(maxTokens) && maxTokens >= 1 && maxTokens <= TOKENS_MAX;
  return isInRange ? { customer, prompt, maxTokens } : undefined;
}

function refuse(response: ServerResponse, status: number, error: string): void {
  response.writeHead(status, { "Content-Type": "application/json" }).end(line({ error }));
}

function line(value: object): string {
  return `${JSON.stringify(value)}\n`;
}
