/** Verifies the signature of Standard Webhooks (https://www.standardwebhooks.com), with the Web Crypto API of every runtime. */

import { WEBHOOK_SECRET_PREFIX } from "../../base/index.ts";
import { parseExact } from "../encoding/json.ts";
import { anyObject, object } from "../encoding/readers.ts";
import * as wire from "../encoding/wire.ts";
import type { WebhookHeaders, WebhookMessage } from "./types.ts";

/** The request does not come from the cluster, or is a replay. Respond with 400. */
export class InvalidWebhook extends Error {
  override readonly name: string = "InvalidWebhook";
}

const TOLERANCE_MS = 300_000;
/** The cluster sends at most two. Each further signature would cost an HMAC of the body. */
const SIGNATURES_MAX = 4;
const SIGNATURE = /^v1,([A-Za-z0-9+/]{43}=)$/;
const SECRET = new RegExp(
  `^${WEBHOOK_SECRET_PREFIX}((?:[A-Za-z0-9+/]{4})+(?:[A-Za-z0-9+/]{2}[A-Za-z0-9+/=]=)?)$`,
);

function decodeBase64(text: string): Uint8Array<ArrayBuffer> {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
}

function readHeader(headers: WebhookHeaders, name: string): string {
  const value = typeof headers.get === "function" ? headers.get(name) : Reflect.get(headers, name);
  if (typeof value !== "string") throw new InvalidWebhook(`the header ${name} is missing`);
  return value;
}

/**
 * Returns the content of a webhook's request.
 * @param body - exactly as it has arrived, not parsed and printed again.
 * @throws {InvalidWebhook} if the signature does not match, or is more than five minutes off.
 * @throws {RangeError} if `secret` is not a signing secret, or `body` is not text or bytes.
 */
export async function verifyWebhook(
  secret: string,
  body: string | Uint8Array | ArrayBuffer,
  headers: WebhookHeaders,
): Promise<WebhookMessage> {
  const encoded = SECRET.exec(secret)?.[1];
  if (encoded === undefined)
    throw new RangeError(`a webhook's secret is ${WEBHOOK_SECRET_PREFIX} followed by base64`);
  if (typeof body !== "string" && !ArrayBuffer.isView(body) && !(body instanceof ArrayBuffer))
    throw new RangeError(
      "the body of a webhook must be the text or the bytes of the request, and not parsed JSON",
    );
  const id = readHeader(headers, "webhook-id");
  const timestamp = readHeader(headers, "webhook-timestamp");
  if (!(Math.abs(Date.now() - 1_000 * Number(timestamp)) <= TOLERANCE_MS))
    throw new InvalidWebhook("the webhook's timestamp is more than five minutes from this machine's clock");
  const text = typeof body === "string" ? body : new TextDecoder().decode(body);
  const signed = new TextEncoder().encode(`${id}.${timestamp}.${text}`);
  const key = await crypto.subtle.importKey(
    "raw",
    decodeBase64(encoded),
    { name: "HMAC", hash: "SHA-256" },
    false,
    ["verify"],
  );
  const signatures = readHeader(headers, "webhook-signature").split(" ", SIGNATURES_MAX);
  const checks = signatures
    .flatMap((one) => SIGNATURE.exec(one)?.[1] ?? [])
    .map((one) => crypto.subtle.verify("HMAC", key, decodeBase64(one), signed));
  if (!(await Promise.all(checks)).includes(true))
    throw new InvalidWebhook("the webhook's signature does not match the secret");
  const json = anyObject(parseExact(text), "webhook");
  if (json["type"] === "notice") return { id, ...object(wire.NoticeMessage)(json, "webhook") };
  if (json["type"] === "period.closed") return { id, ...object(wire.PeriodMessage)(json, "webhook") };
  return json["type"] === "gap"
    ? { id, ...object(wire.GapMessage)(json, "webhook") }
    : { id, type: "unknown" };
}
