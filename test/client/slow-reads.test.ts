import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { RaftallyClient } from "../../src/client/index.ts";

beforeEach(
  () =>
    void vi.useFakeTimers({
      toFake: ["setTimeout", "clearTimeout", "setInterval", "clearInterval", "performance"],
    }),
);
afterEach(() => void vi.useRealTimers());

/** Each node needs 4 s for a sum. The first node answers probes until `pausedMs`. Resolves with the nodes that were asked. */
async function sum(pausedMs: number): Promise<string[]> {
  const startMs = performance.now();
  const asked: string[] = [];
  const sums: { dueMs: number; respond: () => void }[] = [];
  const fetchFn: typeof fetch = (input, init) =>
    new Promise((resolve, reject) => {
      const { hostname, pathname } = new URL(String(input));
      const isSum = pathname === "/v1/sum";
      if (isSum) asked.push(hostname);
      init?.signal?.addEventListener("abort", () => reject(init.signal?.reason));
      const respond = (): void => {
        if (hostname === "a" && performance.now() - startMs >= pausedMs) return;
        resolve(
          Response.json({ prefix: "", sum: 7, counters: 1, groups: [], more: false, index: 1, term: 1 }),
        );
      };
      if (isSum) sums.push({ dueMs: performance.now() + 4_000, respond });
      else respond();
    });
  const summing = new RaftallyClient({ urls: ["http://a", "http://b"], fetch: fetchFn, discoverMs: 0 }).sum();
  while (performance.now() - startMs < Math.min(pausedMs, 4_000) + 1_500 + 4_000 + 20) {
    await vi.advanceTimersByTimeAsync(10);
    for (const { dueMs, respond } of sums) if (dueMs <= performance.now()) respond();
  }
  expect(await summing).toMatchObject({ sum: 7n });
  return asked;
}

it("waits for a sum query that takes 4 s, without a failover, while the node responds to readiness probes", async () => {
  expect(await sum(Number.POSITIVE_INFINITY)).toEqual(["a"]);
});

it.each([0, 2_200])(
  "retries a slow sum query at the next node within one attempt timeout if the first node freezes %i ms into the query",
  async (pausedMs) => {
    expect(await sum(pausedMs)).toEqual(["a", "b"]);
  },
);

it.each([
  ["is still waiting after 15 s with the default timeout", {}, false],
  ["gives up within 15 s with a timeoutMs of 10 s", { timeoutMs: 10_000 }, true],
])("a sum query that gets no response %s", async (_, options, givesUp) => {
  const fetchFn: typeof fetch = (input, init) =>
    new Promise((resolve, reject) => {
      init?.signal?.addEventListener("abort", () => reject(init.signal?.reason));
      if (!String(input).includes("/v1/sum")) resolve(Response.json({}));
    });
  const onFailure = vi.fn();
  new RaftallyClient({ urls: ["http://a"], fetch: fetchFn, discoverMs: 0, ...options })
    .sum()
    .catch(onFailure);
  await vi.advanceTimersByTimeAsync(15_000);
  expect(onFailure).toHaveBeenCalledTimes(givesUp ? 1 : 0);
});
