/** Callers retry a refused request without an idempotency key, so a refusal must change nothing, whichever limit has caused it. */

import { setImmediate as nextTurn } from "node:timers/promises";
import * as fc from "fast-check";
import { describe, expect, it, vi } from "vitest";
import { RedisConnection } from "../../../chaos/index.ts";
import { serveApi } from "../../../src/api/index.ts";
import { BULK_BYTES_MIN, BulkQueue, WAIT_MS_MAX } from "../../../src/api/steps/bulk-queue.ts";
import {
  createPools,
  DescriptorBudget,
  PortConnections,
  type Shedding,
} from "../../../src/node/connections/index.ts";
import { TURN_WEIGHT } from "../../../src/node/service/caller-turns.ts";
import { CallerTurns } from "../../../src/node/service/index.ts";
import { serveMemory } from "../../redis/service.ts";
import { cases } from "../../support/cases.ts";
import { LOOPBACK, shedCallers } from "../../support/shedding.ts";
import { makeBench, RawConnection } from "../kits/kit.ts";
import { MemoryService } from "../kits/memory-service.ts";

const FLOOD = { caller: LOOPBACK, kind: "required", weight: 1e12 } as const;

interface Limits {
  readonly shedding: Shedding;
  readonly turns: CallerTurns;
  readonly connections: PortConnections;
}

/** Each stage brings one limit into the state in which it refuses, for the requests for which `isHit` returns true. */
const STAGES = {
  "at admission": ({ shedding }, isHit) => {
    const admit = shedding.admit.bind(shedding);
    shedding.admit = (work) => {
      const flood = isHit() ? shedding.overload.admit(FLOOD) : undefined;
      const admission = admit(work);
      if (flood !== undefined) shedding.overload.finish(flood);
      return admission;
    };
  },
  "after waiting for a time slice": ({ shedding: { overload } }, isHit) => {
    const withdraw = overload.withdraw.bind(overload);
    overload.withdraw = (admission, hasEnded) => {
      if (!isHit()) return withdraw(admission, hasEnded);
      // The request was admitted before the limit fell.
      const flood = overload.admit(FLOOD);
      const isRefused = withdraw(Object.assign(admission, { startedMs: -1 }), hasEnded);
      if (flood !== undefined) overload.finish(flood);
      return isRefused;
    };
  },
  "while only checks are admitted": ({ shedding: { overload } }) => {
    const usual = { caller: LOOPBACK, kind: "usual", weight: 1 } as const;
    while (overload.hasRoom(usual)) overload.admit(usual);
  },
  "on an excess connection": ({ connections }, isHit) => {
    const excess = new WeakMap<object, boolean>();
    connections.isExcess = (socket) => excess.set(socket, excess.get(socket) ?? isHit()).get(socket) === true;
  },
  "after waiting for its caller's turn": ({ turns }, isHit) => {
    const [run, now] = [turns.run.bind(turns), performance.now.bind(performance)];
    let skippedMs = 0;
    vi.spyOn(performance, "now").mockImplementation(() => now() + skippedMs);
    turns.isAlone({ key: "another caller", tenant: undefined });
    turns.run = (caller, weigh, work) => {
      void run(caller, () => TURN_WEIGHT, nextTurn);
      const result = run(caller, weigh, work);
      if (isHit()) skippedMs += WAIT_MS_MAX;
      return result;
    };
  },
  "after waiting in the bulk queue": (_, isHit) => {
    const { run } = BulkQueue.prototype;
    vi.spyOn(BulkQueue.prototype, "run").mockImplementation(function (this: BulkQueue, request, work) {
      if (!isHit()) return run.call(this, request, work);
      void run.call(this, { ...request, bytes: 8_388_608 }, nextTurn).catch(() => undefined);
      vi.useFakeTimers({ toFake: ["setTimeout"] });
      const result = run.call(this, request, work);
      vi.advanceTimersByTime(WAIT_MS_MAX);
      vi.useRealTimers();
      return result;
    });
  },
} satisfies Record<string, (limits: Limits, isHit: () => boolean) => void>;
type Stage = keyof typeof STAGES;

/** Whether a limit refuses the next requests, in rotation. */
const hits = fc.array(fc.boolean(), { maxLength: 4 }).map((rest) => [true, ...rest]);

function createLimits(stage: Stage, pattern: readonly boolean[], port: "http" | "redis"): Limits {
  const budget = new DescriptorBudget(createPools({ common: 64, own: 1, excess: 1 }));
  const limits = {
    shedding: shedCallers([]),
    turns: new CallerTurns(() => undefined),
    connections: new PortConnections(budget, port),
  };
  // On a busy machine, shedding would otherwise reset the connections that wait to be accepted.
  limits.shedding.add = () => undefined;
  let count = 0;
  STAGES[stage](limits, () => pattern[count++ % pattern.length] === true);
  return limits;
}

/** One write that a client has sent. If it is served, it sets the counter `key` to 1. */
interface Outcome {
  readonly key: string;
  readonly isRefused: boolean;
}

/** Returns the number of refusals. */
async function expectOnlyServedWrites(service: MemoryService, first: number, outcomes: readonly Outcome[]) {
  // A handler that wrongly continues after its refusal needs some turns to reach the log.
  for (let turn = 0; turn < 10; turn++) await nextTurn();
  for (const { key, isRefused } of outcomes)
    expect(service.counter(key)?.value, key).toBe(isRefused ? undefined : 1n);
  const served = outcomes.filter(({ isRefused }) => !isRefused).length;
  expect(service.index - first).toBeLessThanOrEqual(served);
  return outcomes.length - served;
}

const increment = (key: string) => ({ path: `/v1/counters/${key}/increment` });
const check = (key: string) => ({ path: "/v1/limit", body: { key, max: 5, window: "1m" } });
const batch = (key: string) => ({ path: "/v1/batch", body: { operations: [{ key }] } });
const calls = (...list: object[]) => ({ path: "/v1/calls", body: { calls: list } });

/** Each request, with the counter that each of its results changes. */
const REQUESTS = {
  increment: (key) => ({ ...increment(key), keys: [key] }),
  batch: (key) => ({ ...batch(key), keys: [key] }),
  bulk: (key) => ({ ...batch(key), keys: [key], bytes: BULK_BYTES_MIN }),
  check: (key) => ({ ...check(key), keys: [key] }),
  calls: (key) => ({ ...calls(increment(key), increment(`${key}b`)), keys: [key, `${key}b`] }),
  callsWithCheck: (key) => ({ ...calls(increment(key), check(`${key}b`)), keys: [key, `${key}b`] }),
} satisfies Record<string, (key: string) => HttpWrite>;

interface HttpWrite {
  readonly path: string;
  readonly body?: object;
  readonly keys: readonly string[];
  /** The body is padded to this length. */
  readonly bytes?: number;
}

const httpRequest = fc.record({
  kind: fc.constantFrom(...(Object.keys(REQUESTS) as (keyof typeof REQUESTS)[])),
  hasOrigin: fc.boolean(),
});

async function sendHttp(port: number, write: HttpWrite, hasOrigin: boolean): Promise<readonly Outcome[]> {
  const body = (JSON.stringify(write.body) ?? "").padEnd(write.bytes ?? 0);
  const head = `POST ${write.path} HTTP/1.1\r\nHost: localhost\r\n${hasOrigin ? "Origin: http://localhost\r\n" : ""}`;
  const connection = new RawConnection(port);
  connection.send(`${head}Content-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
  const answer = await connection.answer();
  const results: readonly { status: number }[] =
    write.path === "/v1/calls" ? JSON.parse(answer.body).results : [answer];
  expect(results).toHaveLength(write.keys.length);
  return results.map(({ status }, at) => {
    expect([200, 429, 503], answer.body).toContain(status);
    return { key: write.keys[at] ?? "", isRefused: status !== 200 };
  });
}

describe("an HTTP request", () => {
  it.each(Object.keys(STAGES) as Stage[])("has changed nothing if it is refused %s", async (stage) => {
    let refused = 0;
    const property = fc.property(fc.array(httpRequest, { minLength: 1 }), hits, async (requests, pattern) => {
      const { turns, ...limits } = createLimits(stage, pattern, "http");
      const { api, service, errors, fatal } = makeBench({ turns });
      service.time = Date.now();
      const first = service.index;
      const server = await serveApi(api, { host: "127.0.0.1", port: 0, ...limits });
      try {
        const outcomes = await Promise.all(
          requests.map(({ kind, hasOrigin }, at) =>
            sendHttp(server.port, REQUESTS[kind](`k${at}`), hasOrigin),
          ),
        );
        refused += await expectOnlyServedWrites(service, first, outcomes.flat());
        expect([...errors, ...fatal]).toEqual([]);
      } finally {
        vi.restoreAllMocks();
        await server.close(0);
      }
    });
    const everyKind = httpRequestsOfEveryKind();
    await fc.assert(property, { numRuns: 1 + cases(15), examples: [[everyKind, [true]]] });
    expect(refused).toBeGreaterThan(0);
  });
});

function httpRequestsOfEveryKind() {
  const kinds = Object.keys(REQUESTS) as (keyof typeof REQUESTS)[];
  return kinds.flatMap((kind) => [false, true].map((hasOrigin) => ({ kind, hasOrigin })));
}

/** The commands that set the counter KEY to 1. The client waits for each reply, and the last reply is the result. */
const redisWrite = fc.constantFrom(
  ["INCR KEY"],
  ["INCRBY KEY 1"],
  ["SET KEY 1"],
  ["MULTI", "INCR KEY", "EXEC"],
);

async function sendRedis(port: number, writes: readonly (readonly string[])[], prefix: string) {
  const client = new RedisConnection(port);
  const outcomes: Outcome[] = [];
  for (const [at, commands] of writes.entries()) {
    const key = `${prefix}-${at}`;
    let reply = "";
    for (const words of commands) reply = await client.ask(...words.replace("KEY", key).split(" "));
    // An excess connection is closed after its first reply.
    expect(reply).toMatch(/^(?:[:+*]|-OVERLOADED |-ERR max number of clients|$)/);
    outcomes.push({ key, isRefused: !/^[:+*]/.test(reply) });
  }
  client.socket.destroy();
  return outcomes;
}

describe("a Redis command", () => {
  it.each<Stage>(["at admission", "on an excess connection"])(
    "has changed nothing if it is refused %s",
    async (stage) => {
      let refused = 0;
      const clients = fc.array(fc.array(redisWrite, { minLength: 1, maxLength: 5 }), {
        minLength: 1,
        maxLength: 4,
      });
      const property = fc.property(clients, hits, async (writes, pattern) => {
        const service = new MemoryService();
        const first = service.index;
        const server = await serveMemory({ service, ...createLimits(stage, pattern, "redis") });
        try {
          const outcomes = await Promise.all(writes.map((own, at) => sendRedis(server.port, own, `k${at}`)));
          refused += await expectOnlyServedWrites(service, first, outcomes.flat());
        } finally {
          await server.close(0);
        }
      });
      await fc.assert(property, { numRuns: cases(30) });
      expect(refused).toBeGreaterThan(0);
    },
  );
});
