/** The real API and state machine behind a `fetch`, with a clock that the tests set. */

import { onTestFinished, vi } from "vitest";
import { STEPS_MS_MAX } from "../../src/api/steps/run-steps.ts";
import { type ClientOptions, RaftallyClient } from "../../src/client/index.ts";
import { makeBench, OPERATOR } from "../api/kits/kit.ts";
import type { MemoryService } from "../api/kits/memory-service.ts";

interface Sent {
  /** The method and the target. */
  readonly line: string;
  readonly headers: Headers;
}

export interface MemoryCluster {
  readonly service: MemoryService;
  readonly fetch: typeof fetch;
  readonly sent: Sent[];
  /** Has the operator's token. */
  readonly client: RaftallyClient;
  connect(options?: Partial<ClientOptions>): RaftallyClient;
  /** If set, handles each request. `send` passes the request to the API. */
  intercept?: ((line: string, send: () => Promise<Response>) => Promise<Response>) | undefined;
}

/** The cluster time starts at 2030-03-10T12:15:00Z. */
export function memoryCluster(apiOptions?: Parameters<typeof makeBench>[0]): MemoryCluster {
  const { api, service } = makeBench(apiOptions);
  onTestFinished(() => service.telemetry.close());
  service.time = Date.parse("2030-03-10T12:15:00Z");
  const sent: Sent[] = [];
  const send: typeof fetch = async (input, init) => {
    const { pathname, search } = new URL(String(input));
    const line = `${init?.method} ${pathname}${search}`;
    sent.push({ line, headers: new Headers(init?.headers) });
    const pass = async (): Promise<Response> => api.request(pathname + search, init);
    return cluster.intercept?.(line, pass) ?? pass();
  };
  const connect = (options: Partial<ClientOptions> = {}): RaftallyClient =>
    new RaftallyClient({
      urls: ["http://localhost"],
      discoverMs: 0,
      timeoutMs: 60_000,
      fetch: send,
      ...options,
    });
  const cluster: MemoryCluster = {
    service,
    fetch: send,
    sent,
    client: connect({ token: OPERATOR }),
    connect,
  };
  return cluster;
}

/** Runs `send` while the node's timer races, so that a request which works in steps responds after its first step. */
export async function inOneStep(send: () => Promise<Response>): Promise<Response> {
  let nowMs = performance.now();
  const timer = vi.spyOn(performance, "now").mockImplementation(() => (nowMs += STEPS_MS_MAX + 1));
  return send().finally(() => timer.mockRestore());
}

/** Makes the node's clock follow the cluster time. A node resolves anchors and ranges of periods by its own clock. */
export function syncClock({ service }: Pick<MemoryCluster, "service">): void {
  const clock = vi.spyOn(Date, "now").mockImplementation(() => service.time);
  onTestFinished(() => clock.mockRestore());
}
