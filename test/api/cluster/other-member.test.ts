import { describe, expect, it } from "vitest";
import { hashOfToken } from "../../../src/node/access/index.ts";
import { type Bench, makeBench } from "../kits/kit.ts";

const TARGETS = ["/v1/cluster", "/v1/cluster/events", "/readyz", "/metrics"];

/** Access is required. The token `all` may read every counter, and the token `some` only a few. */
async function closedBench(): Promise<Bench> {
  const bench = makeBench();
  const settings = {
    access: { may: {} },
    "token:all": { hash: hashOfToken("all"), may: { read: [""] } },
    "token:some": { hash: hashOfToken("some"), may: { read: ["shop:"] } },
  };
  for (const [name, value] of Object.entries(settings))
    await bench.service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
  return bench;
}

async function ask({ api }: Bench, target: string, token?: string): Promise<Response> {
  const headers = token === undefined ? {} : { Authorization: `Bearer ${token}` };
  return await api.request(`${target}?node=n2`, { headers });
}

describe("a request for another member's status (?node=n2)", () => {
  it.each(TARGETS)("needs a token at %s once authentication is required", async (target) => {
    const bench = await closedBench();
    const responses = [
      await ask(bench, target),
      await ask(bench, target, "wrong"),
      await ask(bench, target, "some"),
    ];
    expect(responses.map(({ status }) => status)).toEqual([401, 401, 200]);
    await responses[2]?.body?.cancel();
  });

  it.each(TARGETS)("gets 503 while the node cannot read the access settings yet: %s", async (target) => {
    const bench = makeBench();
    bench.service.refuseReads = { kind: "failed", code: "NO_LEADER", detail: "starting", retryAfterMs: 500 };
    expect((await ask(bench, target)).status).toBe(503);
  });

  it("shows digests and counter values only to a token that may read every counter", async () => {
    const bench = await closedBench();
    const text = async (target: string, token: string): Promise<string> =>
      (await ask(bench, target, token)).text();
    expect(await text("/v1/cluster", "all")).toMatch(/"id":"n2".*"digest":/);
    expect(await text("/v1/cluster", "some")).not.toContain('"digest"');
    expect(await text("/metrics", "all")).toBe("# n2 with counters\n");
    expect(await text("/metrics", "some")).toBe("# n2 without counters\n");
  });

  it("gets that member's time in the Date header of the response", async () => {
    const bench = makeBench();
    bench.service.time = Date.UTC(2030, 0, 1);
    expect((await ask(bench, "/v1/cluster")).headers.get("date")).toBe("Tue, 01 Jan 2030 00:00:00 GMT");
  });
});
