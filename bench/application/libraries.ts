/** The client libraries that the application uses. A process loads only the library that it measures. */

import type { Request, RequestHandler } from "express";
import type { RateLimiterAbstract } from "rate-limiter-flexible";
import type * as Client from "../../src/client/index.ts";
import { createBudgetCalls, ESTIMATE, findApiKey, listBudgetNames } from "./budget-calls.ts";
import {
  AMPLE,
  HOLD_SECONDS,
  type Job,
  LIST_EVENTS,
  type PostgresBackend,
  type RaftallyBackend,
  type RedisBackend,
  SUBJECTS,
  type Task,
  WINDOW_SECONDS,
} from "./job.ts";
import { BUDGET_SCRIPTS, SCRIPTS, STATEMENTS } from "./statements.ts";

/** A cold application can exceed the middleware's default timeout, and the count would then be unknown. */
const MIDDLEWARE_TIMEOUT_MS = 10_000;
const POSTGRES_CONNECTIONS = 32;
const LIMIT = { points: AMPLE, duration: WINDOW_SECONDS };

export interface Library {
  /** Counts 1 for the subject. */
  readonly call: (subject: string) => Promise<unknown>;
  readonly middleware: RequestHandler;
}

function requestSubject(request: Request): string {
  return String(request.params["subject"]);
}

async function openRaftally({ call, clientModule, urls, name }: RaftallyBackend): Promise<Library> {
  const { RaftallyClient, nodeRateLimit }: typeof Client = await import(clientModule);
  const client = new RaftallyClient(call === "increment" ? { urls, exactlyOnce: "sessions" } : { urls });
  const calls: Record<typeof call, Library["call"]> = {
    ...createBudgetCalls(client, name),
    limit: (subject) => client.limit({ policy: name, subject }),
    increment: (subject) => client.increment(`${name}:${subject}`),
    usage: (subject) => client.usage.record({ policy: name, subject, event: crypto.randomUUID() }),
    // A list chooses its own subjects.
    lists: () =>
      client.usage.record(
        Array.from({ length: LIST_EVENTS }, () => ({
          policy: name,
          subject: String(Math.floor(Math.random() * SUBJECTS)),
          event: crypto.randomUUID(),
        })),
      ),
    reserve: async (subject) => {
      const key = `${name}:${subject}`;
      const event = crypto.randomUUID();
      await client.increment(key, { max: AMPLE, event, hold: `${HOLD_SECONDS}s` });
      await client.confirm(key, { event });
    },
  };
  return {
    call: calls[call],
    middleware: nodeRateLimit(client, {
      policy: name,
      subject: requestSubject,
      fail: "closed",
      timeoutMs: MIDDLEWARE_TIMEOUT_MS,
    }),
  };
}

/** Returns the result of a script, or the number of rows that a statement changed. */
type RunStatement = (name: keyof typeof SCRIPTS, key: string, id: string) => Promise<unknown>;

function otherLibrary(task: Task, limiter: Pick<RateLimiterAbstract, "consume">, run: RunStatement): Library {
  const calls: Record<Task, Library["call"]> = {
    limit: (subject) => limiter.consume(subject),
    usage: (subject) => run("record", `usage:${subject}`, crypto.randomUUID()),
    reserve: async (subject) => {
      const key = `reserve:${subject}`;
      const id = crypto.randomUUID();
      await run("hold", key, id);
      if ((await run("confirm", key, id)) !== 1) throw new Error(`${key} has no hold ${id}`);
    },
  };
  return {
    call: calls[task],
    middleware: async (request, response, next) => {
      const { remainingPoints, msBeforeNext } = await limiter.consume(requestSubject(request));
      response.setHeader("RateLimit", `"api";r=${remainingPoints};t=${Math.ceil(msBeforeNext / 1_000)}`);
      response.setHeader("RateLimit-Policy", `"api";q=${AMPLE};w=${WINDOW_SECONDS}`);
      next();
    },
  };
}

async function openRedis({ call, redisPort, isDurable }: RedisBackend): Promise<Library> {
  const { Redis } = await import("ioredis");
  const { RateLimiterRedis } = await import("rate-limiter-flexible");
  const redis = new Redis(redisPort, "127.0.0.1");
  const hashes = new Map<string, string>();
  for (const [name, script] of Object.entries(call === "budgets" ? BUDGET_SCRIPTS : SCRIPTS))
    hashes.set(name, String(await redis.script("LOAD", script)));
  // The write is already sent, so both commands share one round trip.
  const synced = async <T>(write: Promise<T>): Promise<T> => {
    const [result, syncs] = await Promise.all([write, redis.call("WAITAOF", 1, 1, 0)]);
    if ((syncs as number[]).includes(0)) throw new Error(`WAITAOF has returned ${syncs}`);
    return result;
  };
  const limiter = new RateLimiterRedis({ ...LIMIT, storeClient: redis });
  const run: RunStatement = (name, key, id) =>
    redis.evalsha(hashes.get(name) ?? "", 3, key, `events:${key}`, "holds", id, Date.now());
  if (call === "budgets") {
    const runScript = (name: keyof typeof BUDGET_SCRIPTS, customer: string, ...args: (string | number)[]) => {
      const keys = [customer, `events:${customer}`, "holds", `budgets:${customer}`, `used:${customer}`];
      return synced(redis.evalsha(hashes.get(name) ?? "", keys.length, ...keys, ...args));
    };
    const reserveAndSettle = async (number: string): Promise<void> => {
      const apiKey = findApiKey(Number(number));
      const id = crypto.randomUUID();
      await runScript("reserve", apiKey.customer, id, Date.now(), ESTIMATE, ...listBudgetNames(apiKey));
      await runScript("settle", apiKey.customer, id, Date.now(), 1);
    };
    return { ...otherLibrary("reserve", limiter, run), call: reserveAndSettle };
  }
  if (!isDurable) return otherLibrary(call, limiter, run);
  return otherLibrary(call, { consume: (key) => synced(limiter.consume(key)) }, (...args) =>
    synced(run(...args)),
  );
}

async function openPostgres({ call, postgresPort: port }: PostgresBackend): Promise<Library> {
  const { Pool } = await import("pg");
  const { RateLimiterPostgres } = await import("rate-limiter-flexible");
  const pool = new Pool({ host: "127.0.0.1", port, user: "postgres", max: POSTGRES_CONNECTIONS });
  const limiter = new RateLimiterPostgres({
    ...LIMIT,
    storeClient: pool,
    tableName: "limits",
    tableCreated: true,
  });
  return otherLibrary(
    call,
    limiter,
    async (name, key, id) => (await pool.query({ name, text: STATEMENTS[name], values: [key, id] })).rowCount,
  );
}

export function openLibrary(backend: Job["backend"]): Promise<Library> {
  if ("redisPort" in backend) return openRedis(backend);
  return "postgresPort" in backend ? openPostgres(backend) : openRaftally(backend);
}
