import { describe, expect, it, onTestFinished, vi } from "vitest";
import { OutcomeUnknown, RaftallyClient, Refused, Unavailable } from "../../src/client/index.ts";
import { advanceClock } from "../support/clock.ts";
import {
  type Answer,
  counted,
  deadUrl,
  fakeNode,
  hangUp,
  json,
  problem,
  redirect,
  routes,
  silence,
} from "./fake-node.ts";
import { atDeadline, clientOf, failure, keysOf } from "./kit.ts";

/** With this option, a call that waits when it should not makes the test time out. */
const NO_DEADLINE = { timeoutMs: 7_200_000 };

describe.concurrent("an increment", () => {
  it("sends and returns 64-bit integers without losing a digit", async () => {
    const node = await fakeNode(counted("9223372036854775807"));
    const result = await clientOf(node).increment("k", { by: 9007199254740993n, min: -(2n ** 63n) });
    expect(node.asked[0]?.body).toBe('{"by":9007199254740993,"min":-9223372036854775808}');
    expect(result).toEqual({
      key: "k",
      value: 9223372036854775807n,
      revision: 3,
      changed: true,
      index: 7,
      term: 2,
      replayed: false,
    });
  });

  it("gets a new idempotency key for each call", async () => {
    const node = await fakeNode(counted("1"));
    const client = clientOf(node);
    await client.increment("k");
    await client.increment("k");
    const [first, second] = keysOf(node);
    expect(first).toMatch(/^"[0-9a-f-]{36}"$/);
    expect(second).toMatch(/^"[0-9a-f-]{36}"$/);
    expect(second).not.toBe(first);
  });

  it("sends the caller's idempotency key as a quoted string of RFC 8941", async () => {
    const node = await fakeNode(counted("1", { "idempotency-replayed": "true" }));
    const result = await clientOf(node).increment("k", {}, { idempotencyKey: 'a"b\\c' });
    expect(keysOf(node)).toEqual(['"a\\"b\\\\c"']);
    expect(result.replayed).toBe(true);
  });

  it("encodes the key as one segment of the path", async () => {
    const node = await fakeNode(counted("1"));
    await clientOf(node).increment("a/b c%?#é");
    expect(node.asked[0]?.path).toBe("/v1/counters/a%2Fb%20c%25%3F%23%C3%A9/increment");
  });

  it.each([
    ["is empty", ""],
    ["is a single dot", "."],
    ["is two dots", ".."],
    ["has 513 bytes", "x".repeat(513)],
    ["contains a lone surrogate", "\ud800"],
  ])("is refused before anything is sent if its key %s", async (_, key) => {
    const node = await fakeNode(counted("1"));
    expect(await failure(clientOf(node).increment(key))).toMatchObject({ code: "INVALID_KEY" });
    expect(node.asked).toEqual([]);
  });

  it.each([
    ["a fraction", 1.5],
    ["the unsafe integer 2^53", 2 ** 53],
    ["a bigint beyond 64 bits", 2n ** 63n],
    ["NaN", Number.NaN],
  ])("is refused before anything is sent if its amount is %s", async (_, by) => {
    const node = await fakeNode(counted("1"));
    expect(await failure(clientOf(node).increment("k", { by }))).toBeInstanceOf(Refused);
    expect(node.asked).toEqual([]);
  });
});

describe.concurrent("finding the leader", () => {
  it("follows a redirect and goes straight to the leader the next time", async () => {
    const leader = await fakeNode(counted("1"));
    const follower = await fakeNode(redirect(() => leader.url));
    const client = clientOf(follower, leader);
    await client.increment("k");
    await client.increment("k");
    expect(follower.asked.length).toBe(1);
    expect(leader.asked.length).toBe(2);
    expect(new Set(keysOf(follower, leader)).size).toBe(2);
  });

  it("follows a redirect to a node that is not among the configured URLs", async () => {
    const leader = await fakeNode(counted("5"));
    const follower = await fakeNode(redirect(() => leader.url));
    expect((await clientOf(follower).increment("k")).value).toBe(5n);
  });

  it("tries the next node when the first node is down", async () => {
    const node = await fakeNode(counted("1"));
    const client = clientOf(await deadUrl(), node);
    expect((await client.increment("k")).value).toBe(1n);
  });

  it("tries another node when the cached leader has gone down", async () => {
    const first = await fakeNode(counted("1"));
    const second = await fakeNode(counted("2"));
    const client = clientOf(first, second);
    await client.increment("k");
    await first.close();
    expect((await client.increment("k")).value).toBe(2n);
  });

  it("retries at the next node with the same idempotency key when a node never responds", async () => {
    const paused = await fakeNode(silence);
    const node = await fakeNode(counted("1"));
    await clientOf(paused, node).increment("k");
    expect(new Set(keysOf(paused, node)).size).toBe(1);
  });

  it("tries again after a pause while followers still point to a dead leader", async () => {
    const dead = await deadUrl();
    const follower = await fakeNode(
      redirect(() => dead),
      redirect(() => dead),
      counted("1"),
    );
    expect((await clientOf(follower, dead).increment("k")).value).toBe(1n);
    expect(follower.asked.length).toBe(3);
  });

  it("fails with Unavailable at its deadline when two nodes keep redirecting to each other", async () => {
    const urls: string[] = [];
    const a = await fakeNode(redirect(() => urls[1] ?? ""));
    const b = await fakeNode(redirect(() => urls[0] ?? ""));
    urls.push(a.url, b.url);
    const error = await failure(clientOf(a, b).get("k", { timeoutMs: 400 }));
    expect(error).toBeInstanceOf(Unavailable);
    // Were there no pauses, it would be hundreds.
    expect(a.asked.length).toBeLessThan(150);
  });

  it("reads the leader from /v1/cluster when a browser hides the target of a redirect", async () => {
    const leader = await fakeNode(counted("1"));
    const follower = await fakeNode(
      routes({
        "GET /v1/cluster": (asked, response) =>
          json(200, JSON.stringify({ leader: { id: "n2", url: `${leader.url}/` } }))(asked, response),
        POST: redirect(() => leader.url),
      }),
    );
    const client = new RaftallyClient({ urls: [follower.url], fetch: browserFetch, discoverMs: 0 });
    await client.increment("k");
    await client.increment("k");
    expect(follower.asked.map(({ method, path }) => `${method} ${path}`)).toEqual([
      "POST /v1/counters/k/increment",
      "GET /v1/cluster",
    ]);
    expect(leader.asked.length).toBe(2);
    expect(new Set(keysOf(follower, leader)).size).toBe(3);
  });
});

/** A browser's fetch: it shows nothing of a redirect that it was told not to follow. */
const browserFetch: typeof fetch = async (input, init) => {
  const response = await fetch(input, init);
  if (init?.redirect !== "manual" || response.status !== 307) return response;
  const opaque = Response.error();
  return new Proxy(opaque, {
    get: (target, name) => (name === "type" ? "opaqueredirect" : Reflect.get(target, name, target)),
  });
};

describe.concurrent("the retry logic", () => {
  it("reuses the idempotency key after a lost response, so that the write counts once", async () => {
    const outcomes = new Map<string | undefined, number>();
    let value = 0;
    const node = await fakeNode(
      (asked, response) => {
        outcomes.set(asked.idempotencyKey, ++value);
        hangUp(asked, response);
      },
      (asked, response) => {
        const known = outcomes.get(asked.idempotencyKey);
        if (known === undefined) outcomes.set(asked.idempotencyKey, ++value);
        counted(String(known ?? value), { "idempotency-replayed": String(known !== undefined) })(
          asked,
          response,
        );
      },
    );
    const result = await clientOf(node).increment("k");
    expect(result).toMatchObject({ value: 1n, replayed: true });
    expect(value).toBe(1);
  });

  it("waits as long as Retry-After asks", async () => {
    const node = await fakeNode(problem("OVERLOADED", {}, { "retry-after": "1" }), counted("1"));
    await clientOf(node).increment("k");
    const [first, second] = node.asked;
    expect((second?.at ?? 0) - (first?.at ?? 0)).toBeGreaterThanOrEqual(990);
  });

  it("waits for the retryAfterMs of the error body instead of the Retry-After header", async () => {
    const node = await fakeNode(
      problem("NO_LEADER", { retryAfterMs: 60 }, { "retry-after": "3600" }),
      counted("1"),
    );
    await clientOf(node).increment("k");
    const [first, second] = node.asked;
    const waited = (second?.at ?? 0) - (first?.at ?? 0);
    expect(waited).toBeGreaterThanOrEqual(59);
  });

  it("tries another node at once after SHUTTING_DOWN, without waiting for Retry-After", async () => {
    const leaving = await fakeNode(problem("SHUTTING_DOWN", {}, { "retry-after": "3600" }));
    const node = await fakeNode(counted("1"));
    expect(await clientOf(leaving, node).increment("k", {}, NO_DEADLINE)).toMatchObject({ value: 1n });
  });

  it("does not retry a write that was refused with LIMIT_REACHED", async () => {
    const node = await fakeNode(problem("LIMIT_REACHED"));
    const error = await failure(clientOf(node).increment("k", { max: 1 }));
    expect(error).toBeInstanceOf(Refused);
    expect(error).toMatchObject({
      code: "LIMIT_REACHED",
      message: "because of LIMIT_REACHED",
      outcome: "not-applied",
    });
    expect(node.asked.length).toBe(1);
  });
});

describe("a request that gets 408 because the node timed out an idle connection", () => {
  it("is retried and succeeds, although the same error code MALFORMED_REQUEST with status 400 is thrown as Refused", async () => {
    const body = JSON.stringify({ code: "MALFORMED_REQUEST", outcome: "not-applied", status: 408 });
    const node = await fakeNode(json(408, body), counted("1"), problem("MALFORMED_REQUEST"));
    const client = clientOf(node);
    expect(await client.increment("k")).toMatchObject({ value: 1n });
    expect(await failure(client.increment("k"))).toMatchObject({
      name: "Refused",
      code: "MALFORMED_REQUEST",
    });
  });
});

describe("a write that reaches its deadline", () => {
  it("is Unavailable when no attempt can have reached a node", async () => {
    const fetchUntilDeadline: typeof fetch = (input, init) =>
      fetch(input, init).finally(() => advanceClock(120_000));
    const client = new RaftallyClient({ urls: [await deadUrl()], fetch: fetchUntilDeadline, discoverMs: 0 });
    const error = await failure(client.increment("k"));
    expect(error).toBeInstanceOf(Unavailable);
    expect(error).toMatchObject({ code: "UNREACHABLE", outcome: "not-applied" });
  });

  it("is OutcomeUnknown, with its idempotency key, when a node received it and never responded", async () => {
    const node = await fakeNode(atDeadline(silence));
    const error = await failure(clientOf(node).increment("k"));
    expect(error).toBeInstanceOf(OutcomeUnknown);
    expect(`"${(error as OutcomeUnknown).idempotencyKey}"`).toBe(keysOf(node)[0]);
  });

  it("is OutcomeUnknown when the first response was lost and the retries got NO_LEADER", async () => {
    const node = await fakeNode(hangUp, atDeadline(problem("NO_LEADER")));
    const error = await failure(clientOf(node).increment("k"));
    expect(error).toBeInstanceOf(OutcomeUnknown);
  });

  it("is OutcomeUnknown when every attempt got OUTCOME_UNKNOWN", async () => {
    const node = await fakeNode(problem("OUTCOME_UNKNOWN"), atDeadline(problem("OUTCOME_UNKNOWN")));
    const error = await failure(clientOf(node).increment("k"));
    expect(error).toBeInstanceOf(OutcomeUnknown);
    expect(node.asked.length).toBeGreaterThan(1);
    expect(new Set(keysOf(node)).size).toBe(1);
  });

  it("is Unavailable in a browser when the node only redirected and no leader is known", async () => {
    const node = await fakeNode(
      routes({ "GET /v1/cluster": atDeadline(json(200, "{}")), POST: redirect(() => "http://127.0.0.1:1") }),
    );
    const client = new RaftallyClient({ urls: [node.url], fetch: browserFetch, discoverMs: 0 });
    const error = await failure(client.increment("k"));
    expect(error).toBeInstanceOf(Unavailable);
    expect(error).toMatchObject({ code: "NO_LEADER", outcome: "not-applied" });
  });
});

describe.concurrent("a failed write", () => {
  it("is Unavailable when every attempt got NO_LEADER", async () => {
    const node = await fakeNode(problem("NO_LEADER", { retryAfterMs: 10_000 }));
    const error = await failure(clientOf(node).increment("k", {}, { timeoutMs: 5_000 }));
    expect(error).toBeInstanceOf(Unavailable);
    expect(error).toMatchObject({ code: "NO_LEADER" });
  });

  it("is Refused when a response is lost and the retry gets LIMIT_REACHED from the state machine", async () => {
    const node = await fakeNode(hangUp, problem("LIMIT_REACHED"));
    expect(await failure(clientOf(node).increment("k"))).toBeInstanceOf(Refused);
  });

  it("is OutcomeUnknown when a response is lost and the retry gets INVALID_BODY, which says nothing about the first attempt", async () => {
    const node = await fakeNode(hangUp, problem("INVALID_BODY"));
    expect(await failure(clientOf(node).increment("k"))).toBeInstanceOf(OutcomeUnknown);
  });

  it("is OutcomeUnknown without waiting for the deadline when a server responds with an HTML 404", async () => {
    const node = await fakeNode(json(404, "<html>"));
    const error = await failure(clientOf(node).increment("k", {}, NO_DEADLINE));
    expect(error).toBeInstanceOf(OutcomeUnknown);
    expect(error).toBeMessage("no problem document", 404, /\(.*\)$/);
  });

  it("is OutcomeUnknown when a 200 response has a malformed body", async () => {
    const node = await fakeNode(json(200, '{"value":1.5}'));
    expect(await failure(clientOf(node).increment("k"))).toBeInstanceOf(OutcomeUnknown);
  });
});

describe.concurrent("aborting a call", () => {
  it("rejects with the signal's reason when nothing was sent", async () => {
    const node = await fakeNode(counted("1"));
    const signal = AbortSignal.abort(new Error("enough"));
    expect(await failure(clientOf(node).increment("k", {}, { signal }))).toEqual(new Error("enough"));
    expect(node.asked).toEqual([]);
  });

  it("rejects with OutcomeUnknown when the write was already sent", async () => {
    const stop = new AbortController();
    const node = await fakeNode(() => stop.abort(new Error("enough")));
    const error = await failure(clientOf(node).increment("k", {}, { signal: stop.signal }));
    expect(error).toBeInstanceOf(OutcomeUnknown);
    expect((error as Error).cause).toEqual(new Error("enough"));
    expect(node.asked.length).toBe(1);
  });

  it("rejects a read in flight with the signal's reason", async () => {
    const stop = new AbortController();
    const node = await fakeNode(() => stop.abort(new Error("enough")));
    expect(await failure(clientOf(node).get("k", { signal: stop.signal }))).toEqual(new Error("enough"));
  });

  it("interrupts the backoff between two attempts", async () => {
    const node = await fakeNode(problem("NO_LEADER", { retryAfterMs: 3_600_000 }));
    const options = { ...NO_DEADLINE, signal: AbortSignal.timeout(400) };
    const error = await failure(clientOf(node).increment("k", {}, options));
    expect(error).toMatchObject({ name: "TimeoutError" });
    expect(node.asked.length).toBe(1);
  });
});

/** Nothing runs beside these: they move the clock. */
describe("a write whose first answer was lost", () => {
  it.each([
    ["is retried after eight minutes, while the cluster still has its idempotency key", 8, "it resolved"],
    ["is not retried after ten minutes, because it might count twice", 10, "the outcome is unknown"],
  ])("%s", async (_, minutes, ending) => {
    const now = performance.now.bind(performance);
    let lateMs = 0;
    const clock = vi.spyOn(performance, "now").mockImplementation(() => now() + lateMs);
    onTestFinished(() => clock.mockRestore());
    const lost: Answer = (asked, response) => {
      lateMs = minutes * 60_000;
      hangUp(asked, response);
    };
    const node = await fakeNode(lost, counted("1"));
    const error = await failure(clientOf(node).increment("k", {}, { timeoutMs: 3_600_000 }));
    expect(error instanceof OutcomeUnknown ? "the outcome is unknown" : error).toBe(ending);
    expect(node.asked).toHaveLength(error instanceof OutcomeUnknown ? 1 : 2);
  });
});
