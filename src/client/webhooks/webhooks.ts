/** `client.webhooks`: the URLs to which the leader posts notices and closed periods. */

import { CHANGE_ATTEMPT_MS } from "../admin/operations.ts";
import { withReason } from "../changes/reason.ts";
import type { Caller } from "../connection/call.ts";
import { randomId } from "../connection/random-id.ts";
import type { HttpRequest } from "../connection/transport.ts";
import { OPTIONS, WEBHOOK_PATCH } from "../encoding/arguments.ts";
import { callLimits, formatTime } from "../encoding/checks.ts";
import { printExact } from "../encoding/json.ts";
import type { Readers } from "../encoding/readers.ts";
import * as wire from "../encoding/wire.ts";
import { decoder, pathSegment } from "../limiter/policies.ts";
import type { CallOptions, ChangeOptions } from "../types.ts";
import type { AddWebhookOptions, Webhook, WebhookPatch, WebhookRemoved, WebhookSecret } from "./types.ts";

const PATH = "/v1/webhooks";
const HEADERS = { accept: "application/json", "content-type": "application/json" };

/** Every method needs the operator's permission. If a new secret is lost with `OutcomeUnknown`, rotate it. */
export class Webhooks {
  readonly #caller: () => Caller;

  constructor(caller: () => Caller) {
    this.#caller = caller;
  }

  async list(options: CallOptions = {}): Promise<readonly Webhook[]> {
    OPTIONS.call.check(options);
    const request = { method: "GET", path: PATH, headers: HEADERS } as const;
    const read = { request, effect: { kind: "none" }, decode: decoder(wire.Webhooks) } as const;
    return (await this.#caller().run({ ...callLimits(options), ...read })).webhooks;
  }

  /**
   * Returns the signing secret, which is not shown again.
   * @throws {Refused} WEBHOOK_EXISTS.
   */
  async add(url: string, options: AddWebhookOptions = {}): Promise<WebhookSecret> {
    OPTIONS.addWebhook.check(options);
    const { name, from, concurrency } = options;
    const body = printExact({ url, name, from: formatTime(from), concurrency });
    return this.#change({ method: "POST", path: PATH, body }, options, wire.WebhookSecret);
  }

  /**
   * Returns a new secret. The previous secret also signs for 24 hours.
   * @throws {Refused} WEBHOOK_NOT_FOUND.
   */
  async rotate(name: string, options: ChangeOptions = {}): Promise<WebhookSecret> {
    OPTIONS.changeSetting.check(options);
    const headers = { ...HEADERS, "raftally-rotation": randomId() };
    return this.#change(
      { method: "POST", path: `${webhookPath(name)}/rotate`, headers },
      options,
      wire.WebhookSecret,
    );
  }

  /**
   * Changes the URL, or the fields of a patch. The webhook keeps its position and its secret, and retries its parked messages.
   * @throws {Refused} WEBHOOK_NOT_FOUND.
   */
  async update(name: string, change: string | WebhookPatch, options: ChangeOptions = {}): Promise<Webhook> {
    const patch = typeof change === "string" ? { url: change } : change;
    WEBHOOK_PATCH.check(patch);
    OPTIONS.changeSetting.check(options);
    const body = printExact({ url: patch.url, concurrency: patch.concurrency });
    return this.#change({ method: "PATCH", path: webhookPath(name), body }, options, wire.Webhook);
  }

  /**
   * Makes the leader send the parked messages now, and does not wait for their delivery.
   * @throws {Refused} WEBHOOK_NOT_FOUND.
   */
  async retry(name: string, options: ChangeOptions = {}): Promise<Webhook> {
    OPTIONS.changeSetting.check(options);
    return this.#change({ method: "POST", path: `${webhookPath(name)}/retry` }, options, wire.Webhook);
  }

  /** @throws {Refused} WEBHOOK_NOT_FOUND. */
  async remove(name: string, options: ChangeOptions = {}): Promise<void> {
    await this.removeWithReport(name, options);
  }

  /** Like {@link remove}, and reports what was undelivered. */
  async removeWithReport(name: string, options: ChangeOptions = {}): Promise<WebhookRemoved> {
    OPTIONS.changeSetting.check(options);
    return this.#change({ method: "DELETE", path: webhookPath(name) }, options, wire.WebhookRemoved);
  }

  #change<T>(
    request: Pick<HttpRequest, "method" | "path"> & Partial<HttpRequest>,
    options: ChangeOptions,
    readers: Readers<T>,
  ): Promise<T> {
    return this.#caller().run({
      ...callLimits(options),
      request: withReason({ headers: HEADERS, ...request }, options),
      effect: { kind: "change" },
      attemptTimeoutMs: CHANGE_ATTEMPT_MS,
      decode: decoder(readers),
    });
  }
}

function webhookPath(name: string): string {
  return `${PATH}/${pathSegment("the name of a webhook", name)}`;
}
