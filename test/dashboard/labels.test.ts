import { expect, it } from "vitest";
import { nodeLabels } from "../../src/dashboard/topology/labels.ts";

it.each([
  ["keeps short node IDs", "n1 n2 n3", "n1 n2 n3"],
  ["keeps node IDs that just fit", "node-1 node-2", "node-1 node-2"],
  ["drops the common prefix of long node IDs", "raftally-0 raftally-1 raftally-10", "…-0 …-1 …-10"],
  ["drops the common prefix only up to a hyphen", "counter-9 counter-10", "…-9 …-10"],
  [
    "shortens long node IDs in the middle if not all share a prefix",
    "raftally-0 raftally-1 n4",
    "raft…ly-0 raft…ly-1 n4",
  ],
  ["drops the common suffix of long node IDs", "prod-eu-counters prod-us-counters", "prod-eu-… prod-us-…"],
  [
    "keeps long node IDs that would be ambiguous if shortened",
    "counters-east-primary counters-west-primary",
    "counters-east-primary counters-west-primary",
  ],
])("the cluster diagram %s (%s)", (_, ids, labels) => {
  expect(nodeLabels(ids.split(" ")).join(" ")).toBe(labels);
});
