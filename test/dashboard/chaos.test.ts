/** The actions of the chaos panel, and their requests to the control server. */

import { describe, expect, it } from "vitest";
import { cutForSelection, nodeChoices, repairs, stateText } from "../../src/dashboard/chaos/choices.ts";
import {
  describeAction,
  type LocalNode,
  type LocalNodeState,
  toRequest,
} from "../../src/dashboard/chaos/control.ts";

function node(state: LocalNodeState, more: Partial<LocalNode> = {}): LocalNode {
  return { id: "n2", api: "http://127.0.0.1:4001", state, ...more };
}

const WHOLE = { nodes: [], links: { cut: [] } };

describe("the actions that the chaos panel enables", () => {
  const enabled = (state: LocalNodeState): readonly string[] =>
    nodeChoices(node(state)).flatMap(({ verb, enabled: can }) => (can ? [verb] : []));

  it.each([
    ["running", ["kill", "pause", "restart", "wipe"]],
    ["paused", ["kill", "resume", "restart", "wipe"]],
    ["stopped", ["start", "wipe"]],
    ["starting", ["kill", "wipe"]],
    ["gone", []],
  ] as const)("for a node that is %s are %j", (state, verbs) => {
    expect(enabled(state)).toEqual(verbs);
  });
});

describe("the chaos panel's status line of a node", () => {
  it("shows the process state, the time until the restart, and the peers that are cut off", () => {
    expect(stateText(node("running", { pid: 41 }), WHOLE)).toBe("running, pid 41");
    expect(stateText(node("stopped", { backInMs: 7_400 }), WHOLE)).toBe("stopped, back by itself in 8 s");
    const links = { cut: [["n1", "n2"] as const, ["n2", "n3"] as const], oneWay: [["n4", "n2"] as const] };
    expect(stateText(node("running"), { nodes: [], links })).toBe(
      "running, cut off from n1, n3, does not hear n4",
    );
    expect(stateText(node("starting", { progress: "catching up" }), WHOLE)).toBe("starting, catching up");
  });
});

describe("the partition for a selection of nodes", () => {
  const nodes = ["n1", "n2", "n3"].map((id) => ({ ...node("running"), id }));

  it("separates the selected nodes from the rest, and is undefined if none or all are selected", () => {
    expect(cutForSelection(nodes, new Set(["n2"]), "both")).toEqual({
      groups: [["n2"], ["n1", "n3"]],
      oneWay: false,
    });
    expect(cutForSelection(nodes, new Set(), "both")).toBeUndefined();
    expect(cutForSelection(nodes, new Set(["n1", "n2", "n3"]), "both")).toBeUndefined();
  });

  it("blocks the selected nodes' outgoing messages in mute mode, and their incoming messages in deaf mode", () => {
    expect(cutForSelection(nodes, new Set(["n2"]), "mute")).toEqual({
      groups: [["n2"], ["n1", "n3"]],
      oneWay: true,
    });
    expect(cutForSelection(nodes, new Set(["n2"]), "deaf")).toEqual({
      groups: [["n1", "n3"], ["n2"]],
      oneWay: true,
    });
  });
});

describe("a chaos action", () => {
  it("such as pausing a node or cutting links is turned into the HTTP method, path and body that the fault injection API expects", () => {
    expect(toRequest({ kind: "node", id: "a/b", verb: "pause" })).toEqual({
      method: "POST",
      path: "/v1/local/nodes/a%2Fb/pause",
    });
    expect(toRequest({ kind: "killLeader" }).path).toBe("/v1/local/leader/kill");
    const { method, body } = toRequest({ kind: "links", groups: [["n1"], ["n2"]], oneWay: true });
    expect([method, body]).toEqual(["PUT", '{"groups":[["n1"],["n2"]],"oneWay":true}']);
  });
});

describe("the description of a chaos action", () => {
  it("names the leader that was killed, and both sides of a partition", () => {
    expect(describeAction({ kind: "killLeader" }, { node: "n3" })).toBe("Killed the leader, n3");
    const links = { kind: "links", groups: [["n1"], ["n2", "n3"]], oneWay: false } as const;
    expect(describeAction(links, { node: undefined })).toBe("Cut the links between n1 and n2, n3");
    expect(describeAction({ ...links, oneWay: true }, { node: undefined })).toBe(
      "Cut what n1 says to n2 and n3",
    );
    const apart = { ...links, groups: [["n1"], ["n2"], ["n3"]] };
    expect(describeAction(apart, { node: undefined })).toBe("Cut every link between n1, n2 and n3");
    expect(describeAction({ ...links, groups: [] }, { node: undefined })).toBe("Healed every link");
  });
});

describe("the actions with which the chaos panel undoes all injected faults", () => {
  it("are none if no node is stopped or paused and no link is cut", () => {
    expect(repairs({ ...WHOLE, nodes: [node("running"), node("starting"), node("gone")] })).toEqual([]);
  });

  it("heal a one-way partition, start a stopped node and resume a paused node", () => {
    const nodes = [node("stopped"), node("paused", { id: "n3" })];
    expect(repairs({ nodes, links: { cut: [], oneWay: [["n1", "n2"]] } })).toEqual([
      { kind: "links", groups: [], oneWay: false },
      { kind: "node", id: "n2", verb: "start" },
      { kind: "node", id: "n3", verb: "resume" },
    ]);
  });
});
