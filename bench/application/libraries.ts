/** The client libraries that the application uses. A process loads only the library that it measures. */

import type { Request, RequestHandler } from "express";
import type * as Client from "../../src/client/index.ts";
import { AMPLE, type RaftallyBackend, type RedisBackend, WINDOW_SECONDS } from "./job.ts";

/** A cold application can exceed the middleware's default timeout, and the count would then be unknown. */
const MIDDLEWARE_TIMEOUT_MS = 10_000;

export interface Library {
  /** Counts 1 for the subject. */
  readonly call: (subject: string) => Promise<unknown>;
  readonly middleware: RequestHandler;
}

function requestSubject(request: Request): string {
  return String(request.params["subject"]);
}

export async function openRaftally({ call, clientModule, urls, name }: RaftallyBackend): Promise<Library> {
  const { RaftallyClient, nodeRateLimit }: typeof Client = await import(clientModule);
  const client = new RaftallyClient(call === "increment" ? { urls, exactlyOnce: "sessions" } : { urls });
  const calls: Record<typeof call, Library["call"]> = {
    limit: (subject) => client.limit({ policy: name, subject }),
    increment: (subject) => client.increment(`${name}:${subject}`),
    usage: (subject) => client.usage.record({ policy: name, subject, event: crypto.randomUUID() }),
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

export async function openRateLimiterFlexible({ redisPort }: RedisBackend): Promise<Library> {
  const { Redis } = await import("ioredis");
  const { RateLimiterRedis } = await import("rate-limiter-flexible");
  const storeClient = new Redis(redisPort, "127.0.0.1");
  const limiter = new RateLimiterRedis({ storeClient, points: AMPLE, duration: WINDOW_SECONDS });
  return {
    call: (subject) => limiter.consume(subject),
    middleware: async (request, response, next) => {
      const { remainingPoints, msBeforeNext } = await limiter.consume(requestSubject(request));
      response.setHeader("RateLimit", `"api";r=${remainingPoints};t=${Math.ceil(msBeforeNext / 1_000)}`);
      response.setHeader("RateLimit-Policy", `"api";q=${AMPLE};w=${WINDOW_SECONDS}`);
      next();
    },
  };
}
