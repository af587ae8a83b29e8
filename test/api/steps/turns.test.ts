/** How much of one caller's work is ahead of another caller's check, on each route. */

import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { hashOfToken } from "../../../src/node/access/index.ts";
import { setSetting } from "../../redis/restricted.ts";
import { makeBench, post } from "../kits/kit.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const RULE = { key: "k", max: 5 };
const list = <Item>(length: number, item: Item): Item[] => Array(length).fill(item);
const shared = (path: string, body?: object) => ({ calls: list(256, { path, body }) });
const events = (length: number) => ({ events: list(length, { policy: "p", subject: "s", event: "e" }) });

/** A node on which no read or write finishes. `started` counts the requests and calls that have reached it. */
async function setUp() {
  const bench = makeBench();
  for (const name of ["a", "b"])
    await setSetting(bench.service, `token:${name}`, { hash: hashOfToken(name), may: { write: [""] } });
  const send = (token: string, path: string, body?: object) =>
    post(bench, path, {
      headers: { Authorization: `Bearer ${token}` },
      ...(body && { body: JSON.stringify(body) }),
    });
  const headers = { Authorization: "Bearer a", "Content-Type": "application/json" };
  await bench.api.request("/v1/policies/p", { method: "PUT", headers, body: '{"max":5,"per":"month"}' });
  const writes = vi.spyOn(bench.service, "write").mockReturnValue(new Promise(() => undefined));
  const flood = async (token: string, path: string, body: object | undefined, requests: number) => {
    const before = writes.mock.calls.length;
    for (let at = 0; at < requests; at++) void send(token, path, body);
    await vi.advanceTimersByTimeAsync(0);
    return writes.mock.calls.length - before;
  };
  return { send, flood };
}

const LOADS = [
  {
    path: "/v1/calls",
    each: "16 limits each",
    body: shared("/v1/limit", { limits: list(16, RULE) }),
    requests: 1,
    all: 256,
    turn: 16,
  },
  {
    path: "/v1/calls",
    each: "4 events each",
    body: shared("/v1/usage", events(4)),
    requests: 1,
    all: 256,
    turn: 64,
  },
  {
    path: "/v1/calls",
    each: "1 increment each",
    body: shared("/v1/counters/k/increment"),
    requests: 2,
    all: 512,
    turn: 256,
  },
  {
    path: "/v1/limit",
    each: "16 limits each",
    body: { limits: list(16, RULE) },
    requests: 20,
    all: 20,
    turn: 16,
  },
  {
    path: "/v1/batch",
    each: "128 increments each",
    body: { operations: list(128, { key: "k" }) },
    requests: 4,
    all: 4,
    turn: 2,
  },
  {
    path: "/items",
    each: "256 items each",
    body: list(256, { id: "i", tenant: "t" }),
    requests: 4,
    all: 4,
    turn: 1,
  },
];

it.for(LOADS)(
  "starts all of a caller's $all writes to $path ($each) at once if no other caller is active",
  async ({ path, body, requests, all }) => {
    const { flood } = await setUp();
    expect(await flood("a", path, body, requests)).toBe(all);
  },
);

it.for(LOADS)(
  "while a second caller is active, only $turn of a caller's $all writes to $path ($each) start, and the second caller's check starts at once",
  async ({ path, body, requests, turn }) => {
    const { flood } = await setUp();
    await flood("b", "/v1/limit", RULE, 1);
    expect(await flood("a", path, body, requests)).toBe(turn);
    expect(await flood("b", "/v1/limit", RULE, 1)).toBe(1);
  },
);

it("a request gets OVERLOADED after it has waited 5 s behind its caller's unfinished writes while another caller is active", async () => {
  const { flood, send } = await setUp();
  await flood("b", "/v1/limit", RULE, 1);
  await flood("a", "/v1/calls", shared("/v1/limit", { limits: list(16, RULE) }), 4);
  const late = send("a", "/v1/limit", RULE);
  for (let second = 0; second < 7; second++) {
    await flood("b", "/v1/limit", RULE, 1);
    await vi.advanceTimersByTimeAsync(1_000);
  }
  expect(await (await late).json()).toMatchObject({ code: "OVERLOADED" });
});
