/** `raftally member` against fake nodes with scripted responses. */

import { describe, expect, it } from "vitest";
import { type Answer, deadUrl, fakeNode, json, problem } from "../client/fake-node.ts";
import { member } from "./member-samples.ts";
import { raftally } from "./terminal.ts";

const THREE = [member("n1", { leads: true }), member("n2"), member("n3")];
const NEWCOMER = {
  id: "n4",
  incarnation: "4".repeat(32),
  peer: "10.0.0.4:4100",
  api: "http://10.0.0.4:4000",
};

function membership(members: readonly unknown[]): Answer {
  return json(200, JSON.stringify({ members, seenBy: "n1", leader: { id: "n1", url: "http://n1" } }));
}

function nodeView(extra: Readonly<Record<string, unknown>>): Answer {
  const { incarnation, peer: peerAddress, api: apiUrl } = NEWCOMER;
  const who = { id: "n4", incarnation, peerAddress, apiUrl, clusterId: "", version: "1.0.0" };
  const what = { role: "follower", term: 0, commit: 0, applied: 0, revision: 0, counters: 0 };
  return json(200, JSON.stringify({ ...who, ...what, state: "joining", peers: [], uptimeMs: 1, ...extra }));
}

/** Answers by method and path; the list of members moves on with each look. */
function cluster(
  pictures: readonly (readonly unknown[])[],
  routes: Readonly<Record<string, Answer>> = {},
): Answer {
  let looks = 0;
  return (asked, response) => {
    const route = routes[`${asked.method} ${asked.path}`];
    if (route !== undefined) return route(asked, response);
    if (asked.path === "/v1/cluster/members?from=leader") {
      return membership(pictures[Math.min(looks++, pictures.length - 1)] ?? [])(asked, response);
    }
    return problem("ROUTE_NOT_FOUND")(asked, response);
  };
}

const changed = json(200, '{"index":9,"configuration":{"voters":["n1"],"learners":[]}}');

describe.concurrent("raftally member list", () => {
  it("prints the leader's member list with its fault tolerance, as a table or as JSON", async () => {
    const { url } = await fakeNode(cluster([THREE]));
    const ran = await raftally(["member", "list", "--url", url]);
    expect(ran.out.split("\n").at(-1)).toBe("3 voters, 1 may fail.");
    const { out } = await raftally(["member", "list", "--json", "--url", url]);
    expect(JSON.parse(out)).toEqual({
      members: THREE.map(({ catchUp: _, ...rest }) => rest),
      voters: 3,
      mayFail: 1,
      reachable: 3,
    });
  });

  it("exits with 1 and prints advice if no node is reachable", async () => {
    const ran = await raftally(["member", "list", "--url", await deadUrl(), "--timeout", "200ms"]);
    expect(ran.exitCode).toBe(1);
    expect(ran.error).toBeMessage("member list: unreachable", "UNREACHABLE", /(?<=why: ).*/);
  });
});

describe.concurrent("raftally member add", () => {
  const learner = { ...member("n4", { role: "learner" }), ...NEWCOMER };

  it("reads the new node's identity, adds the node, and prints its catch-up progress", async () => {
    const fresh = await fakeNode(nodeView({}));
    const behind = { ...learner, match: 40, catchUp: { percent: 62, msLeft: 3_600 } };
    const answer = cluster([THREE, [...THREE, behind], [...THREE, behind], [...THREE, learner]], {
      "POST /v1/cluster/members": changed,
    });
    const { url, asked } = await fakeNode(answer);
    const ran = await raftally(["member", "add", fresh.url, "--url", url]);
    expect(JSON.parse(asked.find(({ method }) => method === "POST")?.body ?? "")).toEqual(NEWCOMER);
    expect(ran).toEqual({
      exitCode: 0,
      error: expect.toBeMessage("member add: progress", "62 %", "4 s"),
      out: expect.toBeMessage("member add: done", "n4", "raftally member promote n4", "3 voters, 1 may fail"),
    });
  });

  it.each([
    ["is bootstrapping", { state: "forming" }, "forming"],
    ["runs in another cluster", { state: "running", clusterId: "other" }, "other cluster"],
    ["reports no identity", { incarnation: "" }, "no identity"],
  ])("refuses to add a node that %s", async (_, extra, why) => {
    const fresh = await fakeNode(nodeView(extra));
    const { url, asked } = await fakeNode(cluster([THREE]));
    const ran = await raftally(["member", "add", fresh.url, "--url", url]);
    expect(ran.exitCode).toBe(1);
    expect(ran.error).toBeMessage(`member add: ${why}`, fresh.url, "n4");
    expect(asked.filter(({ method }) => method === "POST")).toEqual([]);
  });

  it("prints an error if the argument is not a URL", async () => {
    const ran = await raftally(["member", "add", "n4", "--url", await deadUrl()]);
    expect(ran.error).toBeMessage("member add: no URL", "n4");
  });

  it("with --dry-run prints the fault tolerance before and after, and changes nothing", async () => {
    const fresh = await fakeNode(nodeView({}));
    const tolerance = { voters: 3, mayFail: 1, reachable: 3 };
    const plan = { dryRun: true, before: tolerance, after: tolerance };
    const { url, asked } = await fakeNode(
      cluster([THREE], { "POST /v1/cluster/members?dryRun=true": json(200, JSON.stringify(plan)) }),
    );
    const ran = await raftally(["member", "add", fresh.url, "--dry-run", "--url", url]);
    expect(ran).toEqual({ exitCode: 0, out: "3 voters, 1 may fail → 3 voters, 1 may fail", error: "" });
    expect(asked.map(({ path }) => path)).toEqual(["/v1/cluster/members?dryRun=true"]);
  });
});

describe.concurrent("raftally member remove", () => {
  it("reports that the removal is permanent, and the remaining fault tolerance", async () => {
    const routes = { "DELETE /v1/cluster/members/n3": changed };
    const { url } = await fakeNode(cluster([THREE, THREE.slice(0, 2)], routes));
    const ran = await raftally(["member", "remove", "n3", "--url", url]);
    expect(ran.exitCode).toBe(0);
    expect(ran.out).toBeMessage("member remove: done", "n3", "2 voters");
  });

  it("exits with 1 and explains a removal that would lose the quorum, even with --dry-run", async () => {
    const detail = "After this change 2 of 2 voters would have to answer, and 1 can be reached now (not n2).";
    const before = { voters: 3, mayFail: 1, reachable: 2 };
    const after = { voters: 2, mayFail: 0, reachable: 1 };
    const plan = { before, after, refusal: { code: "WOULD_LOSE_QUORUM", detail } };
    const routes = {
      "DELETE /v1/cluster/members/n3": problem("WOULD_LOSE_QUORUM", { detail }),
      "DELETE /v1/cluster/members/n3?dryRun=true": json(200, JSON.stringify(plan)),
    };
    const { url } = await fakeNode(cluster([THREE], routes));
    const ran = await raftally(["member", "remove", "n3", "--url", url]);
    expect(ran.exitCode).toBe(1);
    expect(ran.error).toBeMessage("member remove: refused", "n3", "WOULD_LOSE_QUORUM", detail);
    const planned = await raftally(["member", "remove", "n3", "--dry-run", "--url", url]);
    expect(planned.exitCode).toBe(1);
    expect(planned.out).toBeMessage("member remove: plan", "3 voters, 1 may fail", "2 voters");
    expect(planned.error).toBeMessage("member remove: plan refused", "WOULD_LOSE_QUORUM", detail);
    const forPrograms = await raftally(["member", "remove", "n3", "--dry-run", "--json", "--url", url]);
    expect(JSON.parse(forPrograms.out)).toEqual(plan);
  });

  it("succeeds if the node was already removed", async () => {
    const routes = { "DELETE /v1/cluster/members/n3": changed };
    const { url, asked } = await fakeNode(cluster([THREE.slice(0, 2)], routes));
    const ran = await raftally(["member", "remove", "n3", "--url", url]);
    expect(ran.exitCode).toBe(0);
    expect(asked.filter(({ method }) => method === "DELETE")).toHaveLength(1);
  });

  it("fails with MEMBER_NOT_FOUND for a node that was never a member", async () => {
    const routes = { "DELETE /v1/cluster/members/n9": problem("MEMBER_NOT_FOUND") };
    const { url } = await fakeNode(cluster([THREE], routes));
    const ran = await raftally(["member", "remove", "n9", "--url", url]);
    expect(ran.exitCode).toBe(1);
    expect(ran.error).toContain("MEMBER_NOT_FOUND");
  });
});

describe.concurrent("raftally member replace", () => {
  const learner = member("n4", { role: "learner" });
  const after = [...THREE.slice(0, 2), member("n4")];

  it("waits for the new node to join, and then sends one replace request", async () => {
    const routes = { "POST /v1/cluster/members/n3/replace": changed };
    const before = [...THREE, learner];
    const { url, asked } = await fakeNode(cluster([THREE, before, before, before, after], routes));
    const ran = await raftally(["member", "replace", "n3", "n4", "--url", url]);
    expect(asked.find(({ method }) => method === "POST")?.body).toBe('{"by":"n4"}');
    expect(ran.error).toBeMessage("member replace: progress", "n4", "n3");
    expect(ran.out).toBeMessage("member replace: done", "n4", "n3", "3 voters, 1 may fail");
    expect(ran.exitCode).toBe(0);
  });

  it("sends one replace request and no other change if the new node is already a voter", async () => {
    const routes = { "POST /v1/cluster/members/n3/replace": changed };
    const both = [...THREE, member("n4")];
    const { url, asked } = await fakeNode(cluster([both, both, after], routes));
    const ran = await raftally(["member", "replace", "n3", "n4", "--json", "--url", url]);
    expect(asked.filter(({ method }) => method !== "GET").map(({ path }) => path)).toEqual([
      "/v1/cluster/members/n3/replace",
    ]);
    expect(JSON.parse(ran.out)).toMatchObject({ done: "replace", voters: 3, mayFail: 1 });
    expect(ran.error).toBe("");
  });

  it("exits with 1 and removes no node if the user gives the IDs of the old voter and the new learner in the wrong order", async () => {
    const detail = "n4 has no vote that n3 could take over.";
    const routes = { "POST /v1/cluster/members/n4/replace": problem("INVALID_CHANGE", { detail }) };
    const { url, asked } = await fakeNode(cluster([[...THREE, learner]], routes));
    const ran = await raftally(["member", "replace", "n4", "n3", "--url", url]);
    expect(ran.exitCode).toBe(1);
    expect(ran.error).toContain(detail);
    expect(asked.filter(({ method }) => method === "DELETE")).toEqual([]);
  });
});

describe.concurrent("raftally member promote and transfer", () => {
  it("send no change when promoting a node that is already a voter", async () => {
    const { url, asked } = await fakeNode(cluster([THREE]));
    const ran = await raftally(["member", "promote", "n3", "--url", url]);
    expect(ran.out).toBeMessage("member promote: already a voter", "n3");
    expect(asked.every(({ method }) => method === "GET")).toBe(true);
  });

  it("print the new leader after a transfer", async () => {
    const leader = json(200, '{"leader":{"id":"n2","url":"http://10.0.0.2:4000"}}');
    const { url, asked } = await fakeNode(cluster([THREE], { "POST /v1/cluster/transfer": leader }));
    expect((await raftally(["member", "transfer", "n2", "--url", url])).out).toBeMessage(
      "member transfer: done",
      "n2",
    );
    expect(asked[0]?.body).toBe('{"to":"n2"}');
  });
});
