import { expect, it } from "vitest";
import { memoryCluster } from "./memory-cluster.ts";

const API = { policy: "api", subject: "acme" };

it.for(["keys", "sessions"] as const)(
  "if the retry of a limit check was denied, its delayed first attempt is denied too, even when it arrives in a new window (exactlyOnce: %s)",
  async (exactlyOnce) => {
    const cluster = memoryCluster();
    await cluster.client.policies.put("api", { max: 1, window: "1m" });
    const client = cluster.connect({ exactlyOnce });
    await client.limit(API);
    await client.limit(API);
    let deliver: (() => Promise<Response>) | undefined;
    cluster.intercept = (line, send) => {
      if (line !== "POST /v1/limit" || deliver !== undefined) return send();
      deliver = send;
      return Promise.reject(new TypeError("fetch failed"));
    };
    expect(await client.limit(API)).toMatchObject({ allowed: false });
    cluster.service.time += 61_000;
    expect(await (await deliver?.())?.json()).toMatchObject({ allowed: false });
    expect(await client.limit(API)).toMatchObject({ allowed: true });
  },
);
