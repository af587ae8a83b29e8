/** The replay of elections between real reducers, whose telemetry has clocks that are hours apart and run backwards. */

import { afterEach, describe, expect, it, vi } from "vitest";
import { defined } from "../../src/base/index.ts";
import type { ClusterEvent } from "../../src/client/index.ts";
import type { ClickResult } from "../../src/dashboard/live/writer.ts";
import type { ClusterView } from "../../src/dashboard/model/view.ts";
import { ElectionRecord } from "../../src/dashboard/replay/record.ts";
import { buildReplayScene } from "../../src/dashboard/replay/scene.ts";
import { buildSteps, type Step } from "../../src/dashboard/replay/steps.ts";
import { LocalService, type NodeEvent, type Telemetry } from "../../src/node/index.ts";
import { add, type Member, ReducerCluster } from "../node/cluster.ts";
import { configurationOf, type Scene, sceneView } from "./status-snapshots.ts";

const telemetries = new Map<Member, Telemetry>();
afterEach(() => {
  for (const telemetry of telemetries.values()) telemetry.close();
  telemetries.clear();
  vi.useRealTimers();
});

/** n1 leads term 1. */
class ReportingCluster extends ReducerCluster {
  drops: (message: { kind: string; from: string; to: string; term: number }) => boolean = () => false;

  constructor(size: number) {
    super(size);
    for (const member of this.members) {
      const { id, reducer } = member;
      const members = [{ id, peer: "127.0.0.1:1", api: "http://127.0.0.1:2" }];
      const { telemetry } = new LocalService({ id, clusterId: "c", members, version: "1" });
      const store = { recovered: { entries: [] } } as never;
      telemetry.attach({
        reducer,
        store,
        transport: {} as never,
        tickMs: 10,
        totals: { revision: 0 },
        digests: [],
      });
      telemetries.set(member, telemetry);
    }
    this.elect(this.at(1));
  }

  #telemetry(member: Member): Telemetry {
    vi.setSystemTime(1e12 - this.members.indexOf(member) * 3_600_000 - this.nowMs - member.sent.length);
    return defined(telemetries.get(member), "each member has telemetry");
  }

  override step(member: Member, event: NodeEvent): void {
    if (event.kind === "receive") {
      if (this.drops(event.message)) return;
      this.#telemetry(member).received(event.message.from, { kind: "raft", message: event.message });
    }
    super.step(member, event);
  }

  override act(member: Member): boolean {
    const isBusy = super.act(member);
    for (const trace of member.trace.splice(0)) this.#telemetry(member).report(trace);
    return isBusy;
  }

  /** Cuts n1 off. The others know that their links to it are broken. */
  loseLeader(): this {
    const peer = this.at(1).id;
    this.cut.add(peer);
    for (const member of this.members.slice(1)) this.step(member, { kind: "unreachable", peer });
    return this;
  }

  /** Reports a start, as a new process does. */
  reportStart(member: Member): void {
    this.#telemetry(member).report({ kind: "started", last: 1, committed: 1 });
  }

  events(): ClusterEvent[] {
    return JSON.parse(
      JSON.stringify(this.members.flatMap((member) => this.#telemetry(member).events(0).events)),
    );
  }
}

function failOver(size = 3): ReportingCluster {
  const cluster = new ReportingCluster(size).loseLeader();
  cluster.elect(cluster.at(2));
  return cluster;
}

const IDS = ["n1", "n2", "n3"];

function replay(events: readonly ClusterEvent[], record = new ElectionRecord()): readonly Step[] {
  for (const event of events) record.addEvent(event);
  return buildSteps(defined(record.latest(), "there was an election"), IDS);
}

function outline(steps: readonly Step[]): string[] {
  return steps.map(({ kind, nodes }) => [kind, ...nodes].join(" "));
}

function story(steps: readonly Step[]): string {
  return steps.map(({ text }) => text).join("\n");
}

function view(nodes: Scene["nodes"]): ClusterView {
  const follower = { term: 1, leader: "n1" };
  return sceneView({
    configuration: configurationOf(IDS),
    nodes: { n1: { role: "leader", term: 1 }, n2: follower, n3: follower, ...nodes },
  });
}

function withoutLeader(link: "silent" | "connecting", missedBy: readonly string[]): ClusterView {
  const healthy = view({});
  const nodes = healthy.nodes.map((node) =>
    node.leads ? { ...node, link, missedBy, fresh: false, report: undefined } : node,
  );
  return { ...healthy, nodes, leader: undefined };
}

function watching(...views: readonly ClusterView[]): ElectionRecord {
  const record = new ElectionRecord();
  for (const each of [view({}), ...views]) record.observe(each);
  return record;
}

const KILLED = withoutLeader("connecting", ["n2"]);
const ISOLATED = view({ n1: { role: "leader", term: 1, misses: ["n2", "n3"] } });
const BALLOT = ["preCampaign n2", "preVote n3", "campaign n2", "vote n3", "win n2", "follow n3", "commit n2"];

describe("the election replay", () => {
  it("orders the steps causally, even if the nodes' events arrive reordered or duplicated", () => {
    const events = failOver().events();
    const steps = replay(events, watching(KILLED));
    expect(outline(steps)).toEqual(["lead n1", "down n1", ...BALLOT, "click"]);
    expect(story(steps)).toBeMessage("replay: killed leader");
    const reversed = events.toSorted((a, b) => b.node.localeCompare(a.node));
    expect(replay([...reversed, ...events], watching(KILLED))).toEqual(steps);
  });

  it("is not offered for a cluster's very first election, and is discarded when the cluster ID changes", () => {
    const record = new ElectionRecord();
    for (const event of new ReportingCluster(3).events()) record.addEvent(event);
    expect(record.hasElection).toBe(false);
    replay(failOver().events(), record);
    expect(record.hasElection).toBe(true);
    record.setCluster("other");
    expect(record.hasElection).toBe(false);
  });

  it.for([
    ["a pause if the page saw the leader fall silent", [withoutLeader("silent", [])], "silent n1"],
    ["a partition if the page saw the leader isolated", [ISOLATED], "isolated n1"],
    [
      "a crash if the page saw the leader go down and restart",
      [KILLED, view({ n1: { term: 1, misses: ["n2", "n3"] } })],
      "down n1",
    ],
    ["no cause if the leader survived the only observed fault", [ISOLATED, view({})], "missing"],
    [
      "no cause if the only observed fault is in a later term",
      [view({ n1: { term: 2, misses: ["n2", "n3"] } })],
      "missing",
    ],
    ["no cause if only the page's own connection closed", [withoutLeader("connecting", [])], "missing"],
  ] as const)("explains the loss of the leader with %s", ([, views, cause]) => {
    expect(outline(replay(failOver().events(), watching(...views)))[1]).toBe(cause);
  });

  it("shows a partitioned leader stepping down, and then following the new leader once the partition heals", () => {
    const cluster = failOver();
    cluster.tick(60);
    cluster.cut.clear();
    cluster.tick(5);
    const steps = replay(cluster.events(), watching(ISOLATED));
    expect(outline(steps).slice(2)).toEqual([...BALLOT, "loseQuorum n1", "follow n1", "click"]);
    const draw = (kind: string): string[] => {
      const { nodes, edges } = buildReplayScene(
        steps,
        steps.findLastIndex((step) => step.kind === kind),
        IDS,
      );
      return [...nodes.map(({ appearance }) => appearance), ...edges.map(({ state }) => state)];
    };
    expect(draw("campaign")).toEqual(["leader", "candidate", "follower", "cut", "cut", "open"]);
    expect(draw("win")).toEqual(["formerLeader", "leader", "follower", "cut", "cut", "open"]);
    expect(draw("follow")).toEqual(["follower", "leader", "follower", "open", "open", "open"]);
  });

  it.for([
    ["restarted", KILLED, "down"],
    ["resumed", withoutLeader("silent", []), "silent"],
  ] as const)(
    "shows the return of a leader that was %s as a separate step after the new leader's commit",
    ([how, seen, look]) => {
      const cluster = failOver();
      if (how === "restarted") cluster.reportStart(cluster.at(1));
      cluster.cut.clear();
      cluster.tick(5);
      const steps = replay(cluster.events(), watching(seen));
      expect(outline(steps).slice(2)).toEqual([...BALLOT, "return n1", "follow n1", "click"]);
      const looks = [-4, -3].map(
        (at) => buildReplayScene(steps, steps.length + at, IDS).nodes[0]?.appearance,
      );
      expect(looks).toEqual([look, "follower"]);
      expect(story(steps.slice(-3, -1))).toBeMessage(`replay: ${how} leader`);
    },
  );

  it("shows a killed leader's restart before the election steps if that node wins the election again", () => {
    const cluster = new ReportingCluster(3);
    cluster.reportStart(cluster.at(1));
    cluster.loseLeader().tick(60, [cluster.at(1)]);
    cluster.cut.clear();
    cluster.cut.add(cluster.at(3).id);
    cluster.elect(cluster.at(2));
    const steps = outline(replay(cluster.events(), watching(KILLED)));
    expect(steps.slice(1, 3)).toEqual(["down n1", "return n1"]);
    expect(steps.slice(-6, -1)).toEqual(["vote n2", "win n1", "follow n2", "missing", "commit n1"]);
  });

  it("shows the new leader's first commit after the old leader's restart if that commit needed the restarted node", () => {
    const cluster = new ReportingCluster(3).loseLeader();
    cluster.drops = ({ kind, to }) => to === "n3" && !/vote/i.test(kind);
    cluster.elect(cluster.at(2));
    cluster.reportStart(cluster.at(1));
    cluster.cut.clear();
    cluster.tick(5, [cluster.at(2)]);
    const steps = outline(replay(cluster.events(), watching(KILLED)));
    expect(steps.slice(-4, -1)).toEqual(["return n1", "follow n1", "commit n2"]);
  });

  it("leaves out a follower's restart that happens after the election", () => {
    const cluster = failOver();
    cluster.reportStart(cluster.at(3));
    expect(outline(replay(cluster.events())).slice(2, -1)).toEqual(BALLOT);
  });

  it("shows a leadership transfer as an election without a pre-vote", () => {
    const cluster = new ReportingCluster(3);
    cluster.transfer(cluster.at(1), cluster.at(3).id);
    cluster.tick(3);
    expect(outline(replay(cluster.events())).slice(1, -1)).toEqual([
      "takeOver n1",
      "campaign n3",
      "vote n1 n2",
      "win n3",
      "follow n1 n2",
      "commit n3",
    ]);
  });

  it("leaves out a pre-vote after which the node followed the old leader again", () => {
    const cluster = new ReportingCluster(3);
    cluster.cut.add(cluster.at(3).id);
    cluster.tick(30);
    cluster.cut.clear();
    cluster.tick(5);
    cluster.loseLeader().elect(cluster.at(2));
    expect(outline(replay(cluster.events())).slice(2, -1)).toEqual(BALLOT);
  });

  it("shows a split vote among five nodes, followed by the term that elects a leader", () => {
    const cluster = new ReportingCluster(5).loseLeader();
    cluster.drops = ({ kind, from, to }) => kind === "requestVote" || (from === "n3" && to === "n2");
    for (const member of [cluster.at(3), cluster.at(2)])
      for (let at = 0; at < 50 && member.reducer.status().role !== "candidate"; at++)
        cluster.tick(1, [member]);
    cluster.drops = ({ kind, from, to, term }) =>
      kind === "requestVote" && term === 2 && ["n2 n5", "n3 n4"].includes(`${from} ${to}`);
    for (const member of [cluster.at(2), cluster.at(3)])
      cluster.tick(member.reducer.status().election?.timeout ?? 0, [member]);
    cluster.tick(200, cluster.members.slice(1));
    const steps = replay(cluster.events(), watching(KILLED));
    expect(outline(steps).slice(6, 11)).toEqual([
      "campaign n2",
      "campaign n3",
      "vote n4",
      "vote n5",
      "undecided",
    ]);
    expect(steps.find(({ kind }) => kind === "win")?.term).toBe(3);
    expect(story(steps)).toBeMessage("replay: split vote");
  });

  it.for(["n2", "n3"])(
    "marks the steps of node %s as missing if the page has no events from that node",
    (id) => {
      const steps = replay(
        failOver()
          .events()
          .filter(({ node }) => node !== id),
      );
      expect(outline(steps).slice(2, -1)).toEqual(
        id === "n2" ? ["missing", "win n2", "follow n3", "missing"] : BALLOT.with(-2, "missing"),
      );
    },
  );
});

describe("the last step of the election replay", () => {
  const counted = {
    kind: "counted",
    key: "k",
    by: 1n,
    value: 42n,
    revision: 9,
    term: 2,
    ms: 80,
    retries: 0,
    replayed: false,
  } as const;
  const failed = { kind: "failed", key: "k", text: "", unknown: false } as const;

  it.for<[string, string, (ClickResult | undefined)[]]>([
    ["no increment was in flight", "none", []],
    ["an increment was delayed and counted once", "delayed", [counted]],
    ["an increment was retried and counted once", "retried", [{ ...counted, retries: 2 }]],
    [
      "a retried increment was recognised as a duplicate",
      "replayed",
      [{ ...counted, retries: 1, replayed: true }],
    ],
    ["two increments were in flight and both counted", "two counted", [{ ...counted, retries: 1 }, counted]],
    ["an increment was sent that still has no response", "waiting", [undefined]],
    ["an increment was refused and did not count", "refused", [failed]],
    [
      "one increment counted and another has an unknown outcome",
      "one of two unknown",
      [counted, { ...failed, unknown: true }],
    ],
  ])("reports that, during the election, %s", ([, name, results]) => {
    const record = watching();
    record.addClick()({ ...counted, term: 1, value: 41n });
    const finish = results.map(() => record.addClick());
    record.observe(KILLED);
    for (const [at, result] of results.entries()) if (result !== undefined) finish[at]?.(result);
    replay(failOver().events(), record);
    record.addClick();
    expect(record.latest()?.clicks).toEqual(results);
    expect(replay([], record).at(-1)?.text).toBeMessage(`replay: click ${name}`);
  });
});

describe("a node's events", () => {
  const reporters = (cluster: ReportingCluster, step: string, term: number): string[] =>
    cluster
      .events()
      .flatMap(({ election, node }) => (election?.step === step && election.term === term ? node : []));

  it("report a pre-vote only once, however often a node in a minority repeats it", () => {
    const cluster = new ReportingCluster(5).loseLeader();
    cluster.cut.add(cluster.at(4).id).add(cluster.at(5).id);
    cluster.tick(500, [cluster.at(2)]);
    expect(cluster.at(3).sent.filter(({ kind }) => kind === "preVoteResponse").length).toBeGreaterThan(20);
    expect(reporters(cluster, "preVote", 2)).toEqual(["n2"]);
  });

  it("report only the leader's first commit of a term", () => {
    const cluster = new ReportingCluster(3);
    const id = cluster.write(cluster.at(1), add("k"));
    cluster.tick(5);
    expect(cluster.at(1).answer(id)).toBeDefined();
    expect(reporters(cluster, "commit", 1)).toEqual(["n1"]);
  });
});
