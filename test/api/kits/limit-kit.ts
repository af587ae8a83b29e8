/** Requests for the tests of limit checks and policies. */

import assert from "node:assert/strict";
import type { ApiOptions } from "../../../src/api/index.ts";
import { DAY_MS } from "../../../src/base/index.ts";
import { type Bench, type Headers, makeBench } from "./kit.ts";

export const START: number = Date.parse("2030-01-10T12:00:00Z");

export type Fields = Record<string, unknown>;

/** See {@link LimitBench.storeShortExpiry}. */
export async function storeShortExpiry(service: Bench["service"], days: number): Promise<void> {
  const change = { name: "tokens", settings: undefined, patch: { expires: days * DAY_MS }, mayCreate: false };
  const result = await service.write({ operation: { kind: "policy", ...change } });
  assert(result.kind === "applied" && result.outcome.kind === "done");
}

export class LimitBench {
  readonly bench: Bench;
  readonly service: Bench["service"];

  constructor(options: Partial<ApiOptions> = {}) {
    this.bench = makeBench(options);
    this.service = this.bench.service;
    this.service.time = START;
  }

  async send(method: string, path: string, body?: object, headers: Headers = {}): Promise<Response> {
    const json = body && {
      body: JSON.stringify(body),
      headers: { "Content-Type": "application/json", ...headers },
    };
    return await this.bench.api.request(path, { method, headers, ...json });
  }

  /** Returns the body of a response that must have the status 200. */
  async ok(method: string, path: string, body?: object, headers: Headers = {}): Promise<Fields> {
    const response = await this.send(method, path, body, headers);
    const text = await response.text();
    if (response.status !== 200) throw new Error(`${method} ${path}: ${response.status} ${text}`);
    return JSON.parse(text);
  }

  /** @param path - follows `/v1/policies/`. */
  put(path: string, body: object): Promise<Fields> {
    return this.ok("PUT", `/v1/policies/${path}`, body);
  }

  patch(path: string, body: object, headers: Headers = {}): Promise<Fields> {
    return this.ok("PATCH", `/v1/policies/${path}`, body, headers);
  }

  /** Gives the policy `tokens` an `expires` that the API refuses as too short, but that release 1.1.0 may have stored. */
  async storeShortExpiry(days: number): Promise<void> {
    await storeShortExpiry(this.service, days);
  }

  limit(body: object, headers: Headers = {}): Promise<Fields> {
    return this.ok("POST", "/v1/limit", body, headers);
  }

  /** Returns how many of `calls` calls are allowed. */
  async admitted(body: object, calls: number): Promise<number> {
    let allowed = 0;
    for (let call = 0; call < calls; call++) allowed += Number((await this.limit(body))["allowed"]);
    return allowed;
  }

  async counters(): Promise<Record<string, number>> {
    const { counters } = (await this.ok("GET", "/v1/counters")) as {
      counters: { key: string; value: number }[];
    };
    return Object.fromEntries(counters.map(({ key, value }) => [key, value]));
  }

  /** One page of the history of changes. @param query - begins with `?`. */
  async changes(query: string = "", headers: Headers = {}): Promise<Fields[]> {
    return (await this.ok("GET", `/v1/changes${query}`, undefined, headers))["changes"] as Fields[];
  }

  goTo(timestamp: string): void {
    this.service.time = Date.parse(timestamp);
  }
}
