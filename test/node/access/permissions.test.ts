import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  EVERYTHING,
  needsOfOperation,
  needsOfQuery,
  type Permissions,
  refusalText,
  unmet,
} from "../../../src/node/access/index.ts";
import type { Operation } from "../../../src/state-machine/index.ts";

const add = (key: string): Operation => ({ kind: "add", key, by: 1n });
const set = (key: string): Operation => ({ kind: "set", key, value: 1n });

function may(permissions: Permissions, operation: Operation): boolean {
  return unmet(permissions, needsOfOperation(operation)) === undefined;
}

describe("the permission check", () => {
  it("allows an add only if the key begins with one of the permitted prefixes, case-sensitively", () => {
    const permissions = { count: ["stock:", "views:"] };
    expect(may(permissions, add("stock:apples"))).toBe(true);
    expect(may(permissions, add("views:"))).toBe(true);
    expect(may(permissions, add("stoc"))).toBe(false);
    expect(may(permissions, add("Stock:apples"))).toBe(false);
  });

  it("lets the write permission add to a counter, but does not let the count permission set it or change its TTL", () => {
    expect(may({ write: ["a"] }, add("a"))).toBe(true);
    expect(may({ count: ["a"] }, set("a"))).toBe(false);
    expect(may({ count: ["a"] }, { kind: "expire", key: "a", expiry: undefined })).toBe(false);
  });

  it("refuses a batch or a transaction unless every key in it is permitted, including watched keys", () => {
    const changes = [add("a:1"), add("b:1")] as never;
    expect(may({ count: ["a:"] }, { kind: "batch", changes })).toBe(false);
    expect(may({ count: ["a:", "b:"] }, { kind: "batch", changes })).toBe(true);
    const list = { kind: "list", operations: [add("a:1"), { kind: "read", key: "b:1" }] } as const;
    expect(may({ count: ["a:"] }, list as never)).toBe(false);
    expect(may({ count: ["a:"], read: ["b:"] }, list as never)).toBe(true);
    const watching = { ...list, watched: [{ key: "c:1", revision: 1 }] };
    expect(may({ count: ["a:"], read: ["b:"] }, watching as never)).toBe(false);
  });

  it("allows opening a session for deduplicating retries only with the count permission on at least one prefix", () => {
    expect(may({ count: ["a"] }, { kind: "openSession" })).toBe(true);
    expect(may({ count: [] }, { kind: "openSession" })).toBe(false);
    expect(may({ read: [""] }, { kind: "openSession" })).toBe(false);
  });

  it.each<[string, Operation]>([
    ["an empty transaction", { kind: "list", operations: [] }],
    ["an empty batch", { kind: "batch", changes: [] }],
    ["a transaction that only reads", { kind: "list", operations: [{ kind: "read", key: "a" }] }],
    [
      "a transaction that only watches",
      { kind: "list", operations: [], watched: [{ key: "a", revision: 0 }] },
    ],
  ])(
    "refuses a client that may change no key, even for an operation that changes nothing: %s",
    (_, operation) => {
      expect(may({}, operation)).toBe(false);
      expect(may({ read: [""], operate: [""] }, operation)).toBe(false);
      expect(may({ read: [""], count: ["b"] }, operation)).toBe(true);
    },
  );

  it("explains a refusal by listing the prefixes that the token may use, or by naming the permission that an anonymous client lacks", () => {
    const shop = { permissions: { count: ["stock:", "views:"] }, token: "shop" };
    expect(refusalText(shop, { permission: "count", start: "x" })).toBeMessage(
      "token with other prefixes",
      "shop",
      "stock:",
      "views:",
    );
    expect(
      refusalText({ permissions: {}, token: undefined }, { permission: "read", start: "x" }),
    ).toBeMessage("anonymous client without the permission", "read");
  });
});

describe("a query", () => {
  const reads = (prefix: string, query: Parameters<typeof needsOfQuery>[0]): boolean =>
    unmet({ read: [prefix] }, needsOfQuery(query)) === undefined;

  it("needs the read permission for every key that it could return", () => {
    expect(reads("a:", { kind: "get", key: "a:1" })).toBe(true);
    expect(reads("a:", { kind: "getMany", keys: ["a:1", "b:1"] })).toBe(false);
    expect(reads("a:", { kind: "sum", prefix: "a", depth: 0, limit: 1 })).toBe(false);
    expect(reads("a:", { kind: "sum", prefix: "a:b", depth: 0, limit: 1 })).toBe(true);
    expect(reads("a:", { kind: "select", keys: [], globs: ["a:*", "?:1"], limit: 1 })).toBe(false);
    expect(reads("a:", { kind: "changes", after: 0, limit: 1 })).toBe(false);
  });

  it("that names no key needs the permission to read some key", () => {
    const query = { kind: "getMany", keys: [] } as const;
    expect(unmet({ write: [""] }, needsOfQuery(query))).toBeDefined();
    expect(reads("a:", query)).toBe(true);
  });

  it("with a glob is allowed if either its glob or its prefix keeps it within the readable keys", () => {
    const scan = { kind: "scan", order: "key", after: undefined, limit: 1 } as const;
    expect(reads("a:", { ...scan, prefix: "", match: "a:*" })).toBe(true);
    expect(reads("a:", { ...scan, prefix: "a:", match: "*1" })).toBe(true);
    expect(reads("a:", { ...scan, prefix: "", match: "*a:" })).toBe(false);
  });
});

describe("for random keys and permissions", () => {
  const key = fc.string({ unit: fc.constantFrom("a", "b", ":"), minLength: 1, maxLength: 4 });
  const prefixes = fc.array(fc.string({ unit: fc.constantFrom("a", "b", ":"), maxLength: 3 }), {
    maxLength: 3,
  });

  it("a write is allowed if and only if its key begins with a permitted prefix", async () => {
    await fc.assert(
      fc.property(key, prefixes, prefixes, (name, count, write) => {
        const begins = (list: readonly string[]): boolean =>
          list.some((prefix) => name.slice(0, prefix.length) === prefix);
        expect(may({ count, write }, add(name))).toBe(begins(count) || begins(write));
        expect(may({ count, write }, set(name))).toBe(begins(write));
      }),
    );
  });

  it("the full set of permissions allows adding to and setting any key", async () => {
    await fc.assert(fc.property(key, (name) => may(EVERYTHING, add(name)) && may(EVERYTHING, set(name))));
  });
});
