/** A revoked token at real nodes that were paused or killed. */

import { expect, it, onTestFinished } from "vitest";
import { type ProcessCluster, RedisConnection } from "../../chaos/index.ts";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import { until } from "../support/until.ts";
import { makeLeader, NODES, OPERATOR, operator, startMixed, untilVersion } from "./mixed-cluster.ts";

const LONG = { timeout: 300_000 };
/** Longer than any cache of the tokens is trusted, ms. */
const PAUSE_MS = 1_500;

function send(cluster: ProcessCluster, id: string, token: string, request: string): Promise<Response> {
  const [method = "", path = "", body = null] = request.split(" ");
  const headers = { Authorization: `Bearer ${token}`, "Content-Type": "application/json" };
  return fetch(cluster.node(id).url + path, { method, headers, body });
}

async function statusOf(response: Promise<Response>): Promise<number> {
  const { status, body } = await response;
  await body?.cancel();
  return status;
}

/** A cluster that n1 leads, and a token with all permissions that every node has accepted. */
async function start(): Promise<{ cluster: ProcessCluster; token: string }> {
  const cluster = await startMixed(new Map());
  await untilVersion(cluster, NEWEST_VERSION);
  const { token } = await operator(cluster).createToken("leaked", { read: [""], write: [""], operate: [""] });
  await operator(cluster).setAccess({});
  await makeLeader(cluster, "n1");
  for (const id of NODES)
    await until(
      async () => (await statusOf(send(cluster, id, token, "GET /v1/counters"))) === 200,
      `${id} reads`,
    );
  return { cluster, token };
}

const REQUESTS = [
  "POST /v1/counters/stolen/increment",
  "GET /v1/counters",
  'POST /v1/tokens {"name":"successor","may":{"read":[""]}}',
  "POST /v1/cluster/transfer",
  "GET /v1/backup",
];

async function expectNothingStolen(cluster: ProcessCluster): Promise<void> {
  expect((await operator(cluster).list()).counters.map(({ key }) => key)).not.toContain("stolen");
  expect((await operator(cluster).tokens()).tokens).toEqual([]);
}

it("a follower that was paused refuses a token that was revoked meanwhile", LONG, async () => {
  const { cluster, token } = await start();
  const port = cluster.node("n2").redisPort;
  const commands = [
    ["INCR", "stolen"],
    ["GET", "stolen"],
    ["EVAL_RO", "return redis.call('GET', KEYS[1])", "1", "stolen"],
    ["EVAL", "return redis.call('INCR', KEYS[1])", "1", "stolen"],
  ];
  const clients = commands.map((command) => ({ command, redis: new RedisConnection(port) }));
  for (const { redis } of clients) {
    onTestFinished(() => void redis.socket.destroy());
    await redis.ask("AUTH", token);
  }

  cluster.pause("n2");
  await cluster.clientOf("n1", { token: OPERATOR }).revokeToken("leaked");
  await cluster.clientOf("n1", { token: OPERATOR }).increment("missed");
  const missedMs = performance.now();
  await until(() => performance.now() - missedMs > PAUSE_MS, "the pause is long");
  const statuses = REQUESTS.map((request) => statusOf(send(cluster, "n2", token, request)));
  const replies = clients.map(({ command, redis }) => redis.ask(...command));
  const stale = send(cluster, "n2", OPERATOR, "GET /v1/counters?consistency=stale");
  await makeLeader(cluster, "n1");
  cluster.resume("n2");

  // On a busy machine, the node may time out before it has caught up.
  for (const code of await Promise.all(statuses)) expect([401, 503]).toContain(code);
  for (const reply of await Promise.all(replies)) expect(reply).toMatch(/^-(NOAUTH|CLUSTERDOWN)/);
  const { counters, ageMs } = (await (await stale).json()) as { counters: unknown[]; ageMs: number };
  expect(ageMs).toBeGreaterThanOrEqual(counters.length === 0 ? PAUSE_MS : 0);
  await expectNothingStolen(cluster);
});

it(
  "a revoked token stays refused after all nodes are killed and restart from a state.db that predates the revocation",
  LONG,
  async () => {
    const { cluster, token } = await start();
    // A backup flushes the state, which then has the token but not its revocation.
    expect(await statusOf(send(cluster, "n1", token, "GET /v1/backup"))).toBe(200);
    await operator(cluster).revokeToken("leaked");
    for (const id of NODES)
      await until(
        async () => (await statusOf(send(cluster, id, token, "GET /v1/counters"))) === 401,
        `${id} refuses`,
      );
    await cluster.kill(...NODES);

    cluster.spawn("n1");
    const staleRead = "GET /v1/counters?consistency=stale";
    const hasState = async (): Promise<boolean> =>
      (await statusOf(send(cluster, "n1", OPERATOR, "GET /v1/backup")).catch(() => 0)) === 200;
    await until(hasState, "the operator can download a backup despite the lost majority");
    const alone = [staleRead, "GET /v1/backup", "GET /v1/cluster", "GET /v1/permissions"].map((request) =>
      statusOf(send(cluster, "n1", token, request)),
    );
    for (const code of await Promise.all(alone)) expect([401, 503]).toContain(code);

    const statuses = REQUESTS.map((request) => statusOf(send(cluster, "n1", token, request)));
    const readUntilDecided = async (): Promise<number> => {
      for (;;) {
        const status = await statusOf(send(cluster, "n1", token, staleRead));
        if (status !== 503) return status;
      }
    };
    const decided = Promise.all([readUntilDecided(), readUntilDecided()]);
    await Promise.all([cluster.startNode("n2"), cluster.startNode("n3")]);
    expect(await decided).toEqual([401, 401]);
    for (const code of await Promise.all(statuses)) expect([401, 503]).toContain(code);
    await expectNothingStolen(cluster);
  },
);
