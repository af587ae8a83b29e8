import { beforeEach, describe, expect, it } from "vitest";
import { InvariantViolation } from "../../../src/base/index.ts";
import { nodeId } from "../../../src/raft/index.ts";
import { type Bench, bodyOf, expectRefusal, get, INCREMENT, makeBench, post } from "../kits/kit.ts";

const MAX = "9223372036854775807";
const MIN = "-9223372036854775808";

let bench: Bench;
beforeEach(() => {
  bench = makeBench();
});

describe("an increment", () => {
  it("adds 1 without a body, and returns the value, revision and log index", async () => {
    await post(bench, INCREMENT);
    const response = await post(bench, INCREMENT);
    expect(response.status).toBe(200);
    expect(await response.text()).toBe(
      '{"key":"hits","value":2,"revision":2,"changed":true,"index":2,"term":3}',
    );
    expect(response.headers.get("content-type")).toBe("application/json");
    expect(response.headers.get("etag")).toBe('"2"');
    expect(response.headers.get("idempotency-replayed")).toBeNull();
  });

  it.each([
    ["1 for an empty JSON object", "{}", "1"],
    ["1 for an empty JSON object with spaces", " { } ", "1"],
    ["5 for by: 5", '{"by":5}', "5"],
    ["-5 for by: -5 with whitespace around it", '\n{ "by" : -5 }\t', "-5"],
    ["0 for by: 0", '{"by":0}', "0"],
    ["0 for by: -0", '{"by":-0}', "0"],
    ["a requested amount of 15 digits", '{"by":999999999999999}', "999999999999999"],
    ["a requested amount of 2^53 + 1", '{"by":9007199254740993}', "9007199254740993"],
    ["2^63 - 1 if that is the requested amount", `{"by":${MAX}}`, MAX],
    ["-2^63 if that is the requested amount", `{"by":${MIN}}`, MIN],
    ["2^63 - 1 if min and max span the 64-bit range", `{"by":${MAX},"max":${MAX},"min":${MIN}}`, MAX],
    ["7 for by: 7 with a deduplication ID that looks like a float", '{"by":7,"once":"1.5e3"}', "7"],
  ])("adds exactly %s", async (_, body, value) => {
    const response = await post(bench, INCREMENT, { body });
    expect(await response.text()).toContain(`"value":${value},`);
    expect(response.status).toBe(200);
  });

  it.each([
    ["[]", "{}"],
    ["{}", " [ ]\n"],
  ])(
    "with the body %j counts once if it is retried with %j, as PHP encodes empty options",
    async (first, retry) => {
      const headers = { "Idempotency-Key": "k" };
      expect((await post(bench, INCREMENT, { body: first, headers })).status).toBe(200);
      const response = await post(bench, INCREMENT, { body: retry, headers });
      expect(response.headers.get("idempotency-replayed")).toBe("true");
      expect(await bodyOf(response)).toMatchObject({ value: 1 });
    },
  );

  it("with an empty body succeeds even if its Content-Type is text/csv", async () => {
    const response = await post(bench, INCREMENT, { body: "", headers: { "Content-Type": "text/csv" } });
    expect(response.status).toBe(200);
  });

  it("accepts application/json with parameters and in any letter case", async () => {
    const headers = { "Content-Type": "Application/JSON ; charset=utf-8" };
    expect((await post(bench, INCREMENT, { body: '{"by":2}', headers })).status).toBe(200);
  });

  it("counts a deduplication ID (once) only once, and reports changed: false for the repeat", async () => {
    const first = await (await post(bench, INCREMENT, { body: '{"once":"ann"}' })).text();
    const second = await (await post(bench, INCREMENT, { body: '{"once":"ann"}' })).text();
    expect(first).toContain('"value":1,"revision":1,"changed":true');
    expect(second).toContain('"value":1,"revision":1,"changed":false');
  });

  it("refuses a deduplication ID (once) with control characters, and counts nothing", async () => {
    const response = await post(bench, INCREMENT, { body: '{"once":"a\\u0000"}' });
    await expectRefusal(response, "INVALID_BODY", /^once must not contain control characters/);
    expect(bench.service.counter("hits")).toBeUndefined();
  });

  it("is refused with the current value if it would exceed max", async () => {
    await post(bench, INCREMENT, { body: '{"by":90}' });
    const response = await post(bench, INCREMENT, { body: '{"by":20,"max":100}' });
    const problem = await expectRefusal(response, "LIMIT_REACHED", /90/);
    expect(problem).not.toHaveProperty("position");
    expect(bench.service.counter("hits")?.value).toBe(90n);
  });

  it("gets COUNTER_OVERFLOW and changes nothing if the counter is at the 64-bit maximum", async () => {
    await post(bench, INCREMENT, { body: `{"by":${MAX}}` });
    await expectRefusal(await post(bench, INCREMENT), "COUNTER_OVERFLOW", new RegExp(MAX));
    expect(bench.service.counter("hits")?.value).toBe(BigInt(MAX));
  });

  it("returns the bare number for Accept: text/plain", async () => {
    const response = await post(bench, INCREMENT, {
      body: `{"by":${MIN}}`,
      headers: { Accept: "text/plain" },
    });
    expect(await response.text()).toBe(`${MIN}\n`);
    expect(response.headers.get("content-type")).toBe("text/plain; charset=utf-8");
    expect(response.headers.get("etag")).toBe('"1"');
  });
});

describe("an idempotency key", () => {
  it("replays the first result and counts once, whether the key is quoted or bare", async () => {
    const first = await post(bench, INCREMENT, { headers: { "Idempotency-Key": '"order-17"' } });
    await post(bench, INCREMENT);
    const again = await post(bench, INCREMENT, { headers: { "Idempotency-Key": "order-17" } });
    expect(first.headers.get("idempotency-replayed")).toBeNull();
    expect(again.headers.get("idempotency-replayed")).toBe("true");
    // The first attempt was entry 1; the place in the answer is that of the retry.
    expect(await first.json()).toMatchObject({ value: 1, index: 1 });
    expect(await again.json()).toMatchObject({ value: 1, revision: 1, index: 3 });
    expect(bench.service.counter("hits")?.value).toBe(2n);
  });

  it("of a refused write gets the same refusal on a retry, even if the write would succeed now", async () => {
    const headers = { "Idempotency-Key": "k" };
    await expectRefusal(await post(bench, INCREMENT, { body: '{"max":0}', headers }), "LIMIT_REACHED");
    await post(bench, INCREMENT, { body: '{"by":-10}' });
    const again = await post(bench, INCREMENT, { body: '{"max":0}', headers });
    expect(again.headers.get("idempotency-replayed")).toBe("true");
    await expectRefusal(again, "LIMIT_REACHED");
  });

  it("that is reused with another body gets IDEMPOTENCY_KEY_REUSED, and nothing is counted", async () => {
    const headers = { "Idempotency-Key": "k" };
    await post(bench, INCREMENT, { headers });
    const other = await post(bench, INCREMENT, { body: '{"by":2}', headers });
    await expectRefusal(other, "IDEMPOTENCY_KEY_REUSED");
    expect(bench.service.counter("hits")?.value).toBe(1n);
  });

  it("that is reused for another batch fails the batch without blaming one operation (position), as does an unknown session", async () => {
    const headers = { "Idempotency-Key": "k" };
    await post(bench, "/v1/batch", { body: '{"operations":[{"key":"a"}]}', headers });
    const other = await post(bench, "/v1/batch", { body: '{"operations":[{"key":"b"}]}', headers });
    expect(await expectRefusal(other, "IDEMPOTENCY_KEY_REUSED")).not.toHaveProperty("position");
    const lost = { "Raftally-Session": "id=9, seq=1, first=1" };
    const gone = await post(bench, "/v1/batch", { body: '{"operations":[{"key":"b"}]}', headers: lost });
    expect(await expectRefusal(gone, "SESSION_EXPIRED")).not.toHaveProperty("position");
  });

  it("makes a repeated batch return the first results, and a repeated POST /v1/sessions the same session ID", async () => {
    const headers = { "Idempotency-Key": "b" };
    const body = '{"operations":[{"key":"a"},{"key":"b"}]}';
    const first = await bodyOf(await post(bench, "/v1/batch", { body, headers }));
    const again = await post(bench, "/v1/batch", { body, headers });
    expect(await again.json()).toMatchObject({ results: first.results });
    expect(again.headers.get("idempotency-replayed")).toBe("true");
    const session = { headers: { "Idempotency-Key": "s" } };
    const opened = await bodyOf(await post(bench, "/v1/sessions", session));
    expect(await (await post(bench, "/v1/sessions", session)).json()).toMatchObject({
      session: opened.session,
    });
  });
});

describe("a client session, which numbers its writes for deduplication,", () => {
  async function open(): Promise<number> {
    const response = await post(bench, "/v1/sessions");
    expect(response.status).toBe(201);
    const answer = await bodyOf(response);
    expect(answer).toEqual({ session: expect.any(Number), index: expect.any(Number), term: 3 });
    return answer.session ?? 0;
  }

  it("applies each sequence number once, and replays a retry", async () => {
    const id = await open();
    const place = { "Raftally-Session": `id=${id}, seq=1, first=1` };
    await post(bench, INCREMENT, { headers: place });
    const again = await post(bench, INCREMENT, { headers: place });
    expect(again.headers.get("idempotency-replayed")).toBe("true");
    expect(bench.service.counter("hits")?.value).toBe(1n);
  });

  it("refuses a sequence number that the client has already acknowledged, and an unknown session ID", async () => {
    const id = await open();
    await post(bench, INCREMENT, { headers: { "Raftally-Session": `id=${id},seq=2,first=2` } });
    const late = await post(bench, INCREMENT, {
      headers: { "Raftally-Session": `first=1, seq=1, id=${id}` },
    });
    await expectRefusal(late, "SESSION_EXPIRED");
    const unknown = await post(bench, "/v1/batch", {
      body: '{"operations":[{"key":"a"}]}',
      headers: { "Raftally-Session": "id=999, seq=1, first=1" },
    });
    await expectRefusal(unknown, "SESSION_EXPIRED");
    expect(bench.service.counter("a")).toBeUndefined();
  });
});

describe("a batch", () => {
  it("applies its operations in order, even several on the same key", async () => {
    await post(bench, "/v1/counters/old/increment");
    const operations = [
      { key: "a", by: 2 },
      { op: "increment", key: "a", by: 3, max: 5 },
      { op: "set", key: "b", value: 9, ifRevision: 0 },
      { op: "delete", key: "old" },
      { key: "u", once: "ann" },
      { key: "u", once: "ann" },
    ];
    const response = await post(bench, "/v1/batch", { body: JSON.stringify({ operations }) });
    expect(response.status).toBe(200);
    const answer = await bodyOf(response);
    expect(answer).toMatchObject({ index: 2, term: 3 });
    expect(answer.results?.map(({ key, value, changed }) => [key, value, changed])).toEqual([
      ["a", 2, true],
      ["a", 5, true],
      ["b", 9, true],
      ["old", 0, true],
      ["u", 1, true],
      ["u", 1, false],
    ]);
    expect(bench.service.counter("old")).toBeUndefined();
  });

  it('with ifRevision "any" changes only existing counters, and refuses an invalid ifRevision', async () => {
    const change = (key: string, revision: string): Promise<Response> =>
      post(bench, "/v1/batch", {
        body: `{"operations":[{"op":"set","key":"${key}","value":5,"ifRevision":${revision}},{"op":"delete","key":"${key}","ifRevision":${revision}}]}`,
      });
    await expectRefusal(await change("a", '"any"'), "REVISION_MISMATCH", /does not exist/);
    await post(bench, "/v1/counters/a/increment");
    expect((await change("a", '"any"')).status).toBe(200);
    expect(bench.service.counter("a")).toBeUndefined();
    for (const other of ['"Any"', '"*"', "null", "1.5", "9007199254740993"]) {
      await expectRefusal(
        await change("a", other),
        "INVALID_BODY",
        /ifRevision must be a revision, 0 or "any"; got /,
      );
    }
  });

  it("changes nothing if one operation is refused, and reports that operation's position", async () => {
    await post(bench, "/v1/counters/a/increment");
    const body = '{"operations":[{"key":"b"},{"key":"a","by":5,"max":3}]}';
    const problem = await expectRefusal(await post(bench, "/v1/batch", { body }), "LIMIT_REACHED");
    expect(problem["position"]).toBe(1);
    expect(bench.service.counter("b")).toBeUndefined();
    const stale = '{"operations":[{"op":"delete","key":"a","ifRevision":7}]}';
    await expectRefusal(await post(bench, "/v1/batch", { body: stale }), "REVISION_MISMATCH");
  });

  it("keeps 64-bit values exact in the request and the response", async () => {
    const body = `{"operations":[{"op":"set","key":"a","value":${MIN}},{"key":"b","by":9007199254740993}]}`;
    const text = await (await post(bench, "/v1/batch", { body })).text();
    expect(text).toContain(`"value":${MIN},`);
    expect(text).toContain('"value":9007199254740993,');
  });

  it("of 1,000 operations, the maximum, is applied in full", async () => {
    const operations = Array.from({ length: 1_000 }, () => ({ key: "a" }));
    const response = await post(bench, "/v1/batch", { body: JSON.stringify({ operations }) });
    expect((await bodyOf(response)).results).toHaveLength(1_000);
    expect(bench.service.counter("a")?.value).toBe(1_000n);
  });
});

describe("a write that the node cannot complete", () => {
  it("at a follower is redirected to the leader, with the path's percent-encoding unchanged", async () => {
    bench.service.instead = { kind: "redirect", leader: nodeId("n2"), url: "http://127.0.0.1:4001" };
    const response = await post(bench, "/v1/counters/a%2Fb%20c/increment");
    const problem = await expectRefusal(response, "NOT_LEADER");
    expect(response.headers.get("location")).toBe("http://127.0.0.1:4001/v1/counters/a%2Fb%20c/increment");
    expect(problem["leader"]).toEqual({ id: "n2", url: "http://127.0.0.1:4001" });
    expect(problem).not.toHaveProperty("retryAfterMs");
    expect(response.headers.get("retry-after")).toBeNull();
  });

  it.each([
    ["NO_LEADER", 503, "not-applied"],
    ["OVERLOADED", 503, "not-applied"],
    ["SHUTTING_DOWN", 503, "not-applied"],
    ["STATE_DIVERGED", 503, "not-applied"],
    ["OUTCOME_UNKNOWN", 504, "unknown"],
  ] as const)(
    "because of %s gets that error code, Retry-After, and an outcome that says whether it may have been applied",
    async (code, status, outcome) => {
      bench.service.instead = { kind: "failed", code, detail: "It is so.", retryAfterMs: 1_200 };
      const response = await post(bench, INCREMENT);
      const problem = await expectRefusal(response, code, "It is so.");
      expect([response.status, problem["outcome"], problem["retryAfterMs"]]).toEqual([
        status,
        outcome,
        1_200,
      ]);
      expect(response.headers.get("retry-after")).toBe("2");
    },
  );

  it("because an invariant is violated gets INTERNAL with an unknown outcome, and the fatal-error handler is called", async () => {
    bench.service.instead = async () => {
      throw new InvariantViolation("one and one are two");
    };
    const problem = await expectRefusal(await post(bench, INCREMENT), "INTERNAL");
    expect(problem["outcome"]).toBe("unknown");
    expect(bench.fatal).toEqual([new InvariantViolation("one and one are two")]);
    expect(bench.errors).toEqual([]);
  });

  it("because of an unexpected exception gets INTERNAL, and the exception's text is logged but not sent to the client", async () => {
    bench.service.instead = async () => {
      throw new TypeError("secret");
    };
    const problem = await expectRefusal(await post(bench, INCREMENT), "INTERNAL");
    expect(JSON.stringify(problem)).not.toContain("secret");
    expect(bench.errors).toEqual([new TypeError("secret")]);
    expect(bench.fatal).toEqual([]);
  });
});

describe("a client's X-Request-Id", () => {
  it("is echoed if it is valid, and otherwise replaced by a unique generated ID", async () => {
    const id = "0af7651916cd43dd-8448eb211c80319c";
    const echoed = await post(bench, INCREMENT, { headers: { "X-Request-Id": id } });
    expect(echoed.headers.get("x-request-id")).toBe(id);
    const made = new Set<string | null>();
    for (const given of ["", "a b", "x".repeat(129), '"><script>']) {
      const response = await get(bench, "/livez", { "X-Request-Id": given });
      made.add(response.headers.get("x-request-id"));
      expect(response.headers.get("x-request-id")).toMatch(/^[0-9a-f]{8}-[0-9a-z]+$/);
    }
    expect(made.size).toBe(4);
  });
});
