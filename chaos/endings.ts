/** Counters that end and holds that come back, while leaders die and single clocks are wrong by a day. */

import { setTimeout as sleep } from "node:timers/promises";
import type { RaftallyClient } from "../src/client/index.ts";
import { type Clocks, clocksIn, jumpsTo, lackOfClocks } from "./clock.ts";
import { type Scenario, served } from "./scenario.ts";
import { type Hurt, onNodes } from "./stages.ts";

const ROUNDS = 6;
const DAY_S = 86_400;
const LIFE_MS = 4_000;
/** Clocks of one machine agree, and an entry has whole milliseconds. */
const EARLY_MS = 100;
/** An election, and the time until the next entry on a busy machine. */
const LATE_MS = 5_000;

async function endings({ cluster, nemesis, act }: Hurt, clocks: Clocks): Promise<void> {
  const { load, faults, random, say } = act;
  const client = cluster.client();
  for (let round = 0; round < ROUNDS; round++) {
    await served(load, 100);
    const wrong = random.pick(nemesis.ids);
    const offS = round % 2 === 0 ? DAY_S : -DAY_S;
    const effective = await jumpsTo(clocks, cluster.node(wrong), offS);
    faults.once("clock-jump", [wrong], { effective, detail: `to ${offS} s off` });
    const [window, stock] = [`window:${round}`, `stock:${round}`];
    await client.set(stock, 10);
    const askedMs = performance.now();
    await client.increment(window, { expires: `${LIFE_MS}ms` });
    await client.increment(stock, { by: -3, min: 0, once: "order", hold: `${LIFE_MS}ms` });
    const span = { askedMs, madeMs: performance.now() };
    const ended = [
      endOf(span, `${window} is gone`, async () => (await client.get(window)) === undefined),
      endOf(span, `${stock} is whole`, async () => (await client.get(stock))?.value === 10n),
    ];
    const leader = await cluster.leader();
    await nemesis.kill("kill", leader);
    await nemesis.start(leader);
    const lateMs = Math.max(...(await Promise.all(ended)));
    await startsOver(client, window);
    clocks.set(wrong, 0);
    say(
      `round ${round + 1}: ${wrong} was ${offS} s off, ${leader} was killed, and expiry was ${lateMs} ms late`,
    );
  }
  await served(load, 100);
}

interface Span {
  /** Before and after the increments that began the time. */
  readonly askedMs: number;
  readonly madeMs: number;
}

/** Reads until `isOver`, which may be neither early nor late. @returns how late it was, ms. */
async function endOf(
  { askedMs, madeMs }: Span,
  what: string,
  isOver: () => Promise<boolean>,
): Promise<number> {
  for (;;) {
    const beganMs = performance.now();
    const over = await isOver();
    const earlyMs = askedMs + LIFE_MS - performance.now();
    if (over && earlyMs > EARLY_MS) throw new Error(`${what} ${Math.round(earlyMs)} ms early`);
    const lateMs = Math.round(beganMs - madeMs - LIFE_MS);
    if (over) return Math.max(0, lateMs);
    if (lateMs > LATE_MS) throw new Error(`after ${lateMs} ms it is not true that ${what}`);
    await sleep(20);
  }
}

async function startsOver(client: RaftallyClient, key: string): Promise<void> {
  const { value } = await client.increment(key);
  if (value !== 1n) throw new Error(`${key} had ended, and went on at ${value}`);
}

export const ENDINGS_SCENARIO: Scenario = {
  name: "endings",
  about: "kills the leader six times while counters and holds expire and one clock is wrong by a day",
  needs: { "clock-jump": ROUNDS, kill: ROUNDS },
  ...onNodes((hurt) => endings(hurt, clocksIn(hurt.cluster.directory)), {
    launch: (id, directory) => clocksIn(directory).launch(id),
  }),
  lacks: lackOfClocks,
};
