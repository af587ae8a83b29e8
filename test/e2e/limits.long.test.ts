/** Limit checks on three real nodes whose leader is killed, compared with the naive model. */

import { isDeepStrictEqual } from "node:util";
import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { type CheckLimits, LIMITS, type Operation, type Outcome } from "../../src/state-machine/index.ts";
import { item } from "../state-machine/generators/commands.ts";
import { check, putPolicy, WINDOW_ALGORITHMS } from "../state-machine/generators/limiter-commands.ts";
import { type Bare, NaiveModel } from "../state-machine/model/naive-model.ts";
import { until } from "../support/until.ts";

const MAX = 7;
const WINDOW_MS = 1_500;
/** The number of clients of each policy. */
const CLIENTS = 4;
/** In each phase, each policy must allow several windows' worth of calls. */
const CALLS = 15;

/** Each policy has the name of its algorithm. */
type Policy = (typeof WINDOW_ALGORITHMS)[number];

interface Reply {
  readonly allowed: boolean;
  readonly used: number;
  readonly resetAt: string;
  readonly resetAfterMs: number;
  readonly retryAfterMs: number | null;
}

interface Call {
  readonly cost: number;
  /** The cluster time of the check. */
  readonly time: number;
  readonly reply: Reply;
  /** The number of calls that were known to be allowed when this one started. */
  readonly allowedBefore: number;
}

/** Returns the body of a successful response, or undefined if the request should be retried. */
async function send(url: string, method: string, body: object, headers: object = {}): Promise<unknown> {
  const init = {
    method,
    headers: { "Content-Type": "application/json", ...headers },
    body: JSON.stringify(body),
  };
  const response = await fetch(url, init)
    .then(async (one) => ({ status: one.status, text: await one.text() }))
    .catch(() => undefined);
  if (response === undefined || response.status > 500) return undefined;
  if (response.status >= 300) throw new Error(`${response.status}: ${response.text}`);
  return JSON.parse(response.text);
}

class Load {
  readonly allowed: Call[] = [];
  readonly refused: Call[] = [];
  readonly policy: Policy;
  readonly finished: Promise<unknown>;
  isStopped = false;

  constructor(policy: Policy, urls: readonly string[]) {
    this.policy = policy;
    this.finished = Promise.all(Array.from({ length: CLIENTS }, (_, client) => this.#run(urls, client)));
    this.finished.catch(() => {
      this.isStopped = true;
    });
  }

  /** A client repeats each call until it is allowed, so it learns of every call that was counted. */
  async #run(urls: readonly string[], client: number): Promise<void> {
    const { policy } = this;
    for (let [number, attempt] = [0, client]; !this.isStopped; number++) {
      // Each client soon has a large cost, so small costs cannot starve the others.
      const cost = 1 + ((client + number) % 3);
      const headers = { "Idempotency-Key": `"${policy}-${client}-${number}"` };
      await until(async () => {
        const allowedBefore = this.allowed.length;
        const url = `${urls[attempt++ % urls.length]}/v1/limit`;
        const reply = (await send(url, "POST", { policy, subject: "acme", cost }, headers)) as
          | Reply
          | undefined;
        if (reply === undefined) return false;
        const call = { cost, time: Date.parse(reply.resetAt) - reply.resetAfterMs, reply, allowedBefore };
        (reply.allowed ? this.allowed : this.refused).push(call);
        return reply.allowed;
      }, `the policy ${policy} allows a call`);
    }
  }

  /** Waits for more allowed calls, and for more refusals. */
  async advance(): Promise<void> {
    const [allowed, refused] = [this.allowed.length + CALLS, this.refused.length + CALLS];
    const isDone = (): boolean => this.allowed.length >= allowed && this.refused.length >= refused;
    await until(() => this.isStopped || isDone(), `the policy ${this.policy} allows and refuses calls`);
    if (this.isStopped) await this.finished;
  }
}

function toReply(outcome: Bare | Outcome | undefined): Reply | undefined {
  const verdict = outcome?.kind === "done" ? outcome.verdicts?.[0] : undefined;
  if (outcome?.kind !== "done" || verdict?.resetAt === undefined) return undefined;
  return {
    allowed: !verdict.isExceeded,
    used: Number(verdict.used),
    resetAt: new Date(verdict.resetAt).toISOString(),
    resetAfterMs: verdict.resetAt - (outcome.time ?? 0),
    retryAfterMs: verdict.retryAfterMs ?? null,
  };
}

/** Replays the allowed calls in order. Each refusal must match a state that was current during its call or later. */
function expectModel({ policy, allowed, refused }: Load): void {
  const model = new NaiveModel(LIMITS);
  const apply = (operation: Operation, time: number): Bare | undefined =>
    model.applyPayload({ format: 5, elapsed: 0, time, items: [item(operation)] })[0];
  const operation = ({ cost }: Call): CheckLimits => check({ policy, subject: "acme", cost: BigInt(cost) });
  const fields = ({ allowed, used, resetAt, resetAfterMs, retryAfterMs }: Reply): Reply => ({
    allowed,
    used,
    resetAt,
    resetAfterMs,
    retryAfterMs,
  });
  apply(putPolicy(policy, { max: BigInt(MAX), algorithm: policy, windowMs: WINDOW_MS }), 1);
  let unexplained = refused;
  // Calls of the same ms are ordered by their usage.
  for (const [at, call] of allowed
    .toSorted((a, b) => a.time - b.time || a.reply.used - b.reply.used)
    .entries()) {
    expect(fields(call.reply), `${policy}, call ${at}`).toEqual(toReply(apply(operation(call), call.time)));
    const isExplained = (one: Call): boolean =>
      one.allowedBefore <= at + 1 &&
      one.time >= call.time &&
      isDeepStrictEqual(fields(one.reply), toReply(model.limiter.preview(operation(one), one.time)));
    unexplained = unexplained.filter((one) => !isExplained(one));
  }
  expect(unexplained, policy).toEqual([]);
}

it("each rate-limit algorithm allows the same calls as the reference model, through a leader kill", {
  timeout: 600_000,
}, async () => {
  const cluster = await ProcessCluster.start();
  onTestFinished(() => cluster.stop());
  for (const algorithm of WINDOW_ALGORITHMS) {
    const body = { max: MAX, window: `${WINDOW_MS}ms`, algorithm };
    await until(() => send(`${cluster.urls[0]}/v1/policies/${algorithm}`, "PUT", body), "the policy exists");
  }
  const loads = WINDOW_ALGORITHMS.map((policy) => new Load(policy, cluster.urls));
  const advance = (): Promise<unknown> => Promise.all(loads.map((load) => load.advance()));
  try {
    await advance();
    const leader = await cluster.leader();
    await cluster.kill(leader);
    await advance();
    await cluster.startNode(leader);
    await advance();
  } finally {
    for (const load of loads) load.isStopped = true;
  }
  await Promise.all(loads.map(({ finished }) => finished));
  for (const load of loads) expectModel(load);
  expect(cluster.crashes).toEqual([]);
});
