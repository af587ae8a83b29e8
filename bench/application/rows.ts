/** The rows of a Node.js application: Raftally's client, and rate-limiter-flexible on Redis. */

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { freePorts } from "../../chaos/index.ts";
import type { PolicySettings } from "../../src/client/index.ts";
import { CONNECTIONS, probeRaftally } from "../contenders/raftally.ts";
import {
  leaderUrl,
  patientClient,
  type Raftally,
  startRaftally,
  sumCheck,
  whileOneLeads,
} from "../contenders/raftally-cluster.ts";
import { REDIS_COMMON, type Redis, redisCli, redisSumCheck, startRedis } from "../contenders/redis.ts";
import { portOf } from "../load/http-work.ts";
import { compilerLack } from "../programs.ts";
import { FLUSH_SECONDS } from "../rows/main.ts";
import { FarNetwork } from "../slow/far-network.ts";
import { type Contender, contender, type Sample, type Timing, type WorkloadOf } from "../types.ts";
import { AMPLE, type Callers, type RaftallyBackend, WINDOW_SECONDS } from "./job.ts";
import { type ApplicationResult, measureCallers, measureExpress } from "./launch.ts";

const NODES = 3;
const FAR_RTT_MS = 50;
/** Distant callers without think times would run in lockstep, which favors a client that shares requests. */
const FAR_THINK_MS_MAX = 10;

interface Row {
  readonly id: string;
  readonly about: string;
  readonly call: RaftallyBackend["call"];
  readonly policy?: PolicySettings;
  readonly callers?: number;
  readonly isFar?: true;
  readonly launch?: typeof measureExpress;
}

const FIXED = { call: "limit", policy: { max: AMPLE, window: `${WINDOW_SECONDS}s` } } as const;
const MONTHLY = { max: AMPLE, per: "month" } as const;

const COMPARED_ROWS: readonly Row[] = [
  { ...FIXED, id: "limit", about: "checks of a fixed window" },
  { ...FIXED, id: "alone", about: "checks of a fixed window by one caller", callers: 1 },
  {
    ...FIXED,
    id: "far",
    about: `checks over a round trip of ${FAR_RTT_MS} ms, with think times of up to ${FAR_THINK_MS_MAX} ms`,
    isFar: true,
  },
  {
    ...FIXED,
    id: "express",
    about: "requests to Express with the limiter's middleware",
    launch: measureExpress,
  },
];

const RAFTALLY_ROWS: readonly Row[] = [
  ...COMPARED_ROWS,
  { id: "quota", about: "checks of a monthly quota", call: "limit", policy: MONTHLY },
  { id: "increment", about: "`client.increment()` in a session", call: "increment" },
  { id: "usage", about: "`client.usage.record()` of single events", call: "usage", policy: MONTHLY },
];

/** Calls `use` with the server's port, or for a distant row with the port of a delaying proxy. */
async function atDistance(
  row: Row,
  port: number,
  use: (port: number) => Promise<ApplicationResult>,
): Promise<ApplicationResult> {
  if (!row.isFar) return await use(port);
  const network = await FarNetwork.open(FAR_RTT_MS);
  try {
    const [proxyPort = 0] = await freePorts(1);
    await network.serve(proxyPort, port);
    return await use(proxyPort);
  } finally {
    await network.close();
  }
}

async function runRaftally(raftally: Raftally, row: Row, load: Callers, timing: Timing): Promise<Sample> {
  const { cluster, directory } = raftally;
  const { id: name, call, policy, launch = measureCallers } = row;
  if (policy !== undefined) await patientClient(raftally).policies.put(name, policy);
  const clientModule = pathToFileURL(join(directory, "program/dist/client/index.js")).href;
  const serverPids = cluster.nodes.flatMap(({ id }) => cluster.pid(id) ?? []);
  const done = await whileOneLeads(raftally, async () =>
    // A client does not bypass a proxy, because no member advertises the proxy's URL.
    atDistance(row, portOf(await leaderUrl(raftally)), (port) => {
      const backend = { call, clientModule, name, urls: [`http://127.0.0.1:${port}`] };
      return launch({ backend, serverPids }, load, timing, directory);
    }),
  );
  return { figures: done.figures, check: await sumCheck(raftally, `${name}:`, done) };
}

async function runRedis(
  { port, children, directory }: Redis,
  row: Row,
  load: Callers,
  timing: Timing,
): Promise<Sample> {
  const { launch = measureCallers } = row;
  await redisCli(port, "FLUSHALL");
  const serverPids = children.flatMap(({ pid }) => pid ?? []);
  const done = await atDistance(row, port, (redisPort) =>
    launch({ backend: { redisPort }, serverPids }, load, timing, directory),
  );
  return { figures: done.figures, check: await redisSumCheck(port, done) };
}

function toWorkloads<System>(
  rows: readonly Row[],
  subjects: number,
  run: (system: System, row: Row, load: Callers, timing: Timing) => Promise<Sample>,
): readonly WorkloadOf<System>[] {
  return rows.map((row) => {
    const { id, about, callers = CONNECTIONS } = row;
    const load = { callers, subjects, thinkMsMax: row.isFar ? FAR_THINK_MS_MAX : 0 };
    return {
      id,
      about,
      connections: callers,
      keys: subjects,
      seconds: FLUSH_SECONDS,
      run: (system, timing) => run(system, row, load, timing),
    };
  });
}

export function raftallyApplication(subjects: number): Contender {
  return contender<Raftally>({
    id: "raftally-app",
    name: "Raftally's client",
    about: `a Node.js application and three nodes with their defaults, ${subjects.toLocaleString("en")} random subjects`,
    packages: ["gcc"],
    since: "0.4.0",
    fullOnly: true,
    probe: async (world) => {
      const lack = compilerLack();
      return lack === undefined
        ? probeRaftally(world)
        : { available: false, reason: `its proxy needs ${lack}` };
    },
    start: (context) => startRaftally(context, NODES),
    stop: ({ cluster }) => cluster.stop(),
    workloads: toWorkloads(RAFTALLY_ROWS, subjects, runRaftally),
  });
}

export function redisApplication(subjects: number): Contender {
  return contender<Redis>({
    ...REDIS_COMMON,
    id: "redis-app",
    name: "rate-limiter-flexible on ioredis",
    about: `a Node.js application, a primary and two asynchronous replicas with appendfsync always, ${subjects.toLocaleString("en")} random subjects`,
    fullOnly: true,
    start: (context) => startRedis(context, NODES - 1),
    workloads: toWorkloads(COMPARED_ROWS, subjects, runRedis),
  });
}
