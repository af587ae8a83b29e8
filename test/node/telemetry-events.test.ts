import { describe, expect, it } from "vitest";
import type { NodeTrace } from "../../src/node/index.ts";
import { type EventContext, findReporting } from "../../src/node/telemetry/events.ts";
import { TraceFilter } from "../../src/node/telemetry/trace-filter.ts";
import { index, nodeId, term } from "../../src/raft/index.ts";

const SITUATION: EventContext = {
  self: nodeId("n1"),
  role: "follower",
  term: 6,
  votes: 2,
  voters: ["n1", "n2", "n3"].map(nodeId),
  everLinked: new Set(),
};

function told(
  trace: NodeTrace,
  situation: Partial<EventContext> = {},
): readonly [string, string] | undefined {
  const event = findReporting(trace)?.stream?.(trace, { ...SITUATION, ...situation });
  return event === undefined ? undefined : [event.kind, event.text];
}

const SEVEN = { term: term(7), why: "timeout" };

describe("the node's event stream shows a human-readable message", () => {
  const configuration = {
    voters: [nodeId("n1"), nodeId("n2")],
    outgoing: [],
    learners: [nodeId("n4")],
    members: [],
    removed: [],
  };
  const cases: [label: string, name: string, NodeTrace, kind: string, ...values: (string | number)[]][] = [
    [
      "the start of a pre-vote",
      "pre-vote",
      { kind: "role", role: "preCandidate", term: term(6), why: "timeout" },
      "election",
      7,
      "timeout",
    ],
    [
      "becoming a candidate",
      "candidate",
      { kind: "role", role: "candidate", ...SEVEN },
      "election",
      7,
      "timeout",
    ],
    ["winning an election", "won", { kind: "role", role: "leader", ...SEVEN }, "leader", "n1", 7, 2, 3],
    [
      "following a new leader",
      "follows",
      { kind: "leader", leader: nodeId("n2"), term: term(7) },
      "leader",
      "n1",
      "n2",
      7,
    ],
    [
      "a new configuration",
      "configuration",
      { kind: "configuration", index: index(9), configuration },
      "configuration",
      "n1, n2",
      "n4",
      9,
    ],
    [
      "a joint configuration",
      "joint configuration",
      {
        kind: "configuration",
        index: index(9),
        configuration: { ...configuration, outgoing: [nodeId("n3")] },
      },
      "configuration",
      "n1, n2",
      "n3",
      "n4",
      9,
    ],
    [
      "the automatic removal of a silent member",
      "autoremove",
      { kind: "autoremove", peer: nodeId("n3"), silentMs: 90_000 },
      "configuration",
      "n3",
      90,
    ],
    ["installing a snapshot", "install", { kind: "install", index: index(50) }, "snapshot", 50],
    [
      "sending a snapshot to a peer",
      "sends a snapshot",
      { kind: "progress", peer: nodeId("n3"), state: "snapshot" },
      "snapshot",
      "n3",
    ],
    [
      "the start of a leadership transfer",
      "transfer",
      { kind: "transfer", to: nodeId("n2"), ended: false },
      "role",
      "n2",
    ],
    [
      "a divergence alarm",
      "alarm",
      { kind: "alarm", text: "The states differ." },
      "alarm",
      "The states differ.",
    ],
  ];
  it.each(cases)("for the Raft event of %s", (_, name, trace, kind, ...values) => {
    expect(told(trace)).toEqual([kind, expect.toBeMessage(`event: ${name}`, ...values)]);
  });

  it("for a role change, and a different message for a new term in the same role", () => {
    const trace = { kind: "role", role: "follower", ...SEVEN } as const;
    expect(told(trace, { role: "leader" })?.[1]).toBeMessage("event: new role", "follower", 7, "timeout");
    expect(told(trace)?.[1]).toBeMessage("event: new term", 7, "timeout");
  });
});

describe("the node's event stream shows no message", () => {
  const silent: [label: string, NodeTrace][] = [
    [
      "becoming a follower on hearing from a leader",
      { kind: "role", role: "follower", term: term(6), why: "heard of a leader" },
    ],
    ["learning that the node itself is the leader", { kind: "leader", leader: nodeId("n1"), term: term(7) }],
    ["no longer knowing a leader", { kind: "leader", leader: undefined, term: term(7) }],
    ["the end of a leadership transfer", { kind: "transfer", to: nodeId("n2"), ended: true }],
    ["a peer returning to normal replication", { kind: "progress", peer: nodeId("n3"), state: "replicate" }],
    ["a log compaction", { kind: "compact", index: index(3) }],
    ["a log truncation", { kind: "truncate", from: index(3) }],
    ["a commit", { kind: "commit", index: index(3), term: term(3), byLeader: true }],
    ["a new log entry", { kind: "entry", commands: 1, bytes: 10 }],
  ];
  it.each(silent)("for the routine Raft event of %s", (_, trace) => {
    expect(told(trace)).toBeUndefined();
  });
});

const asks = (at: number): NodeTrace => ({
  kind: "role",
  role: "preCandidate",
  term: term(at),
  why: "timeout",
});
const rests: NodeTrace = { kind: "role", role: "follower", term: term(6), why: "another leads" };
const leads: NodeTrace = { kind: "leader", leader: nodeId("n1"), term: term(6) };
const lost: NodeTrace = { kind: "leader", leader: undefined, term: term(6) };

describe("a node that keeps repeating its pre-vote", () => {
  it("shows the first attempt in its event stream, and then only one attempt per minute", () => {
    const filter = new TraceFilter();
    const times = Array.from({ length: 400 }, (_, at) => at * 300);
    expect(times.filter((ms) => filter.accepts(asks(6), ms))).toEqual([0, 60_000]);
  });

  it("shows an attempt in its event stream without the one-minute pause if the term is new, or if it has had a leader meanwhile", () => {
    const filter = new TraceFilter();
    expect(filter.accepts(asks(6), 0)).toBe(true);
    expect(filter.accepts(asks(7), 300)).toBe(true);
    expect(filter.accepts(lost, 400)).toBe(true);
    expect(filter.accepts(asks(7), 600)).toBe(false);
    for (const change of [rests, leads]) {
      expect(filter.accepts(change, 700)).toBe(true);
      expect(filter.accepts(asks(7), 900)).toBe(true);
    }
  });
});
