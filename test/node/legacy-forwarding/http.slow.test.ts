/** Forwarding over HTTP: what a follower sends to the leader, and how it responds when the leader does not. */

import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { serveApi } from "../../../src/api/index.ts";
import { ERRORS, type ErrorCode } from "../../../src/base/index.ts";
import type { WriteResult } from "../../../src/node/service/index.ts";
import { nodeId } from "../../../src/raft/index.ts";
import {
  type Answer,
  counted,
  deadUrl,
  type FakePeer,
  fake,
  hangUp,
  problem,
  silence,
} from "../../api/kits/fake-peer.ts";
import { type Bench, expectRefusal, INCREMENT, makeBench, post } from "../../api/kits/kit.ts";
import { brief, cases } from "../../support/cases.ts";

const cleanups: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  await Promise.all(cleanups.splice(0).map((clean) => clean()));
});

/** The node that is asked; it follows until a test says otherwise. */
let follower: Bench;
beforeEach(() => forwardWithin(10_000, 60_000));

/** Long times for what is to succeed, however busy the machine is; short ones for what is to be given up. */
function forwardWithin(holdMs: number, answerMs: number): void {
  follower = makeBench({ writes: "forward", forwardHoldMs: holdMs, forwardAnswerMs: answerMs });
  follower.service.about = { role: "follower", leader: undefined };
}

const N2 = nodeId("n2");
const KEYED = { headers: { "Idempotency-Key": '"k1"' } };

/** Another node: the real interface over a real state machine. */
interface Leader extends Bench {
  readonly url: string;
}

async function startLeader(): Promise<Leader> {
  const leader = makeBench();
  const server = await serveApi(leader.api, { host: "127.0.0.1", port: 0 });
  cleanups.push(() => server.close(0));
  return { ...leader, url: `http://127.0.0.1:${server.port}` };
}

function leadsAt(url: string, leader = N2): WriteResult {
  follower.service.about = { role: "follower", leader: { id: leader, url } };
  return { kind: "redirect", leader, url };
}

/** The n-th time that the node looks for the leader it finds the n-th of these. */
function leaders(...urls: readonly (string | WriteResult)[]): void {
  let times = 0;
  follower.service.instead = async () => {
    times += 1;
    const found = urls[Math.min(times, urls.length) - 1] ?? "";
    return typeof found === "string" ? leadsAt(found, nodeId(`n${times + 1}`)) : found;
  };
}

describe("a write that a follower forwards over HTTP", () => {
  it("is applied by the leader, whose status, headers and body reach the client", async () => {
    const leader = await startLeader();
    leaders(leader.url);
    const headers = { "Idempotency-Key": '"k 1"', "X-Request-Id": "r-17" };
    const first = await post(follower, `${INCREMENT}`, { body: '{"by":9007199254740993}', headers });
    expect([first.status, await first.text()]).toEqual([
      200,
      '{"key":"hits","value":9007199254740993,"revision":1,"changed":true,"index":1,"term":3}',
    ]);
    expect(Object.fromEntries(first.headers)).toMatchObject({
      "content-type": "application/json",
      etag: '"1"',
      "x-request-id": "r-17",
      "raftally-forwarded-by": "n1",
    });
    const again = await post(follower, INCREMENT, { body: '{"by":9007199254740993}', headers });
    expect(again.headers.get("idempotency-replayed")).toBe("true");
    const plain = await post(follower, INCREMENT, { headers: { Accept: "text/plain" } });
    expect(await plain.text()).toBe("9007199254740994\n");
    const session = await post(follower, "/v1/sessions");
    expect(session.status).toBe(201);
    expect([leader.service.index, follower.service.index]).toEqual([4, 0]);
  });

  it("carries Raftally-Forwarded-By, keeps its encoded path, and reuses connections", async () => {
    const leader = await fake(counted);
    leaders(leader.url);
    const body = '{"operations":[{"key":"ä"}]}';
    for (let i = 0; i < 20; i++) await post(follower, "/v1/batch", { body });
    // The next request may come before the connection of the one before is free again.
    expect(leader.connections).toBeLessThan(4);
    expect(leader.asked[0]).toMatchObject({
      method: "POST",
      body,
      headers: { "raftally-forwarded-by": "n1", "content-type": "application/json" },
    });
    const paths: (string | undefined)[] = [];
    const other = await fake((incoming, outgoing) => {
      paths.push(incoming.url);
      counted(incoming, outgoing);
    });
    leaders(`${other.url}/base`);
    await post(follower, "/v1/counters/a%2Fb%20c/increment");
    expect(paths).toEqual(["/base/v1/counters/a%2Fb%20c/increment"]);
  });

  it("is sent as application/json without a byte order mark or an Origin header, for older leaders", async () => {
    const leader = await fake(counted);
    leaders(leader.url);
    const page = { Origin: "http://127.0.0.1:4000", "Content-Type": "text/plain;charset=UTF-8" };
    await post(follower, INCREMENT, { body: '\ufeff{"by":5}', headers: page });
    const type = "application/json";
    expect(leader.asked[0]).toMatchObject({ body: '{"by":5}', headers: { "content-type": type } });
    expect(leader.asked[0]?.headers).not.toHaveProperty("origin");
    await post(follower, INCREMENT);
    expect(leader.asked[1]?.headers).not.toHaveProperty("content-type");
  });

  it("is applied exactly once among many concurrent writes", async () => {
    const leader = await startLeader();
    leaders(leader.url);
    const answers = await Promise.all(Array.from({ length: cases(600) }, () => post(follower, INCREMENT)));
    expect(new Set(answers.map(({ status }) => status))).toEqual(new Set([200]));
    expect(leader.service.counter("hits")?.value).toBe(BigInt(cases(600)));
  });

  it.each<ErrorCode>(["LIMIT_REACHED", "OVERLOADED", "STATE_DIVERGED"])(
    "returns the leader's %s error unchanged, without a retry",
    async (code) => {
      const leader = await fake(problem(code, { retryAfterMs: 70 }, { "Retry-After": "1" }));
      leaders(leader.url);
      const response = await post(follower, INCREMENT, KEYED);
      expect([response.status, response.headers.get("retry-after")]).toEqual([ERRORS[code].status, "1"]);
      expect(await response.json()).toMatchObject({ code, detail: `because of ${code}`, retryAfterMs: 70 });
      expect(leader.asked.length).toBe(1);
    },
  );

  it("is redirected instead if another node has already forwarded it", async () => {
    const leader = await fake(counted);
    leaders(leader.url);
    const response = await post(follower, INCREMENT, { headers: { "Raftally-Forwarded-By": "n3" } });
    expect(response.headers.get("location")).toBe(leader.url + INCREMENT);
    await expectRefusal(response, "NOT_LEADER");
    expect(leader.asked.length).toBe(0);
  });

  it("is served locally if the node is the leader", async () => {
    const response = await post(follower, INCREMENT);
    expect([response.status, response.headers.get("raftally-forwarded-by")]).toEqual([200, null]);
  });

  it("is refused without a request to the leader if its body is invalid", async () => {
    const leader = await fake(counted);
    leaders(leader.url);
    await expectRefusal(await post(follower, INCREMENT, { body: '{"by":0.5}' }), "INVALID_BODY");
    expect(leader.asked.length).toBe(0);
  });
});

describe("when the leader cannot be reached", () => {
  it("a write is forwarded to the next leader even without an idempotency key, because nothing was sent", async () => {
    const leader = await startLeader();
    leaders(await deadUrl(), leader.url);
    expect((await post(follower, INCREMENT)).status).toBe(200);
    expect(leader.service.counter("hits")?.value).toBe(1n);
  });

  it("a write is applied locally if the forwarding node has become the leader", async () => {
    const dead = await deadUrl();
    follower.service.instead = async () => {
      follower.service.instead = undefined;
      return leadsAt(dead);
    };
    expect((await post(follower, INCREMENT)).status).toBe(200);
    expect(follower.service.counter("hits")?.value).toBe(1n);
  });

  it("a write fails with NO_LEADER once its time to wait for a leader is over", async () => {
    forwardWithin(100, 60_000);
    const url = await deadUrl();
    leaders(url);
    const { detail } = await expectRefusal(await post(follower, INCREMENT), "NO_LEADER");
    expect(detail).toBeMessage("leader is down", url, /n\d+/);
  });

  it("a write fails with the forwarding node's own NO_LEADER error if it no longer knows a leader", async () => {
    const none = { kind: "failed", code: "NO_LEADER", detail: "None.", retryAfterMs: 9 } as const;
    leaders(await deadUrl(), none);
    await expectRefusal(await post(follower, INCREMENT), "NO_LEADER", "None.");
  });
});

describe("when the target of a forwarded write is no longer the leader", () => {
  it("the write follows the redirect to the new leader", async () => {
    const next = await startLeader();
    const extra = { leader: { id: "n3", url: next.url } };
    const former = await fake((incoming, outgoing) =>
      problem("NOT_LEADER", extra, { Location: next.url + (incoming.url ?? "") })(incoming, outgoing),
    );
    leaders(former.url);
    expect((await post(follower, INCREMENT)).status).toBe(200);
    expect([former.asked.length, next.service.counter("hits")?.value]).toEqual([1, 1n]);
  });

  it("the write fails with NO_LEADER instead of looping between two nodes that redirect to each other", async () => {
    forwardWithin(100, 60_000);
    const urls: string[] = [];
    const pointTo =
      (at: number): Answer =>
      (incoming, outgoing) => {
        const url = urls[at] ?? "";
        const extra = { leader: { id: "n3", url } };
        problem("NOT_LEADER", extra, { Location: url + (incoming.url ?? "") })(incoming, outgoing);
      };
    const a = await fake(pointTo(1));
    const b = await fake(pointTo(0));
    urls.push(a.url, b.url);
    leaders(a.url);
    const response = await post(follower, INCREMENT);
    expect(response.headers.get("location")).toBeNull();
    const { detail } = await expectRefusal(response, "NO_LEADER");
    expect(detail).toBeMessage("former leader", /n\d+/);
    expect(a.asked.length + b.asked.length).toBeLessThan(40);
  });

  it.each<ErrorCode>(["SHUTTING_DOWN", "NO_LEADER"])(
    "and responds with %s, the write goes to the next leader",
    async (code) => {
      const next = await startLeader();
      const former = await fake(problem(code));
      leaders(former.url, next.url);
      expect((await post(follower, INCREMENT)).status).toBe(200);
      expect(next.service.counter("hits")?.value).toBe(1n);
    },
  );

  it("and no new leader appears, the client gets the former leader's SHUTTING_DOWN error", async () => {
    forwardWithin(100, 60_000);
    const former = await fake(problem("SHUTTING_DOWN"));
    leaders(former.url);
    const response = await post(follower, INCREMENT);
    expect(await response.json()).toMatchObject({ code: "SHUTTING_DOWN", outcome: "not-applied" });
  });
});

describe("when the leader's response to a forwarded write is lost", () => {
  const short: Answer = (_, outgoing) => {
    outgoing.writeHead(200, { "Content-Length": "100" });
    outgoing.write('{"value":', () => outgoing.destroy());
  };

  it.each([
    ["the connection breaks", hangUp],
    ["the answer breaks off", short],
    ["no answer comes", silence],
  ])(
    "because %s, a write without an idempotency key is not resent, and its outcome is unknown",
    async (_, answer) => {
      forwardWithin(100, brief(1_000));
      const leader = await fake(answer, counted);
      leaders(leader.url);
      const response = await post(follower, INCREMENT);
      const { detail } = await expectRefusal(response, "OUTCOME_UNKNOWN");
      expect(detail).toBeMessage("response lost", "n2", leader.url, /[^:]+$/);
      expect(leader.asked.length).toBe(1);
    },
  );

  it.each([
    ["the connection breaks", hangUp],
    ["the answer breaks off", short],
    ["the leader reports OUTCOME_UNKNOWN", problem("OUTCOME_UNKNOWN")],
  ])("because %s, a write with an idempotency key is resent to the current leader", async (_, answer) => {
    const first = await fake(answer);
    const next = await startLeader();
    leaders(first.url, next.url);
    expect((await post(follower, INCREMENT, KEYED)).status).toBe(200);
    expect([first.asked.length, next.service.counter("hits")?.value]).toEqual([1, 1n]);
  });

  it("a write with a session sequence number is resent, like a write with an idempotency key", async () => {
    const first = await fake(hangUp, counted);
    leaders(first.url);
    const headers = { "Raftally-Session": "id=1, seq=1, first=1" };
    expect((await post(follower, INCREMENT, { headers })).status).toBe(200);
    expect(first.asked.length).toBe(2);
  });

  it("a write with an idempotency key is resent as soon as a new leader replaces the silent one", async () => {
    const paused = await fake(silence);
    const next = await startLeader();
    follower.service.instead = async () => {
      follower.service.instead = async () => leadsAt(next.url, nodeId("n3"));
      return leadsAt(paused.url);
    };
    const answer = post(follower, INCREMENT, KEYED);
    await expect.poll(() => paused.asked.length, { interval: 5 }).toBe(1);
    leadsAt(next.url, nodeId("n3"));
    expect((await answer).status).toBe(200);
    expect(next.service.counter("hits")?.value).toBe(1n);
  });

  it("the client gets OUTCOME_UNKNOWN if the retry is refused with INVALID_BODY", async () => {
    // Long enough for a second attempt on a busy machine.
    forwardWithin(brief(1_000), 60_000);
    const leader = await fake(hangUp, problem("INVALID_BODY"));
    leaders(leader.url);
    const { detail } = await expectRefusal(await post(follower, INCREMENT, KEYED), "OUTCOME_UNKNOWN");
    expect(detail).toBeMessage("retry refused");
  });

  it("the client gets LIMIT_REACHED, not OUTCOME_UNKNOWN, if the retry with the same idempotency key returns LIMIT_REACHED", async () => {
    const leader = await fake(hangUp, problem("LIMIT_REACHED"));
    leaders(leader.url);
    const response = await post(follower, INCREMENT, KEYED);
    expect(await response.json()).toMatchObject({ code: "LIMIT_REACHED" });
  });

  it("the client gets OUTCOME_UNKNOWN instead of NO_LEADER if the retry finds no leader", async () => {
    forwardWithin(100, 60_000);
    const first = await fake(hangUp);
    leaders(first.url, { kind: "failed", code: "NO_LEADER", detail: "None.", retryAfterMs: 9 });
    await expectRefusal(await post(follower, INCREMENT, KEYED), "OUTCOME_UNKNOWN");
  });
});

describe("a cluster administration request at a follower that forwards over HTTP", () => {
  const asked = (leader: FakePeer): readonly (string | undefined)[] =>
    leader.asked.map(({ method }) => method);

  it("is forwarded to the leader for DELETE, PATCH, POST, and GET with from=leader", async () => {
    const leader = await fake(counted);
    const redirect = { kind: "redirect", leader: N2, url: leader.url } as const;
    leadsAt(leader.url);
    follower.service.changeResult = redirect;
    follower.service.transferResult = redirect;
    const json = { "Content-Type": "application/json" };
    const requests: readonly (readonly [string, string, string?])[] = [
      ["DELETE", "/v1/cluster/members/n3"],
      ["PATCH", "/v1/cluster/members/n3", '{"peer":"a:1"}'],
      ["POST", "/v1/cluster/transfer"],
      ["GET", "/v1/cluster/members?from=leader"],
    ];
    for (const [method, path, body] of requests) {
      const init = body === undefined ? { method } : { method, headers: json, body };
      const response = await follower.api.request(path, init);
      expect([response.status, response.headers.get("raftally-forwarded-by")]).toEqual([200, "n1"]);
    }
    expect(asked(leader)).toEqual(["DELETE", "PATCH", "POST", "GET"]);
  });

  it("is not sent twice, and its outcome is unknown when the answer is lost", async () => {
    const leader = await fake(hangUp, counted);
    follower.service.changeResult = { kind: "redirect", leader: N2, url: leader.url };
    const response = await follower.api.request("/v1/cluster/members/n3", { method: "DELETE" });
    await expectRefusal(response, "OUTCOME_UNKNOWN");
    expect(asked(leader)).toEqual(["DELETE"]);
  });

  it("is served locally if it is a plain read or a health probe", async () => {
    leaders(await deadUrl());
    for (const path of ["/v1/counters", "/v1/cluster", "/v1/cluster/members", "/livez", "/readyz"]) {
      expect((await follower.api.request(path)).status).toBe(200);
    }
  });
});

describe("a write to the compatibility route /increment, at a follower that normally redirects", () => {
  it("is forwarded to the next leader after a failover, if forwarding has worked before", async () => {
    follower = makeBench({ forwardHoldMs: 10_000, forwardAnswerMs: 60_000 });
    const [gone, next] = [await startLeader(), await startLeader()];
    const body = '{"key":"a","value":1}';
    leaders(gone.url);
    expect((await post(follower, "/increment", { body })).status).toBe(200);
    leaders(await deadUrl(), await deadUrl(), next.url);
    const response = await post(follower, "/increment", { body });
    expect([response.status, response.headers.get("raftally-forwarded-by")]).toEqual([200, "n1"]);
    expect(next.service.counter("a")?.value).toBe(1n);
  });

  it("is redirected with 307 if the leader's URL leads back to this same node, even if an earlier such write succeeded locally", async () => {
    follower = makeBench({ forwardHoldMs: 10_000, forwardAnswerMs: 60_000 });
    const server = await serveApi(follower.api, { host: "127.0.0.1", port: 0 });
    cleanups.push(() => server.close(0));
    const own = `http://127.0.0.1:${server.port}`;
    const body = '{"key":"a","value":1}';
    const done = await startLeader();
    const result = await done.service.write({ operation: { kind: "add", key: "a", by: 1n } });
    leaders(own, result);
    expect((await post(follower, "/increment", { body })).status).toBe(200);
    leaders(own);
    const response = await post(follower, "/increment", { body });
    expect([response.status, response.headers.get("location")]).toEqual([307, `${own}/increment`]);
  });

  it("fails with OUTCOME_UNKNOWN and is not resent if the leader's response is lost", async () => {
    follower = makeBench({ forwardHoldMs: 10_000, forwardAnswerMs: 60_000 });
    const lost = await fake(hangUp);
    leaders(lost.url, await deadUrl());
    await expectUnknown(await post(follower, "/increment", { body: '{"key":"a","value":1}' }));
    expect(lost.asked.length).toBe(1);
  });
});

async function expectUnknown(response: Response): Promise<void> {
  expect(response.status).toBe(504);
  expect(await response.json()).toMatchObject({ code: "OUTCOME_UNKNOWN", outcome: "unknown" });
}
