/** The real routes and state machine in memory, first those of 0.5.0 if a history begins there. */

import assert from "node:assert/strict";
import { vi } from "vitest";
import { type Api, createApi } from "../../../src/api/index.ts";
import { RaftallyClient } from "../../../src/client/index.ts";
import { Authenticator } from "../../../src/node/access/index.ts";
import { searchAfterBacklog } from "../../state-machine/kits/running-steps.ts";
import { checkingCredits } from "../../state-machine/model/credit-invariants.ts";
import { RELEASE_0_5 } from "../../support/released.ts";
import { importRelease } from "../../support/released-paths.ts";
import { MemoryService } from "../kits/memory-service.ts";

export interface Program {
  readonly createApi: typeof createApi;
  readonly Authenticator: typeof Authenticator;
  readonly MemoryService: typeof MemoryService;
}

const CURRENT: Program = { createApi, Authenticator, MemoryService };

export function loadRelease(): Promise<Program> {
  return importRelease(RELEASE_0_5, [
    "src/api/index.ts",
    "src/node/access/index.ts",
    "test/api/kits/memory-service.ts",
  ]);
}

/** Needs a fake `Date`. */
export class MemoryNode {
  readonly client: RaftallyClient = new RaftallyClient({
    urls: ["http://localhost"],
    discoverMs: 0,
    shareRequests: false,
    timeoutMs: 60_000,
    fetch: async (url, init) => {
      const response = await this.#api.request(String(url), init);
      if (this.#errors.length > 0) return new Response(String(this.#errors[0]), { status: 400 });
      if (init?.method === "PATCH") this.onPatch(String(init.body));
      return response;
    },
  });
  onPatch: (body: string) => void = () => {};
  #service: MemoryService;
  #api: Api;
  readonly #log: Uint8Array[] = [];
  readonly #errors: unknown[] = [];

  constructor(program: Program = CURRENT) {
    [this.#service, this.#api] = this.#start(program);
    this.#service.onEntry = (data) => this.#log.push(data.slice());
  }

  /** Appends an entry with the new time, as the leader does every second. */
  async advanceTo(time: number): Promise<void> {
    vi.setSystemTime(time);
    this.#service.time = time;
    await this.#service.write({ operation: { kind: "add", key: "tick", by: 0n } });
  }

  /** Replays the log with today's code, which must reach the same state. */
  upgrade(): void {
    const { digest, time } = this.#service;
    this.close();
    [this.#service, this.#api] = this.#start(CURRENT);
    this.#service.time = time;
    for (const data of this.#log) this.#service.applyEntry(data);
    assert.equal(this.#service.digest, digest);
  }

  /** Empties the caches of the state machine. */
  restart(): void {
    this.#service.forgetChanges();
  }

  /** See `searchAfterBacklog`. */
  search(text: string): string[] {
    return searchAfterBacklog(this.#service.table, text);
  }

  close(): void {
    this.#service.telemetry.close();
  }

  /** Returns the body of a response that must have the status 200. */
  async send<Body>(method: string, path: string, body?: object): Promise<Body> {
    const json = body && { body: JSON.stringify(body), headers: { "Content-Type": "application/json" } };
    const response = await this.#api.request(path, { method, ...json });
    const text = await response.text();
    assert.deepEqual(this.#errors, []);
    assert.equal(response.status, 200, `${method} ${path} ${json?.body}: ${text}`);
    return JSON.parse(text);
  }

  #start(program: Program): [MemoryService, Api] {
    const service = new program.MemoryService();
    if (program === CURRENT)
      service.applyEntry = (data) =>
        checkingCredits(service.table, () => MemoryService.prototype.applyEntry.call(service, data));
    const onError = (error: unknown): void => void this.#errors.push(error);
    const access = new program.Authenticator(service, []);
    return [service, program.createApi(service, { access, onError, onFatal: onError })];
  }
}
