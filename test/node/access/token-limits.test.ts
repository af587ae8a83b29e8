/** The rate limits of tokens, and each tenant's share of a node's streams. */

import { describe, expect, it, onTestFinished } from "vitest";
import { serveApi } from "../../../src/api/index.ts";
import { hashOfToken } from "../../../src/node/access/index.ts";
import { OwnThrottling } from "../../../src/node/service/index.ts";
import {
  type Bench,
  bodyOf,
  expectRefusal,
  get,
  INCREMENT,
  makeBench,
  OPERATOR,
  post,
} from "../../api/kits/kit.ts";
import type { MemoryService } from "../../api/kits/memory-service.ts";
import { exchange, serveRestricted, setSetting } from "../../redis/restricted.ts";

const TWO = { requests: 2, seconds: 3_600 };
const may = { read: [""], count: [""] };
const bearer = (token: string): Record<string, string> => ({ Authorization: `Bearer ${token}` });

async function addTokens(service: MemoryService, tokens: Readonly<Record<string, object>>): Promise<void> {
  for (const [name, fields] of Object.entries(tokens))
    await setSetting(service, `token:${name}`, { hash: hashOfToken(name), may, ...fields });
}

function create(bench: Bench, rateLimit: unknown): Promise<Response> {
  const body = JSON.stringify({ name: "shop", may, rateLimit });
  return post(bench, "/v1/tokens", { body, headers: bearer(OPERATOR) });
}

describe("a token with a rate limit", () => {
  it("is created and listed with its limit", async () => {
    const bench = makeBench();
    expect(await bodyOf(await create(bench, TWO))).toMatchObject({ rateLimit: TWO });
    const listed = await bodyOf(await get(bench, "/v1/tokens", bearer(OPERATOR)));
    expect(listed).toMatchObject({ tokens: [{ rateLimit: TWO }] });
  });

  it.each<[string, string | object]>([
    ["is a string instead of an object", "2/s"],
    ["has no window", { requests: 1 }],
    ["allows 0 requests", { requests: 0, seconds: 1 }],
    ["has a window longer than a day", { requests: 1, seconds: 86_401 }],
  ])("cannot be created (INVALID_BODY) if that limit %s", async (_, rateLimit) => {
    await expectRefusal(await create(makeBench(), rateLimit), "INVALID_BODY", /rateLimit/);
  });

  it.each([
    ["no limit", undefined, [200, 200, 200, 200]],
    ["a lower limit", { requests: 1, seconds: 3_600 }, [200, 429, 429, 429]],
    ["a higher limit", { requests: 3, seconds: 3_600 }, [200, 200, 200, 429]],
  ])(
    "is throttled by its own limit instead of the node's default, on a node with %s",
    async (_, rateLimit, others) => {
      const bench = makeBench({ rateLimit });
      await addTokens(bench.service, { a: { rateLimit: TWO }, b: { rateLimit: TWO }, other: {} });
      const statuses = async (token: string): Promise<number[]> => {
        const sent = others.map(() => post(bench, INCREMENT, { headers: bearer(token) }));
        return (await Promise.all(sent)).map(({ status }) => status).toSorted((x, y) => x - y);
      };
      expect(await statuses("a")).toEqual([200, 200, 429, 429]);
      expect(await statuses("b")).toEqual([200, 200, 429, 429]);
      expect(await statuses("other")).toEqual(others);
      expect((await get(bench, "/metrics", bearer("a"))).status).toBe(200);
    },
  );

  it("gets RateLimit headers, and Retry-After when it is refused, on the HTTP fast lane", async () => {
    const bench = makeBench();
    await addTokens(bench.service, { a: { rateLimit: { requests: 1, seconds: 3_600 } } });
    const server = await serveApi(bench.api, { host: "127.0.0.1", port: 0 });
    onTestFinished(() => server.close(0));
    const increment = (): Promise<Response> =>
      fetch(`http://127.0.0.1:${server.port}${INCREMENT}`, { method: "POST", headers: bearer("a") });
    const first = await increment();
    await first.text();
    expect(first.headers.get("ratelimit")).toBe('"default";r=0;t=3600');
    const refused = await increment();
    expect(refused.headers.get("ratelimit-policy")).toBe('"default";q=1;w=3600');
    expect(Number(refused.headers.get("retry-after"))).toBeGreaterThan(3_000);
    const { detail } = await expectRefusal(refused, "TOO_MANY_REQUESTS");
    expect(detail).toBeMessage("token over its rate limit", 1, 3_600);
  });

  it("shares its limit between HTTP and the Redis port, from the command after AUTH", async () => {
    const throttling = new OwnThrottling(undefined);
    const { server, service } = await serveRestricted({ rateLimit: { limit: undefined, throttling } });
    const bench = makeBench({ throttling });
    for (const one of [service, bench.service]) await addTokens(one, { a: { rateLimit: TWO } });
    expect((await post(bench, INCREMENT, { headers: bearer("a") })).status).toBe(200);
    const replies = await exchange(server.port, "AUTH a\r\nINCR k\r\nINCR k\r\nAUTH writer\r\nINCR k\r\n");
    expect(replies.split("\r\n")).toEqual([
      ...["+OK", ":1"],
      expect.toBeMessage(
        "token over its rate limit on the Redis port",
        /^-TOOMANYREQUESTS/,
        2,
        3_600,
        /\d+(?= s$)/,
      ),
      ...["+OK", ":2", ""],
    ]);
  });

  it("still limits a Redis connection after a failed HELLO that tried to switch to another token", async () => {
    const { server, service } = await serveRestricted();
    await addTokens(service, { a: { rateLimit: TWO } });
    await exchange(server.port, `AUTH a\r\nHELLO 4 AUTH default writer\r\n${"INCR k\r\n".repeat(5)}`);
    expect(service.counter("k")?.value).toBe(2n);
  });
});

describe("the limit on a node's watch streams", () => {
  it("refuses a tenant's next stream with 429 once its tokens together hold as many streams as the node has left", async () => {
    const bench = makeBench({ watch: { watchersMax: 4 } });
    await addTokens(bench.service, {
      a1: { tenant: "a" },
      a2: { tenant: "a" },
      b: { tenant: "b" },
      plain: {},
    });
    const watch = async (token: string): Promise<Response> => {
      const response = await get(bench, "/v1/watch", bearer(token));
      if (response.ok) onTestFinished(() => response.body?.cancel());
      return response;
    };
    const [first, second] = [await watch("a1"), await watch("a2")];
    expect([first.status, second.status]).toEqual([200, 200]);
    const { detail } = await expectRefusal(await watch("a1"), "TOO_MANY_REQUESTS");
    expect(detail).toBeMessage("tenant over its share of streams", "a");
    await first.body?.cancel();
    const statuses: number[] = [];
    for (const token of ["a2", "b", "b", "plain", "plain"]) statuses.push((await watch(token)).status);
    expect(statuses).toEqual([200, 200, 429, 200, 503]);
  });
});
