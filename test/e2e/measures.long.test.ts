/** Policies with a measure on three real nodes, whose leader is killed while requests are in flight. */

import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { Random } from "../../chaos/random.ts";
import type { RaftallyClient, UsageEvent } from "../../src/client/index.ts";

const PATIENT = { timeoutMs: 120_000 };
const CALLERS = 24;
const SUBJECTS = ["acme", "globex", "initech"];
const ROUNDS = 2;
/** For each subject and round. With this many users, some log in several times, and others only once. */
const LOGINS = 100;
const USERS = 300;
const CAP = 60;

async function startCluster(): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start();
  onTestFinished(() => cluster.stop());
  return cluster;
}

/**
 * Sends the items from concurrent callers, who retry. After a tenth of them, it kills the leader, and starts it again.
 * @returns the results in the order of the items.
 */
async function sendThroughKill<Item, Result>(
  cluster: ProcessCluster,
  items: readonly Item[],
  send: (client: RaftallyClient, item: Item) => Promise<Result>,
): Promise<Result[]> {
  const leader = await cluster.leader();
  const queue = items.entries();
  const results: Result[] = [];
  const call = async (client: RaftallyClient): Promise<void> => {
    for (const [at, item] of queue) {
      results[at] = await send(client, item);
      if (at === Math.floor(items.length / 10)) await cluster.kill(leader);
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, (_, at) => call(cluster.client(at % 3, PATIENT))));
  expect(cluster.isRunning(leader)).toBe(false);
  await cluster.startNode(leader);
  return results;
}

/** Returns a login and a reading for each subject, {@link LOGINS} times. The readings tend to rise from round to round. */
function drawEvents(random: Random, round: number, at: Date): UsageEvent[] {
  return Array.from({ length: LOGINS }, (_, number) =>
    SUBJECTS.flatMap((subject) => [
      { policy: "users", subject, at, event: `user-${random.below(USERS)}` },
      { policy: "seats", subject, at, event: `${round}-${number}`, by: random.below(1_000 * round) },
    ]),
  ).flat();
}

async function expectUsage(
  cluster: ProcessCluster,
  acknowledged: readonly UsageEvent[],
  at: Date,
): Promise<void> {
  const select = (policy: string, subject: string): UsageEvent[] =>
    acknowledged.filter((event) => event.policy === policy && event.subject === subject);
  const expected = {
    users: SUBJECTS.map((subject) => new Set(select("users", subject).map(({ event }) => event)).size),
    seats: SUBJECTS.map((subject) => Math.max(...select("seats", subject).map(({ by }) => Number(by)))),
  };
  for (const { id } of cluster.nodes) {
    const read = async (policy: string): Promise<number[]> =>
      (await cluster.clientOf(id, PATIENT).usage.page({ policy, at })).usage.map(({ used }) => Number(used));
    expect({ users: await read("users"), seats: await read("seats") }, id).toEqual(expected);
  }
}

it("through kills of the leader and a full redelivery, a distinct count equals the number of acknowledged IDs, and a peak their highest reading", async () => {
  const cluster = await startCluster();
  const { policies } = cluster.client(0, PATIENT);
  await policies.put("users", { max: CAP, per: "year", measure: "distinct" });
  await policies.put("seats", { max: CAP, per: "year", measure: "peak" });
  const random = new Random(1);
  const at = new Date();
  const record = (events: readonly UsageEvent[]) =>
    sendThroughKill(cluster, events, (client, event) => client.usage.record(event));

  const acknowledged: UsageEvent[] = [];
  for (let round = 1; round <= ROUNDS; round++) {
    const events = drawEvents(random, round, at);
    await record(events);
    acknowledged.push(...events);
    await expectUsage(cluster, acknowledged, at);
  }

  // A lost reading below the peak shows only here.
  const redelivered = await record(acknowledged.toReversed());
  expect(redelivered.filter(({ status }) => status !== "duplicate")).toEqual([]);
  await expectUsage(cluster, acknowledged, at);
  expect(cluster.crashes).toEqual([]);
});

it("through kills of the leader, a cap on distinct IDs admits exactly its max of concurrent users, and then only those", async () => {
  const cluster = await startCluster();
  const admin = cluster.client(0, PATIENT);
  await admin.policies.put("users", { max: CAP, per: "year", measure: "distinct" });
  const limit = { policy: "users", subject: "acme" };
  // Each user logs in twice at the same time. The first kill comes at about half of the cap.
  const logins = Array.from({ length: 2 * USERS }, (_, at) => `user-${Math.floor(at / 2)}`);
  const logIn = () => sendThroughKill(cluster, logins, (client, event) => client.limit(limit, { event }));

  const first = await logIn();
  const admitted = new Set(logins.filter((_, at) => first[at]?.allowed));
  expect(admitted.size).toBe(CAP);
  expect(first.map(({ allowed }) => allowed)).toEqual(logins.map((user) => admitted.has(user)));

  expect(await logIn()).toMatchObject(
    logins.map((user) => ({
      used: BigInt(CAP),
      ...(admitted.has(user) ? { allowed: true, duplicate: true } : { allowed: false }),
    })),
  );
  const { events } = await admin.events(String(first[0]?.key), { limit: USERS });
  expect(events.map(({ event }) => event).sort()).toEqual([...admitted].sort());
  expect(cluster.crashes).toEqual([]);
});
