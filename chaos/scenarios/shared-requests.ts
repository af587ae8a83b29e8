/**
 * Calls that share `POST /v1/calls` count exactly once, while leaders die and responses are lost. Each caller has its own
 * counter, so it knows the total that each call must return.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { RaftallyClient } from "../../src/client/index.ts";
import type { Random } from "../random.ts";
import { type Scenario, waitForWrites } from "./scenario.ts";
import { onNodes, type ScenarioContext } from "./setup.ts";

const KILLS_MIN = 5;
/** A kill can fall between two shared requests, so the kills continue until one has interrupted a request. */
const KILLS_MAX = 20;
const KINDS = ["key", "session", "limit", "usage"] as const;
const CALLERS_PER_KIND = 16;
const CALLER_NAME = /caller-[a-z]+-\d+/g;
const AMPLE = 1_000_000_000;
const RESPONSE_LOSS = 0.05;
/** Pauses vary the calls that share a request. */
const PAUSE_MS_MAX = 20;
/** Outlasts any election, so that every call has a known outcome. */
const TIMEOUT_MS = 60_000;

interface Caller {
  readonly kind: (typeof KINDS)[number];
  readonly name: string;
  /** Differs between callers, so that they cannot mistake each other's results for their own. */
  readonly amount: bigint;
  total: bigint;
}

/** Observes the requests that carry several calls, and discards some of their responses. */
class SharedTransport {
  requests = 0;
  calls = 0;
  /** Requests whose connection broke while they were in flight. */
  broken = 0;
  /** The caller of each call that was sent again, after the response to its shared request was lost. */
  readonly retried: string[] = [];
  readonly #unanswered = new Set<string>();
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
  }

  readonly fetch: typeof fetch = async (input, init) => {
    const names = [...new Set(`${input} ${init?.body}`.match(CALLER_NAME))];
    this.retried.push(...names.filter((name) => this.#unanswered.delete(name)));
    if (!String(input).endsWith("/v1/calls") || names.length < 2) return await fetch(input, init);
    const lose = (): void => {
      for (const name of names) this.#unanswered.add(name);
    };
    const response = await fetch(input, init).catch((error: { cause?: { code?: string } }) => {
      if (error.cause?.code === "ECONNRESET" || error.cause?.code === "UND_ERR_SOCKET") {
        this.broken++;
        lose();
      }
      throw error;
    });
    if (!response.ok) return response;
    this.requests++;
    this.calls += names.length;
    if (!this.#random.chance(RESPONSE_LOSS)) return response;
    await response.arrayBuffer();
    lose();
    throw new TypeError("the response was lost on purpose");
  };
}

/** Returns the caller's new total. All events happen `at` one time, so that a run can cross the end of a month. */
async function count(
  client: RaftallyClient,
  { kind, name, amount, total }: Caller,
  at: Date,
): Promise<bigint | undefined> {
  const id = `${name}/${total}`;
  switch (kind) {
    case "key":
      return (await client.increment(`${kind}:${name}`, amount, { idempotencyKey: id })).value;
    case "session":
      return (await client.increment(`${kind}:${name}`, amount)).value;
    case "limit":
      return BigInt(AMPLE) - (await client.limit({ policy: kind, subject: name, cost: amount })).remaining;
    case "usage":
      return (await client.usage.record({ policy: kind, subject: name, by: amount, event: id, at })).used;
  }
}

/** Finds an attempt that counted after its caller's last response. */
async function verifyTotals({ cluster }: ScenarioContext, callers: readonly Caller[]): Promise<void> {
  for (const kind of KINDS) {
    const expected = callers.filter((one) => one.kind === kind).reduce((sum, { total }) => sum + total, 0n);
    for (const { id } of cluster.nodes) {
      const { sum } = await cluster.clientOf(id).sum({ prefix: `${kind}:` });
      if (sum !== expected)
        throw new Error(`${id} has ${sum} below ${kind}:, but ${expected} were acknowledged`);
    }
  }
}

function reportEvidence(
  { harness: { log, faults } }: ScenarioContext,
  { calls, requests, broken, retried }: SharedTransport,
): void {
  log(
    `${calls} calls shared ${requests} requests, ${broken} more requests broke, and ${retried.length} calls were retried`,
  );
  if (requests === 0) faults.markInconclusive("no shared request was answered");
  if (broken === 0) faults.markInconclusive("no kill interrupted a shared request");
  for (const kind of KINDS) {
    if (!retried.some((name) => name.includes(kind)))
      faults.markInconclusive(`no shared call of kind ${kind} was retried`);
  }
}

async function killLeader({ cluster, nemesis, harness: { load } }: ScenarioContext): Promise<void> {
  await waitForWrites(load, 100);
  const leader = await cluster.leader();
  await nemesis.kill("kill", leader);
  await waitForWrites(load, 100);
  await nemesis.start(leader);
}

async function shareThroughKills(context: ScenarioContext): Promise<void> {
  const { random } = context.harness;
  const transport = new SharedTransport(random);
  const client = context.cluster.client(0, {
    fetch: transport.fetch,
    exactlyOnce: "sessions",
    timeoutMs: TIMEOUT_MS,
  });
  await client.policies.put("limit", { max: AMPLE, window: "1d" });
  await client.policies.put("usage", { max: AMPLE, per: "month" });
  const callers = Array.from({ length: CALLERS_PER_KIND }, () => KINDS)
    .flat()
    .map((kind, at): Caller => ({ kind, name: `caller-${kind}-${at}`, amount: BigInt(at + 1), total: 0n }));
  const began = new Date();
  let isEnding = false;
  const work = async (caller: Caller): Promise<void> => {
    while (!isEnding) {
      const total = await count(client, caller, began);
      caller.total += caller.amount;
      if (total !== caller.total) throw new Error(`${caller.name} got ${total} instead of ${caller.total}`);
      if (random.chance(0.5)) await sleep(random.below(PAUSE_MS_MAX));
    }
  };
  const kill = async (): Promise<void> => {
    for (let kills = 0; !isEnding && kills < (transport.broken > 0 ? KILLS_MIN : KILLS_MAX); kills++)
      await killLeader(context);
  };
  const end = (): void => {
    isEnding = true;
  };
  const tasks = [kill(), ...callers.map(work)].map((task) => task.finally(end));
  for (const result of await Promise.allSettled(tasks)) {
    if (result.status === "rejected") throw result.reason;
  }
  await verifyTotals(context, callers);
  reportEvidence(context, transport);
}

export const SHARED_REQUESTS_SCENARIO: Scenario = {
  name: "shared-requests",
  about: "kills five or more leaders while increments, limit checks and usage events share requests",
  requiredFaults: { kill: KILLS_MIN },
  ...onNodes(shareThroughKills),
};
