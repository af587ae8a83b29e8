/** How long a webhook needs for the invoices of 40 customers, in virtual time. A receiver needs 100 ms to accept one. */

import { expect, it } from "vitest";
import { defined } from "../../../src/base/index.ts";
import { Delivery, type PostFailure, parseWebhooks } from "../../../src/node/service/index.ts";
import { memoryCluster } from "../../client/memory-cluster.ts";

const ACCEPT_MS = 100;
const GIVE_UP_MS = 120_000;
const TOO_MANY = { reason: "HTTP 429", status: 429, retryAfterMs: 5_000 };

interface Arrival {
  readonly subject: string;
  readonly nowMs: number;
  /** The number of requests that the receiver is working on. */
  readonly busy: number;
}

async function closePeriods(concurrency: number, invoices: number) {
  const { client, service } = memoryCluster();
  await client.policies.put("tokens", { max: 100, per: "month", lateEvents: "3d" });
  await client.webhooks.add("http://127.0.0.1:1/", { concurrency });
  await client.usage.record(
    Array.from({ length: invoices }, (_, at) => ({
      policy: "tokens",
      subject: `s${1_000 + at}`,
      event: "e",
    })),
  );
  service.time += 40 * 86_400_000;
  await client.increment("tick");
  const read = await service.read({ kind: "settings" }, "stale");
  const settings =
    read.kind === "answer" && read.answer.kind === "settings" ? read.answer.settings : undefined;
  return { service, ...defined(parseWebhooks(defined(settings, "test: settings"))[0], "test: a webhook") };
}

async function deliver(
  concurrency: number,
  receive: (arrival: Arrival) => PostFailure | undefined,
  invoices = 40,
) {
  const { service, webhook } = await closePeriods(concurrency, invoices);
  const accepted = new Set<string>();
  const arrivals: Arrival[] = [];
  const inFlight: { endMs: number; isAccepted: boolean; end(): void }[] = [];
  let nowMs = 0;
  const steps = new Delivery(webhook, {
    tickMs: 1_000,
    monotonic: () => nowMs,
    wallClock: () => service.time,
  }).run();
  let step = steps.next();
  while (step.done !== true && accepted.size < invoices && nowMs < GIVE_UP_MS) {
    const { value } = step;
    if (value.kind === "wait") nowMs += value.ms;
    if (value.kind === "post") {
      for (const { message, onEnd } of value.posts) {
        const subject = message.kind === "period" ? message.row.subject : "";
        const arrival = { subject, nowMs, busy: inFlight.filter(({ isAccepted }) => isAccepted).length };
        arrivals.push(arrival);
        const failure = receive(arrival);
        const end = (): void => {
          if (failure === undefined) accepted.add(subject);
          onEnd(failure);
        };
        inFlight.push({ endMs: nowMs + (failure ? 0 : ACCEPT_MS), isAccepted: failure === undefined, end });
      }
      const first = defined(inFlight.sort((a, b) => a.endMs - b.endMs).shift(), "test: a post is in flight");
      nowMs = first.endMs;
      first.end();
    }
    if (value.kind === "read") step = steps.next(await service.read(value.query, value.consistency));
    else if (value.kind === "write") step = steps.next(await service.write(value.command));
    else step = steps.next();
  }
  expect(accepted.size).toBe(invoices);
  return { totalMs: nowMs, arrivals };
}

it.for([1, 2, 4].flatMap((capacity) => [2, 8, 32].map((concurrency) => ({ capacity, concurrency }))))(
  "a concurrency of $concurrency is no slower than 1 at a receiver that takes $capacity at a time",
  async ({ capacity, concurrency }) => {
    const receive = ({ busy }: Arrival) => (busy < capacity ? undefined : TOO_MANY);
    const { totalMs, arrivals } = await deliver(concurrency, receive);
    expect(totalMs).toBeLessThanOrEqual(capacity === 1 ? 40 * ACCEPT_MS : 22 * ACCEPT_MS);
    expect(arrivals.length).toBeLessThanOrEqual(40 + concurrency);
  },
);

it("a rate limit's Retry-After is obeyed once a post was refused alone, and costs no more time than without concurrency", async () => {
  const allowTenIn5s = () => {
    const counts = new Map<number, number>();
    return ({ nowMs }: Arrival) => {
      const window = Math.floor(nowMs / 5_000);
      counts.set(window, (counts.get(window) ?? 0) + 1);
      return (counts.get(window) ?? 0) > 10 ? TOO_MANY : undefined;
    };
  };
  const alone = await deliver(1, allowTenIn5s());
  const { totalMs, arrivals } = await deliver(8, allowTenIn5s());
  expect(totalMs).toBeLessThanOrEqual(alone.totalMs);
  expect(arrivals.filter(({ nowMs }) => nowMs > 400 && nowMs < 5_000)).toEqual([]);
});

it("posts that have failed together wait for their delay once, and not in turn", async () => {
  const failure = { reason: "HTTP 500", status: 500, retryAfterMs: 5_000 };
  const { totalMs, arrivals } = await deliver(8, ({ nowMs }) => (nowMs === ACCEPT_MS ? failure : undefined));
  expect(arrivals.filter(({ nowMs }) => nowMs > ACCEPT_MS && nowMs < 5_000 + ACCEPT_MS)).toEqual([]);
  expect(totalMs).toBeLessThan(7_000);
});

it("a narrowed webhook returns to its concurrency when the receiver has recovered", async () => {
  const receive = ({ nowMs, busy }: Arrival) => (nowMs < 1_000 && busy > 0 ? TOO_MANY : undefined);
  const { arrivals } = await deliver(4, receive, 200);
  expect(Math.max(...arrivals.slice(-20).map(({ busy }) => busy))).toBe(3);
});
