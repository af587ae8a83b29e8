/** Signs and posts one message, by the rules of Standard Webhooks (https://www.standardwebhooks.com). */

import { createHmac, randomBytes } from "node:crypto";
import http, { type IncomingMessage } from "node:http";
import https from "node:https";
import tls from "node:tls";
import { WEBHOOK_SECRET_PREFIX } from "../../base/index.ts";
import type { ResponseBody } from "../../node/schemas/index.ts";
import { formatGroupName, type Message, type PostFailure, type Webhook } from "../../node/service/index.ts";
import { exactJson, formatTimestamp } from "../steps/response-bodies.ts";
import { describeClosedRow, describeNotice, hashId, periodMessageId } from "../steps/usage-bodies.ts";

const TIMEOUT_MS = 15_000;
/** Reading a short response lets the connection be reused. A longer one closes it. */
const RESPONSE_BYTES_MAX = 4_096;
const SECRET_BYTES = 32;

let secureAgent: https.Agent | undefined;

export function createSecret(): string {
  return WEBHOOK_SECRET_PREFIX + randomBytes(SECRET_BYTES).toString("base64");
}

/** Unlike `Date.now`, the constructor ignores the movable clock of a test node. Receivers refuse a signature from another time. */
export function wallClock(): number {
  const now = new Date();
  return now.getTime();
}

function describeMessage(message: Message): ResponseBody<"NoticeMessage" | "PeriodMessage" | "GapMessage"> {
  const timestamp = formatTimestamp(message.time);
  if (message.kind === "notice")
    return { type: "notice", timestamp, data: describeNotice({ ...message.notice, serial: message.serial }) };
  if (message.kind === "period") {
    const { row, reset, groupName } = message;
    const policy = message.key.slice(0, message.key.indexOf(":"));
    return {
      type: "period.closed",
      timestamp,
      data: { policy, groupBy: formatGroupName(groupName), ...describeClosedRow(row, reset, groupName) },
    };
  }
  const { policy, key } = message;
  const detail =
    policy === undefined
      ? "Notices have expired before they were delivered."
      : key !== undefined
        ? `The period ${key} has expired before it was delivered.`
        : `Periods of ${policy} that closed at this timestamp or later may have expired before they were delivered.`;
  return {
    type: "gap",
    timestamp,
    data: { lost: policy === undefined ? "notices" : "periods", policy, key, detail },
  };
}

/** A restored cluster reuses the serials of notices, so their times tell them apart. */
function messageId(message: Message): string {
  if (message.kind === "period") return periodMessageId(message.row, message.reset);
  const name = message.kind === "notice" ? message.serial : (message.key ?? message.policy);
  return hashId(message.kind, name, message.time);
}

function signedHeaders({ secret, previous }: Webhook, id: string, body: string): Record<string, string> {
  const nowMs = wallClock();
  const timestamp = Math.floor(nowMs / 1_000);
  const signatures = [secret, ...(previous && nowMs < previous.until ? [previous.secret] : [])].map((one) => {
    const key = Buffer.from(one.slice(WEBHOOK_SECRET_PREFIX.length), "base64");
    return `v1,${createHmac("sha256", key).update(`${id}.${timestamp}.${body}`).digest("base64")}`;
  });
  return { "webhook-id": id, "webhook-timestamp": `${timestamp}`, "webhook-signature": signatures.join(" ") };
}

/** With `--tls-ca`, the thread's default is to trust only that authority, which has not signed the receiver's certificate. */
function findAgent(url: URL): http.Agent {
  if (url.protocol === "http:") return http.globalAgent;
  const ca = (["default", "bundled", "extra"] as const).flatMap((kind) =>
    secureAgent ? [] : tls.getCACertificates(kind),
  );
  secureAgent ??= new https.Agent({
    keepAlive: true,
    timeout: 5_000,
    secureContext: tls.createSecureContext({ ca }),
  });
  return secureAgent;
}

function toFailure({ statusCode: status = 0, headers }: IncomingMessage): PostFailure | undefined {
  if (status >= 200 && status < 300) return undefined;
  const text = headers["retry-after"] ?? "";
  const waitMs = /^\d+$/.test(text) ? 1_000 * Number(text) : Date.parse(text) - wallClock();
  return { reason: `HTTP ${status}`, status, retryAfterMs: waitMs > 0 ? waitMs : undefined };
}

/** Resolves with undefined if the receiver has accepted the message. Follows no redirect. */
export function postMessage(
  webhook: Webhook,
  message: Message,
  stop: AbortSignal,
): Promise<PostFailure | undefined> {
  const url = new URL(webhook.url);
  const body = exactJson(describeMessage(message));
  const headers = {
    "content-type": "application/json",
    "user-agent": "raftally",
    ...signedHeaders(webhook, messageId(message), body),
  };
  return new Promise((resolve) => {
    const options = { method: "POST", headers, agent: findAgent(url), signal: stop };
    const request = (url.protocol === "http:" ? http : https).request(url, options);
    let result: { readonly failure: PostFailure | undefined } | undefined;
    const timer = setTimeout(
      () => request.destroy(Object.assign(new Error(), { code: "timeout" })),
      TIMEOUT_MS,
    );
    request.on("response", (response) => {
      result = { failure: toFailure(response) };
      let bytes = 0;
      response.on("error", () => undefined);
      response.on("data", (chunk: Buffer) => {
        bytes += chunk.length;
        if (bytes > RESPONSE_BYTES_MAX) request.destroy();
      });
    });
    request.on("error", ({ code = "failed" }: NodeJS.ErrnoException) => {
      result ??= { failure: { reason: code } };
    });
    request.on("close", () => {
      clearTimeout(timer);
      resolve(result === undefined ? { reason: "closed" } : result.failure);
    });
    request.end(body);
  });
}
