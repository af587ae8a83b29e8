/** Reserves the most that a completion can cost, streams the completion, and settles what it did cost. */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { NotBilled, type RaftallyClient, type Reservation } from "../../src/client/index.ts";
import { type Completion, countTokens, MODELS, type Model } from "./model.ts";

export interface GatewayOptions {
  readonly client: RaftallyClient;
  readonly model: Model;
  onError(error: unknown): void;
}

interface Call extends Completion {
  readonly customer: string;
}

const BODY_BYTES_MAX = 100_000;
const TOKENS_MAX = 4_096;
/** A third of the time for which `reserve` holds by default. */
const RENEW_MS = 20_000;
const SETTLE_MS_MAX = 3_600_000;
const RETRY_MS = 1_000;
const USAGE = `POST {"customer":"acme","model":"small","prompt":"Hello","maxTokens":100}, with maxTokens up to ${TOKENS_MAX}`;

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
  { client, model, onError }: GatewayOptions,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const disconnect = new AbortController();
  response.once("close", () => disconnect.abort());
  const call = await readCall(request);
  if (call === undefined) return refuse(response, 400, USAGE);

  const subject = call.customer;
  let tokens = countTokens(call.prompt);
  const limits = [
    { policy: "llm-requests", subject },
    { policy: "llm-streams", subject },
    { policy: "llm-tokens", subject, cost: tokens + call.maxTokens },
  ];
  // `reserve` chooses the ID. Concurrent calls with one ID would share a hold, and be billed once.
  const reservation = await client.reserve(limits, { hold: "1m", label: call.model });
  const { allowed, event: id, at, position, retryAfterMs } = reservation;
  if (!allowed) {
    if (Number.isFinite(retryAfterMs)) response.setHeader("Retry-After", Math.ceil(retryAfterMs / 1_000));
    return refuse(response, 429, `the call exceeds the limit ${limits[position]?.policy}`);
  }

  response.writeHead(200, { "Content-Type": "application/x-ndjson" });
  response.write(line({ id, at }));
  const renewal = setInterval(() => reservation.renew().catch(onError), RENEW_MS);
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
  clearInterval(renewal);
  const settled = settle(reservation, tokens).catch((cause: unknown) =>
    onError(new Error(`perhaps not billed: ${JSON.stringify({ subject, id, at, tokens })}: ${cause}`)),
  );
  // The caller's next call should find the slot free, but the caller should not wait for the end of an outage.
  await Promise.race([settled, sleep(RETRY_MS)]);
  response.end(line({ tokens, error }));
}

/** Records the tokens and frees the slot. The cluster counts a repeated settlement once. */
async function settle(reservation: Reservation, tokens: number): Promise<void> {
  for (const deadline = Date.now() + SETTLE_MS_MAX; ; await sleep(RETRY_MS)) {
    try {
      await reservation.settle({ "llm-tokens": tokens }, { ifClosed: "current" });
      return;
    } catch (error) {
      if (error instanceof NotBilled || Date.now() > deadline) throw error;
    }
  }
}

/** A real gateway takes the customer from an API key instead. */
async function readCall(request: IncomingMessage): Promise<Call | undefined> {
  const isSmall = Number(request.headers["content-length"]) <= BODY_BYTES_MAX;
  if (request.method !== "POST" || !isSmall) return undefined;
  const body = await json(request).catch(() => undefined);
  const { customer, model = "small", prompt, maxTokens } = (body ?? {}) as Record<keyof Call, unknown>;
  if (typeof customer !== "string" || !/^[\w-]{1,64}$/.test(customer)) return undefined;
  if (typeof model !== "string" || !MODELS.includes(model)) return undefined;
  if (typeof prompt !== "string" || typeof maxTokens !== "number") return undefined;
  const isInRange = Number.isInteger(maxTokens) && maxTokens >= 1 && maxTokens <= TOKENS_MAX;
  return isInRange ? { customer, model, prompt, maxTokens } : undefined;
}

function refuse(response: ServerResponse, status: number, error: string): void {
  response.writeHead(status, { "Content-Type": "application/json" }).end(line({ error }));
}

function line(value: object): string {
  return `${JSON.stringify(value)}\n`;
}
