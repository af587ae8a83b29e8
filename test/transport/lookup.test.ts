/** Dials of host names, with a resolver and a clock that the test controls. */

import dns from "node:dns";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo, LookupFunction } from "node:net";
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { LINK_PATH, LINK_PROTOCOL, upgrade } from "../../src/transport/upgrade.ts";
import { ask, MEMBER, memberThat } from "./joining.ts";
import { isUp, until, World } from "./nodes.ts";

const server = createServer().on("upgrade", (_, socket) => {
  socket.on("error", () => undefined);
  socket.end(`HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: ${LINK_PROTOCOL}\r\n\r\n`);
});
const lookups: Parameters<LookupFunction>[2][] = [];
const onNotice = vi.fn();

beforeEach(async () => {
  await once(server.listen(0, "127.0.0.1"), "listening");
  const real: LookupFunction = dns.lookup;
  const fake: LookupFunction = (host, options, callback) =>
    host.endsWith(".test") ? void lookups.push(callback) : real(host, options, callback);
  vi.spyOn(dns, "lookup").mockImplementation(fake as typeof dns.lookup);
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
});
afterEach(() => {
  answer(new Error("the test has ended"));
  vi.restoreAllMocks();
  vi.useRealTimers();
  onNotice.mockClear();
  server.close();
});

function answer(error: Error | null = null): void {
  for (const callback of lookups.splice(0)) callback(error, [{ address: "127.0.0.1", family: 4 }]);
}

/** Resolves to the ms that are left for the handshake. */
function dial(host: string, signal = new AbortController().signal): Promise<number | "failed"> {
  const { port } = server.address() as AddressInfo;
  return upgrade({ host, port, path: LINK_PATH }, 3_000, signal, onNotice).then(
    ({ socket, leftMs }) => {
      socket.destroy();
      return leftMs;
    },
    () => "failed",
  );
}

it.each([
  [1_000, 2_000],
  [3_000, "failed"],
])("starts the deadline after the lookup: connecting in %i ms gives %s", async (connectMs, expected) => {
  const named = dial("deadline.test");
  vi.advanceTimersByTime(5_000);
  answer();
  const numeric = dial("127.0.0.1");
  vi.advanceTimersByTime(connectMs);
  expect([await named, await numeric]).toEqual([expected, expected]);
});

it("shares a name's lookup, even if the dial that started it was canceled", async () => {
  const [set, clear] = [vi.spyOn(globalThis, "setTimeout"), vi.spyOn(globalThis, "clearTimeout")];
  const stop = new AbortController();
  const canceled = dial("shared.test", stop.signal);
  stop.abort();
  expect(await canceled).toBe("failed");
  const dials = [dial("shared.test"), dial("shared.test"), dial("other.test")];
  expect(lookups).toHaveLength(2);
  answer();
  // While the dials connect, code from an earlier test file may set timers too.
  const timers = set.mock.results.map(({ value }) => value);
  expect(timers).toHaveLength(2 + dials.length);
  expect(await Promise.all(dials)).toEqual([3_000, 3_000, 3_000]);
  expect(timers.filter((timer) => !clear.mock.calls.flat().includes(timer))).toEqual([]);
});

it("caches neither an address nor a failure", async () => {
  for (const error of [null, new Error("ENOTFOUND"), null]) {
    const dialled = dial("moving.test");
    expect(lookups).toHaveLength(1);
    answer(error);
    expect(await dialled).toBe(error === null ? 3_000 : "failed");
  }
});

it("reports a slow name once, until a lookup is fast again", async () => {
  const counts: number[] = [];
  for (const lookupMs of [2_999, 5_000, 5_000, 5_000, 1, 5_000]) {
    const dialled = dial("slow.test");
    vi.advanceTimersByTime(lookupMs);
    counts.push(onNotice.mock.calls.length);
    answer();
    await dialled;
  }
  expect(counts).toEqual([0, 1, 1, 1, 1, 2]);
});

it("links and joins after a slow lookup, and reports the names", async () => {
  const world = await World.of("n1", "n2");
  onTestFinished(() => world.close());
  const { address } = await memberThat(world, MEMBER, "n1", { peers: ["n2"] });
  const { port } = world.relay("n1");
  const node = await world.open("n2", { detours: new Map([[address, `link.test:${port}`]]) });
  const joined = ask([`join.test:${port}`], { onNotice });
  vi.advanceTimersByTime(60_000);
  answer();
  expect(await joined).toEqual(MEMBER);
  await until(() => isUp(node, "n1"));
  expect(onNotice.mock.calls).toMatchObject([[{ event: "slowLookup", remote: "join.test" }]]);
  expect(node.heard.notices).toContainEqual(
    expect.objectContaining({ event: "slowLookup", remote: "link.test" }),
  );
});
