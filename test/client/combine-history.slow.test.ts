/**
 * Random callers use the combining mode over a network that loses requests and answers, and some of the counters are
 * full. The answers for one counter must add up to its history: each sum starts at the value where the previous one
 * ended, and contains exactly the increments of the callers that got this answer.
 */

import { expect, it } from "vitest";
import { Prng } from "../../src/base/index.ts";
import { type Combined, RaftallyClient, Refused } from "../../src/client/index.ts";
import { cases, least } from "../support/cases.ts";
import { batchNode, INT64_MAX, INT64_MIN } from "./batch-node.ts";

const KEYS = ["a", "full", "b", "empty", "c"] as const;
/** So little is left of some counters that one in a few requests is refused, wherever they stand in it. */
const BEGIN: ReadonlyMap<string, bigint> = new Map([
  ["full", INT64_MAX - 2n],
  ["empty", INT64_MIN + 2n],
]);

interface Call {
  readonly key: string;
  readonly by: bigint;
  readonly told: Combined | Refused;
}

/** Whether a request, or its answer, is lost. */
function lossy(prng: Prng): typeof fetch {
  return async (input, init) => {
    const fate = prng.pick(["before", "after", "no", "no", "no"]);
    if (fate === "before") throw new TypeError("fetch failed");
    const response = await fetch(input, init);
    if (fate === "after") throw new TypeError("fetch failed");
    return response;
  };
}

async function callsOf(seed: number, url: string): Promise<readonly Call[]> {
  const prng = new Prng(seed);
  const times = { backoffMsMin: 1, backoffMsMax: 2, discoverMs: 0, timeoutMs: 50_000 };
  const client = new RaftallyClient({ urls: [url], ...times, fetch: lossy(prng) });
  const counting = client.combining({ maxKeys: prng.between(2, 5), maxInFlight: prng.between(1, 3) });
  const calls: Call[] = [];
  const callers = Array.from({ length: 12 }, async () => {
    for (let times = 0; times < 8; times++) {
      const key = prng.pick(KEYS);
      const by = BigInt(key === "empty" ? -prng.between(0, 2) : prng.between(0, 2));
      const told = await counting.increment(key, by).catch((error: unknown) => {
        if (error instanceof Refused) return error;
        throw error;
      });
      calls.push({ key, by, told });
    }
  });
  await Promise.all(callers);
  return calls;
}

/** Holds what the callers of one counter were told against each other. */
function checkHistory(calls: readonly Call[], begin: bigint, end: bigint): void {
  const sums = new Map<Combined, Call[]>();
  for (const call of calls) {
    if (call.told instanceof Refused) continue;
    expect(call.told.key).toBe(call.key);
    sums.set(call.told, [...(sums.get(call.told) ?? []), call]);
  }
  let value = begin;
  for (const [told, made] of [...sums].sort(([one], [other]) => one.index - other.index)) {
    const by = made.reduce((sum, call) => sum + call.by, 0n);
    value += by;
    expect({ by: told.by, calls: told.calls, value: told.value }).toEqual({ by, calls: made.length, value });
  }
  expect(value).toBe(end);
}

it("when the client sums random increments into batches, each result is the previous value plus its callers' amounts, despite refusals and lost messages", {
  timeout: 60_000,
}, async () => {
  let refused = 0;
  for (let seed = 1; seed <= cases(12); seed++) {
    const node = await batchNode();
    for (const [key, value] of BEGIN) node.values.set(key, value);
    const calls = await callsOf(seed, node.url);
    refused += calls.filter(({ told }) => told instanceof Refused).length;
    for (const key of KEYS) {
      const own = calls.filter((call) => call.key === key);
      checkHistory(own, BEGIN.get(key) ?? 0n, node.values.get(key) ?? 0n);
    }
  }
  // Guards the test itself.
  expect(refused).toBeGreaterThan(least(50));
});
