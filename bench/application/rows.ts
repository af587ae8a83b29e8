/** The rows of a Node.js application that limits, meters and reserves with Raftally, Redis or PostgreSQL. */

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { freePorts } from "../../chaos/index.ts";
import type { PolicySettings } from "../../src/client/index.ts";
import {
  type PostgresCluster,
  probePostgres,
  query,
  startPostgresCluster,
  stopPostgresCluster,
} from "../contenders/postgres.ts";
import { CONNECTIONS, probeRaftally } from "../contenders/raftally.ts";
import {
  leaderUrl,
  patientClient,
  type Raftally,
  startRaftally,
  sumCheck,
  whileOneLeads,
} from "../contenders/raftally-cluster.ts";
import {
  DURABLE_REDIS_COMMON,
  REDIS_COMMON,
  type Redis,
  redisCli,
  redisSumCheck,
  startRedis,
} from "../contenders/redis.ts";
import { portOf } from "../load/http-work.ts";
import { compilerLack } from "../programs.ts";
import { FLUSH_SECONDS } from "../rows/main.ts";
import { FarNetwork } from "../slow/far-network.ts";
import { type Contender, contender, type Sample, type Timing, type WorkloadOf } from "../types.ts";
import { AMPLE, type Callers, type RaftallyBackend, type Task, WINDOW_SECONDS } from "./job.ts";
import { type ApplicationResult, measureCallers, measureExpress } from "./launch.ts";
import { SCHEMA } from "./statements.ts";

const NODES = 3;
const MANY_CALLERS = 512;
const FAR_RTT_MS = 50;
/** Distant callers without think times would run in lockstep, which favors a client that shares requests. */
const FAR_THINK_MS_MAX = 10;

interface Row<Call = RaftallyBackend["call"]> {
  readonly id: string;
  readonly about: string;
  readonly call: Call;
  readonly policy?: PolicySettings;
  readonly callers?: number;
  readonly isFar?: true;
  readonly launch?: typeof measureExpress;
}

const FIXED = { call: "limit", policy: { max: AMPLE, window: `${WINDOW_SECONDS}s` } } as const;
const MONTHLY = { max: AMPLE, per: "month" } as const;

const MAIN_ROWS: readonly Row<Task>[] = [
  { ...FIXED, id: "limit", about: "checks of a fixed window" },
  { id: "usage", about: "single events, each counted once", call: "usage", policy: MONTHLY },
  { id: "reserve", about: "holds, each followed by its confirmation", call: "reserve" },
];

const TASK_ROWS: readonly Row<Task>[] = [
  ...MAIN_ROWS,
  ...MAIN_ROWS.map((row) => ({
    ...row,
    id: `${row.id}-${MANY_CALLERS}`,
    about: `${row.about}, with ${MANY_CALLERS} callers`,
    callers: MANY_CALLERS,
  })),
  { ...FIXED, id: "eight", about: "checks of a fixed window by 8 callers", callers: 8 },
];

const COMPARED_ROWS: readonly Row<Task>[] = [
  ...TASK_ROWS,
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
  row: Row<Task>,
  load: Callers,
  timing: Timing,
  isDurable = false,
): Promise<Sample> {
  const { call, launch = measureCallers } = row;
  await redisCli(port, "FLUSHALL");
  const serverPids = children.flatMap(({ pid }) => pid ?? []);
  const done = await atDistance(row, port, (redisPort) =>
    launch({ backend: { call, redisPort, isDurable }, serverPids }, load, timing, directory),
  );
  return { figures: done.figures, check: await redisSumCheck(port, done) };
}

async function runPostgres(
  servers: PostgresCluster,
  { call }: Row<Task>,
  load: Callers,
  timing: Timing,
): Promise<Sample> {
  const [primary] = servers;
  await query(primary, SCHEMA);
  const serverPids = servers.flatMap(({ child }) => child.pid ?? []);
  const backend = { call, postgresPort: primary.port };
  const { figures, acknowledged, underway } = await measureCallers({ backend, serverPids }, load, timing);
  const sum = call === "limit" ? "SELECT sum(points) FROM limits" : "SELECT sum(used) FROM totals";
  const found = BigInt(await query(primary, sum));
  return {
    figures,
    check: { about: "the sum of the rows", acknowledged: BigInt(acknowledged), found, underway },
  };
}

type RunRow<System, Call> = (
  system: System,
  row: Row<Call>,
  load: Callers,
  timing: Timing,
) => Promise<Sample>;

function toWorkloads<System, Call>(
  rows: readonly Row<Call>[],
  subjects: number,
  run: RunRow<System, Call>,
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
    name: "Redis through ioredis",
    about: `a Node.js application, a primary and two asynchronous replicas with appendfsync always, ${subjects.toLocaleString("en")} random subjects`,
    fullOnly: true,
    start: (context) => startRedis(context, NODES - 1),
    workloads: toWorkloads(COMPARED_ROWS, subjects, runRedis),
  });
}

/** Without other traffic, a replica reports its sync only once a second, so there is no row for one caller. */
export function durableRedisApplication(subjects: number): Contender {
  return contender<Redis>({
    ...DURABLE_REDIS_COMMON,
    id: "waitaof-app",
    name: "Redis with WAITAOF through ioredis",
    about: `a Node.js application with a connection for each caller, a primary and two replicas with appendfsync always, WAITAOF 1 1 0 after each write, ${subjects.toLocaleString("en")} random subjects`,
    fullOnly: true,
    start: (context) => startRedis(context, NODES - 1),
    workloads: toWorkloads(TASK_ROWS, subjects, (...args: Parameters<RunRow<Redis, Task>>) =>
      runRedis(...args, true),
    ),
  });
}

export function postgresApplication(subjects: number): Contender {
  return contender<PostgresCluster>({
    id: "postgres-app",
    name: "PostgreSQL through node-postgres",
    about: `a Node.js application, a primary and two standbys of which either confirms a commit, ${subjects.toLocaleString("en")} random subjects`,
    packages: ["postgresql"],
    probe: probePostgres,
    fullOnly: true,
    start: startPostgresCluster,
    stop: stopPostgresCluster,
    workloads: toWorkloads(TASK_ROWS, subjects, runPostgres),
  });
}
