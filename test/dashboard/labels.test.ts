import { expect, it } from "vitest";
import { nodeLabels } from "../../src/dashboard/topology/labels.ts";

it.each([
  ["n1 n2 n3", "n1 n2 n3"],
  ["node-1 node-2", "node-1 node-2"],
  ["raftally-0 raftally-1 raftally-10", "…-0 …-1 …-10"],
  ["counter-9 counter-10", "…-9 …-10"],
  ["raftally-0 raftally-1 n4", "raft…ly-0 raft…ly-1 n4"],
  ["prod-eu-counters prod-us-counters", "prod-eu-… prod-us-…"],
  ["counters-east-primary counters-west-primary", "counters-east-primary counters-west-primary"],
])("labels the nodes %s as %s in the cluster diagram", (ids, labels) => {
  expect(nodeLabels(ids.split(" ")).join(" ")).toBe(labels);
});
