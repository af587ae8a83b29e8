/** Access changes after an attempt has counted, and before its retry. */

import { randomUUID } from "node:crypto";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { OutcomeUnknown } from "../../src/client/index.ts";
import type { Anyone } from "../../src/client/types.ts";
import { type MemoryCluster, memoryCluster } from "./memory-cluster.ts";

const ALL = [""];
const RULES: readonly Anyone[] = ["everything", { increment: ALL }, { count: ALL }];
const label = (rule: Anyone): string => (rule === "everything" ? rule : `only ${Object.keys(rule).join()}`);
const CHANGES = RULES.flatMap((from) =>
  RULES.filter((to) => to !== from).map((to) => ({ from, to, before: label(from), after: label(to) })),
);
const CHECK = { policy: "api", subject: "acme" };

/** Loses the response to the next write, after `change` has run. */
function loseResponse(cluster: MemoryCluster, change: () => unknown): void {
  cluster.intercept = async (line, send) => {
    const response = await send();
    if (!/^POST .*(?:limit|increment)$/.test(line)) return response;
    cluster.intercept = undefined;
    await change();
    throw new TypeError("lost");
  };
}

async function start(anyone: Anyone, max = 5) {
  const cluster = memoryCluster();
  const { client } = cluster;
  await client.policies.put("api", { max, window: "1h" });
  const gateway = (await client.createToken("gateway", { limit: ALL })).token;
  const app = (await client.createToken("app", { limit: ALL, count: ALL })).token;
  await client.setAccess(anyone);
  const connect: MemoryCluster["connect"] = (options) =>
    cluster.connect({ shareRequests: false, ...options });
  return { cluster, client, connect, gateway, app };
}

describe.for(CHANGES)(
  "when the permissions of anonymous clients change from $before to $after between a lost response and the retry",
  ({ from, to }) => {
    it.for(["keys", "sessions"] as const)(
      "a limit check with an API token counts once (deduplication by %s)",
      async (exactlyOnce) => {
        const { cluster, client, connect, gateway } = await start(from);
        loseResponse(cluster, () => client.setAccess(to));
        expect(await connect({ token: gateway, exactlyOnce }).limit(CHECK)).toMatchObject({
          used: 1n,
          allowed: true,
        });
      },
    );

    it("an anonymous increment counts once", async () => {
      const { cluster, client, connect } = await start(from);
      loseResponse(cluster, () => client.setAccess(to));
      expect(await connect().increment("views")).toMatchObject({ value: 1n, replayed: true });
    });
  },
);

it("a browser's cross-origin retry of a write carries the Raftally-Retry header", async () => {
  const { cluster, client, connect } = await start("everything");
  vi.stubGlobal("location", { origin: "http://page.localhost" });
  onTestFinished(() => void vi.unstubAllGlobals());
  loseResponse(cluster, () => client.setAccess({ increment: ALL }));
  const { value } = await connect().increment("views");
  expect([value, cluster.sent.at(-1)?.headers.get("raftally-retry")]).toEqual([1n, "true"]);
});

describe("when a client's access is revoked between a lost response and the retry", () => {
  it("a limit check that is retried with a new token replays its result, although the limit is now used up", async () => {
    const { cluster, client, connect, gateway, app } = await start({}, 1);
    const tokens = [gateway];
    loseResponse(cluster, async () => {
      await client.revokeToken("gateway");
      expect(await client.limit(CHECK)).toMatchObject({ allowed: false });
    });
    const caller = connect({ token: () => tokens.pop() ?? app, exactlyOnce: "keys" });
    expect(await caller.limit(CHECK)).toMatchObject({ allowed: true, used: 1n });
  });

  it("a write that is deduplicated by sequence number fails with OutcomeUnknown, and the next write succeeds with a new token", async () => {
    const { cluster, client, connect, gateway, app } = await start({});
    const tokens = [gateway];
    loseResponse(cluster, () => client.revokeToken("gateway"));
    const caller = connect({ token: () => tokens.pop() ?? app });
    await expect(caller.limit(CHECK)).rejects.toThrow(OutcomeUnknown);
    expect(await caller.limit(CHECK)).toMatchObject({ used: 2n });
  });

  it("a write stays OutcomeUnknown until a client with a valid token repeats its idempotency key", async () => {
    const { cluster, client, connect, gateway, app } = await start("everything");
    const [old, options] = [connect({ token: gateway }), { idempotencyKey: randomUUID() }];
    loseResponse(cluster, () => client.setAccess({}));
    await expect(old.increment("views", { by: 500 }, options)).rejects.toThrow(OutcomeUnknown);
    await expect(old.increment("views", { by: 500 }, options)).rejects.toThrow(OutcomeUnknown);
    expect(await connect({ token: app }).increment("views", { by: 500 }, options)).toMatchObject({
      value: 500n,
    });
  });
});

it("does not replay one token's refused limit check to another token that uses the same idempotency key", async () => {
  const { cluster, client, gateway, app } = await start({}, 1);
  const retry = async (token: string): Promise<unknown> => {
    const headers = {
      Authorization: `Bearer ${token}`,
      "Content-Type": "application/json",
      "Idempotency-Key": "k",
      "Raftally-Retry": "true",
    };
    return (
      await cluster.fetch("http://localhost/v1/limit", {
        method: "POST",
        headers,
        body: JSON.stringify(CHECK),
      })
    ).json();
  };
  await client.limit(CHECK);
  expect(await retry(gateway)).toMatchObject({ allowed: false });
  cluster.service.time += 7_200_000;
  expect(await retry(app)).toMatchObject({ allowed: true });
});

it("two callers do not share an idempotency key", async () => {
  const { connect, gateway } = await start("everything");
  const options = { idempotencyKey: randomUUID() };
  await connect().increment("shared", {}, options);
  expect(await connect({ token: gateway }).increment("shared", {}, options)).toMatchObject({
    replayed: false,
  });
});
