/** Reserves the most that a completion can use, streams the completion, and settles the usage that the provider reports. */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { NotBilled, printExact, type RaftallyClient } from "../../src/client/index.ts";
import type { Completion, Model, Usage } from "./model.ts";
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
/** A third of the reservation's hold. */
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
  const tpm = `llm-tpm-${call.model}`;
  // A token has at least one byte.
  const most: Usage = { prompt_tokens: Buffer.byteLength(call.prompt), completion_tokens: call.maxTokens };
  const limits = [
    { policy: `llm-rpm-${call.model}`, subject },
    { policy: tpm, subject, estimate: sumTokens(most) },
    { policy: "llm-streams", subject },
    { policy: "llm-spend", subject, estimate: computeCost(price, most) },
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
  let reported: Usage | undefined;
  let hasBegun = false;
  let error: string | undefined;
  try {
    for await (const { text, usage } of model(call, disconnect.signal)) {
      hasBegun = true;
      reported = usage ?? reported;
      if (text !== undefined) response.write(line({ text }));
    }
  } catch (cause) {
    error = "the model failed";
    if (!disconnect.signal.aborted) onError(cause);
  }
  clearInterval(renewal);
  // The provider charges even for a stream that ends before it has reported its usage, so that stream costs the estimate.
  const isFree = error !== undefined && !hasBegun && !disconnect.signal.aborted;
  const usage = reported ?? most;
  const microdollars = isFree ? 0n : computeCost(price, usage);
  const amounts = { [tpm]: sumTokens(usage), "llm-spend": microdollars };
  const ended = retry(() =>
    isFree ? reservation.cancel() : reservation.settle(amounts, { ifClosed: "current" }),
  ).catch((cause: unknown) =>
    onError(
      new Error(`perhaps not billed: ${printExact({ subject, id, at, microdollars, labels })}: ${cause}`),
    ),
  );
  // The caller's next call should find the slot free, but the caller should not wait for the end of an outage.
  await Promise.race([ended, sleep(RETRY_MS)]);
  response.end(line({ usage: reported, microdollars, error }));
}

function sumTokens(usage: Usage): number {
  return usage.prompt_tokens + usage.completion_tokens;
}

/** The cluster applies a repeated settlement or cancellation once. */
async function retry(end: () => Promise<unknown>): Promise<unknown> {
  for (const deadline = Date.now() + SETTLE_MS_MAX; ; await sleep(RETRY_MS)) {
    try {
      return await end();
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
