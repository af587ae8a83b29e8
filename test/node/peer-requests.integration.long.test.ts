import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { NodeClient } from "../../src/client/index.ts";
import { type NodeId, nodeId } from "../../src/raft/index.ts";
import { until } from "../support/until.ts";
import { ask, InProcessCluster, type Machine, PATIENT_MS } from "./machines.ts";

const FORWARD = { forward: true };
const NEW_MEMBER = { id: nodeId("n9"), incarnation: "9".repeat(32), peer: "127.0.0.1:1", api: "http://n9" };

let cluster: InProcessCluster;

function idOf({ id }: Machine): NodeId {
  return nodeId(id);
}

/** Forms a cluster, and waits until all its request connections are up. */
async function formCluster(): Promise<void> {
  // The long election timeout keeps the leader in place on a busy machine.
  cluster = await InProcessCluster.formed({
    raft: { electionTicks: 150 },
    node: { holdMs: 30_000, writeMs: 30_000 },
  });
  for (const { service } of cluster.machines) {
    for (const other of cluster.machines) {
      await until(
        async () => (await service.memberReport(idOf(other))).kind === "report",
        "a connection is up",
      );
    }
  }
}

describe("operator requests at a follower", { timeout: PATIENT_MS }, () => {
  afterEach(() => cluster.end());

  it("are forwarded to the leader if the forward option is set, and redirected otherwise", async () => {
    await formCluster();
    const [leader, [follower, other]] = [await cluster.leader(), await cluster.followers()];
    const { service } = follower;
    const add = { kind: "add", member: NEW_MEMBER } as const;
    expect(await service.changeMembership(add)).toMatchObject({ kind: "redirect", leader: leader.id });
    expect(await service.planMembership(add, FORWARD)).toMatchObject({ kind: "planned" });
    expect(await service.leaderReport(FORWARD)).toMatchObject({ status: { id: leader.id } });
    expect(await service.changeMembership(add, FORWARD)).toMatchObject({
      kind: "changed",
      configuration: { learners: ["n9"] },
    });
    const unknown = { kind: "promote", id: nodeId("n8") } as const;
    const refusal = await leader.service.changeMembership(unknown);
    expect(refusal).toMatchObject({ code: "MEMBER_NOT_FOUND" });
    expect(await service.changeMembership(unknown, FORWARD)).toStrictEqual(refusal);
    expect(await service.transferLeadership(idOf(other), undefined, FORWARD)).toMatchObject({
      kind: "transferred",
      leader: other.id,
    });
  });

  it("wait for the next leader when the leader has crashed", async () => {
    await formCluster();
    const [leader, [follower]] = [await cluster.leader(), await cluster.followers()];
    await cluster.crash(leader.id);
    await until(
      async () => (await follower.service.memberReport(idOf(leader))).kind === "failed",
      "it is gone",
    );
    expect(
      await follower.service.changeMembership({ kind: "add", member: NEW_MEMBER }, FORWARD),
    ).toMatchObject({
      kind: "changed",
    });
  });

  it.each(["follower", "leader"] as const)(
    "get a success response even if they remove the %s from the cluster",
    async (role) => {
      await formCluster();
      const [leader, [follower]] = [await cluster.leader(), await cluster.followers()];
      const id = idOf({ leader, follower }[role]);
      expect(await follower.service.changeMembership({ kind: "remove", id }, FORWARD)).toMatchObject({
        kind: "changed",
        configuration: { removed: [{ id }] },
      });
    },
  );
});

describe("a request with ?node=, which is relayed to that member", { timeout: PATIENT_MS }, () => {
  let url: string;
  beforeAll(async () => {
    await formCluster();
    url = cluster.machine("n1").url;
  }, PATIENT_MS);
  afterAll(() => cluster.end());

  it.each(["n1", "n2"])("returns the status, readiness and status snapshots of %s", async (node) => {
    const client = new NodeClient(url, { node });
    const { incarnation } = cluster.machine(node).service.status();
    expect((await client.status()).status).toMatchObject({ id: node, incarnation });
    expect((await client.probe("readyz?verbose")).text).toContain("[+]serving ok");
    const snapshots = client.statusSnapshots(50);
    expect((await snapshots.next()).value).toMatchObject({ status: { id: node } });
    await snapshots.return();
    await until(() => cluster.machine(node).service.telemetry.watchers === 0, "the subscription has ended");
  });

  it("reports in /readyz?leader whether the named member is the leader", async () => {
    const [leader, [follower]] = [await cluster.leader(), await cluster.followers()];
    expect(
      await fetch(`${follower.url}/readyz?leader&verbose&node=${leader.id}`).then((r) => r.text()),
    ).toContain("[+]leads");
    expect((await fetch(`${leader.url}/readyz?leader&node=${follower.id}`)).status).toBe(503);
  });

  it("returns the metrics that the member renders", async () => {
    cluster.machine("n2").service.renderMetrics = async (withCounters) => `of n2, ${withCounters}`;
    expect(await new NodeClient(url, { node: "n2" }).metrics()).toBe("of n2, true");
  });

  it("resumes a member's events after Last-Event-ID", async () => {
    const firstIds = async (headers: Record<string, string>): Promise<string[]> => {
      const { body } = await fetch(`${url}/v1/cluster/events?node=n2&pictures=5000`, { headers });
      let text = "";
      for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
        text += chunk;
        if (text.includes("event: picture")) break;
      }
      expect(text).toContain('"node":"n2"');
      return [...text.matchAll(/^id: (.*)$/gm)].map(([, id = ""]) => id);
    };
    const [first = "", second] = await firstIds({});
    expect((await firstIds({ "Last-Event-ID": first }))[0]).toBe(second);
  });

  const TARGETS = ["/v1/cluster", "/v1/cluster/events", "/readyz", "/metrics"];

  it.each(TARGETS)(
    "is refused at %s with 404 for an unknown node ID, and with 400 for a malformed one",
    async (target) => {
      const get = async (node: string): Promise<number> =>
        (await fetch(`${url}${target}?node=${node}`)).status;
      expect([await get("n9"), await get("N%202")]).toEqual([404, 400]);
    },
  );

  it("ends the stream of a member that goes down, and then reports the member as unreachable", async () => {
    const stream = await fetch(`${url}/v1/cluster/events?node=n3`);
    await cluster.crash("n3");
    await stream.text();
    const { status, body } = await ask(`${url}/v1/cluster/events?node=n3`, { method: "GET" });
    expect([status, body.code]).toEqual([503, "MEMBER_UNREACHABLE"]);
  });
});
