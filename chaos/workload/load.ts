/** Concurrent clients that write and read, and remember every acknowledgement. */

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { OutcomeUnknown, type RaftallyClient, RaftallyError, Unavailable } from "../../src/client/index.ts";
import type { Target } from "../cluster/target.ts";
import type { Operation } from "../history/format.ts";
import type { Answer, HistoryRecorder, RecordedProcess } from "../history/recorder.ts";
import { Random } from "../random.ts";
import { ClientTransport } from "./client-transport.ts";
import { RedisCaller } from "./redis-caller.ts";
import { sometimesScripted } from "./redis-scripts.ts";
import { Samples } from "./samples.ts";
import { type PlannedOperation, Workload } from "./workload.ts";

export interface LoadResult {
  /** Increments by 1 that were acknowledged. */
  readonly acknowledged: number;
  /** Increments by 1 with an unknown outcome. */
  readonly unknown: number;
  /** Writes that were not carried out because no node could serve them. */
  readonly refused: number;
  readonly reads: number;
  /** Reads without an answer. */
  readonly failedReads: number;
  /** Writes that were sent again later and got the same answer. */
  readonly repeated: number;
  /** Writes and reads that were sent as Lua scripts, and succeeded. */
  readonly scripts: number;
  /** Writes acknowledged in client sessions, and how many of them were answered from an earlier attempt. */
  readonly inSessions: number;
  readonly replayedInSessions: number;
  /** The longest time without an acknowledged write, ms. */
  readonly longestStallMs: number;
  /** Wrong answers that were noticed during the load; one sentence each. */
  readonly problems: readonly string[];
}

export interface LoadOptions {
  /** The prefix of the load's counters. Nothing else may write to them. */
  readonly prefix?: string;
  /**
   * `one`: each reader uses a single node, so that other nodes cannot hide its stale state. Its reads fail while that
   * node is down. `any`: readers use all nodes as a normal client does, and no read may fail.
   */
  readonly readers?: "one" | "any";
  /** Records the history. */
  readonly recorder?: HistoryRecorder;
  /** Whether to use other operations besides increments by 1 and reads, including Lua scripts. */
  readonly mixed?: boolean;
  /** The average pause of a client after each answer, ms. */
  readonly thinkTimeMs?: number;
  /** The share of answers to writes that are dropped before they reach the client, 0 to 1. */
  readonly responseLoss?: number;
  /** Every nth writer uses a client session, and the others use idempotency keys. 3 by default, 0 for none. */
  readonly sessionsEvery?: number;
  readonly seed?: number;
}

/** The writes of one counter that only changes by increments of 1. */
interface CounterTotals {
  acknowledged: number;
  unknown: number;
  /** Increments that were sent, acknowledged or not. */
  sent: number;
}

/** An acknowledged write. */
interface AcknowledgedWrite {
  readonly op: Operation;
  readonly id: string;
  readonly value: string;
}

/** The state of one concurrent client. */
interface Worker {
  /** The client to use. A reader that is bound to one node gets a new one when that node is removed. */
  readonly client: () => RaftallyClient;
  readonly transport: ClientTransport;
  readonly process: RecordedProcess | undefined;
  /** Whether its writes use a client session instead of idempotency keys. */
  readonly inSession: boolean;
  /** Set if the worker sends its adds and reads to the Redis port. */
  readonly redis?: RedisCaller | undefined;
}

/** One write with its identity. */
interface Write {
  readonly op: Operation;
  readonly id: string;
  /** The error of the previous attempt, if its outcome is unknown. */
  readonly unknown?: OutcomeUnknown | undefined;
}

const READ_ONE_MS = 2_000;
const READ_ANY_MS = 10_000;
/** The number of retries with the same idempotency key after an unknown outcome. */
const RETRIES = 3;
const REPEATED = 0.01;
/** Every nth client uses the Redis port, if the nodes have one. */
const REDIS_EVERY = 4;
const REMEMBERED = 256;

export class Load {
  readonly samples: Samples = new Samples();
  readonly #target: Target;
  readonly #options: Required<Omit<LoadOptions, "recorder">> & Pick<LoadOptions, "recorder">;
  readonly #random: Random;
  readonly #workload: Workload;
  readonly #totals: Map<string, CounterTotals> = new Map();
  readonly #written: Set<string> = new Set();
  /** Recent writes, to be repeated. */
  readonly #recentWrites: AcknowledgedWrite[] = [];
  readonly #problems: string[] = [];
  readonly #workers: Promise<void>[] = [];
  #stopping = false;
  #refused = 0;
  #reads = 0;
  #failedReads = 0;
  #repeated = 0;
  #scripts = 0;
  #inSessions = 0;
  #replayedInSessions = 0;

  constructor(target: Target, options: LoadOptions = {}) {
    this.#target = target;
    this.#options = {
      prefix: "load",
      readers: "one",
      mixed: false,
      thinkTimeMs: 0,
      responseLoss: 0,
      sessionsEvery: 3,
      seed: 1,
      ...options,
    };
    this.#random = new Random(this.#options.seed);
    this.#workload = new Workload(this.#options.prefix, this.#random);
  }

  /** The number of acknowledged increments by 1. */
  get acknowledged(): number {
    let sum = 0;
    for (const totals of this.#totals.values()) sum += totals.acknowledged;
    return sum;
  }

  /** Starts this many writers and half as many readers. They begin at different nodes. */
  start(writers: number): void {
    const { recorder } = this.#options;
    // Use the same time origin as the history.
    this.samples.begin(performance.now() - (recorder === undefined ? 0 : recorder.elapsedNs / 1e6));
    for (let at = 0; at < writers; at++) {
      this.#workers.push(this.#work(this.#worker(at, "any"), "write"));
    }
    for (let at = 0; at < writers / 2; at++) {
      this.#workers.push(this.#work(this.#worker(at, this.#options.readers), "read"));
    }
  }

  /** The longest time without an acknowledged write since the last call, or since the start, ms. */
  lap(): number {
    return this.samples.lap();
  }

  #worker(at: number, reach: "one" | "any"): Worker {
    const transport = new ClientTransport(this.#target, this.#random, this.#options.responseLoss);
    const { recorder, sessionsEvery } = this.#options;
    const inSession = sessionsEvery > 0 && at % sessionsEvery === sessionsEvery - 1;
    const options = { fetch: transport.fetch, exactlyOnce: inSession ? "sessions" : "keys" } as const;
    const process = recorder?.process();
    const usesRedis =
      at % REDIS_EVERY === 1 && this.#target.nodes.every((node) => node.redisPort !== undefined);
    const redis = usesRedis ? new RedisCaller(this.#target, transport, { first: at, reach }) : undefined;
    if (reach === "any") {
      const client = this.#target.client(at, options);
      // Sets still go over HTTP. They are so rare that all nodes that a client knows may be gone by the next one.
      const fresh = (): RaftallyClient => this.#target.client(at, { ...options, exactlyOnce: "keys" });
      if (redis !== undefined) return { client: fresh, transport, process, inSession: false, redis };
      return { client: () => client, transport, process, inSession, redis };
    }
    const one = (): string => this.#target.nodes[at % this.#target.nodes.length]?.id ?? "n1";
    let node = one();
    let client = this.#target.clientOf(node, options);
    const present = (): RaftallyClient => {
      if (this.#target.nodes.some(({ id }) => id === node)) return client;
      node = one();
      client = this.#target.clientOf(node, options);
      return client;
    };
    return { client: present, transport, process, inSession, redis };
  }

  #totalsFor(key: string): CounterTotals {
    const totals = this.#totals.get(key) ?? { acknowledged: 0, unknown: 0, sent: 0 };
    this.#totals.set(key, totals);
    return totals;
  }

  async #work(worker: Worker, role: "write" | "read"): Promise<void> {
    const { mixed, thinkTimeMs } = this.#options;
    while (!this.#stopping) {
      if (mixed && role === "write" && this.#random.chance(REPEATED)) await this.#repeat(worker);
      const { op, isUnit } = this.#nextOperation(role);
      const planned = {
        op: mixed && worker.redis !== undefined ? sometimesScripted(op, this.#random) : op,
        isUnit,
      };
      if (planned.op.f === "read") await this.#read(worker, planned, role);
      else await this.#write(worker, planned);
      if (thinkTimeMs > 0) await sleep(thinkTimeMs * this.#random.between(0.5, 1.5));
    }
    worker.redis?.close();
  }

  #nextOperation(role: "write" | "read"): PlannedOperation {
    if (this.#options.mixed) return role === "read" ? this.#workload.nextRead() : this.#workload.next();
    const key = this.#random.pick(this.#workload.unitKeys);
    return { op: role === "read" ? { f: "read", key } : { f: "add", key, by: "1" }, isUnit: true };
  }

  async #write(worker: Worker, { op, isUnit }: PlannedOperation): Promise<void> {
    const id = randomUUID();
    const totals = isUnit ? this.#totalsFor(op.key) : undefined;
    if (totals !== undefined) totals.sent++;
    this.#written.add(op.key);
    const call = worker.process?.invoke(op, id);
    worker.transport.onAttempt = () => call?.attempt();
    const began = performance.now();
    try {
      const answer = await this.#sendWithRetries(worker, op, id);
      call?.ok(answer);
      if ("script" in op) this.#scripts++;
      this.samples.written(began);
      if (totals !== undefined) {
        totals.acknowledged++;
        if (Number(answer.value) > totals.sent)
          this.#problems.push(`${op.key} is ${answer.value} after ${totals.sent} increments`);
      }
      if (worker.inSession) this.#countSession(answer);
      // A session does not repeat an answer that its client has confirmed, and Redis replies do not mark replays.
      else if (worker.redis === undefined) this.#remember({ op, id, value: answer.value });
    } catch (error) {
      call?.failed(error);
      if (error instanceof OutcomeUnknown) {
        if (totals !== undefined) totals.unknown++;
      } else if (isTemporary(error)) this.#refused++;
      else if (!isLimitReached(op, error))
        this.#problems.push(`a write of ${op.key} ended with ${String(error)}`);
    }
  }

  /** Retries until the outcome is known, or the retries are used up. */
  async #sendWithRetries(worker: Worker, op: Operation, id: string): Promise<Answer> {
    let unknown: OutcomeUnknown | undefined;
    for (let again = 0; ; again++) {
      try {
        return await this.#send(worker, { op, id, unknown });
      } catch (error) {
        const retries = error instanceof OutcomeUnknown && again < RETRIES && this.#options.mixed;
        if (error instanceof OutcomeUnknown) unknown = error;
        if (retries && !this.#stopping) continue;
        // Unavailable only says that the last attempt changed nothing. An earlier attempt may still have happened.
        throw isTemporary(error) ? (unknown ?? error) : error;
      }
    }
  }

  async #send(worker: Worker, { op, id, unknown }: Write): Promise<Answer> {
    const { client, transport, redis } = worker;
    if (redis !== undefined && op.f === "add") return await redis.add(op, id);
    const place = unknown?.place;
    // Without its place in the session, a retry would get a new number and count again.
    if (worker.inSession && unknown !== undefined && place === undefined) throw unknown;
    const options = worker.inSession ? (place === undefined ? {} : { place }) : { idempotencyKey: id };
    if (op.f === "set") {
      const { key, value } = op;
      const done = await client().batch([{ op: "set", key, value: BigInt(value) }], options);
      const [result] = done.results;
      if (result === undefined) throw new Error("a batch of one operation has one result");
      return answerOf({ ...done, ...result }, transport.answeredBy);
    }
    if (op.f === "read") throw new Error("a read has no idempotency key");
    const { key, by, min, max } = op;
    const bounds = {
      ...(min === undefined ? {} : { min: BigInt(min) }),
      ...(max === undefined ? {} : { max: BigInt(max) }),
    };
    const done = await client().increment(key, { by: BigInt(by), ...bounds }, options);
    return answerOf(done, transport.answeredBy);
  }

  #countSession({ replayed }: Answer): void {
    this.#inSessions++;
    if (replayed === true) this.#replayedInSessions++;
  }

  #remember(done: AcknowledgedWrite): void {
    if (!this.#options.mixed) return;
    this.#recentWrites[this.#random.below(REMEMBERED)] = done;
  }

  /** Repeats an acknowledged write. It must not count again, and must get the same answer. */
  async #repeat(worker: Worker): Promise<void> {
    const done = this.#recentWrites[this.#random.below(REMEMBERED)];
    if (done === undefined) return;
    const call = worker.process?.invoke(done.op, done.id);
    worker.transport.onAttempt = () => call?.attempt();
    try {
      const answer = await this.#send({ ...worker, inSession: false, redis: undefined }, done);
      call?.ok(answer);
      this.#repeated++;
      if (answer.value === done.value && answer.replayed === true) return;
      const replayed = answer.replayed === true ? "as a repeat" : "as new";
      this.#problems.push(
        `${done.op.key} was answered ${done.value}, and the same again ${answer.value} ${replayed}`,
      );
    } catch (error) {
      call?.failed(error);
      if (error instanceof OutcomeUnknown || isTemporary(error)) return;
      this.#problems.push(`the repeat of a write of ${done.op.key} ended with ${String(error)}`);
    }
  }

  /** Reads one counter. Unless the read may be stale, it must show every write acknowledged before it began. */
  async #read(worker: Worker, { op, isUnit }: PlannedOperation, role: "write" | "read"): Promise<void> {
    if (op.f !== "read") throw new Error("this is no read");
    const totals = isUnit ? this.#totalsFor(op.key) : undefined;
    const before = totals?.acknowledged ?? 0;
    const call = worker.process?.invoke(op);
    worker.transport.onAttempt = () => call?.attempt();
    try {
      const timeoutMs = role === "read" && this.#options.readers === "one" ? READ_ONE_MS : READ_ANY_MS;
      const consistency = op.stale === true ? "stale" : "linearizable";
      const reading =
        worker.redis === undefined
          ? await worker.client().get(op.key, { timeoutMs, consistency })
          : await worker.redis.get(op, timeoutMs);
      call?.ok(answerOf(reading ?? NEVER_WRITTEN, worker.transport.answeredBy));
      this.#reads++;
      if ("script" in op) this.#scripts++;
      this.samples.read();
      if (totals === undefined) return;
      const value = Number(reading?.value ?? 0n);
      if (value < before && op.stale !== true)
        this.#problems.push(`stale read: ${op.key} was ${value}, but ${before} were acknowledged`);
      if (value > totals.sent) this.#problems.push(`${op.key} was ${value} after ${totals.sent} increments`);
    } catch (error) {
      // A node that is dead, paused or without a majority does not answer. That is allowed.
      if (!(error instanceof RaftallyError)) throw error;
      call?.failed(error);
      this.#failedReads++;
    }
  }

  /** A copy of the current totals of each counter. */
  copyTotals(): ReadonlyMap<string, { readonly acknowledged: number; readonly sent: number }> {
    return new Map([...this.#totals].map(([key, totals]) => [key, { ...totals }]));
  }

  /** Stops the load after all open calls have ended. */
  async stop(): Promise<LoadResult> {
    this.#stopping = true;
    await Promise.all(this.#workers);
    let unknown = 0;
    for (const totals of this.#totals.values()) unknown += totals.unknown;
    return {
      acknowledged: this.acknowledged,
      unknown,
      refused: this.#refused,
      reads: this.#reads,
      failedReads: this.#failedReads,
      repeated: this.#repeated,
      scripts: this.#scripts,
      inSessions: this.#inSessions,
      replayedInSessions: this.#replayedInSessions,
      longestStallMs: this.samples.longestStallMs,
      problems: this.#problems,
    };
  }

  /**
   * Reads every written counter at the end, and returns the violations. Counters with increments by 1 are read from
   * every node. They must contain every acknowledged increment, and at most those with an unknown outcome in addition.
   */
  async verify(): Promise<readonly string[]> {
    const violations: string[] = [];
    const process = this.#options.recorder?.process();
    const { nodes } = this.#target;
    for (const [at, key] of [...this.#written].entries()) {
      const totals = this.#totals.get(key);
      // The counters with increments by 1 show whether the nodes agree, so one node is enough for the other counters.
      const asked = totals === undefined ? nodes.slice(at % nodes.length).slice(0, 1) : nodes;
      for (const { id } of asked) {
        const call = process?.invoke({ f: "read", key });
        const reading = (await this.#target.clientOf(id).get(key)) ?? NEVER_WRITTEN;
        call?.ok(answerOf(reading, id));
        if (totals === undefined) continue;
        const { acknowledged, unknown } = totals;
        const value = Number(reading.value);
        if (value < acknowledged)
          violations.push(`${id}: ${key} is ${value}, but ${acknowledged} were acknowledged`);
        if (value > acknowledged + unknown)
          violations.push(`${id}: ${key} is ${value}, more than was ever sent`);
      }
    }
    return violations;
  }
}

/** The result of reading a counter that does not exist. */
const NEVER_WRITTEN: ClientResult = { value: 0n, revision: 0, index: 0, term: 0 };

/** The answer of the client to a write or a read. */
interface ClientResult {
  readonly value: bigint;
  readonly revision: number;
  readonly index: number;
  readonly term: number;
  readonly replayed?: boolean;
  readonly changed?: boolean;
}

/** Converts an answer for the history. @param node the node that answered, if it is known. */
function answerOf(
  { value, revision, index, term, replayed, changed }: ClientResult,
  node: string | undefined,
): Answer {
  return {
    value: String(value),
    revision,
    index,
    term,
    ...(node === undefined ? {} : { node }),
    ...(replayed === true ? { replayed } : {}),
    ...(changed === false ? { changed } : {}),
  };
}

/** Whether a bounded increment was refused at its bound, which is a valid outcome. */
function isLimitReached(op: Operation, error: unknown): boolean {
  const isBounded = op.f === "add" && op.max !== undefined;
  return isBounded && error instanceof RaftallyError && error.code === "LIMIT_REACHED";
}

/** Whether an attempt changed nothing, because of a fault that may pass. */
function isTemporary(error: unknown): boolean {
  return error instanceof Unavailable || (error instanceof RaftallyError && error.code === "DISK_FULL");
}
