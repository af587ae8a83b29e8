/** Another machine sends every request to a cluster with default options, on which nobody has run `access require`. */

import { expect, it } from "vitest";
import type { ProcessCluster } from "../../chaos/index.ts";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import { LONG_TIMEOUTS } from "../support/timeouts.ts";
import { PUBLIC_ROUTES, REDIS_COMMANDS, sendEveryCommand, sendEveryRoute } from "./every-request.ts";
import { makeLeader, operator, untilVersion } from "./mixed-cluster.ts";
import { startOnPrivateNetwork } from "./private-network.ts";
import { sendOnce } from "./stored-data.ts";

const IDS = ["n1", "n2"];
/** No response has these digits by chance. */
const VISITS = 73_519_046_281;

/** The status of each route for a token that may only read. A new route fails the test until it is listed. */
const READER_STATUSES: Readonly<Record<number, string>> = {
  200: `readPolicy listPolicies readSubject listOverrides readPlan listPlans readSubjectLimits findSubjects listRefusals
    readLimitActivity listUsage listGrants listNotices readCounter listCounters sumCounters queryCounters listHolds
    listEvents readHistory rankKeys watchCounters readCluster listMembers watchCluster listSmallValues readPermissions
    readData readItemCount queryLabels listChanges readWriteOff readMetrics runSubjectCalls listBudgets listPolicyBudgets`,
  403: `incrementCounter setCounter expireCounter confirmHold releaseHold resizeHold deleteCounter allocateNumbers
    writeBatch runCalls openSession checkLimit putPolicy patchPolicy deletePolicy applyPolicyExpiry putOverride
    patchOverride listBlocked resetSubject deleteOverride putPlan deletePlan assignPlan eraseSubject recordUsage putGrant voidGrant
    rebillPolicy rebillSubject putBudget deleteBudget
    listWebhooks addWebhook rotateWebhookSecret updateWebhook retryWebhook removeWebhook addMember promoteMember
    removeMember replaceMember moveMember transferLeadership resetClock resume enableDatabases copySmallValues
    takeBackup readBackupLog reportBackupLog expectBackup reportOneOffBackup endBackupSchedule recordBackup backupStatus
    listTokens createToken revokeToken setAccess hitBadge incrementElsewhere incrementData countItems incrementLabels readControl`,
  // A gateway would take a 401 or 403 for a decision about its end user.
  500: "gateRequest",
};
const AS_READER: Readonly<Record<string, number>> = Object.fromEntries(
  Object.entries(READER_STATUSES).flatMap(([status, ids]) =>
    ids.split(/\s+/).map((id) => [id, Number(status)]),
  ),
);
const AS_UNKNOWN = Object.fromEntries(
  Object.keys(AS_READER).map((id) => [id, id === "gateRequest" ? 500 : 401]),
);

const BEFORE_AUTH = ["auth", "hello", "quit", "reset"];

async function seed(cluster: ProcessCluster): Promise<void> {
  const admin = operator(cluster);
  for (const key of ["visits", "seats", "a", "b"]) await admin.set(key, VISITS);
  await admin.policies.put("api", { max: VISITS, window: "1m" });
  await admin.policies.put("tokens", { max: VISITS, per: "month" });
  await sendOnce(cluster.node("n1").url, "PUT /v1/plans/pro", { limits: { api: { max: VISITS } } });
}

/** The digest covers every row, including policies, tokens and settings. */
async function readState(cluster: ProcessCluster): Promise<Record<string, unknown>> {
  const { digest, revision, term, configuration } = (
    await sendOnce(cluster.node("n1").url, "GET /v1/cluster")
  ).body;
  return { digest, revision, term, configuration };
}

async function expectAllListed(url: string): Promise<void> {
  const { paths } = (await (await fetch(`${url}/openapi.json`)).json()) as {
    paths: Record<string, Record<string, { operationId: string }>>;
  };
  const ids = Object.values(paths).flatMap((path) => Object.values(path).map((one) => one.operationId));
  expect(ids).toContain("takeBackup");
  expect(ids.filter((id) => !(id in AS_READER) && !PUBLIC_ROUTES.includes(id))).toEqual([]);
}

function expectNoAuth(replies: Readonly<Record<string, string>>): void {
  const served = Object.entries(replies).filter(([, reply]) => !/^-(NOAUTH|EXECABORT.*NOAUTH)/.test(reply));
  expect(served.map(([name]) => name).filter((name) => !BEFORE_AUTH.includes(name))).toEqual([]);
  expect(Object.values(replies).join()).not.toContain(`${VISITS}`);
}

async function expectOnlyReads(node: ReturnType<ProcessCluster["node"]>, token: string): Promise<void> {
  const { statuses, text } = await sendEveryRoute(node.url, token, PUBLIC_ROUTES);
  expect.soft(statuses, node.id).toEqual(AS_READER);
  expect(text).toContain(`${VISITS}`);
  const replies = await sendEveryCommand(node, token);
  const writes = REDIS_COMMANDS.filter(({ needs }) => needs.some((need) => need !== "read"));
  const refused = Object.keys(replies).filter((name) => /^-.*NOPERM/.test(replies[name] ?? ""));
  expect.soft(refused.sort(), node.id).toEqual([...writes.map(({ name }) => name), "eval", "script"].sort());
  expect(replies["get"]).toContain(`${VISITS}`);
}

/** Revokes a token that has every permission, while it has open streams and Redis connections. */
async function expectRevocation(cluster: ProcessCluster, id: string): Promise<string> {
  const node = cluster.node(id);
  const { token } = await operator(cluster).createToken("leaked", { read: [""], write: [""], operate: [""] });
  const headers = { Authorization: `Bearer ${token}` };
  const streams = await Promise.all(
    ["/v1/watch?key=visits", "/v1/cluster/events"].map((path) => fetch(node.url + path, { headers })),
  );
  expect(streams.map(({ status }) => status)).toEqual([200, 200]);
  const replies = await sendEveryCommand(node, token, async () => {
    await operator(cluster).revokeToken("leaked");
    await Promise.all(streams.map((stream) => stream.text()));
  });
  expectNoAuth(replies);
  return token;
}

it("a stranger gets only what its token permits from every route and Redis command, at the leader and at a follower", {
  timeout: 300_000,
}, async (context) => {
  const cluster = await startOnPrivateNetwork(context, {
    size: IDS.length,
    flags: [...LONG_TIMEOUTS, "--badges"],
  });
  await untilVersion(cluster, NEWEST_VERSION, IDS);
  await makeLeader(cluster, "n1");
  await seed(cluster);
  const { token: reader } = await operator(cluster).createToken("reader", { read: [""] });
  await expectAllListed(cluster.node("n1").url);
  let before = await readState(cluster);

  for (const node of cluster.nodes) {
    const revoked = await expectRevocation(cluster, node.id);
    // The history of changes has recorded the operator's token and its revocation, so only the digest may differ.
    const { digest } = await readState(cluster);
    before = { ...before, digest };
    for (const token of [undefined, revoked]) {
      const { statuses, text } = await sendEveryRoute(node.url, token, PUBLIC_ROUTES);
      // Without a token, the list of permissions is empty.
      expect
        .soft(statuses, node.id)
        .toEqual({ ...AS_UNKNOWN, readPermissions: token === undefined ? 200 : 401 });
      expect(text).not.toContain(`${VISITS}`);
      expectNoAuth(await sendEveryCommand(node, token));
    }
    const { may } = (await (await fetch(`${node.url}/v1/permissions`)).json()) as { may: object };
    expect(Object.values(may).flat()).toEqual([]);
    await expectOnlyReads(node, reader);
    const other = `${node.url}/readyz?verbose&node=${IDS.find((id) => id !== node.id)}`;
    expect((await fetch(other)).status).toBe(401);
    expect((await fetch(other, { headers: { Authorization: `Bearer ${reader}` } })).status).toBe(200);
    expect(await readState(cluster)).toEqual(before);
  }

  const { statuses, text } = await sendEveryRoute(cluster.node("n2").url, undefined, Object.keys(AS_READER));
  expect(Object.keys(statuses).sort()).toEqual(PUBLIC_ROUTES.toSorted());
  expect(Object.keys(statuses).filter((id) => statuses[id] === 401)).toEqual([]);
  expect(text).not.toContain(`${VISITS}`);
  expect(await readState(cluster)).toEqual(before);
});
