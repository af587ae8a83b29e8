/** A Redis port over an in-memory service, with the real clock. */

import { expect } from "vitest";
import { Authenticator } from "../../src/node/access/index.ts";
import { OwnThrottling } from "../../src/node/service/index.ts";
import { type RedisServer, serveRedis } from "../../src/redis/index.ts";
import { MemoryService } from "../api/kits/memory-service.ts";

type Options = Partial<Parameters<typeof serveRedis>[1]> & { readonly service?: MemoryService };

export function serveMemory({
  service = new MemoryService(),
  ...options
}: Options = {}): Promise<RedisServer> {
  return serveRedis(Object.defineProperty(service, "time", { get: () => Date.now() }), {
    ...{ host: "127.0.0.1", port: 0, writeMs: 5_000 },
    access: new Authenticator(service, []),
    rateLimit: { limit: undefined, throttling: new OwnThrottling(undefined) },
    onError: (error) => expect.fail(String(error)),
    ...options,
  });
}
