/**
 * One webhook, whose delivery runs at each node that believes it leads, and a receiver that refuses, fails and loses responses.
 * In the end, every message before the stored position must be delivered or parked.
 */

import type { Prng } from "../../src/base/index.ts";
import {
  Delivery,
  type DeliveryStep,
  Interrupted,
  type Message,
  type PostFailure,
  parseWebhooks,
  type ReadResult,
  WEBHOOK_SETTING,
  type Webhook,
} from "../../src/node/service/index.ts";
import type { Notice } from "../../src/state-machine/index.ts";
import type { Coverage } from "./coverage.ts";
import type { EventQueue } from "./event-queue.ts";
import type { LimitClients } from "./limit-clients.ts";
import type { Profile } from "./profile.ts";
import type { Roster } from "./roster.ts";
import type { SimNode } from "./sim-node.ts";
import { Violation } from "./violation.ts";
import { START_MS } from "./wall-clock.ts";

const WEBHOOK: Webhook = { id: "1", name: "sim", url: "", from: START_MS - 400 * 86_400_000, secret: "" };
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

export class WebhookClients {
  readonly #options: WebhookOptions;
  readonly #accepted = new Map<string, Message>();
  /** How many more times the receiver refuses each message. */
  readonly #refusals = new Map<string, number>();
  readonly #parked = new Set<string>();
  /** The time of the latest step at each node. */
  readonly #running = new Map<SimNode, { atMs: number }>();
  #isRegistered = false;
  #isStopped = false;

  constructor(options: WebhookOptions) {
    this.#options = options;
  }

  start(): void {
    const { queue, roster, limiters } = this.#options;
    if (this.#isStopped) return;
    const operation = {
      kind: "setting",
      name: WEBHOOK_SETTING + WEBHOOK.name,
      value: JSON.stringify(WEBHOOK),
    } as const;
    if (!this.#isRegistered)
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
    const [{ boot }, run, clock] = [node, { atMs: queue.now }, () => queue.now];
    const steps = new Delivery(WEBHOOK, { tickMs: TICK_MS, pace, monotonic: clock, wallClock: clock }).run();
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
        const failure = this.#receive(request.message);
        if (failure !== undefined) request.onFailure(failure);
        queue.after(prng.real() * TICK_MS, () => advance());
      } else
        node.request(
          (id) => ({ ...request, id }),
          (answer) => queue.after(prng.real(), () => advance(answer)),
        );
    };
    advance();
  }

  #receive(message: Message): PostFailure | undefined {
    const [{ prng, coverage }, name] = [this.#options, nameMessage(message)];
    const refusals = this.#refusals.get(name) ?? prng.pick([0, 0, 0, 1, 3, 5, 1_000]);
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
