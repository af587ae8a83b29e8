/** A restarted node, which reports an empty log until it has read its data directory. */

import { describe, expect, it } from "vitest";
import { buildLanes } from "../../src/dashboard/log/lanes.ts";
import { buildScene } from "../../src/dashboard/topology/scene.ts";
import { STARTING } from "./recorded.ts";
import { viewOf } from "./views.ts";

describe("a node that is starting", () => {
  it("has a log lane that says so, instead of a log that ends at 0", () => {
    const lane = buildLanes(viewOf(3, { n3: STARTING }), 40).lanes[2];
    expect(lane).toMatchObject({ placeholder: "starting", offLeft: 0, behind: 0, cells: [] });
    expect(lane?.description).toBeMessage("node starting", "n3");
  });

  it("is labelled as starting in the diagram, and has no lag", () => {
    const view = viewOf(3, { n3: STARTING });
    expect(buildScene(view).nodes[2]).toMatchObject({ role: "starting", secondLine: "" });
    expect(view.nodes[2]).toMatchObject({ lag: undefined, behind: false });
  });

  it("is not said to wait for a new cluster if all other nodes are starting too", () => {
    const { verdict } = viewOf(2, { n1: STARTING, n2: STARTING });
    expect(verdict.sentence).toBeMessage("nodes starting", "n1 and n2");
  });

  it("differs from a node that has opened a new directory, and waits for the other initial members", () => {
    const view = viewOf(2, {
      n1: STARTING,
      n2: { ...STARTING, status: { ...STARTING.status, incarnation: "2".repeat(32) } },
    });
    expect(buildScene(view).nodes.map(({ role }) => role)).toEqual(["starting", "forming"]);
    expect(view.verdict.sentence).toBeMessage("nodes forming", "n1 and n2");
  });
});
