/**
 * One webhook, whose delivery runs at each node that believes it leads, and a receiver that refuses, fails and loses responses.
 * Every message before a stored position must be delivered or parked. Posts overlap, and are lost with their leader.
 */

import type { Prng } from "../../../src/base/index.ts";
import {
  Delivery,
  type DeliveryStep,
  Interrupted,
  type Message,
  PARKED_MAX,
  type Post,
  type PostFailure,
  parseWebhooks,
  type ReadResult,
  type StoredWebhook,
  WEBHOOK_SETTING,
  type Webhook,
} from "../../../src/node/service/index.ts";
import type { Notice, SetSetting } from "../../../src/state-machine/index.ts";
import type { Coverage } from "../engine/coverage.ts";
import type { EventQueue } from "../engine/event-queue.ts";
import type { Profile } from "../engine/profile.ts";
import type { Roster } from "../engine/roster.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";
import { START_MS } from "../engine/wall-clock.ts";
import type { LimitClients } from "./limit-clients.ts";

const WEBHOOK: Webhook = { id: "1", name: "sim", url: "", from: START_MS - 400 * 86_400_000, secret: "" };
/** The receiver refuses further concurrent posts. */
const RECEIVER_CAPACITY = 2;
const TICK_MS = 20;
/** The pace of 0.6.0. Runs with webhook operators have the default pace. */
const SLOW_PACE = { idleSaveTicks: 600, pauseTicksMax: 3_600 };
/** A node that has not responded for this long is taken to have lost the request. */
const LOST_MS = 2_000;

interface WebhookOptions {
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly profile: Profile;
  readonly roster: Roster;
  readonly coverage: Pick<Coverage, "count">;
  readonly limiters: LimitClients;
}

/** The keys and totals of the periods that closed before a time. */
type ListClosed = (before: number) => ReadonlyMap<string, bigint>;

function nameMessage(message: {
  readonly kind: string;
  readonly key?: string;
  readonly serial?: number;
}): string {
  return `${message.kind} ${message.key ?? message.serial}`;
}

/** The state of one `Delivery`, as its steps show it. */
interface Run {
  /** The time of the latest step. */
  atMs: number;
  readonly inFlight: Set<Message>;
  /** The periods that it has posted, and that are neither accepted nor parked. */
  readonly unsettled: Map<string, Message>;
  readonly parkedSlots: Set<string>;
  /** Whether a post has failed, and no later post was accepted. */
  isFailing: boolean;
  /** Is set while it waits for the end of a post. */
  resume?: (() => void) | undefined;
}

export class WebhookClients {
  readonly #webhook: Webhook;
  readonly #options: WebhookOptions;
  readonly #accepted = new Map<string, Message>();
  /** How many more times the receiver refuses each message. */
  readonly #refusals = new Map<string, number>();
  readonly #parked = new Set<string>();
  /** The messages that any leader has tried to park. `ended` checks that they were stored. */
  readonly #everParked = new Set<string>();
  readonly #running = new Map<SimNode, Run>();
  #isRegistered = false;
  #isStopped = false;

  constructor(options: WebhookOptions) {
    this.#options = options;
    const choices = options.profile.webhookAfterMs > 0 ? [2, 4, 8] : [1, 2, 8, 32];
    this.#webhook = { ...WEBHOOK, concurrency: options.prng.pick(choices) };
  }

  start(): void {
    const { queue, roster, limiters, profile } = this.#options;
    if (this.#isStopped) return;
    const operation = {
      kind: "setting",
      name: WEBHOOK_SETTING + WEBHOOK.name,
      value: JSON.stringify(this.#webhook),
    } as const;
    if (!this.#isRegistered && queue.now >= profile.webhookAfterMs)
      limiters.write({ operation }, () => {
        this.#isRegistered = true;
      });
    for (const node of this.#isRegistered ? roster.nodes : []) {
      const isRunning = queue.now - (this.#running.get(node)?.atMs ?? -Infinity) < LOST_MS;
      if (node.isUp && node.reducer?.status().role === "leader" && !isRunning) this.#deliver(node);
    }
    queue.after(5 * TICK_MS, () => this.start());
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** A deposed leader continues until one of its reads or writes fails. */
  #deliver(node: SimNode): void {
    const { queue, prng, profile } = this.#options;
    const pace = profile.webhookOperators > 0 ? undefined : SLOW_PACE;
    const [{ boot }, clock] = [node, () => queue.now];
    const run: Run = {
      atMs: queue.now,
      inFlight: new Set(),
      unsettled: new Map(),
      parkedSlots: new Set(),
      isFailing: false,
    };
    const steps = new Delivery(this.#webhook, {
      tickMs: TICK_MS,
      pace,
      monotonic: clock,
      wallClock: clock,
    }).run();
    this.#running.set(node, run);
    const advance = (result?: unknown): void => {
      if (this.#isStopped || this.#running.get(node) !== run) return;
      run.atMs = queue.now;
      let step: DeliveryStep | undefined;
      try {
        if (node.isUp && node.boot === boot) step = steps.next(result as ReadResult).value ?? undefined;
      } catch (error) {
        if (!(error instanceof Interrupted)) throw error;
      }
      const request = step;
      if (!request) this.#running.delete(node);
      else if (request.kind === "wait") queue.after(request.ms, () => advance());
      else if (request.kind === "post") {
        run.resume = advance;
        for (const post of request.posts) this.#post(run, post, () => node.isUp && node.boot === boot);
      } else {
        if (request.kind === "write" && request.command.operation.kind === "setting")
          this.#checkWrite(run, request.command.operation);
        node.request(
          (id) => ({ ...request, id }),
          (answer) => queue.after(prng.real(), () => advance(answer)),
        );
      }
    };
    advance();
  }

  #post(run: Run, { message, onEnd }: Post, isAlive: () => boolean): void {
    const { queue, prng, coverage } = this.#options;
    const [{ inFlight, unsettled, isFailing }, name] = [run, nameMessage(message)];
    inFlight.add(message);
    const mayOverlap = !isFailing && [...inFlight].every(({ kind }) => kind === "period");
    const max = mayOverlap ? Math.min(this.#webhook.concurrency ?? 1, PARKED_MAX - run.parkedSlots.size) : 1;
    if (inFlight.size > Math.max(1, max))
      throw new Violation("a webhook limits its posts in flight", `${name} is one of ${inFlight.size}`);
    if (inFlight.size > 1) coverage.count("periods that a webhook posted concurrently");
    const overload = inFlight.size > RECEIVER_CAPACITY ? { reason: "HTTP 429", status: 429 } : undefined;
    queue.after(prng.real() * TICK_MS, () => {
      if (this.#isStopped) return;
      const failure = isAlive() ? (overload ?? this.#receive(message)) : { reason: "closed" };
      if (failure === undefined) unsettled.delete(name);
      run.isFailing = failure !== undefined || (run.isFailing && !isFailing);
      inFlight.delete(message);
      onEnd(failure);
      const { resume } = run;
      run.resume = undefined;
      resume?.();
    });
    // A parked period is behind the position already.
    if (message.kind === "period" && !this.#everParked.has(name)) unsettled.set(name, message);
  }

  /** The leader can change after any write, and its successor continues from there. */
  #checkWrite({ unsettled, parkedSlots }: Run, { name, value }: SetSetting): void {
    if (name !== `webhook-state:${WEBHOOK.id}`) {
      if (value === undefined) return void parkedSlots.delete(name);
      parkedSlots.add(name);
      const parked = nameMessage(JSON.parse(value));
      this.#everParked.add(parked);
      return void unsettled.delete(parked);
    }
    const { closedFrom, pass }: StoredWebhook["progress"] = JSON.parse(value ?? "{}");
    for (const [period, message] of unsettled) {
      const isPassed = message.kind === "period" && pass !== undefined && message.key <= pass.after;
      if ((isPassed || message.time < closedFrom) && !this.#everParked.has(period))
        throw new Violation("a webhook skips no message", `the position has passed ${period}`);
    }
  }

  #receive(message: Message): PostFailure | undefined {
    const [{ prng, coverage, profile }, name] = [this.#options, nameMessage(message)];
    const isSpared = profile.webhookAfterMs > 0 && prng.chance(0.8);
    const refusals = this.#refusals.get(name) ?? (isSpared ? 0 : prng.pick([0, 0, 0, 1, 3, 5, 1_000]));
    this.#refusals.set(name, refusals - 1);
    if (refusals >= 3) this.#parked.add(name);
    if (refusals > 0) return { reason: "HTTP 500", status: 500 };
    if (this.#accepted.has(name)) coverage.count("messages that a webhook repeated");
    else if (message.kind !== "gap") coverage.count(`${message.kind}s that a webhook delivered`);
    if (this.#parked.delete(name)) coverage.count("parked messages that a webhook delivered");
    this.#accepted.set(name, message);
    return prng.chance(0.1) ? { reason: "timeout" } : undefined;
  }

  ended(settings: ReadonlyMap<string, string>, listClosed: ListClosed, notices: readonly Notice[]): void {
    const stored = parseWebhooks(settings).find(({ webhook }) => webhook.id === WEBHOOK.id);
    if (stored === undefined) return;
    const parked = new Set([...stored.parked.values()].map(nameMessage));
    const require = (name: string, isRight: (message: Message) => boolean): void => {
      const message = this.#accepted.get(name);
      if (message === undefined ? !parked.has(name) : !isRight(message))
        throw new Violation("a webhook skips no message", `${name} is ${message ? "wrong" : "missing"}`);
    };
    for (const [key, total] of listClosed(stored.progress.closedFrom))
      require(`period ${key}`, (message) => message.kind === "period" && message.row.used === total);
    // An erasure leaves a blank, which has no policy.
    for (const [at, { used, policy }] of notices.slice(0, stored.progress.notice ?? 0).entries())
      if (policy !== "")
        require(`notice ${at + 1}`, (message) => message.kind === "notice" && message.notice.used === used);
  }
}
