import { describe, expect, it } from "vitest";
import { nodeId } from "../../../src/raft/index.ts";
import { type Headers, INCREMENT, makeBench, post } from "../kits/kit.ts";

const CHECK = '{"key":"a","max":5,"window":"1m"}';
const USAGE = '{"policy":"tokens","subject":"acme","event":"e1","by":1}';
const KEY = { "Idempotency-Key": "k" };

describe("a sick follower with --writes forward that sends its clients away", () => {
  it.each<[string, string, string | undefined, Headers, number]>([
    ["forwards a plain increment", INCREMENT, undefined, {}, 200],
    ["forwards an increment with Prefer: forward", INCREMENT, undefined, { Prefer: "forward" }, 200],
    ["forwards a plain limit check", "/v1/limit", CHECK, {}, 200],
    ["forwards a plain usage event", "/v1/usage", USAGE, {}, 200],
    ["refuses an increment with an idempotency key", INCREMENT, undefined, KEY, 503],
    [
      "refuses an increment in a session",
      INCREMENT,
      undefined,
      { "Raftally-Session": "id=1, seq=1, first=1" },
      503,
    ],
    ["refuses a limit check with an idempotency key", "/v1/limit", CHECK, KEY, 503],
    [
      "refuses a usage event of a client that asks for forwarding",
      "/v1/usage",
      USAGE,
      { Prefer: "forward" },
      503,
    ],
  ])("refuses only callers that retry, and so %s", async (_, path, body, headers, status) => {
    const bench = makeBench({ writes: "forward" });
    const { service } = bench;
    service.time = Date.now();
    const policy = await bench.api.request("/v1/policies/tokens", {
      method: "PUT",
      headers: { "Content-Type": "application/json" },
      body: '{"max":10,"per":"month"}',
    });
    expect(policy.ok).toBe(true);
    const leader = { id: nodeId("n2"), url: "http://127.0.0.1:1" };
    service.about = Object.assign(service.status(), { role: "follower", leader, isEvacuated: true });
    const { index } = service;
    const response = await post(bench, path, { ...(body && { body }), headers });
    const { code } = JSON.parse(await response.text());
    expect([response.status, code, service.index - index]).toEqual(
      status === 200 ? [200, undefined, 1] : [503, "SHUTTING_DOWN", 0],
    );
  });
});
