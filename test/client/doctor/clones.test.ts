import { describe, expect, it } from "vitest";
import { judgeCluster, type NodePoll } from "../../../src/client/doctor/index.ts";

const VOTERS = ["n1", "n2", "n3"];

/** The codes of the faults in a cluster in which n1 has no link to n2. */
function faults(duplicateAt: readonly string[] | undefined): readonly string[] {
  const members = VOTERS.map((id) => ({ id, incarnation: id, peer: `${id}:4100`, api: `http://${id}` }));
  const polls = members.map(({ id, api }) => {
    const peers = VOTERS.filter((other) => other !== id).map((other) =>
      id === "n1" && other === "n2"
        ? { id: other, reachable: false, duplicateAt }
        : { id: other, reachable: true },
    );
    const status = {
      ...{ id, clusterId: "c", state: "running", version: "1", apiUrl: api, upgradeAwaits: [], peers },
      ...{ role: id === "n3" ? "leader" : "follower", leader: { id: "n3" }, term: 1, commit: 1, applied: 1 },
      ...{ voters: VOTERS, outgoing: [], learners: [], members },
    };
    return { url: api, status, failing: [] } as unknown as NodePoll;
  });
  return judgeCluster(polls, []).flatMap(({ code, severity }) => (severity === "fault" ? code : []));
}

describe("the fault that raftally doctor reports for a broken link between two nodes", () => {
  it("is duplicate-node if a peer sees one node at two addresses, and otherwise broken-link", () => {
    expect(faults(["n2:4100", "copy:4100"])).toEqual(["duplicate-node"]);
    expect(faults(undefined)).toEqual(["broken-link"]);
  });
});
