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
  voters: 3,
  everLinked: new Set(),
};

function told(
  trace: NodeTrace,
  situation: Partial<EventContext> = {},
): readonly [string, string] | undefined {
  const event = findReporting(trace)?.stream?.(trace, { ...SITUATION, ...situation });
  return event === undefined ? undefined : [event.kind, event.text];
}

const SEVEN = { term: term(7), why: "no word from a leader" };

describe("what happens to a node is told in a sentence", () => {
  const configuration = {
    voters: [nodeId("n1"), nodeId("n2")],
    outgoing: [],
    learners: [nodeId("n4")],
    members: [],
    removed: [],
  };
  const cases: readonly (readonly [NodeTrace, readonly [string, string]])[] = [
    [
      { kind: "role", role: "preCandidate", term: term(6), why: "no word from a leader" },
      ["election", "n1 asks who would vote for it in term 7: no word from a leader"],
    ],
    [
      { kind: "role", role: "candidate", term: term(7), why: "the pre-vote was won" },
      ["election", "n1 stands for election in term 7: the pre-vote was won"],
    ],
    [
      { kind: "role", role: "leader", term: term(7), why: "a majority voted for it" },
      ["leader", "n1 won the election of term 7 with 2 of 3 votes"],
    ],
    [
      { kind: "leader", leader: nodeId("n2"), term: term(7) },
      ["leader", "n1 follows n2, the leader of term 7"],
    ],
    [
      { kind: "configuration", index: index(9), configuration },
      ["configuration", "n1 now has the voters n1, n2; the learners n4 (entry 9)"],
    ],
    [
      {
        kind: "configuration",
        index: index(9),
        configuration: { ...configuration, outgoing: [nodeId("n3")] },
      },
      ["configuration", "n1 now has the voters n1, n2; the outgoing voters n3; the learners n4 (entry 9)"],
    ],
    [
      { kind: "autoremove", peer: nodeId("n3"), silentMs: 90_000 },
      ["configuration", "n1 removes n3, which has not responded for 90 s"],
    ],
    [
      { kind: "install", index: index(50) },
      ["snapshot", "n1 replaces its log with the snapshot at entry 50"],
    ],
    [
      { kind: "progress", peer: nodeId("n3"), state: "snapshot" },
      ["snapshot", "n3 is so far behind that n1 sends it a snapshot"],
    ],
    [{ kind: "transfer", to: nodeId("n2"), ended: false }, ["role", "n1 transfers leadership to n2"]],
    [{ kind: "alarm", text: "The states differ." }, ["alarm", "The states differ."]],
  ];
  it.each(cases)("%j", (trace, expected) => {
    expect(told(trace)).toEqual(expected);
  });

  it("when a node becomes something else, and when it only enters another term", () => {
    const trace = { kind: "role", role: "follower", ...SEVEN } as const;
    expect(told(trace, { role: "leader" })?.[1]).toBe(
      "n1 becomes a follower in term 7: no word from a leader",
    );
    expect(told(trace)?.[1]).toBe("n1 enters term 7: no word from a leader");
  });
});

describe("what is only the other side of an event is not told again", () => {
  const silent: readonly NodeTrace[] = [
    { kind: "role", role: "follower", term: term(6), why: "heard of a leader" },
    { kind: "leader", leader: nodeId("n1"), term: term(7) },
    { kind: "leader", leader: undefined, term: term(7) },
    { kind: "transfer", to: nodeId("n2"), ended: true },
    { kind: "progress", peer: nodeId("n3"), state: "replicate" },
    { kind: "compact", index: index(3) },
    { kind: "truncate", from: index(3) },
    { kind: "commit", index: index(3), term: term(3), byLeader: true },
    { kind: "entry", commands: 1, bytes: 10 },
  ];
  it.each(silent)("%j", (trace) => {
    expect(told(trace)).toBeUndefined();
  });
});

const asks = (at: number): NodeTrace => ({
  kind: "role",
  role: "preCandidate",
  term: term(at),
  why: "no word from a leader",
});
const rests: NodeTrace = { kind: "role", role: "follower", term: term(6), why: "another leads" };
const leads: NodeTrace = { kind: "leader", leader: nodeId("n1"), term: term(6) };
const lost: NodeTrace = { kind: "leader", leader: undefined, term: term(6) };

describe("a node that asks for votes again and again", () => {
  it("says so once, and once more for each minute that it lasts", () => {
    const filter = new TraceFilter();
    const times = Array.from({ length: 400 }, (_, at) => at * 300);
    expect(times.filter((ms) => filter.accepts(asks(6), ms))).toEqual([0, 60_000]);
  });

  it("says so at once in another term, and after there was a leader", () => {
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
