/** The rows of the overload benchmark: how to start each system, and how its callers reach it. */

import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { connect as connectTls, createSecureContext } from "node:tls";
import type { ProcessCluster } from "../../chaos/index.ts";
import type { RaftallyError } from "../../src/client/index.ts";
import { importClient } from "../application/libraries.ts";
import { type Child, output } from "../child.ts";
import { countPuts, etcd, startEtcd } from "../contenders/etcd.ts";
import { sourceOf } from "../contenders/installed.ts";
import { probeRaftally } from "../contenders/raftally.ts";
import { startRaftally, sumBelow } from "../contenders/raftally-cluster.ts";
import { redis, redisSumCheck, startRedis } from "../contenders/redis.ts";
import { Puts } from "../load/etcd-calls.ts";
import type { Contender, StartContext } from "../types.ts";
import { type Call, Pool, type Protocol } from "./pool.ts";
import { grpcProtocol, httpProtocol, redisProtocol } from "./protocols.ts";

const PREFIX = "overload:";
const KEYS: readonly string[] = Array.from({ length: 1_000 }, (_, at) => `${PREFIX}${at}`);

type Callers = Pick<Pool, "call" | "closeIdle" | "unsent">;

export interface System {
  readonly pids: readonly number[];
  /** Each call adds 1 to one of 1,000 keys. */
  readonly callers: Callers;
  /** Requests the status on a new connection, from the node that the callers use. */
  readonly requestStatus: Call;
  readonly readSum: () => Promise<bigint>;
  /** The Raft term, which grows if overload causes an election. */
  readonly readTerm?: () => Promise<number>;
  readonly stop: () => Promise<unknown>;
}

export interface Row {
  readonly id: string;
  readonly label: string;
  readonly nodesMin?: number;
  readonly isPeer?: true;
  readonly probe: Contender["probe"];
  readonly start: (context: StartContext, nodes: number) => Promise<System>;
}

function randomKey(): string {
  return KEYS[Math.floor(Math.random() * KEYS.length)] ?? PREFIX;
}

function tcp(port: number): () => Socket {
  return () => connect({ host: "127.0.0.1", port, noDelay: true });
}

function onNewConnection(open: () => Socket, createProtocol: () => Protocol): Call {
  return (timeoutMs) => {
    const pool = new Pool(open, createProtocol);
    return pool.call(timeoutMs).finally(() => pool.closeIdle());
  };
}

/** The calls ask to be forwarded, so that they are still served if the leader changes. */
function httpIncrements({ open }: Entrance): Pool {
  const headers = "Prefer: forward\r\n";
  return new Pool(open, () => httpProtocol(() => `POST /v1/counters/${randomKey()}/increment`, headers));
}

function redisIncrements(port: number): Pool {
  return new Pool(tcp(port), () => redisProtocol(() => `INCR ${randomKey()}`));
}

/** Uses the client of the measured commit, with its default retries. */
async function clientIncrements({ context, cluster }: Entrance): Promise<Callers> {
  const { RaftallyClient } = await importClient(join(sourceOf(context), "src/client/index.ts"));
  const client = new RaftallyClient({ urls: cluster.urls });
  const call: Call = (timeoutMs) =>
    client.increment(randomKey(), 1, { timeoutMs }).then(
      () => "served",
      ({ outcome }: RaftallyError) => (outcome === "not-applied" ? "refused" : "timedOut"),
    );
  return { call, closeIdle: () => undefined, unsent: 0 };
}

/** Returns the flags that give a node a self-signed certificate, and a function that connects to such a node. */
async function createCertificate(
  directory: string,
): Promise<{ readonly flags: readonly string[]; readonly tls: typeof tcp }> {
  const [cert, key] = [join(directory, "node.pem"), join(directory, "node.key")];
  const request = "req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=node".split(" ");
  await output("openssl", [
    ...request,
    "-addext",
    "subjectAltName=IP:127.0.0.1",
    "-out",
    cert,
    "-keyout",
    key,
  ]);
  const secureContext = createSecureContext({ ca: readFileSync(cert) });
  return {
    flags: ["--tls-cert", cert, "--tls-key", key],
    tls: (port) => () => connectTls({ host: "127.0.0.1", port, secureContext }).setNoDelay(),
  };
}

/** The node that the callers use. */
interface Entrance {
  readonly context: StartContext;
  readonly cluster: ProcessCluster;
  readonly open: () => Socket;
  readonly redisPort: number;
}

interface RaftallyRow extends Pick<Row, "id" | "label"> {
  readonly atFollower?: true;
  readonly hasTls?: true;
  readonly createCallers: (entrance: Entrance) => Callers | Promise<Callers>;
}

function raftallyRow({ id, label, atFollower, hasTls, createCallers }: RaftallyRow): Row {
  const start: Row["start"] = async (context, nodes) => {
    const certificate = hasTls && (await createCertificate(context.directory));
    const flags = [...(certificate?.flags ?? []), ...(nodes === 1 ? ["--new-cluster"] : [])];
    const raftally = await startRaftally(context, nodes, { flags });
    const { cluster } = raftally;
    const leader = await cluster.leader();
    const follower = atFollower && cluster.nodes.find((node) => node.id !== leader);
    const { url, redisPort } = follower ?? cluster.node(leader);
    const open = (certificate?.tls ?? tcp)(Number(new URL(url).port));
    return {
      pids: cluster.nodes.flatMap((node) => cluster.pid(node.id) ?? []),
      callers: await createCallers({ context, cluster, open, redisPort }),
      requestStatus: onNewConnection(open, () => httpProtocol(() => "GET /v1/cluster")),
      readSum: async () => {
        if (cluster.crashes.length > 0) throw new Error(cluster.crashes.join("; "));
        return await sumBelow(raftally, PREFIX);
      },
      readTerm: async () => Math.max(...(await cluster.views()).map(({ term }) => term)),
      stop: () => cluster.stop(),
    };
  };
  return { id, label, nodesMin: atFollower ? 2 : 1, probe: probeRaftally, start };
}

function ofChildren(children: readonly Child[]): Pick<System, "pids" | "stop"> {
  return {
    pids: children.flatMap(({ pid }) => pid ?? []),
    stop: () => Promise.all(children.map((child) => child.stop("SIGKILL"))),
  };
}

async function startEtcdRow(context: StartContext, nodes: number): Promise<System> {
  const { members, port } = await startEtcd(context, nodes);
  const puts = new Puts(KEYS, 0);
  return {
    ...ofChildren(members),
    callers: new Pool(tcp(port), (socket) => grpcProtocol(socket, puts)),
    requestStatus: onNewConnection(tcp(port), () => httpProtocol(() => "POST /v3/maintenance/status")),
    readSum: () => countPuts(port, PREFIX),
  };
}

async function startRedisRow(context: StartContext, nodes: number): Promise<System> {
  const { children, port } = await startRedis(context, nodes - 1);
  return {
    ...ofChildren(children),
    callers: redisIncrements(port),
    requestStatus: onNewConnection(tcp(port), () => redisProtocol(() => "PING")),
    readSum: async () => (await redisSumCheck(port, { acknowledged: 0, underway: 0 })).found,
  };
}

const RAFTALLY_ROWS: readonly RaftallyRow[] = [
  { id: "http", label: "Raftally, HTTP", createCallers: httpIncrements },
  {
    id: "forwarded",
    label: "Raftally, HTTP at a follower",
    atFollower: true,
    createCallers: httpIncrements,
  },
  { id: "https", label: "Raftally, HTTPS", hasTls: true, createCallers: httpIncrements },
  { id: "client", label: "Raftally, TypeScript client", createCallers: clientIncrements },
  {
    id: "redis-port",
    label: "Raftally, Redis port",
    createCallers: ({ redisPort }) => redisIncrements(redisPort),
  },
];

export const ROWS: readonly Row[] = [
  ...RAFTALLY_ROWS.map(raftallyRow),
  { id: "etcd", label: "etcd", isPeer: true, probe: etcd.probe, start: startEtcdRow },
  { id: "redis", label: "Redis", isPeer: true, probe: redis.probe, start: startRedisRow },
];
