/** The main thread's side of the door: starts the threads that serve HTTP, and answers them. */

import type { AddressInfo } from "node:net";
import { createServer } from "node:net";
import { Worker } from "node:worker_threads";
import type { RefusalCounts } from "../access/index.ts";
import type { ApiOptions, ApiServer } from "../api/index.ts";
import { defined, InvariantViolation, ListenError } from "../base/index.ts";
import { unpackBundle } from "../counter/index.ts";
import type { LocalService } from "../node/index.ts";
import { FORWARDED_METHODS, type ForwardedMethods, type NodeLimits, OwnLimits } from "../service/index.ts";
import { Link } from "../threads/index.ts";
import { type FrontEndCalls, type FrontEndSettings, type NodeCalls, packResult } from "./calls.ts";

export interface FrontEndOptions
  extends Pick<FrontEndSettings, "api" | "server" | "redis" | "tls" | "authorities"> {
  readonly hooks: FrontEndHooks;
  /** Of {@link FrontEndSettings}; none if left out. */
  readonly operatorTokens?: readonly string[];
  /** Threads that serve HTTP; 1 if left out. More than one need a system that spreads the connections to a port. */
  readonly threads?: number;
}

/** Called in the main thread. */
export interface FrontEndHooks {
  /** An unexpected error: of a request, which has an id, or while listening. */
  readonly onError: (error: Error, requestId?: string) => void;
  /** An invariant was violated, or the thread of the door has ended by itself. The process must stop. */
  readonly onFatal: (error: Error) => void;
  readonly onLeftOut: NonNullable<ApiOptions["onLeftOut"]>;
  /** The port for clients of Redis could not be opened. @throws to refuse the start. */
  readonly onNoRedis?: (error: ListenError) => void;
  readonly droppedLogLines: () => number;
  /** Called for every answered request, which costs a little. */
  readonly onRequest?: NonNullable<ApiOptions["onRequest"]>;
  readonly onOperated?: NonNullable<ApiOptions["onOperated"]>;
  /** Requests were refused for want of a token or a right. */
  readonly onRefused?: (counts: RefusalCounts) => void;
}

export interface FrontEnd extends ApiServer {
  /** The secrets of the cluster have changed, and with them the operators' tokens. */
  trust(operatorTokens: readonly string[]): void;
  /** How long a thread of the door has not answered, ms. Asks it. */
  silentMs(): number;
}

/** What the threads of a door have in common. */
interface SharedState {
  readonly limits: NodeLimits;
  readonly links: Link<FrontEndCalls>[];
}

/**
 * Serves the API of `service` in threads of its own.
 * @throws {ListenError} (rejects)
 */
export async function startFrontEnd(service: LocalService, options: FrontEndOptions): Promise<FrontEnd> {
  const { api, hooks, operatorTokens = [], threads = 1, tls, authorities } = options;
  const { id, version } = service;
  const hasSeveralThreads = threads > 1;
  const server = hasSeveralThreads
    ? { ...options.server, port: await unusedPort(options.server), reusePort: true }
    : options.server;
  const redis = options.redis && { ...options.redis, reusePort: hasSeveralThreads };
  const shared = { limits: new OwnLimits(hasSeveralThreads ? api.rateLimit : undefined), links: [] };
  const opening = Array.from({ length: threads }, (_, threadIndex) => {
    const reportsRequests = hooks.onRequest !== undefined;
    const settings: FrontEndSettings = {
      ...{
        id,
        version,
        api,
        server,
        redis,
        tls,
        authorities,
        threadIndex,
        hasSeveralThreads,
        reportsRequests,
      },
      operatorTokens,
      view: service.cluster.view,
    };
    return connectThread(newThread(settings), service, { server, redis, hooks }, shared);
  });
  const opened = await Promise.allSettled(opening);
  const frontEnds = opened.flatMap((one) => (one.status === "fulfilled" ? one.value : []));
  const close = async (graceMs: number): Promise<void> => {
    await Promise.all(frontEnds.map((frontEnd) => frontEnd.close(graceMs)));
  };
  const failure = opened.find((one) => one.status === "rejected");
  if (failure !== undefined) {
    await close(0);
    throw failure.reason;
  }
  const [{ port } = server] = frontEnds;
  return {
    port,
    renew: (certificate) => {
      for (const frontEnd of frontEnds) frontEnd.renew(certificate);
    },
    trust: (tokens) => {
      for (const frontEnd of frontEnds) frontEnd.trust(tokens);
    },
    close,
    silentMs: () => Math.max(...frontEnds.map((frontEnd) => frontEnd.silentMs())),
  };
}

function newThread(settings: FrontEndSettings): Worker {
  // TypeScript in the repository, JavaScript in an installed package.
  const extension = import.meta.url.endsWith(".ts") ? "ts" : "js";
  const module = new URL(`./thread.${extension}`, import.meta.url);
  const name = settings.threadIndex === 0 ? "raftally-http" : `raftally-http-${settings.threadIndex + 1}`;
  return new Worker(module, { workerData: settings, name });
}

/**
 * The port, once it is certain that nobody listens on it. Those who share a port are not told of each other: a second node
 * would start at the same one, and take some of the connections.
 * @throws {ListenError} (rejects)
 */
function unusedPort({ host, port }: FrontEndSettings["server"]): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once("error", (error) => reject(new ListenError({ host, port }, error)));
    server.listen({ host, port }, () => {
      const { port: found } = server.address() as AddressInfo;
      server.close(() => resolve(found));
    });
  });
}

/** Answers one thread of a door, and lets it listen. */
export async function connectThread(
  worker: Worker,
  service: LocalService,
  { server, redis, hooks }: Pick<FrontEndOptions, "server" | "redis" | "hooks">,
  shared: SharedState = { limits: new OwnLimits(undefined), links: [] },
): Promise<FrontEnd> {
  const frontEnd = new Link<FrontEndCalls>(worker, queueMicrotask);
  const unsubscribe = service.cluster.subscribe((view) => frontEnd.notify("setView", view));
  let isClosing = false;
  const exited = new Promise<void>((resolve) => {
    const lost = (why: string, cause?: unknown): void => {
      const error = new Error(`the thread that serves HTTP has ended: ${why}`, { cause });
      frontEnd.fail(error);
      if (!isClosing) hooks.onFatal(error);
      isClosing = true;
    };
    worker.on("error", (error: unknown) => lost(String(error), error));
    worker.on("exit", (code) => {
      unsubscribe();
      lost(`exit code ${code}`);
      resolve();
    });
  });
  shared.links.push(frontEnd);
  frontEnd.serve<NodeCalls>({
    ...nodeHandlers(service, hooks, frontEnd),
    ...sharedHandlers(shared, frontEnd),
  });
  const listening = await frontEnd.call("listen");
  const end = async (graceMs: number): Promise<void> => {
    isClosing = true;
    // A thread that has ended does not answer.
    await Promise.race([frontEnd.call("close", graceMs).catch(() => undefined), exited]);
    // It may still wait for other nodes, on behalf of clients that were cut off.
    await worker.terminate();
  };
  let ended: Promise<void> | undefined;
  const close = (graceMs: number): Promise<void> => {
    ended ??= end(graceMs);
    return ended;
  };
  if (typeof listening === "object") {
    await close(0);
    throw new ListenError(server, Object.assign(new Error(listening.message), { code: listening.code }));
  }
  const redisPort = redis === undefined ? undefined : await frontEnd.call("listenRedis");
  if (redis !== undefined && typeof redisPort === "object") {
    const cause = Object.assign(new Error(redisPort.message), { code: redisPort.code });
    try {
      hooks.onNoRedis?.(new ListenError(redis, cause));
    } catch (refusal) {
      await close(0);
      throw refusal;
    }
  }
  let pingSentMs: number | undefined;
  const ping = (): number => {
    const nowMs = performance.now();
    void frontEnd.call("ping").then(
      () => {
        pingSentMs = undefined;
      },
      () => undefined,
    );
    return nowMs;
  };
  return {
    port: listening,
    renew: (certificate) => frontEnd.notify("renew", certificate),
    trust: (tokens) => frontEnd.notify("trust", tokens),
    close,
    silentMs: () => {
      pingSentMs ??= ping();
      return performance.now() - pingSentMs;
    },
  };
}

type SharedCalls = "charge" | "enter" | "leave" | "otherUses" | "otherTokenUses" | "metrics";

/** What a thread asks of the others, or of what they have in common. */
function sharedHandlers(
  { limits, links }: SharedState,
  frontEnd: Link<FrontEndCalls>,
): Pick<NodeCalls, SharedCalls> {
  const others = (): readonly Link<FrontEndCalls>[] => links.filter((link) => link !== frontEnd);
  return {
    charge: (address, token) => limits.charge(address, token),
    enter: (kind, most) => limits.enter(kind, most),
    leave: (kind) => limits.leave(kind),
    otherUses: () => Promise.all(others().map((link) => link.call("use"))),
    otherTokenUses: () => Promise.all(others().map((link) => link.call("tokenUses"))),
    metrics: (withCounters) =>
      defined(links[0], "front end: there is a first thread").call("metrics", withCounters),
  };
}

function nodeHandlers(
  service: LocalService,
  hooks: FrontEndHooks,
  frontEnd: Link<FrontEndCalls>,
): Omit<NodeCalls, SharedCalls> {
  const subscriptions = new Map<number, () => void>();
  const backups = new Map<number, () => void>();
  let lastBackupId = 0;
  // The other thread gets a copy of the error, which has lost its class.
  const checkInvariants = <T>(result: T): T => {
    if (!(result instanceof Promise)) return result;
    result.catch((error: unknown) => {
      if (error instanceof InvariantViolation) hooks.onFatal(error);
    });
    return result;
  };
  const forwarded = FORWARDED_METHODS.map((name) => [
    name,
    (...args: unknown[]) => checkInvariants(Reflect.apply(service[name], service, args)),
  ]);
  return {
    ...(Object.fromEntries(forwarded) as ForwardedMethods),
    write: (id, commands, bytes, items, rest) => {
      const bundle = { ...rest, items: unpackBundle(items), commands, bytes };
      service.writeBundle(bundle, (result) => {
        frontEnd.notify("writeResult", id, packResult(result));
        // The core has more to do in this turn, and callers are waiting.
        frontEnd.flush();
      });
    },
    read: (...args) => service.read(...args),
    backup: async () => {
      const result = await service.backup();
      if (result.kind === "failed") return result;
      const { release, ...backup } = result;
      const id = ++lastBackupId;
      backups.set(id, release);
      return { ...backup, id };
    },
    release: (id) => {
      backups.get(id)?.();
      backups.delete(id);
    },
    measures: () => checkInvariants(service.telemetry.measures()),
    follow: (id, options) => {
      subscriptions.set(
        id,
        service.telemetry.follow(options, (update) => frontEnd.notify("telemetryUpdate", id, update)),
      );
    },
    unfollow: (id) => {
      subscriptions.get(id)?.();
      subscriptions.delete(id);
    },
    droppedLogLines: hooks.droppedLogLines,
    logOmittedCounters: hooks.onLeftOut,
    logRequest: (request) => hooks.onRequest?.(request),
    logOperation: (request) => hooks.onOperated?.(request),
    logRefusals: (counts) => hooks.onRefused?.(counts),
    reportError: hooks.onError,
    reportViolation: ({ message, stack }) => {
      const violation = new InvariantViolation(message);
      if (stack !== undefined) violation.stack = stack;
      hooks.onFatal(violation);
    },
  };
}
