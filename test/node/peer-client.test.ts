import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { LocalService } from "../../src/node/local-service.ts";
import { PeerClient } from "../../src/node/peer-client.ts";
import { PeerRequests } from "../../src/node/peer-requests.ts";
import { ClusterWatch, type NodeRefusal } from "../../src/node/service/index.ts";
import { type NodeId, nodeId } from "../../src/raft/index.ts";

const [N2, N3] = [nodeId("n2"), nodeId("n3")];
const DONE = { kind: "done" };
const UNKNOWN: NodeRefusal = { kind: "failed", code: "OUTCOME_UNKNOWN", detail: "lost", retryAfterMs: 500 };

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function startingService(): LocalService {
  return new LocalService({ id: "n1", clusterId: "c", members: [], version: "test" });
}

/** A follower of n2. Each element of `script` decides the fate of one request, and the last one repeats. */
function follower(script: readonly (object | "down" | "lost" | "silent")[]) {
  const { view } = startingService().cluster;
  const sentTo: NodeId[] = [];
  const state = { leader: N2, sentTo, attempts: 0 };
  const client = new PeerClient(new ClusterWatch(() => ({ ...view, leader: { id: state.leader, url: "" } })));
  client.attach({
    settings: { holdMs: 3_000, writeMs: 5_000 },
    transport: {
      request: (to, _body, onResponse, onLost) => {
        const fate = script[state.attempts++] ?? script.at(-1);
        if (fate === "down") return undefined;
        state.sentTo.push(to);
        if (fate !== "silent") queueMicrotask(() => (fate === "lost" ? onLost() : onResponse(fate, true)));
        return () => undefined;
      },
    },
  });
  const forward = async (
    options: { readonly ifLost?: NodeRefusal } = { ifLost: UNKNOWN },
  ): Promise<unknown> => {
    const submit = async () => ({ kind: "redirect", leader: state.leader, url: "" }) as const;
    const result = client.toLeader({ submit, message: { kind: "leaderReport" }, ...options });
    await vi.advanceTimersByTimeAsync(60_000);
    return await result;
  };
  return { client, state, forward };
}

describe("an operator request that a follower forwards to the leader", () => {
  it.each<[string, object | "down"]>([
    ["the connection is down", "down"],
    ["the receiver no longer leads", { kind: "redirect", leader: N3, url: "" }],
    ["the receiver knows no leader", { kind: "failed", code: "NO_LEADER" }],
    ["the receiver is stopping", { kind: "failed", code: "SHUTTING_DOWN" }],
  ])("is sent to the next leader if %s", async (_, first) => {
    const { state, forward } = follower([first, DONE]);
    setTimeout(() => Object.assign(state, { leader: N3 }), 10);
    expect([await forward(), state.sentTo.at(-1)]).toEqual([DONE, N3]);
  });

  it.each([
    ["the connection breaks before the response", "lost"],
    ["the leader never responds", "silent"],
    ["the leader responds with OUTCOME_UNKNOWN", UNKNOWN],
  ] as const)("has an unknown outcome and is not resent if %s", async (_, fate) => {
    const { state, forward } = follower([fate, DONE]);
    expect([await forward(), state.sentTo]).toEqual([UNKNOWN, [N2]]);
  });

  it("is resent after a lost response if it is read-only", async () => {
    expect(await follower(["lost", DONE]).forward({})).toEqual(DONE);
  });

  it("fails with NO_LEADER if the leader stays unreachable", async () => {
    expect(await follower(["down"]).forward()).toMatchObject({ code: "NO_LEADER" });
  });
});

describe("a status query to another member", () => {
  it.each([
    ["whose connection is down", "down"],
    ["whose connection is lost", "lost"],
    ["whose connection is silent", "silent"],
    ["that does not know the query", { kind: "unsupported" }],
  ] as const)("%s fails with MEMBER_UNREACHABLE", async (_, fate) => {
    const result = follower([fate]).client.query(N2, { kind: "report" });
    await vi.advanceTimersByTimeAsync(60_000);
    expect(await result).toMatchObject({ code: "MEMBER_UNREACHABLE" });
  });

  it("is refused with OVERLOADED while 32 earlier queries wait for that member", async () => {
    const { client } = follower([...Array(32).fill("silent"), DONE]);
    const query = (node: NodeId): Promise<unknown> => client.query(node, { kind: "report" });
    for (let count = 0; count < 32; count++) void query(N2);
    expect([await query(N2), await query(N3)]).toMatchObject([{ code: "OVERLOADED" }, DONE]);
    await vi.advanceTimersByTimeAsync(60_000);
    expect(await query(N2)).toEqual(DONE);
  });
});

describe("a node that is still starting", () => {
  function handle(body: unknown): Promise<unknown> {
    return new Promise((end) => {
      new PeerRequests(startingService()).handle(N2, body, { end, send: end, onCancel: () => undefined });
    });
  }

  it("returns its status to a peer, and refuses a membership change with NO_LEADER", async () => {
    expect(await handle({ kind: "report" })).toMatchObject({ status: { id: "n1", state: "forming" } });
    const change = { kind: "changeMembership", request: { kind: "remove", id: "n3" } };
    expect(await handle(change)).toMatchObject({ code: "NO_LEADER" });
  });

  it.each([
    ["is null", null],
    ["has an unknown kind", { kind: "newer" }],
    [
      "adds a member that has only an ID",
      { kind: "changeMembership", request: { kind: "add", member: { id: "n4" } } },
    ],
    ["names a successor by a number instead of an ID", { kind: "transferLeadership", to: 2 }],
    ["asks for status snapshots every 0 ms", { kind: "follow", snapshotsMs: 0 }],
  ])('responds "unsupported" to a peer request that %s', async (_, body) => {
    expect(await handle(body)).toEqual({ kind: "unsupported" });
  });

  it("reports the peer connections that are already up to a listener that subscribes later", () => {
    const requests = new PeerRequests(startingService());
    for (const [peer, isUp] of [
      [N2, true],
      [N3, true],
      [N2, false],
    ] as const)
      requests.setConnection(peer, isUp);
    const listener = vi.fn();
    requests.watchConnections(listener);
    expect(listener.mock.calls).toEqual([[N3, true]]);
  });
});
