/** Makes the same valid and invalid calls with this client and with that of the latest release. */

import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, it, onTestFinished, vi } from "vitest";
import { Prng } from "../../src/base/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { CALL_KINDS, CallDrawer, type DrawnCall, drawPause, POLICIES } from "../api/kits/drawn-calls.ts";
import { mutateJson } from "../fuzz/json-text.ts";
import { ownSeed, sized } from "../support/cases.ts";
import { expectEqual } from "../support/equal.ts";
import { importLatestRelease, requiresPatchVersion } from "../support/latest-release.ts";
import { type MemoryCluster, memoryCluster } from "./memory-cluster.ts";

const STEPS = 100;
const GENERATED_ID = /(?<="instance":")[^"]*/g;

/** What untyped JavaScript may pass instead of an argument or a field. */
const ODD_VALUES: readonly unknown[] = [
  ...[undefined, null, true, {}, [], [[]], new Date(0), new Date(Number.NaN)],
  ...[0, -0, -1, 1.5, 1e21, 2 ** 53, Number.NaN, Number.POSITIVE_INFINITY, 7n, 2n ** 63n - 1n, 2n ** 63n],
  ...["", "5", "1h", "\ud800", "\u0000", '"\\\n', "\u007f\u00ff", "x".repeat(5_000)],
];

/** Returns a copy in which one part, at any depth, is odd or has an unknown field. */
function spoil(value: unknown, prng: Prng): unknown {
  if (typeof value !== "object" || value === null || prng.chance(0.1)) return prng.pick(ODD_VALUES);
  if (Array.isArray(value)) {
    const chosen = prng.between(0, value.length - 1);
    return value.map((one, at) => (at === chosen ? spoil(one, prng) : one));
  }
  const others = ["unknown", "by", "cost", "at", "hold", "dryRun", "timeoutMs"];
  const name = prng.pick(prng.chance(0.7) ? [...Object.keys(value), "event"] : others);
  return { ...value, [name]: spoil(Reflect.get(value, name), prng) };
}

function toArguments({ kind, key, body }: DrawnCall, options: object): unknown[] {
  const { limits, events, operations, event, ...others } = body;
  if (kind === "limit") return limits ? [limits, { event, ...others, ...options }] : [body, options];
  if (kind === "usage") return [events ?? body];
  if (kind === "batch") return [operations, options];
  if (kind === "increment") return [key, body, options];
  return kind === "resize" ? [key, { event }, others, options] : [key, { event }, { ...others, ...options }];
}

async function reserveAndSettle(client: RaftallyClient, amount: unknown): Promise<unknown> {
  const limits = ["tokens", "slots"].map((policy) => ({ policy, subject: "acme" }));
  const {
    renew: _,
    cancel: __,
    ticket: ___,
    settle,
    ...result
  } = await client.reserve(limits, { hold: "1m" });
  return [result, await settle({ tokens: amount as number })];
}

/** Returns the result or the error of a call as text and as a value. The text shows the order of the fields. */
async function observe(kind: string, call: () => unknown): Promise<Observation> {
  try {
    const result = await call();
    const text = JSON.stringify(result, (_, value) => (typeof value === "bigint" ? `${value}` : value));
    return { kind: `${kind} done`, result, text };
  } catch (error) {
    const { name, message } = error as Error;
    // The runtime's own message names the variables of the code.
    return { kind: `${kind} ${name}`, ...(error as object), message: name === "TypeError" ? "" : message };
  }
}

interface Observation {
  readonly kind: string;
  readonly [field: string]: unknown;
}

/** Advances the fake timers only while the calls make no progress without them. */
async function finish<T>(calls: readonly Promise<T>[]): Promise<T[]> {
  let isSettled = false;
  const all = Promise.all(calls).finally(() => {
    isSettled = true;
  });
  for (let turn = 1; !isSettled; turn++) {
    await nextTurn();
    if (turn % 50 === 0) vi.advanceTimersByTime(500);
  }
  return all;
}

/** Returns a `fetch` that appends each request to `log`, and that loses or mutates a few responses. */
function recordingFetch(cluster: MemoryCluster, prng: Prng, log: Observation[]): typeof fetch {
  return async (url, init) => {
    const { method, headers, body } = init ?? {};
    log.push({ kind: `${method} ${new URL(`${url}`).pathname}`, headers: JSON.stringify(headers), body });
    const response = await cluster.fetch(url, init);
    const text = (await response.text()).replace(GENERATED_ID, "ID");
    if (prng.chance(0.02)) throw new TypeError("fetch failed");
    const changed = prng.chance(0.1) ? mutateJson(text, prng, text) : text;
    return new Response(changed, { status: response.status, headers: response.headers });
  };
}

/** Returns the requests, results and errors of one client, in their order. */
async function runCalls(Client: typeof RaftallyClient, seed: number): Promise<Observation[]> {
  const [prng, cluster] = [new Prng(seed), memoryCluster()];
  const { service } = cluster;
  vi.useFakeTimers({ now: service.time, toFake: ["Date", "performance", "setTimeout", "clearTimeout"] });
  let ids = 0;
  vi.spyOn(crypto, "randomUUID").mockImplementation(() => `0-0-0-${seed}-${ids++}`);
  for (const [name, settings] of Object.entries(POLICIES))
    await cluster.client.policies.put(name, settings as never);
  const log: Observation[] = [];
  const client = new Client({
    urls: ["http://localhost"],
    discoverMs: 0,
    fetch: recordingFetch(cluster, new Prng(seed + 2 ** 32), log),
    ...prng.pick([{}, {}, { exactlyOnce: "sessions" }, { exactlyOnce: "keys" }] as const),
  });
  const drawer = new CallDrawer(prng, () => service.time);
  const start = (call: DrawnCall): Promise<Observation> => {
    const options = prng.chance(0.15) ? { idempotencyKey: `"${seed}\\${prng.between(1, 50)}` } : {};
    const valid = toArguments(call, options);
    const given = prng.chance(0.25) ? [spoil(valid, prng)].flat() : valid;
    const [owner, method] = call.kind === "usage" ? [client.usage, "record"] : [client, call.kind];
    return observe(call.kind, () => Reflect.get(owner, method).apply(owner, given));
  };
  for (let step = 0; step < STEPS; step++) {
    service.time += drawPause(prng);
    vi.setSystemTime(service.time);
    // Concurrent calls share a request. They use one method, because the order of different methods is not defined.
    const [kind, length] = [drawer.kind(), prng.pick([1, 1, 2, 5])];
    log.push(...(await finish(Array.from({ length }, () => start(drawer.call(kind))))));
    const amount = prng.pick(prng.chance(0.7) ? [0, 2] : ODD_VALUES);
    if (prng.chance(0.1))
      log.push(...(await finish([observe("reserve", () => reserveAndSettle(client, amount))])));
  }
  vi.useRealTimers();
  return log;
}

it("random valid and invalid calls give the same requests, results and errors as with the client of the latest release", async (context) => {
  requiresPatchVersion(context);
  const release = await importLatestRelease<{ RaftallyClient: typeof RaftallyClient }>(context, [
    "src/client/index.ts",
  ]);
  onTestFinished(() => void vi.useRealTimers().restoreAllMocks());
  vi.spyOn(Math, "random").mockReturnValue(0.5);
  vi.spyOn(console, "warn").mockReturnValue();
  const reached = new Set<string>();
  for (let count = 0; count < sized(3, 40); count++) {
    const seed = ownSeed(1) * 1_000 + count;
    const actual = await runCalls(RaftallyClient, seed);
    const expected = await runCalls(release.RaftallyClient, seed);
    for (const [at, one] of expected.entries()) {
      expectEqual(actual[at], one, `seed ${seed}, observation ${at}`);
      reached.add(one.kind);
    }
    expect(actual).toHaveLength(expected.length);
  }
  const wanted = [...CALL_KINDS, "reserve"].flatMap((kind) => [`${kind} done`, `${kind} Refused`]);
  expect([...wanted, "POST /v1/calls", "POST /v1/sessions"].filter((kind) => !reached.has(kind))).toEqual([]);
});
