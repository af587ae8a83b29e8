import { beforeEach, describe, expect, it } from "vitest";
import { type Bench, bodyOf, expectRefusal, get, makeBench, message } from "../kits/kit.ts";

let bench: Bench;
beforeEach(() => {
  bench = makeBench();
});

async function set(values: Readonly<Record<string, number | bigint>>): Promise<void> {
  for (const [key, value] of Object.entries(values)) {
    const result = await bench.service.write({ operation: { kind: "set", key, value: BigInt(value) } });
    expect(result.kind).toBe("applied");
  }
}

async function keysOf(path: string): Promise<string[]> {
  const response = await get(bench, path);
  expect(response.status).toBe(200);
  return ((await bodyOf(response)).counters ?? []).map(({ key }) => key);
}

/** All pages, one after the other. */
async function follow(path: string): Promise<string[]> {
  const keys: string[] = [];
  for (let next: string | undefined = ""; next !== undefined;) {
    const cursor: string = next === "" ? "" : `&cursor=${next}`;
    const page = await bodyOf(await get(bench, `${path}${cursor}`));
    keys.push(...(page.counters ?? []).map(({ key }) => key));
    next = page.next;
  }
  return keys;
}

const READS = [
  "/v1/counters/a",
  "/v1/counters",
  "/v1/counters?match=*",
  "/v1/sum",
  "/v1/query?expression=a",
] as const;

describe("a read", () => {
  it.each(READS)(
    "at %s passes consistency and minIndex to the node, and reports the data's age only for a stale read",
    async (path) => {
      await set({ a: 1 });
      const and = path.includes("?") ? "&" : "?";
      const response = await get(bench, `${path}${and}minIndex=17&consistency=stale`);
      expect(response.status).toBe(200);
      expect(response.headers.get("raftally-age-ms")).toBe("42");
      expect(response.headers.get("cache-control")).toBe("no-cache");
      expect(await response.text()).toMatch(/"index":1,"term":3,"ageMs":42\}$/);
      expect(bench.service.reads.at(-1)).toMatchObject({ consistency: "stale", minIndex: 17 });
      expect((await get(bench, `${path}${and}minIndex=0`)).headers.get("raftally-age-ms")).toBeNull();
      expect(bench.service.reads.at(-1)).toMatchObject({ consistency: "linearizable", minIndex: 0 });
    },
  );

  it.each(READS)(
    "at %s gets INVALID_QUERY for a malformed minIndex, and READ_TIMEOUT with Retry-After if the node times out",
    async (path) => {
      const and = path.includes("?") ? "&" : "?";
      for (const index of ["-1", "1.5", "", "9007199254740992", "x"]) {
        const wanted = message("not a whole number", "minIndex", 0, Number.MAX_SAFE_INTEGER, `"${index}"`);
        await expectRefusal(await get(bench, `${path}${and}minIndex=${index}`), "INVALID_QUERY", wanted);
      }
      bench.service.refuseReads = {
        kind: "failed",
        code: "READ_TIMEOUT",
        detail: "not yet",
        retryAfterMs: 2_500,
      };
      const late = await get(bench, path);
      expect(late.headers.get("retry-after")).toBe("3");
      await expectRefusal(late, "READ_TIMEOUT", "not yet");
    },
  );

  it.each([...READS.slice(2), "/v1/subjects"])(
    "that scans many counters gets QUERY_TOO_LARGE if it takes too long: %s",
    async (path) => {
      bench.service.insteadOfAnswers = { kind: "tooMuch", detail: "it took longer than 2,000 ms" };
      const response = await get(bench, path);
      expect(response.status).toBe(422);
      await expectRefusal(response, "QUERY_TOO_LARGE", "it took longer than 2,000 ms");
      bench.service.insteadOfAnswers = { kind: "tooMuch", detail: "many wait", busy: true };
      await expectRefusal(await get(bench, "/v1/sum"), "OVERLOADED", "many wait");
    },
  );
});

describe("a plus sign in a query", () => {
  const hint = message("plus sign");

  it.each([
    "/v1/counters?prefix=phone:+49",
    "/v1/counters?match=phone:+49*",
    "/v1/sum?prefix=phone:+49",
    "/v1/query?expression=phone:+4930",
  ])("is decoded as a space, and an empty result has a hint about it: %s", async (path) => {
    await set({ "phone:+4930": 3 });
    expect(await (await get(bench, path)).json()).toMatchObject({ hint });
    const encoded = (await (await get(bench, path.replace("+", "%2B"))).json()) as object;
    expect(encoded).toMatchObject(path.startsWith("/v1/sum") ? { sum: 3 } : { counters: [{ value: 3 }] });
    expect(encoded).not.toHaveProperty("hint");
    await set({ "phone: 4930": 4 });
    const spaced = (await (await get(bench, path)).json()) as object;
    expect(spaced).toMatchObject(path.startsWith("/v1/sum") ? { sum: 4 } : { counters: [{ value: 4 }] });
    expect(spaced).not.toHaveProperty("hint");
  });

  it("causes no hint if it is percent-encoded", async () => {
    expect(await (await get(bench, "/v1/counters?prefix=phone:%2B49")).json()).not.toHaveProperty("hint");
  });
});

describe("listing by pattern and order", () => {
  beforeEach(() => set({ "a:1": 5, "a:2": -3, "a:x:1": 5, b: 9_007_199_254_740_993n, "c*": 0 }));

  it("returns only the keys that match the glob, and also the prefix if one is given", async () => {
    expect(await keysOf("/v1/counters?match=a:*")).toEqual(["a:1", "a:2", "a:x:1"]);
    expect(await keysOf("/v1/counters?match=*:[^1]")).toEqual(["a:2"]);
    expect(await keysOf("/v1/counters?prefix=a:x&match=*1")).toEqual(["a:x:1"]);
    expect(await keysOf("/v1/counters?match=c%5C*")).toEqual(["c*"]);
    expect(await keysOf("/v1/counters?match=z*")).toEqual([]);
  });

  it("sorts by value in either direction, and breaks ties by key", async () => {
    expect(await keysOf("/v1/counters?order=value")).toEqual(["a:2", "c*", "a:1", "a:x:1", "b"]);
    expect(await keysOf("/v1/counters?order=-value&limit=2")).toEqual(["b", "a:1"]);
    expect(await keysOf("/v1/counters?order=key")).toEqual(["a:1", "a:2", "a:x:1", "b", "c*"]);
  });

  it.each(["order=value", "order=-value", "order=key&match=*", "match=a*", "order=-value&prefix=a:"])(
    "returns every counter exactly once across the pages of %s",
    async (query) => {
      const whole = await keysOf(`/v1/counters?${query}`);
      expect(await follow(`/v1/counters?${query}&limit=1`)).toEqual(whole);
      expect(await follow(`/v1/counters?${query}&limit=2`)).toEqual(whole);
    },
  );

  it("uses the key index instead of a scan for a prefix in key order", async () => {
    await keysOf("/v1/counters?order=key&prefix=a");
    expect(bench.service.reads.at(-1)?.query.kind).toBe("list");
  });

  it("gets INVALID_QUERY for a cursor that came from a list with another order or prefix", async () => {
    const { next = "" } = await bodyOf(await get(bench, "/v1/counters?order=value&limit=1"));
    const wanted = message("invalid cursor");
    for (const query of ["order=-value", "order=key", "match=*", "order=value&prefix=b"]) {
      const response = await get(bench, `/v1/counters?${query}&cursor=${next}`);
      await expectRefusal(response, "INVALID_QUERY", wanted);
    }
    const forged = Buffer.from("205 a:1").toString("base64url");
    await expectRefusal(
      await get(bench, `/v1/counters?order=value&cursor=${forged}`),
      "INVALID_QUERY",
      wanted,
    );
    const beyond = Buffer.from("29223372036854775808 a:1").toString("base64url");
    await expectRefusal(
      await get(bench, `/v1/counters?order=value&cursor=${beyond}`),
      "INVALID_QUERY",
      wanted,
    );
  });

  it.each([
    ["the unknown sort order size", "order=size", message("invalid order", '"size"')],
    ["an empty glob", "match=", message("empty match")],
    ["a glob of 1,025 bytes", `match=${"a".repeat(1_025)}`, message("long parameter", "match", "1024")],
    ["a page size of 0", "limit=0", message("not a whole number", "limit", "1", "1000", '"0"')],
    [
      "the unknown parameter sort",
      "sort=key",
      message(
        "unknown query parameter",
        '"sort"',
        "prefix, match, order, limit, cursor, consistency, minIndex",
      ),
    ],
  ])("gets INVALID_QUERY for %s", async (_, query, detail) => {
    await expectRefusal(await get(bench, `/v1/counters?${query}`), "INVALID_QUERY", detail);
  });
});

describe("a sum", () => {
  it("of two counters at the 64-bit maximum is exact, and reports how many counters it includes", async () => {
    const max = 9_223_372_036_854_775_807n;
    await set({ "a:1": max, "a:2": max, "b:1": -1 });
    expect(await (await get(bench, "/v1/sum?prefix=a:")).text()).toBe(
      '{"prefix":"a:","sum":18446744073709551614,"counters":2,"groups":[],"more":false,"index":3,"term":3}',
    );
    expect(await (await get(bench, "/v1/sum")).json()).toMatchObject({ prefix: "", counters: 3 });
    expect(await (await get(bench, "/v1/sum?prefix=zzz")).json()).toMatchObject({ sum: 0, counters: 0 });
  });

  it("is grouped by the key segments after the prefix, up to depth", async () => {
    await set({ "items:acme:1": 2, "items:acme:2": 5, "items:globex": 7, other: 100 });
    expect(await (await get(bench, "/v1/sum?prefix=items:&depth=1")).json()).toEqual({
      prefix: "items:",
      sum: 14,
      counters: 3,
      groups: [
        { prefix: "items:acme:", sum: 7, counters: 2 },
        { prefix: "items:globex", sum: 7, counters: 1 },
      ],
      more: false,
      index: 4,
      term: 3,
    });
    expect(bench.service.reads.at(-1)?.query).toEqual({
      kind: "sum",
      caller: "address unknown",
      prefix: "items:",
      depth: 1,
      limit: 1_000,
    });
  });

  it.each(["9", "-1", "1.0", "", "x"])(
    "gets INVALID_QUERY if its grouping depth is not an integer from 0 to 8: depth=%s",
    async (depth) => {
      const detail = message("not a whole number", "depth", 0, 8, `"${depth}"`);
      await expectRefusal(await get(bench, `/v1/sum?depth=${depth}`), "INVALID_QUERY", detail);
    },
  );
});

describe("GET /v1/query with a list of keys and globs", () => {
  beforeEach(() => set({ a: 1, b: 2, "items:x": 3, "items:y": 4, "q,r": 5, "w*": 6, "s t": 7 }));

  it("returns each matching counter once, in key order, and omits keys that do not exist", async () => {
    expect(await (await get(bench, "/v1/query?expression=b,nope,items:*,items:y,a")).text()).toBe(
      '{"counters":[{"key":"a","value":1,"revision":1},{"key":"b","value":2,"revision":2},' +
        '{"key":"items:x","value":3,"revision":3},{"key":"items:y","value":4,"revision":4}],"index":7,"term":3}',
    );
    expect(await keysOf("/v1/query?expression=nope")).toEqual([]);
  });

  it("reads a percent-encoded comma or a backslash-escaped wildcard as a literal character of the key", async () => {
    expect(await keysOf("/v1/query?expression=q%2Cr,a")).toEqual(["a", "q,r"]);
    expect(await keysOf("/v1/query?expression=w%5C*")).toEqual(["w*"]);
    expect(bench.service.reads.at(-1)?.query).toMatchObject({ keys: ["w*"], globs: [] });
    expect(await keysOf("/v1/query?expression=s+t,s%20t")).toEqual(["s t"]);
    expect(await keysOf("/v1/query?expression=%5Bab%5D")).toEqual(["a", "b"]);
  });

  it("reads each repeated key= parameter as one literal key, even if it contains commas, brackets or *", async () => {
    await set({ "post[draft]": 8 });
    const keys = ["a", "post[draft]", "q,r", "s t", "w*"];
    const encoded = new URLSearchParams(
      [...keys, "items:*", "a"].map((key): [string, string] => ["key", key]),
    );
    expect(await keysOf(`/v1/query?${encoded}`)).toEqual(keys);
    expect(await keysOf("/v1/query?key=b&expression=a")).toEqual(["a", "b"]);
  });

  it("refuses an empty key, and more than 100 names in key and expression together", async () => {
    await expectRefusal(await get(bench, "/v1/query?key=a&key="), "INVALID_KEY");
    expect((await get(bench, `/v1/query?${"key=a&".repeat(100)}`)).status).toBe(200);
    await expectRefusal(await get(bench, `/v1/query?${"key=a&".repeat(100)}expression=b`), "INVALID_QUERY");
  });

  it("hints at the key parameter if an expression with encoded commas finds nothing", async () => {
    const read = async (expression: string) =>
      (await get(bench, `/v1/query?expression=${expression}`)).json();
    expect(await read("a%2Cb")).toMatchObject({ counters: [], hint: expect.stringContaining("key=") });
    expect(await read("q%2Cr")).not.toHaveProperty("hint");
  });

  it("returns more: true if the result is truncated", async () => {
    const row = { key: "a", value: 1n, revision: 1 };
    bench.service.insteadOfAnswers = { kind: "select", rows: [row], more: true };
    expect(await (await get(bench, "/v1/query?expression=*")).json()).toMatchObject({ more: true });
    expect(bench.service.reads.at(-1)?.query).toMatchObject({ limit: 1_000 });
  });

  it("accepts 100 keys in the expression, and gets INVALID_QUERY for 101", async () => {
    const names = (count: number): string => Array.from({ length: count }, (_, n) => `k${n}`).join(",");
    expect((await get(bench, `/v1/query?expression=${names(100)}`)).status).toBe(200);
    const detail = message("too many names", "100");
    await expectRefusal(await get(bench, `/v1/query?expression=${names(101)}`), "INVALID_QUERY", detail);
  });

  it.each([
    ["is missing", "", "INVALID_QUERY", message("missing expression")],
    ["is empty", "?expression=", "INVALID_QUERY", message("missing expression")],
    ["has two commas in a row", "?expression=a,,b", "INVALID_QUERY", message("empty name")],
    ["ends with a comma", "?expression=a,", "INVALID_QUERY", message("empty name")],
    [
      "is given twice",
      "?expression=a&expression=b",
      "INVALID_QUERY",
      message("repeated parameter", "expression"),
    ],
    [
      "has invalid UTF-8",
      "?expression=%ff",
      "INVALID_QUERY",
      message("invalid UTF-8 in a parameter", "expression"),
    ],
    [
      'is the reserved key ".."',
      "?expression=..",
      "INVALID_KEY",
      /^the key "\.\." in expression must not be/,
    ],
    ["has a key with a newline", "?expression=a%0A", "INVALID_KEY", /control characters/],
    ["has a key of 513 bytes", `?expression=${"a".repeat(513)}`, "INVALID_KEY", /512/],
    ["has a glob of 1,025 bytes", `?expression=*${"a".repeat(1_024)}`, "INVALID_QUERY", /at most 1024 bytes/],
  ] as const)("is refused if the expression parameter %s", async (_, query, code, detail) => {
    await expectRefusal(await get(bench, `/v1/query${query}`), code, detail);
  });
});
