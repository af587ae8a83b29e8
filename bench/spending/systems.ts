/** The servers that scale/budgets.ts compares, each with its limits and its application. No call reaches a limit. */

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import Database from "better-sqlite3";
import type { RaftallyClient } from "../../src/client/index.ts";
import {
  findApiKey,
  LARGE_CUSTOMER,
  listBudgetNames,
  listShadowSubjects,
  nameShadowPolicy,
} from "../application/budget-calls.ts";
import { AMPLE, type BudgetCall, LIST_EVENTS } from "../application/job.ts";
import { measureCallers, type Servers } from "../application/launch.ts";
import {
  leaderUrl,
  patientClient,
  type Raftally,
  startRaftally,
  sumBelow,
  whileOneLeads,
} from "../contenders/raftally-cluster.ts";
import { DURABLE_REDIS_COMMON, redisCli, redisSumCheck, startRedis } from "../contenders/redis.ts";
import type { Figures, StartContext, Timing } from "../types.ts";

const NODES = 3;
const POLICY = "spend";
const MONTHLY = { max: AMPLE, per: "month" } as const;
const CONCURRENT_PUTS = 100;

export interface System {
  readonly name: string;
  /** @throws {Error} if a call fails, or the customers' usage differs from the acknowledged calls. */
  run(callers: number, timing: Timing): Promise<Figures>;
  /** Shuts a node down, so that it flushes, and returns the used bytes of its database for each call so far. */
  measureBytes?(): Promise<number>;
  stop(): Promise<void>;
}

interface Load {
  readonly name: string;
  readonly keys: number;
  /** The usage that was recorded before the first call. */
  readonly used: number;
}

function listKeys(count: number): readonly ReturnType<typeof findApiKey>[] {
  return Array.from({ length: count }, (_, number) => findApiKey(number));
}

function* chunks<T>(items: readonly T[], size: number): Generator<readonly T[]> {
  for (let first = 0; first < items.length; first += size) yield items.slice(first, first + size);
}

async function putAll<T>(items: readonly T[], put: (item: T) => Promise<unknown>): Promise<void> {
  for (const chunk of chunks(items, CONCURRENT_PUTS)) await Promise.all(chunk.map(put));
}

/** Runs the application, and checks the count afterwards. */
class Application {
  calls = 0;
  readonly #load: Load;
  readonly #readUsed: () => Promise<bigint>;

  constructor(load: Load, readUsed: () => Promise<bigint>) {
    this.#load = load;
    this.#readUsed = readUsed;
  }

  async run(servers: Servers, callers: number, timing: Timing): Promise<Figures> {
    const { name, keys, used } = this.#load;
    const done = await measureCallers(servers, { callers, subjects: keys, thinkMsMax: 0 }, timing);
    this.calls += done.acknowledged;
    const found = await this.#readUsed();
    if (found !== BigInt(used + this.calls))
      throw new Error(`${name}: the usage is ${found} instead of ${used + this.calls}`);
    return done.figures;
  }
}

async function measureDatabase({ cluster }: Raftally): Promise<number> {
  await cluster.terminate("n1");
  const database = new Database(join(cluster.data("n1"), "state.db"), { readonly: true });
  const bytes = Number(database.prepare("SELECT sum(pgsize) FROM dbstat").pluck().get());
  database.close();
  return bytes;
}

async function startNodes(
  context: StartContext,
  call: BudgetCall,
  load: Load,
  prepare: (client: RaftallyClient) => Promise<void>,
): Promise<System> {
  const raftally = await startRaftally(context, NODES);
  const { cluster, directory } = raftally;
  await prepare(patientClient(raftally));
  const clientModule = pathToFileURL(join(directory, "program/dist/client/index.js")).href;
  const serverPids = cluster.nodes.flatMap(({ id }) => cluster.pid(id) ?? []);
  const application = new Application(load, () => sumBelow(raftally, `${POLICY}:`));
  return {
    name: load.name,
    run: (callers, timing) =>
      whileOneLeads(raftally, async () => {
        const backend = { call, clientModule, name: POLICY, urls: [await leaderUrl(raftally)] };
        return await application.run({ backend, serverPids }, callers, timing);
      }),
    measureBytes: async () => (await measureDatabase(raftally)) / application.calls,
    stop: () => cluster.stop(),
  };
}

/** Each customer, project and key has a cap of its own: a budget, or an override of the shadow policy. */
export function startReservations(
  context: StartContext,
  call: "budgets" | "shadow",
  keys: number,
): Promise<System> {
  return startNodes(context, call, { name: call, keys, used: 0 }, async (client) => {
    const cap = { max: AMPLE - 1 };
    if (call === "shadow") {
      const shadow = nameShadowPolicy(POLICY);
      await client.policies.put(POLICY, MONTHLY);
      await client.policies.put(shadow, MONTHLY);
      const subjects = [...new Set(listKeys(keys).flatMap(listShadowSubjects))];
      await putAll(subjects, (subject) => client.policies.override(shadow, subject, cap));
      return;
    }
    await client.policies.put(POLICY, { ...MONTHLY, labels: ["project", "key"] });
    const budgets = listKeys(keys).flatMap((apiKey) =>
      listBudgetNames(apiKey).map((name) => ({ subject: apiKey.customer, name })),
    );
    await putAll(budgets, ({ subject, name }) => client.budgets.put(POLICY, subject, name, cap));
  });
}

/** One customer has used all its keys, and the first of them have budgets. */
export function startManyKeys(context: StartContext, keys: number, budgets: number): Promise<System> {
  const name = `${keys.toLocaleString("en")} keys, ${budgets.toLocaleString("en")} budgets`;
  return startNodes(context, "labelled", { name, keys, used: keys }, async (client) => {
    const limit = { policy: POLICY, subject: LARGE_CUSTOMER };
    await client.policies.put(POLICY, { ...MONTHLY, labels: ["key"] });
    for (const chunk of chunks(listKeys(keys), LIST_EVENTS))
      await client.usage.record(chunk.map(({ key }) => ({ ...limit, event: key, labels: { key } })));
    await putAll(listKeys(budgets), ({ key }) =>
      client.budgets.put(POLICY, LARGE_CUSTOMER, `key=${key}`, { max: AMPLE - 1 }),
    );
  });
}

export async function startRedisScripts(context: StartContext, keys: number): Promise<System> {
  const redis = await startRedis(context, NODES - 1);
  const { port, children } = redis;
  for (const [customer, own] of Map.groupBy(listKeys(keys), (apiKey) => apiKey.customer)) {
    const fields = own.flatMap(listBudgetNames).flatMap((name) => [name, `${AMPLE - 1}`]);
    await redisCli(port, "HSET", `budgets:${customer}`, ...fields);
  }
  const name = "Redis";
  const readUsed = async (): Promise<bigint> =>
    (await redisSumCheck(port, { acknowledged: 0, underway: 0 })).found;
  const application = new Application({ name, keys, used: 0 }, readUsed);
  const servers: Servers = {
    backend: { call: "budgets", redisPort: port, isDurable: true },
    serverPids: children.flatMap(({ pid }) => pid ?? []),
  };
  return {
    name,
    run: (callers, timing) => application.run(servers, callers, timing),
    stop: () => DURABLE_REDIS_COMMON.stop(redis),
  };
}
