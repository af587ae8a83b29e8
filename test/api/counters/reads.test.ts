import { beforeEach, describe, expect, it } from "vitest";
import { nodeId } from "../../../src/raft/index.ts";
import { type Bench, bodyOf, expectRefusal, get, makeBench, message, post } from "../kits/kit.ts";

let bench: Bench;
beforeEach(() => {
  bench = makeBench();
});

async function write(key: string, by = 1): Promise<void> {
  const path = `/v1/counters/${encodeURIComponent(key)}/increment`;
  expect((await post(bench, path, { body: `{"by":${by}}` })).status).toBe(200);
}

describe("reading a counter", () => {
  it("returns its value and revision, and the log index of the read", async () => {
    await write("hits", 5);
    const response = await get(bench, "/v1/counters/hits");
    expect(response.status).toBe(200);
    expect(await response.text()).toBe('{"key":"hits","value":5,"revision":1,"index":1,"term":3}');
    expect(response.headers.get("etag")).toBe('"1"');
    expect(response.headers.get("cache-control")).toBe("no-cache");
    expect(response.headers.get("vary")).toBe("Accept");
    expect(response.headers.get("raftally-age-ms")).toBeNull();
    expect(bench.service.reads.filter(({ query }) => query.kind !== "settings")).toEqual([
      { query: { kind: "get", key: "hits" }, consistency: "linearizable" },
    ]);
  });

  it("answers 404 for a counter never written", async () => {
    await expectRefusal(
      await get(bench, "/v1/counters/nope"),
      "COUNTER_NOT_FOUND",
      message("no such counter", '"nope"'),
    );
  });

  it('with consistency=stale reports the data\'s age in a header and the body, or "unknown" if the node does not know it', async () => {
    await write("hits");
    const response = await get(bench, "/v1/counters/hits?consistency=stale");
    expect(response.headers.get("raftally-age-ms")).toBe("42");
    expect(await response.json()).toEqual({
      key: "hits",
      value: 1,
      revision: 1,
      index: 1,
      term: 3,
      ageMs: 42,
    });
    expect(bench.service.reads.at(-1)?.consistency).toBe("stale");
    bench.service.ageMs = undefined;
    for (const path of ["/v1/counters/hits", "/v1/counters"]) {
      const unknown = await get(bench, `${path}?consistency=stale`);
      expect(unknown.headers.get("raftally-age-ms")).toBe("unknown");
      expect(await unknown.text()).not.toContain("ageMs");
    }
  });

  it("finds a percent-encoded key that contains slashes, Unicode, spaces or other special characters", async () => {
    for (const key of ["a/b", "items:acme", "ünï😀", "a b+c", "%", "...", "x?y#z", "a\\b", "__proto__"]) {
      await write(key);
      const response = await get(bench, `/v1/counters/${encodeURIComponent(key)}`);
      expect(await response.json()).toMatchObject({ key, value: 1 });
      expect(bench.service.counter(key)?.value).toBe(1n);
    }
  });

  it.each([
    ["the number as plain text", "text/plain", true],
    ["the number as plain text", "text/*", true],
    ["the number as plain text", "TEXT/PLAIN;charset=utf-8", true],
    ["the number as plain text", "text/plain, application/json;q=0.9", true],
    ["the number as plain text", "application/json;q=0.1, text/plain;q=0.2", true],
    ["the number as plain text", "*/*;q=0.1, text/plain", true],
    ["the number as plain text", "application/json;q=0, */*", true],
    ["JSON", "application/json", false],
    ["JSON", "*/*", false],
    ["JSON", "text/html, */*;q=0.8", false],
    ["JSON", "text/plain, application/json", false],
    ["JSON", "text/plain;q=0.5, application/json", false],
    ["JSON", "text/plain;q=0", false],
    ["JSON", "text/*;q=0.3, */*;q=0.5", false],
    ["JSON", "image/png", false],
    ["JSON", "text/plain;q=2", false],
    ["JSON", "", false],
  ])("responds with %s for Accept: %j", async (_, accept, text) => {
    await write("hits", 7);
    const response = await get(bench, "/v1/counters/hits", { Accept: accept });
    expect(response.status).toBe(200);
    if (text) expect(await response.text()).toBe("7\n");
    else expect(await response.json()).toMatchObject({ value: 7 });
  });

  it("responds with 304 if If-None-Match has the current revision", async () => {
    await write("hits");
    for (const tag of ['"1"', 'W/"1"', '"0", "1"', "*"]) {
      const response = await get(bench, "/v1/counters/hits", { "If-None-Match": tag });
      expect([response.status, await response.text()]).toEqual([304, ""]);
      expect(response.headers.get("etag")).toBe('"1"');
    }
    await write("hits");
    expect((await get(bench, "/v1/counters/hits", { "If-None-Match": '"1"' })).status).toBe(200);
  });

  it("returns READ_TIMEOUT with Retry-After if no majority confirms the read", async () => {
    bench.service.refuseReads = {
      kind: "failed",
      code: "READ_TIMEOUT",
      detail: "No majority.",
      retryAfterMs: 250,
    };
    for (const path of ["/v1/counters/hits", "/v1/counters"]) {
      const response = await get(bench, path);
      expect(response.headers.get("retry-after")).toBe("1");
      const problem = await expectRefusal(response, "READ_TIMEOUT", "No majority.");
      expect(problem["retryAfterMs"]).toBe(250);
    }
  });

  it("answers HEAD like GET without a body", async () => {
    await write("hits");
    const response = await bench.api.request("/v1/counters/hits", { method: "HEAD" });
    expect([response.status, await response.text()]).toEqual([200, ""]);
    expect(response.headers.get("etag")).toBe('"1"');
  });
});

describe("listing counters", () => {
  it("returns each counter once across the pages, sorted by the bytes of its key", async () => {
    const keys = ["a", "a:1", "a/2", "b", "é", "\uffff", "😀", "Z"];
    for (const key of keys) await write(key);
    const seen: string[] = [];
    let cursor = "";
    for (let pages = 0; ; pages++) {
      expect(pages).toBeLessThan(4);
      const page = await bodyOf(await get(bench, `/v1/counters?limit=3${cursor}`));
      expect(page).toMatchObject({ index: 8, term: 3 });
      seen.push(...(page.counters ?? []).map((row) => row.key));
      if (page.next === undefined) break;
      cursor = `&cursor=${page.next}`;
    }
    expect(seen).toEqual(["Z", "a", "a/2", "a:1", "b", "é", "\uffff", "😀"]);
  });

  it("with a prefix returns only keys with that prefix, on the first page and the next", async () => {
    for (const key of ["items:a", "items:b", "items:b c", "other"]) await write(key);
    const first = await bodyOf(await get(bench, "/v1/counters?prefix=items%3A&limit=2"));
    expect(first.counters).toEqual([
      { key: "items:a", value: 1, revision: 1 },
      { key: "items:b", value: 1, revision: 2 },
    ]);
    const second = await get(bench, `/v1/counters?prefix=items:&limit=2&cursor=${first.next}`);
    expect(await second.text()).toBe(
      '{"counters":[{"key":"items:b c","value":1,"revision":3}],"index":4,"term":3}',
    );
    const spaced = await bodyOf(await get(bench, "/v1/counters?prefix=items:b+c"));
    expect(spaced.counters).toHaveLength(1);
  });

  it("returns an empty list for a stale read of an empty store, with a default limit of 100", async () => {
    const response = await get(bench, "/v1/counters?consistency=stale");
    expect(await response.text()).toBe('{"counters":[],"index":0,"term":3,"ageMs":42}');
    expect(bench.service.reads.filter(({ query }) => query.kind !== "settings")).toEqual([
      {
        query: { kind: "list", prefix: "", after: undefined, limit: 100, caller: "address unknown" },
        consistency: "stale",
      },
    ]);
  });
});

describe("the status and health routes", () => {
  it("/v1/cluster shows the node's status, and omits fields without a value", async () => {
    const response = await get(bench, "/v1/cluster");
    const status = await response.json();
    expect(status).toMatchObject({
      id: "n1",
      role: "leader",
      leader: { id: "n1" },
      idempotencyWindowMs: 600_000,
      settingsChanged: 0,
    });
    expect(status).toMatchObject({
      incarnation: "0".repeat(32),
      peerAddress: "127.0.0.1:4100",
      apiUrl: "http://127.0.0.1:4000",
      state: "running",
    });
    expect(status).not.toHaveProperty("alarm");
    expect(response.headers.get("content-type")).toBe("application/json");
  });

  it("/livez responds with 200 even while no leader is known", async () => {
    bench.service.readiness = [{ name: "leader", ok: false, detail: "none known" }];
    const response = await get(bench, "/livez");
    expect([response.status, await response.text()]).toEqual([200, "ok\n"]);
    expect(await (await get(bench, "/livez?verbose")).text()).toBe("[+]process ok\nlivez check passed\n");
  });

  it("/readyz lists each check, and responds with 503 if one fails", async () => {
    expect(await (await get(bench, "/readyz")).text()).toBe("ok\n");
    expect(await (await get(bench, "/readyz?verbose=1")).text()).toBe(
      "[+]leader ok\n[+]applied ok: 0 entries behind\nreadyz check passed\n",
    );
    bench.service.readiness = [
      { name: "leader", ok: false, detail: "none known" },
      { name: "disk", ok: true, detail: "" },
    ];
    const response = await get(bench, "/readyz");
    expect(response.status).toBe(503);
    expect(await response.text()).toBe("[-]leader failed: none known\n[+]disk ok\nreadyz check failed\n");
  });

  it("/readyz?leader responds with 200 only on a ready leader", async () => {
    expect(await (await get(bench, "/readyz?leader")).text()).toBe("ok\n");
    const other = { id: nodeId("n2"), url: "http://127.0.0.1:4001" };
    bench.service.about = { role: "follower", leader: other };
    expect((await get(bench, "/readyz")).status).toBe(200);
    const follower = await get(bench, "/readyz?leader");
    expect([follower.status, await follower.text()]).toEqual([
      503,
      "[+]leader ok\n[+]applied ok: 0 entries behind\n[-]leads failed: n2 leads\nreadyz check failed\n",
    ]);
    bench.service.about = { role: "candidate", leader: undefined };
    expect((await get(bench, "/readyz?leader")).status).toBe(503);
    bench.service.about = {};
    bench.service.readiness = [{ name: "serving", ok: false, detail: "shutting down" }];
    expect((await get(bench, "/readyz?leader")).status).toBe(503);
  });

  it("/livez and /readyz respond to HEAD with the status and no body", async () => {
    for (const path of ["/livez", "/readyz", "/readyz?leader"]) {
      const response = await bench.api.request(path, { method: "HEAD" });
      expect([response.status, await response.text()]).toEqual([200, ""]);
    }
    bench.service.about = { role: "follower" };
    bench.service.readiness = [{ name: "leader", ok: false, detail: "none known" }];
    for (const path of ["/readyz", "/readyz?leader"]) {
      expect((await bench.api.request(path, { method: "HEAD" })).status).toBe(503);
    }
    expect((await bench.api.request("/livez", { method: "HEAD" })).status).toBe(200);
  });

  it("/ serves a help text whose examples use this node's address", async () => {
    const response = await get(bench, "/", { Host: "127.0.0.1:4000" });
    expect(response.headers.get("content-type")).toBe("text/plain; charset=utf-8");
    expect(await response.text()).toContain(
      "curl -L -X POST http://127.0.0.1:4000/v1/counters/hits/increment",
    );
  });
});

describe.each(["counters?", "counters?order=value&", "sum?", "top?per=day&last=1&", "watch?"])(
  "GET /v1/%s with a prefix that ends in *",
  (start) => {
    const path = `/v1/${start}prefix=stock:*`;

    it("is refused if no key starts with it", async () => {
      await write("stock:a");
      await expectRefusal(await get(bench, path), "INVALID_QUERY", message("prefix with a star", "stock:*"));
    });

    it("succeeds if a key has a literal star", async () => {
      await write("stock:*:a");
      const response = await get(bench, path);
      await response.body?.cancel();
      expect(response.status).toBe(200);
    });
  },
);

it("a later page of a prefix that ends in * is empty once its counters have been deleted", async () => {
  const keys = ["a*1", "a*2"];
  for (const key of keys) await write(key);
  const { next } = await bodyOf(await get(bench, "/v1/counters?prefix=a*&limit=1"));
  for (const key of keys) await bench.api.request(`/v1/counters/${key}`, { method: "DELETE" });
  expect(await bodyOf(await get(bench, `/v1/counters?prefix=a*&cursor=${next}`))).toMatchObject({
    counters: [],
  });
});
