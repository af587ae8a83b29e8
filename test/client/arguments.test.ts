/** Invalid arguments from untyped JavaScript are refused before anything is sent. */

import { describe, expect, it } from "vitest";
import type { RaftallyClient } from "../../src/client/index.ts";
import { RaftallyClient as Client, Refused } from "../../src/client/index.ts";
import { counted, fakeNode, json, redirect } from "./fake-node.ts";
import { clientOf, failure } from "./kit.ts";

/** Each is a call with which a program would have counted something that nobody meant. */
const MISTAKES: readonly [string, (client: RaftallyClient) => Promise<unknown>, string][] = [
  ["a key that is undefined", (client) => client.increment(undefined as never), "INVALID_KEY"],
  ["a key that is a number", (client) => client.get(5 as never), "INVALID_KEY"],
  ["a number as text", (client) => client.increment("k", { by: "5" as never }), "INVALID_BODY"],
  ["null for a number", (client) => client.set("k", null as never), "INVALID_BODY"],
  [
    "a hold that is undefined, which would be a sale",
    (client) => client.increment("k", { by: -2, event: "cart", hold: undefined as never }),
    "INVALID_BODY",
  ],
  [
    "a hold that is undefined in a batch",
    (client) => client.batch([{ key: "k", by: -2, event: "cart", hold: undefined as never }]),
    "INVALID_BODY",
  ],
  ["a misspelt field", (client) => client.increment("k", { By: 5 } as never), "INVALID_BODY"],
  [
    "idempotencyKey in the amount argument instead of the options",
    (client) => client.increment("k", { idempotencyKey: "order-17" } as never),
    "INVALID_BODY",
  ],
  [
    "a misspelt operation of a batch",
    (client) => client.batch([{ op: "sett", key: "k", value: 1n } as never]),
    "INVALID_BODY",
  ],
  [
    "an increment's field `by` in a batch's set operation",
    (client) => client.batch([{ op: "set", key: "k", value: 1n, by: 2n } as never]),
    "INVALID_BODY",
  ],
  [
    "`ifMatch` in place of `ifRevision` in a batch",
    (client) => client.batch([{ op: "delete", key: "k", ifMatch: 2 } as never]),
    "INVALID_BODY",
  ],
];

describe("a client call from untyped JavaScript", () => {
  it.each(MISTAKES)("with %s is refused, and nothing is sent", async (_, call, code) => {
    const node = await fakeNode(counted("1"));
    const error = await failure(call(clientOf(node)));
    expect(error).toBeInstanceOf(Refused);
    expect(error).toMatchObject({ code, outcome: "not-applied" });
    expect(node.asked).toEqual([]);
  });

  it("may have unknown fields that are undefined, which are not sent", async () => {
    const node = await fakeNode(counted("1"));
    await clientOf(node).increment("k", { max: undefined, more: undefined } as never);
    expect(node.asked[0]?.body).toBe("{}");
  });
});

/** The client as a JavaScript program sees it. */
type Untyped = Record<string, (...args: unknown[]) => unknown>;

/** Returns the error of a call, whether it is thrown, rejected or raised by a generator, and checks that nothing was sent. */
async function errorOf(method: string, ...args: unknown[]): Promise<unknown> {
  const node = await fakeNode(json(400, "{}"));
  const client = clientOf(node) as unknown as Untyped;
  const call = async (): Promise<unknown> => {
    const result = await client[method]?.(...args);
    return (result as Partial<AsyncGenerator> | undefined)?.next?.();
  };
  const error = await failure(call());
  expect(node.asked).toEqual([]);
  return error;
}

const MEMBER = { id: "n4", incarnation: "1", peer: "127.0.0.1:1", api: "http://127.0.0.1:2" };

/** The arguments that each method takes before its options. */
const METHODS: Readonly<Record<string, readonly unknown[]>> = {
  increment: ["k", {}],
  limit: ["k", { max: 1 }],
  waitForLimit: ["k", { max: 1 }],
  reserve: [[{ policy: "p", subject: "s" }]],
  set: ["k", 1],
  expire: ["k", "1h"],
  confirm: ["k", "id"],
  release: ["k", "id"],
  resize: ["k", "id", { by: 1 }],
  delete: ["k"],
  allocate: ["k", 1],
  batch: [[{ key: "k" }]],
  holdCart: [{ event: "e", items: { a: 1 }, hold: "1m" }],
  combining: [],
  get: ["k"],
  list: [],
  counters: [],
  sum: [],
  holds: ["k"],
  events: ["k"],
  history: ["k"],
  top: [],
  query: [["k"]],
  watch: [],
  clusterEvents: [],
  status: [],
  members: [],
  change: [{ kind: "remove", id: "n1" }],
  plan: [{ kind: "remove", id: "n1" }],
  addMember: [MEMBER],
  promoteMember: ["n1"],
  removeMember: ["n1"],
  replaceMember: ["n1", "n4"],
  moveMember: ["n1", { peer: MEMBER.peer }],
  transfer: ["n1"],
  backup: [],
  tokens: [],
  createToken: ["shop", {}],
  revokeToken: ["shop"],
  setAccess: [{}],
  enableDatabases: [],
  copySmallValues: [[], false],
  smallValueKeys: ["", undefined],
  resetClock: [],
};

describe("every client method validates its options", () => {
  const methods = Object.getOwnPropertyNames(Client.prototype).filter(
    (name) => !["constructor", "reservation"].includes(name),
  );

  it.each(methods)(
    "%s() throws for a misspelt option, and for options that are not an object",
    async (method) => {
      const before = METHODS[method];
      if (before === undefined) throw new Error(`add ${method} to METHODS`);
      const misspelt = await errorOf(method, ...before, { singal: AbortSignal.abort() });
      expect(misspelt).toBeInstanceOf(method === "combining" ? RangeError : Refused);
      expect(String(misspelt)).toMatch(/unknown field "singal" .*; did you mean "signal"\?$/);
      for (const options of ["stale", 5, true, null, [], new Map(), AbortSignal.abort(), () => undefined]) {
        expect(await errorOf(method, ...before, options)).toBeMessage(
          "options of another type",
          /\w+\(\)|this \w+/,
          /(?<=, not ).+$/,
        );
      }
      const controller = await errorOf(method, ...before, { signal: new AbortController() });
      expect(String(controller)).toContain("must be an AbortSignal; got AbortController");
    },
  );
});

describe("the amount of an increment", () => {
  it.each([-3, 0, 5n, -(2n ** 63n)])(
    "may be the number or bigint %s, which is sent as the field `by`",
    async (amount) => {
      const node = await fakeNode(counted("1"));
      await clientOf(node).increment("k", amount, { idempotencyKey: "a" });
      expect(node.asked).toMatchObject([{ body: `{"by":${amount}}`, idempotencyKey: '"a"' }]);
    },
  );

  it.each([
    ["a string of digits", "5"],
    ["a fraction", 1.5],
    ["NaN", Number.NaN],
    ["the unsafe integer 2^53", 2 ** 53],
    ["a bigint beyond 64 bits", 2n ** 63n],
    ["a boolean", true],
    ["null", null],
    ["an array", []],
    ["a promise", Promise.resolve(5)],
  ])("is refused with INVALID_BODY if it is %s", async (_, amount) => {
    expect(await errorOf("increment", "k", amount)).toMatchObject({
      name: "Refused",
      code: "INVALID_BODY",
    });
  });

  it("is refused if options such as min follow it, when the client sums increments locally with combining()", async () => {
    const node = await fakeNode(counted("1"));
    const counting = clientOf(node).combining();
    const refused = failure(counting.increment("k", -1, { min: 0 } as never));
    expect(counting.pending).toBe(0);
    expect(String(await refused)).toContain("takes no options");
  });
});

describe("the error message for invalid arguments", () => {
  it.each<[string, string, unknown[]]>([
    ["an option name in snake case", "increment", ["k", 1, { idempotency_key: "a" }]],
    ["`ttl` in place of `expires`", "increment", ["k", { ttl: "1m" }]],
    ["`amount` in place of `by`", "increment", ["k", { amount: 5 }]],
    ["putting `min` among the call options", "increment", ["k", -3, { min: 0 }]],
    ["putting `ttl` among the call options", "increment", ["k", {}, { ttl: "1m" }]],
    ["putting an idempotency key next to the amount", "increment", ["k", { idempotency_key: "a" }]],
    ["a number as `expires`", "increment", ["k", { expires: 60 }]],
    ["`TTL` in place of `expires`", "set", ["k", 1, { TTL: "1m" }]],
    ["a string as the boolean ifAbsent", "set", ["k", 1, { ifAbsent: "true" }]],
    ["`ifMatch` in place of `ifRevision`", "delete", ["k", { ifMatch: 3 }]],
    ["`timeout` in place of `timeoutMs`", "get", ["k", { timeout: 5 }]],
    ["a string as timeoutMs", "get", ["k", { timeoutMs: "5" }]],
    ["an unknown option named `constructor`", "get", ["k", { constructor: 1 }]],
    ["null as the prefix", "list", [{ prefix: null }]],
    ["the unsupported option `match`", "sum", [{ match: "a*" }]],
    ["a single key in place of a list", "query", ["k"]],
    ["undefined as a key", "query", [[undefined]]],
    ["a single operation in place of a list", "batch", [{ key: "k" }]],
    ["null as an operation", "batch", [[null]]],
    ["a string as an operation", "batch", [["k"]]],
    ["null as the operation type", "batch", [[{ key: "k", op: null }]]],
    ["`delta` in place of `by`", "batch", [[{ key: "k", delta: 2 }]]],
    ["an idempotency key inside an operation", "batch", [[{ key: "k", idempotencyKey: "a" }]]],
    ["`ttl` in a set operation", "batch", [[{ op: "set", key: "k", value: 1, ttl: "1m" }]]],
    ["misspelling `once`", "batch", [[{ op: "confirm", key: "k", onec: "a" }]]],
    ["putting dryRun inside the membership change", "change", [{ kind: "remove", id: "n1", dryRun: true }]],
    ["an unknown kind of membership change", "change", [{ kind: "delete", id: "n1" }]],
    ["misspelling `api`", "moveMember", ["n1", { peer: MEMBER.peer, apii: MEMBER.api }]],
    ["omitting the node ID", "removeMember", []],
    ["omitting the token name", "revokeToken", []],
    ["a misspelt permission", "createToken", ["shop", { raed: [""] }]],
    ["`ttl` in place of `expires`", "createToken", ["shop", {}, { ttl: "1d" }]],
    ["a boolean as the permissions", "setAccess", [true]],
    ["an array as the permissions", "setAccess", [[]]],
  ])("explains the mistake of %s in a call of %s()", async (_, method, args) => {
    expect(await errorOf(method, ...args)).toBeMessage(`${method}(${JSON.stringify(args).slice(1, -1)})`);
  });

  const urls = ["http://127.0.0.1:4000"];

  it.each<[string, unknown]>([
    ["`url` in place of `urls`", { url: urls[0] }],
    ["an option name in snake case", { urls, exactly_once: "sessions" }],
    ["a misspelt value of exactlyOnce", { urls, exactlyOnce: "session" }],
    ["a number as the token", { urls, token: 5 }],
    ["passing a bare list of URLs", urls],
    ["omitting the options", undefined],
  ])("explains the mistake of %s in a call of the constructor", (_, options) => {
    expect(() => new Client(options as never)).toThrow(RangeError);
    expect(() => new Client(options as never)).toThrow(
      expect.toBeMessage(`new RaftallyClient(${JSON.stringify(options)})`),
    );
  });
});

describe("the client accepts as an argument", () => {
  it.each<[string, object]>([
    [
      "options that only apply to reads, passed to a write",
      { consistency: "stale", minIndex: 3, timeoutMs: 5_000 },
    ],
    [
      "an AbortController in place of the options object, because it has a `signal` field",
      new AbortController(),
    ],
    ["null as the value of the options signal and idempotencyKey", { signal: null, idempotencyKey: null }],
    ["an options object without a prototype", Object.create(null)],
  ])("%s", async (_, options) => {
    const node = await fakeNode(counted("1"));
    expect(await clientOf(node).increment("k", {}, options)).toMatchObject({ value: 1n });
  });

  it("a whole member object as the addresses for moveMember, and ignores the ID in that object", async () => {
    const node = await fakeNode(json(200, '{"index":3,"voters":[],"learners":[]}'));
    await failure(clientOf(node).moveMember("n1", MEMBER));
    expect(node.asked[0]).toMatchObject({ path: "/v1/cluster/members/n1" });
  });
});

it("the constructor throws a RangeError if urls is a string instead of a list", () => {
  expect(() => new Client({ urls: "http://127.0.0.1:4000" as never })).toThrow(RangeError);
});

describe("a URL with a user and a password", () => {
  it("makes the constructor throw an error that does not show the password", () => {
    const make = (): unknown => new Client({ urls: ["http://user:secret@127.0.0.1:4000"] });
    expect(make).toThrow(RangeError);
    expect(make).toThrow(/user or password: http:\/\/127\.0\.0\.1:4000…$/);
  });
});

describe("an API token", () => {
  it("is sent with the other headers to the follower, and again to the leader after a redirect", async () => {
    const leader = await fakeNode(counted("1"));
    const follower = await fakeNode(redirect(() => leader.url));
    const client = new Client({ urls: [follower.url], token: "abc.DEF-1~+/==", discoverMs: 0 });
    await client.set("k", 1, { ifExists: true });
    for (const { asked } of [follower, leader]) {
      expect(asked.map(({ headers }) => [headers.authorization, headers["if-match"]])).toEqual([
        ["Bearer abc.DEF-1~+/==", "*"],
      ]);
    }
    expect(follower.asked[0]?.idempotencyKey).toBe(leader.asked[0]?.idempotencyKey);
  });

  it("that is not a valid header value makes the constructor throw an error that does not show the token", () => {
    const make = (): unknown => new Client({ urls: ["http://127.0.0.1:4000"], token: "se cret" });
    expect(make).toThrow(RangeError);
    expect(make).not.toThrow(/se cret/);
  });
});

describe("an idempotency key", () => {
  it("may contain inner spaces and quotes, and is sent as a quoted string", async () => {
    const node = await fakeNode(counted("1"));
    await clientOf(node).increment("k", {}, { idempotencyKey: 'order 17 "a"' });
    expect(node.asked[0]?.idempotencyKey).toBe('"order 17 \\"a\\""');
  });

  it.each([
    ["is empty", ""],
    ["starts with a space", " a"],
    ["ends with a space", "a "],
    ["is not ASCII", "é"],
    ["contains a newline", "a\n"],
    ["has 256 characters", "a".repeat(256)],
  ])("is refused before anything is sent if it %s", async (_, key) => {
    const node = await fakeNode(counted("1"));
    const error = await failure(clientOf(node).increment("k", {}, { idempotencyKey: key }));
    expect(error).toMatchObject({ name: "Refused", code: "INVALID_HEADER" });
    expect(node.asked).toEqual([]);
  });
});

describe("a conditional write", () => {
  it("sends If-Match: * for a delete with ifExists", async () => {
    const node = await fakeNode(counted("0"));
    await clientOf(node).delete("k", { ifExists: true });
    expect(node.asked[0]?.headers["if-match"]).toBe("*");
  });

  it("refuses a delete with revision 0 or with two conditions before anything is sent", async () => {
    const node = await fakeNode(counted("0"));
    const client = clientOf(node);
    for (const options of [{ ifRevision: 0 }, { ifRevision: 3, ifExists: true }]) {
      expect(await failure(client.delete("k", options))).toMatchObject({ code: "INVALID_HEADER" });
    }
    expect(node.asked).toEqual([]);
  });

  it('sends ifRevision "any" for a set and a delete in a batch', async () => {
    const node = await fakeNode(json(200, '{"results":[],"index":3,"term":1}'));
    await clientOf(node).batch([
      { op: "set", key: "a", value: 1, ifRevision: "any" },
      { op: "delete", key: "b", ifRevision: "any" },
    ]);
    expect(node.asked[0]?.body).toBe(
      '{"operations":[{"op":"set","key":"a","value":1,"ifRevision":"any"},{"op":"delete","key":"b","ifRevision":"any"}]}',
    );
  });
});
