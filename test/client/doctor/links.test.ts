import { describe, expect, it } from "vitest";
import { NO_CONNECTION_REASON } from "../../../src/base/index.ts";
import { judgeCluster } from "../../../src/client/doctor/cluster.ts";
import type { NodePoll } from "../../../src/client/doctor/index.ts";

const VOTERS = ["n1", "n2", "n3"];

/** @param broken - links such as "n1>n2", which means that n1 cannot connect to n2. */
function examine(
  broken: readonly string[],
  duplicateAt?: readonly string[],
  failing: readonly string[] = [],
) {
  const members = VOTERS.map((id) => ({ id, incarnation: id, peer: `${id}:4100`, api: `http://${id}` }));
  const polls = members.map(({ id, api }) => {
    const peers = VOTERS.filter((other) => other !== id).map((other) =>
      broken.includes(`${id}>${other}`)
        ? { id: other, reachable: false, duplicateAt }
        : { id: other, reachable: true },
    );
    const status = {
      ...{ id, clusterId: "c", state: "running", version: "1", apiUrl: api, upgradeAwaits: [], peers },
      ...{ role: id === "n3" ? "leader" : "follower", leader: { id: "n3" }, term: 1, commit: 1, applied: 1 },
      ...{ voters: VOTERS, outgoing: [], learners: [], members },
    };
    return { url: api, status, failing: id === "n1" ? failing : [] } as unknown as NodePoll;
  });
  return judgeCluster(polls, []);
}

function faults(duplicateAt: readonly string[] | undefined): readonly string[] {
  return examine(["n1>n2"], duplicateAt).flatMap(({ code, severity }) => (severity === "fault" ? code : []));
}

describe("the fault that raftally doctor reports for a broken link between two nodes", () => {
  it("is duplicate-node if a peer sees one node at two addresses, and otherwise broken-link", () => {
    expect(faults(["n2:4100", "copy:4100"])).toEqual(["duplicate-node"]);
    expect(faults(undefined)).toEqual(["broken-link"]);
  });

  it.each([
    [
      "n1's port is blocked",
      ["n2>n1", "n3>n1"],
      [
        ["n1", "n1:4100"],
        ["n1", "n1:4100"],
      ],
    ],
    [
      "n1 cannot connect",
      ["n1>n2", "n1>n3"],
      [
        ["n1", "n2:4100"],
        ["n1", "n3:4100"],
      ],
    ],
    ["both directions fail", ["n1>n2", "n2>n1"], [["n2", "n1:4100", "n2:4100"]]],
  ])(
    "names the node with most broken links, and the addresses that cannot be reached if %s",
    (_, broken, expected) => {
      const found = examine(broken).filter(({ code }) => code === "broken-link");
      expect(found.map(({ about, what }) => [about, ...(what.match(/n\d:4100/g) ?? [])])).toEqual(expected);
    },
  );
});

it("raftally doctor blames the network only for an unready node that lacks its request connection", () => {
  const find = (check: string) => examine([], undefined, [check]).find(({ code }) => code === "not-ready");
  expect(find(NO_CONNECTION_REASON)).toMatchObject({
    what: expect.stringContaining(NO_CONNECTION_REASON),
    todo: expect.stringContaining("MTU"),
  });
  expect(find("applied")?.todo).not.toContain("MTU");
});
