/** Reserves the most that a completion can cost, streams the completion, and settles what it did cost. */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { NotBilled, printExact, type RaftallyClient, type Reservation } from "../../src/client/index.ts";
import { type Completion, countTokens, type Model } from "./model.ts";
import { computeCost, PRICES } from "./prices.ts";

export interface GatewayOptions {
  readonly client: RaftallyClient;
  readonly model: Model;
  onError(error: unknown): void;
}

interface Call extends Completion {
  readonly customer: string;
  readonly project: string | null;
  /** The ID of the API key, and never its secret, because labels are stored and shown. */
  readonly key: string;
}

const BODY_BYTES_MAX = 100_000;
const TOKENS_MAX = 4_096;
/** A third of the time for which `reserve` holds by default. */
const RENEW_MS = 20_000;
const SETTLE_MS_MAX = 3_600_000;
const RETRY_MS = 1_000;
const USAGE = `POST {"customer":"acme","project":"web","key":"k1","model":"small","prompt":"Hello","maxTokens":100}, with maxTokens up to ${TOKENS_MAX}`;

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
  const price = PRICES.get(call.model);
  if (price === undefined) return refuse(response, 400, `the model ${call.model} has no price`);

  const subject = call.customer;
  const labels = { project: call.project, key: call.key, model: call.model };
  const inputTokens = countTokens(call.prompt);
  const limits = [
    { policy: "llm-requests", subject },
    { policy: "llm-streams", subject },
    { policy: "llm-spend", subject, cost: computeCost(price, inputTokens, call.maxTokens) },
  ];
  // `reserve` chooses the ID. Concurrent calls with one ID would share a hold, and be billed once.
  const reservation = await client.reserve(limits, { hold: "1m", labels });
  const { allowed, event: id, at, position, retryAfterMs, budget } = reservation;
  if (!allowed) {
    if (Number.isFinite(retryAfterMs)) response.setHeader("Retry-After", Math.ceil(retryAfterMs / 1_000));
    const cause = budget?.allowed === false ? `budget ${budget.name}` : `limit ${limits[position]?.policy}`;
    return refuse(response, 429, `the call exceeds the ${cause}`);
  }

  response.writeHead(200, { "Content-Type": "application/x-ndjson" });
  response.write(line({ id, at }));
  const renewal = setInterval(() => reservation.renew().catch(onError), RENEW_MS);
  let outputTokens = 0;
  let error: string | undefined;
  try {
    for await (const token of model(call, disconnect.signal)) {
      outputTokens++;
      response.write(line({ token }));
    }
  } catch (cause) {
    error = "the model failed";
    if (!disconnect.signal.aborted) onError(cause);
  }
  clearInterval(renewal);
  // A stream that has broken off costs its input, and the output that the model has generated.
  const microdollars = computeCost(price, inputTokens, outputTokens);
  const settled = settle(reservation, microdollars).catch((cause: unknown) =>
    onError(
      new Error(`perhaps not billed: ${printExact({ subject, id, at, microdollars, labels })}: ${cause}`),
    ),
  );
  // The caller's next call should find the slot free, but the caller should not wait for the end of an outage.
  await Promise.race([settled, sleep(RETRY_MS)]);
  response.end(line({ inputTokens, outputTokens, microdollars, error }));
}

/** Records the cost with the reservation's labels, and frees the slot. The cluster counts a repeated settlement once. */
async function settle(reservation: Reservation, microdollars: bigint): Promise<void> {
  for (const deadline = Date.now() + SETTLE_MS_MAX; ; await sleep(RETRY_MS)) {
    try {
      await reservation.settle({ "llm-spend": microdollars }, { ifClosed: "current" });
      return;
    } catch (error) {
      if (error instanceof NotBilled || Date.now() > deadline) throw error;
    }
  }
}

/** A real gateway looks up the customer, the project and the key's ID by the caller's API key instead. */
async function readCall(request: IncomingMessage): Promise<Call | undefined> {
  const isSmall = Number(request.headers["content-length"]) <= BODY_BYTES_MAX;
  if (request.method !== "POST" || !isSmall) return undefined;
  const body = await json(request).catch(() => undefined);
  const fields = (body ?? {}) as Record<keyof Call, unknown>;
  const { customer, project = null, key, model = "small", prompt, maxTokens } = fields;
  if (!isId(customer) || !isId(key) || (project !== null && !isId(project))) return undefined;
  if (typeof model !== "string" || typeof prompt !== "string" || typeof maxTokens !== "number")
    return undefined;
  const isInRange = Number.isInteger(maxTokens) && maxTokens >= 1 && maxTokens <= TOKENS_MAX;
  return isInRange ? { customer, project, key, model, prompt, maxTokens } : undefined;
}

function isId(value: unknown): value is string {
  return typeof value === "string" && /^[\w-]{1,64}$/.test(value);
}

function refuse(response: ServerResponse, status: number, error: string): void {
  response.writeHead(status, { "Content-Type": "application/json" }).end(line({ error }));
}

function line(value: object): string {
  return `${printExact(value)}\n`;
}
