/** Concurrent clients that write and read, and remember every acknowledgement. */

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { OutcomeUnknown, type RaftallyClient, RaftallyError, Unavailable } from "../src/client/index.ts";
import type { Operation } from "./history.ts";
import type { Answer, HistoryRecorder, RecordedProcess } from "./history-recorder.ts";
import { Random } from "./random.ts";
import { RedisCaller } from "./redis-caller.ts";
import { sometimesScripted } from "./redis-scripts.ts";
import { Samples } from "./samples.ts";
import type { Target } from "./target.ts";
import { Wire } from "./wire.ts";
import { type Wish, Workload } from "./workload.ts";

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
  readonly restMs?: number;
  /** The share of answers to writes that are dropped before they reach the client, 0 to 1. */
  readonly lossOfAnswers?: number;
  /** Every nth writer uses a client session, and the others use idempotency keys. 3 by default, 0 for none. */
  readonly sessionsEvery?: number;
  readonly seed?: number;
}

/** The writes of one counter that only changes by increments of 1. */
interface Promised {
  acknowledged: number;
  unknown: number;
  /** Increments that were sent, acknowledged or not. */
  sent: number;
}

/** An acknowledged write. */
interface Done {
  readonly op: Operation;
  readonly id: string;
  readonly value: string;
}

/** The state of one concurrent client. */
interface Worker {
  /** The client to use. A reader that is bound to one node gets a new one when that node is removed. */
  readonly client: () => RaftallyClient;
  readonly wire: Wire;
  readonly process: RecordedProcess | undefined;
  /** Whether its writes use a client session instead of idempotency keys. */
  readonly inSession: boolean;
  /** Carries out its adds and reads, if it speaks to Redis. */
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
const ASK_AGAIN = 3;
const REPEATED = 0.01;
/** Every nth client speaks to Redis, where the nodes listen for those. */
const REDIS_EVERY = 4;
const REMEMBERED = 256;

export class Load {
  readonly samples: Samples = new Samples();
  readonly #target: Target;
  readonly #options: Required<Omit<LoadOptions, "recorder">> & Pick<LoadOptions, "recorder">;
  readonly #random: Random;
  readonly #workload: Workload;
  readonly #promised: Map<string, Promised> = new Map();
  readonly #written: Set<string> = new Set();
  /** Recent writes, to be repeated. */
  readonly #done: Done[] = [];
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
      restMs: 0,
      lossOfAnswers: 0,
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
    for (const promised of this.#promised.values()) sum += promised.acknowledged;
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

  #worker(at: number, asks: "one" | "any"): Worker {
    const wire = new Wire(this.#target, this.#random, this.#options.lossOfAnswers);
    const { recorder, sessionsEvery } = this.#options;
    const inSession = sessionsEvery > 0 && at % sessionsEvery === sessionsEvery - 1;
    const options = { fetch: wire.fetch, exactlyOnce: inSession ? "sessions" : "keys" } as const;
    const process = recorder?.process();
    const speaksRedis =
      at % REDIS_EVERY === 1 && this.#target.nodes.every((node) => node.redisPort !== undefined);
    const redis = speaksRedis ? new RedisCaller(this.#target, wire, { first: at, asks }) : undefined;
    if (asks === "any") {
      const client = this.#target.client(at, options);
      // Sets still go over HTTP. They are so rare that all nodes that a client knows may be gone by the next one.
      const fresh = (): RaftallyClient => this.#target.client(at, { ...options, exactlyOnce: "keys" });
      if (redis !== undefined) return { client: fresh, wire, process, inSession: false, redis };
      return { client: () => client, wire, process, inSession, redis };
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
    return { client: present, wire, process, inSession, redis };
  }

  #of(key: string): Promised {
    const promised = this.#promised.get(key) ?? { acknowledged: 0, unknown: 0, sent: 0 };
    this.#promised.set(key, promised);
    return promised;
  }

  async #work(worker: Worker, role: "write" | "read"): Promise<void> {
    const { mixed, restMs } = this.#options;
    while (!this.#stopping) {
      if (mixed && role === "write" && this.#random.chance(REPEATED)) await this.#repeat(worker);
      const { op, isUnit } = this.#wish(role);
      const wish = {
        op: mixed && worker.redis !== undefined ? sometimesScripted(op, this.#random) : op,
        isUnit,
      };
      if (wish.op.f === "read") await this.#read(worker, wish, role);
      else await this.#write(worker, wish);
      if (restMs > 0) await sleep(restMs * this.#random.between(0.5, 1.5));
    }
    worker.redis?.close();
  }

  #wish(role: "write" | "read"): Wish {
    if (this.#options.mixed) return role === "read" ? this.#workload.nextRead() : this.#workload.next();
    const key = this.#random.pick(this.#workload.unitKeys);
    return { op: role === "read" ? { f: "read", key } : { f: "add", key, by: "1" }, isUnit: true };
  }

  async #write(worker: Worker, { op, isUnit }: Wish): Promise<void> {
    const id = randomUUID();
    const promised = isUnit ? this.#of(op.key) : undefined;
    if (promised !== undefined) promised.sent++;
    this.#written.add(op.key);
    const call = worker.process?.invoke(op, id);
    worker.wire.onAttempt = () => call?.attempt();
    const began = performance.now();
    try {
      const answer = await this.#asked(worker, op, id);
      call?.ok(answer);
      if ("script" in op) this.#scripts++;
      this.samples.written(began);
      if (promised !== undefined) {
        promised.acknowledged++;
        if (Number(answer.value) > promised.sent)
          this.#problems.push(`${op.key} is ${answer.value} after ${promised.sent} increments`);
      }
      if (worker.inSession) this.#countSession(answer);
      // A session does not repeat an answer that its client has confirmed, and Redis does not say what is a repeat.
      else if (worker.redis === undefined) this.#remember({ op, id, value: answer.value });
    } catch (error) {
      call?.failed(error);
      if (error instanceof OutcomeUnknown) {
        if (promised !== undefined) promised.unknown++;
      } else if (isTemporary(error)) this.#refused++;
      else if (!isBoundary(op, error))
        this.#problems.push(`a write of ${op.key} ended with ${String(error)}`);
    }
  }

  /** Retries until the outcome is known, or the retries are used up. */
  async #asked(worker: Worker, op: Operation, id: string): Promise<Answer> {
    let unknown: OutcomeUnknown | undefined;
    for (let again = 0; ; again++) {
      try {
        return await this.#ask(worker, { op, id, unknown });
      } catch (error) {
        const asksAgain = error instanceof OutcomeUnknown && again < ASK_AGAIN && this.#options.mixed;
        if (error instanceof OutcomeUnknown) unknown = error;
        if (asksAgain && !this.#stopping) continue;
        // Unavailable only says that the last attempt changed nothing. An earlier attempt may still have happened.
        throw isTemporary(error) ? (unknown ?? error) : error;
      }
    }
  }

  async #ask(worker: Worker, { op, id, unknown }: Write): Promise<Answer> {
    const { client, wire, redis } = worker;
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
      return answerOf({ ...done, ...result }, wire.answeredBy);
    }
    if (op.f === "read") throw new Error("a read has no idempotency key");
    const { key, by, min, max } = op;
    const bounds = {
      ...(min === undefined ? {} : { min: BigInt(min) }),
      ...(max === undefined ? {} : { max: BigInt(max) }),
    };
    const done = await client().increment(key, { by: BigInt(by), ...bounds }, options);
    return answerOf(done, wire.answeredBy);
  }

  #countSession({ replayed }: Answer): void {
    this.#inSessions++;
    if (replayed === true) this.#replayedInSessions++;
  }

  #remember(done: Done): void {
    if (!this.#options.mixed) return;
    this.#done[this.#random.below(REMEMBERED)] = done;
  }

  /** Repeats an acknowledged write. It must not count again, and must get the same answer. */
  async #repeat(worker: Worker): Promise<void> {
    const done = this.#done[this.#random.below(REMEMBERED)];
    if (done === undefined) return;
    const call = worker.process?.invoke(done.op, done.id);
    worker.wire.onAttempt = () => call?.attempt();
    try {
      const answer = await this.#ask({ ...worker, inSession: false, redis: undefined }, done);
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
  async #read(worker: Worker, { op, isUnit }: Wish, role: "write" | "read"): Promise<void> {
    if (op.f !== "read") throw new Error("this is no read");
    const promised = isUnit ? this.#of(op.key) : undefined;
    const before = promised?.acknowledged ?? 0;
    const call = worker.process?.invoke(op);
    worker.wire.onAttempt = () => call?.attempt();
    try {
      const timeoutMs = role === "read" && this.#options.readers === "one" ? READ_ONE_MS : READ_ANY_MS;
      const consistency = op.stale === true ? "stale" : "linearizable";
      const reading =
        worker.redis === undefined
          ? await worker.client().get(op.key, { timeoutMs, consistency })
          : await worker.redis.get(op, timeoutMs);
      call?.ok(answerOf(reading ?? NEVER_WRITTEN, worker.wire.answeredBy));
      this.#reads++;
      if ("script" in op) this.#scripts++;
      this.samples.read();
      if (promised === undefined) return;
      const value = Number(reading?.value ?? 0n);
      if (value < before && op.stale !== true)
        this.#problems.push(`stale read: ${op.key} was ${value}, but ${before} were acknowledged`);
      if (value > promised.sent)
        this.#problems.push(`${op.key} was ${value} after ${promised.sent} increments`);
    } catch (error) {
      // A node that is dead, paused or without a majority does not answer. That is allowed.
      if (!(error instanceof RaftallyError)) throw error;
      call?.failed(error);
      this.#failedReads++;
    }
  }

  /** A copy of the current totals of each counter. */
  promises(): ReadonlyMap<string, { readonly acknowledged: number; readonly sent: number }> {
    return new Map([...this.#promised].map(([key, promised]) => [key, { ...promised }]));
  }

  /** Stops the load after all open calls have ended. */
  async stop(): Promise<LoadResult> {
    this.#stopping = true;
    await Promise.all(this.#workers);
    let unknown = 0;
    for (const promised of this.#promised.values()) unknown += promised.unknown;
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
   * Reads every written counter at the end, and returns what is wrong. Counters with increments by 1 are read from
   * every node. They must contain every acknowledged increment, and at most those with an unknown outcome in addition.
   */
  async verify(): Promise<readonly string[]> {
    const wrong: string[] = [];
    const process = this.#options.recorder?.process();
    const { nodes } = this.#target;
    for (const [at, key] of [...this.#written].entries()) {
      const promised = this.#promised.get(key);
      // One node is enough for the others. The first kind shows whether the nodes agree.
      const asked = promised === undefined ? nodes.slice(at % nodes.length).slice(0, 1) : nodes;
      for (const { id } of asked) {
        const call = process?.invoke({ f: "read", key });
        const reading = (await this.#target.clientOf(id).get(key)) ?? NEVER_WRITTEN;
        call?.ok(answerOf(reading, id));
        if (promised === undefined) continue;
        const { acknowledged, unknown } = promised;
        const value = Number(reading.value);
        if (value < acknowledged)
          wrong.push(`${id}: ${key} is ${value}, but ${acknowledged} were acknowledged`);
        if (value > acknowledged + unknown) wrong.push(`${id}: ${key} is ${value}, more than was ever sent`);
      }
    }
    return wrong;
  }
}

/** The result of reading a counter that does not exist. */
const NEVER_WRITTEN: Told = { value: 0n, revision: 0, index: 0, term: 0 };

/** The answer of the client to a write or a read. */
interface Told {
  readonly value: bigint;
  readonly revision: number;
  readonly index: number;
  readonly term: number;
  readonly replayed?: boolean;
  readonly changed?: boolean;
}

/** Converts an answer for the history. @param node the node that answered, if it is known. */
function answerOf(
  { value, revision, index, term, replayed, changed }: Told,
  node: string | undefined,
): Answer {
  return {
    ...{ value: String(value), revision, index, term },
    ...(node === undefined ? {} : { node }),
    ...(replayed === true ? { replayed } : {}),
    ...(changed === false ? { changed } : {}),
  };
}

/** Whether a bounded increment was refused at its bound, which is a valid outcome. */
function isBoundary(op: Operation, error: unknown): boolean {
  const isBounded = op.f === "add" && op.max !== undefined;
  return isBounded && error instanceof RaftallyError && error.code === "LIMIT_REACHED";
}

/** Whether an attempt changed nothing, because of a fault that may pass. */
function isTemporary(error: unknown): boolean {
  return error instanceof Unavailable || (error instanceof RaftallyError && error.code === "DISK_FULL");
}
