/** Counters and holds must expire on time, while leaders are killed and one node's clock is off by a day. */

import { setTimeout as sleep } from "node:timers/promises";
import type { RaftallyClient } from "../../src/client/index.ts";
import { type Clocks, clocksIn, needsFaketime, shiftClock } from "./clock-jump.ts";
import { type Scenario, waitForWrites } from "./scenario.ts";
import { onNodes, type ScenarioContext } from "./setup.ts";

const ROUNDS = 6;
const DAY_S = 86_400;
const TTL_MS = 4_000;
/** The tolerance for an early expiry. It is small because all nodes run on one machine. */
const EARLY_MS = 100;
/** The tolerance for a late expiry: an election, plus the time until the next entry on a busy machine. */
const LATE_MS = 5_000;

async function expireUnderFaults(
  { cluster, nemesis, harness }: ScenarioContext,
  clocks: Clocks,
): Promise<void> {
  const { load, faults, random, log } = harness;
  const client = cluster.client();
  for (let round = 0; round < ROUNDS; round++) {
    await waitForWrites(load, 100);
    const skewed = random.pick(nemesis.ids);
    const offsetS = round % 2 === 0 ? DAY_S : -DAY_S;
    const effective = await shiftClock(clocks, cluster.node(skewed), offsetS);
    faults.recordInstant("clock-jump", [skewed], { effective, detail: `to ${offsetS} s off` });
    const window = `window:${round}`;
    const stock = `stock:${round}`;
    await client.set(stock, 10);
    const sentMs = performance.now();
    await client.increment(window, { expires: `${TTL_MS}ms` });
    await client.increment(stock, { by: -3, min: 0, once: "order", hold: `${TTL_MS}ms` });
    const span = { sentMs, acknowledgedMs: performance.now() };
    const ended = [
      waitForExpiry(span, `${window} is gone`, async () => (await client.get(window)) === undefined),
      waitForExpiry(span, `${stock} is whole`, async () => (await client.get(stock))?.value === 10n),
    ];
    const leader = await cluster.leader();
    await nemesis.kill("kill", leader);
    await nemesis.start(leader);
    const lateMs = Math.max(...(await Promise.all(ended)));
    await expectFreshCounter(client, window);
    clocks.set(skewed, 0);
    log(
      `round ${round + 1}: ${skewed} was ${offsetS} s off, ${leader} was killed, and expiry was ${lateMs} ms late`,
    );
  }
  await waitForWrites(load, 100);
}

interface Span {
  /** Before and after the increments that set the TTLs. */
  readonly sentMs: number;
  readonly acknowledgedMs: number;
}

/** Polls `hasExpired`, and throws if the expiry is early or too late. @returns the delay of the expiry, ms. */
async function waitForExpiry(
  { sentMs, acknowledgedMs }: Span,
  what: string,
  hasExpired: () => Promise<boolean>,
): Promise<number> {
  for (;;) {
    const beganMs = performance.now();
    const over = await hasExpired();
    const earlyMs = sentMs + TTL_MS - performance.now();
    if (over && earlyMs > EARLY_MS) throw new Error(`${what} ${Math.round(earlyMs)} ms early`);
    const lateMs = Math.round(beganMs - acknowledgedMs - TTL_MS);
    if (over) return Math.max(0, lateMs);
    if (lateMs > LATE_MS) throw new Error(`after ${lateMs} ms it is not true that ${what}`);
    await sleep(20);
  }
}

async function expectFreshCounter(client: RaftallyClient, key: string): Promise<void> {
  const { value } = await client.increment(key);
  if (value !== 1n) throw new Error(`${key} had ended, and went on at ${value}`);
}

export const EXPIRY_SCENARIO: Scenario = {
  name: "endings",
  about: "kills the leader six times while counters and holds expire and one clock is wrong by a day",
  requiredFaults: { "clock-jump": ROUNDS, kill: ROUNDS },
  ...onNodes((context) => expireUnderFaults(context, clocksIn(context.cluster.directory)), {
    launch: (id, directory) => clocksIn(directory).launch(id),
  }),
  skipReason: needsFaketime,
};
