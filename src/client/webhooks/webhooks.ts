/** `client.webhooks`: the URLs to which the leader posts notices and closed periods. */

import type { Api } from "../connection/api.ts";
import { randomId } from "../connection/random-id.ts";
import { OPTIONS, WEBHOOK_PATCH } from "../encoding/arguments.ts";
import * as endpoints from "../encoding/endpoints.ts";
import type { CallOptions, ChangeOptions } from "../types.ts";
import type { AddWebhookOptions, Webhook, WebhookPatch, WebhookRemoved, WebhookSecret } from "./types.ts";

const HEADERS = { "content-type": "application/json" };

/** Every method needs the operator's permission. If a new secret is lost with `OutcomeUnknown`, rotate it. */
export class Webhooks {
  readonly #api: Api;

  constructor(api: Api) {
    this.#api = api;
  }

  async list(options: CallOptions = {}): Promise<readonly Webhook[]> {
    OPTIONS.call.check(options);
    return (await this.#api.call(endpoints.listWebhooks, options, { headers: HEADERS })).webhooks;
  }

  /**
   * Returns the signing secret, which is not shown again.
   * @throws {Refused} WEBHOOK_EXISTS.
   */
  async add(url: string, options: AddWebhookOptions = {}): Promise<WebhookSecret> {
    OPTIONS.addWebhook.check(options);
    return this.#api.call(endpoints.addWebhook, options, { encoded: { url } });
  }

  /**
   * Returns a new secret. The previous secret also signs for 24 hours.
   * @throws {Refused} WEBHOOK_NOT_FOUND.
   */
  async rotate(name: string, options: ChangeOptions = {}): Promise<WebhookSecret> {
    OPTIONS.changeSetting.check(options);
    const headers = { ...HEADERS, "raftally-rotation": randomId() };
    return this.#api.call(endpoints.rotateWebhookSecret, options, { names: [name], headers });
  }

  /**
   * Changes the URL, or the fields of a patch. The webhook keeps its position and its secret, and retries its parked messages.
   * @throws {Refused} WEBHOOK_NOT_FOUND.
   */
  async update(name: string, change: string | WebhookPatch, options: ChangeOptions = {}): Promise<Webhook> {
    const patch = typeof change === "string" ? { url: change } : change;
    WEBHOOK_PATCH.check(patch);
    OPTIONS.changeSetting.check(options);
    return this.#api.call(endpoints.updateWebhook, options, { names: [name], body: patch });
  }

  /**
   * Makes the leader send the parked messages now, and does not wait for their delivery.
   * @throws {Refused} WEBHOOK_NOT_FOUND.
   */
  async retry(name: string, options: ChangeOptions = {}): Promise<Webhook> {
    OPTIONS.changeSetting.check(options);
    return this.#api.call(endpoints.retryWebhook, options, { names: [name], headers: HEADERS });
  }

  /** @throws {Refused} WEBHOOK_NOT_FOUND. */
  async remove(name: string, options: ChangeOptions = {}): Promise<void> {
    await this.removeWithReport(name, options);
  }

  /** Like {@link remove}, and reports what was undelivered. */
  async removeWithReport(name: string, options: ChangeOptions = {}): Promise<WebhookRemoved> {
    OPTIONS.changeSetting.check(options);
    return this.#api.call(endpoints.removeWebhook, options, { names: [name], headers: HEADERS });
  }
}
