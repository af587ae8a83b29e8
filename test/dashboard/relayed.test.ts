/** The model of a page that gets status snapshots through other nodes, or from URLs that lead to the wrong node. */

import { expect, it } from "vitest";
import type { NodePicture } from "../../src/client/index.ts";
import { rankUrls } from "../../src/dashboard/live/writer.ts";
import { ClusterModel } from "../../src/dashboard/model/cluster.ts";
import { configurationOf, pictureOf, type Sketch, START, urlOf } from "./status-snapshots.ts";

const THREE = configurationOf(["n1", "n2", "n3"]);
const HOME = "http://balancer.test";

function snapshot(id: string, via?: string, sketch: Sketch = {}, uptimeMs = 5_000): NodePicture {
  const picture = pictureOf(id, THREE, { ...(id === "n2" && { role: "leader" }), ...sketch });
  return { ...picture, status: { ...picture.status, uptimeMs }, ...(via !== undefined && { via }) };
}

/** Delivers the snapshots of all nodes through n1. */
function relayAll(model: ClusterModel = new ClusterModel(HOME, START), atMs: number = START): ClusterModel {
  for (const id of ["n1", "n2", "n3"])
    model.addSnapshot(HOME, snapshot(id, id === "n1" ? undefined : "n1"), atMs);
  return model;
}

it("reports a healthy cluster from statuses that one node relays for its peers, and sends requests only to the page's origin", () => {
  const view = relayAll().view(START);
  expect(view.verdict).toMatchObject({ tone: "good", notes: [] });
  expect(view.nodes.map(({ route }) => route)).toEqual(["other", "relayed", "relayed"]);
  expect(rankUrls(view, "leader")).toEqual([HOME]);
});

it("warns that a missing node may still be running if the page's only source of statuses is a peer that cannot reach it", () => {
  const model = new ClusterModel(HOME, START);
  model.addSnapshot(HOME, snapshot("n1", undefined, { misses: ["n2", "n3"] }), START + 5_000);
  const [caveat, , missing] = model.view(START + 5_000).verdict.notes;
  expect(caveat).toBeMessage("majority beyond the relay", "n1", "n1");
  expect(missing).toBeMessage("node beyond the relay", /^n2[^.]*/, "n1");
});

it("prefers a node's direct status stream, and uses the relayed stream when the direct stream falls silent", () => {
  const model = relayAll();
  const add = (url: string, picture: NodePicture, afterMs: number): number | undefined => {
    model.addSnapshot(url, picture, START + afterMs);
    return model.view(START + afterMs).nodes[1]?.statusSnapshot?.status.uptimeMs;
  };
  // An older snapshot would be mistaken for a restart.
  expect(add(urlOf("n2"), snapshot("n2", undefined, {}, 4_990), 10)).toBe(5_000);
  expect(add(urlOf("n2"), snapshot("n2", undefined, {}, 5_240), 240)).toBe(5_240);
  expect(add(HOME, snapshot("n2", "n1", {}, 5_250), 250)).toBe(5_240);
  expect(rankUrls(model.view(START + 250), "leader")).toEqual([urlOf("n2"), HOME]);
  expect(add(HOME, snapshot("n2", "n1", {}, 7_000), 2_000)).toBe(7_000);
  expect(rankUrls(model.view(START + 2_000), "leader")).toEqual([HOME]);
});

it("attributes a status to the node ID in it, even if it came from another node's URL, and ignores a status from another cluster", () => {
  const model = new ClusterModel(HOME, START);
  model.addSnapshot(HOME, snapshot("n1"), START);
  model.addSnapshot(urlOf("n2"), snapshot("n3"), START);
  expect(model.addSnapshot(urlOf("n3"), snapshot("n2", undefined, { clusterId: "other" }), START)).toBe(
    false,
  );
  const view = model.view(START);
  expect(view.nodes.map(({ fresh }) => fresh)).toEqual([true, false, true]);
  expect(rankUrls(view, "leader")).toEqual([HOME, urlOf("n2")]);
});

it("when the stream through a load balancer breaks, marks only the node that served it as disconnected, and keeps the other nodes live", () => {
  const model = relayAll();
  const links = (): readonly string[] => model.view(START + 200).nodes.map(({ link }) => link);
  model.setLinkState(HOME, "connecting", START + 100);
  expect(links()).toEqual(["connecting", "live", "live"]);
  model.addSnapshot(HOME, snapshot("n3", undefined, { misses: ["n1"] }), START + 200);
  expect(links()).toEqual(["connecting", "live", "live"]);
});

it("stops dialing unreachable member URLs while one node passes on all statuses, and dials them again when those statuses stop", () => {
  const model = relayAll();
  expect(model.streamUrls(START)).toEqual([HOME, urlOf("n2"), urlOf("n3")]);
  for (let second = 1; second <= 11; second++) relayAll(model, START + second * 1_000);
  expect(model.streamUrls(START + 11_000)).toEqual([HOME]);
  expect(model.streamUrls(START + 13_000)).toEqual([HOME, urlOf("n2"), urlOf("n3")]);
});
