import { describe, expect, it } from "vitest";
import { ClusterModel } from "../../src/dashboard/model/cluster.ts";
import { configurationOf, pictureOf, START, sceneView, urlOf } from "./status-snapshots.ts";

const THREE = configurationOf(["n1", "n2", "n3"]);
const LEADS = { role: "leader" } as const;

describe("the dashboard's cluster model", () => {
  it("opens a status stream to every member in the configuration, starting with the page's own origin", () => {
    const model = new ClusterModel("http://localhost:4000", START);
    model.addSnapshot("http://localhost:4000", pictureOf("n2", THREE, LEADS), START);
    expect(model.streamUrls(START)).toEqual(["http://localhost:4000", urlOf("n1"), urlOf("n3")]);
  });

  it("takes the membership from the leader, not from a removed node with an old configuration", () => {
    const { nodes } = sceneView({
      configuration: configurationOf(["n1", "n2", "n4"]),
      nodes: { n1: LEADS, n2: {}, n4: {}, n3: { configuration: THREE, term: 6 } },
    });
    expect(nodes.map(({ id, membership }) => [id, membership])).toEqual([
      ["n1", "voter"],
      ["n2", "voter"],
      ["n3", "outside"],
      ["n4", "voter"],
    ]);
  });

  it("marks the node that served the page as not responding after 5 s without its status, and as responding while it is up", () => {
    const scene = { configuration: THREE, nodes: { n2: LEADS, n3: {} }, gone: { n1: 5_000 } };
    expect(sceneView(scene).home).toEqual({ id: "n1", url: urlOf("n1"), responds: false });
    expect(sceneView({ ...scene, home: "n2" }).home.responds).toBe(true);
  });

  it("shows the new cluster's lower commit index, not the old one, when a different cluster ID appears at the same address", () => {
    const model = new ClusterModel(urlOf("n1"), START);
    model.addSnapshot(urlOf("n1"), pictureOf("n1", THREE, { ...LEADS, commit: 9_000, digest: 5 }), START);
    model.addSnapshot(
      urlOf("n1"),
      pictureOf("n1", THREE, { ...LEADS, commit: 3, clusterId: "d" }),
      START + 1_000,
    );
    expect(model.view(START + 1_000).commit).toBe(3);
  });

  it("lists no state checksum for a node whose status contains none", () => {
    const model = new ClusterModel(urlOf("n1"), START);
    const picture = pictureOf("n1", THREE, LEADS);
    const { digest: _, ...status } = picture.status;
    model.addSnapshot(urlOf("n1"), { ...picture, status, digests: [] }, START);
    expect(model.view(START).nodes.flatMap(({ digests }) => digests)).toEqual([]);
  });

  it("keeps the latest 500 events, without duplicates, in order of time", () => {
    const model = new ClusterModel(urlOf("n1"), START);
    for (let seq = 1; seq <= 600; seq++) {
      const event = { seq, atMs: seq === 600 ? 1 : seq * 10, node: "n1", kind: "role", term: 1, text: "" };
      model.addEvent(event, START);
      model.addEvent(event, START);
    }
    const { events } = model.view(START);
    expect(events).toHaveLength(500);
    expect(events.at(-1)?.seq).toBe(599);
  });

  it("no longer shows a node that was replaced in the configuration once its last status is 70 s old", () => {
    const model = new ClusterModel(urlOf("n1"), START);
    model.addSnapshot(urlOf("n3"), pictureOf("n3", THREE), START);
    model.addSnapshot(
      urlOf("n1"),
      pictureOf("n1", configurationOf(["n1", "n2", "n4"]), LEADS),
      START + 70_000,
    );
    expect(model.view(START + 70_000).nodes.map(({ id }) => id)).toEqual(["n1", "n2", "n4"]);
  });

  it("marks a node as silent and its status as stale after 2 s without an update", () => {
    const model = new ClusterModel(urlOf("n1"), START);
    model.addSnapshot(urlOf("n1"), pictureOf("n1", THREE, LEADS), START);
    expect(model.view(START + 1_000).nodes[0]).toMatchObject({ fresh: true, link: "live" });
    expect(model.view(START + 2_000).nodes[0]).toMatchObject({ fresh: false, link: "silent", ageMs: 2_000 });
  });

  it("reports a healthy cluster from the first node's status while the other streams are still connecting", () => {
    const model = new ClusterModel(urlOf("n1"), START);
    model.setLinkState(urlOf("n1"), "connecting", START);
    model.addSnapshot(urlOf("n1"), pictureOf("n1", THREE, { leader: "n2" }), START + 100);
    for (const id of ["n2", "n3"]) model.setLinkState(urlOf(id), "connecting", START + 110);
    expect(model.view(START + 120).verdict).toMatchObject({
      tone: "good",
      sentence: "3 of 3 nodes, n2 leads term 7, can lose 1 more",
      notes: [],
    });
  });

  it("counts a node as down when its status stream is lost, although older statuses of its peers still report it as reachable", () => {
    const model = new ClusterModel(urlOf("n1"), START);
    for (const id of ["n1", "n2", "n3"]) {
      model.addSnapshot(urlOf(id), pictureOf(id, THREE, id === "n2" ? LEADS : {}), START);
    }
    model.setLinkState(urlOf("n2"), "connecting", START + 100);
    expect(model.view(START + 110).verdict.sentence).toMatch(/^Electing: 2 of 3 nodes are up/);
    model.addSnapshot(urlOf("n1"), pictureOf("n1", THREE), START + 250);
    expect(model.view(START + 250).nodes[1]?.reachedBy).toEqual(["n1"]);
  });
});
