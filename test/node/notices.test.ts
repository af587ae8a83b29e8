import { describe, expect, it } from "vitest";
import type { NodeNotice } from "../../src/node/index.ts";
import { NoticeFilter, transportNotice } from "../../src/node/notices.ts";
import { findReporting, type TelemetryEvent } from "../../src/node/telemetry/events.ts";
import { index, nodeId, term } from "../../src/raft/index.ts";

function noticeOf(event: TelemetryEvent): NodeNotice | undefined {
  return findReporting(event)?.log?.(event);
}

it("logs the voters, outgoing voters and learners of a new configuration", () => {
  const configuration = {
    voters: [nodeId("n1"), nodeId("n4")],
    outgoing: [nodeId("n1"), nodeId("n2")],
    learners: [nodeId("n5")],
    members: [],
    removed: [],
  };
  expect(noticeOf({ kind: "configuration", index: index(7), configuration })).toEqual({
    level: "info",
    event: "configuration",
    detail: "voters n1, n4; outgoing voters n1, n2; learners n5",
  });
  const simple = { ...configuration, outgoing: [], learners: [] };
  expect(noticeOf({ kind: "configuration", index: index(8), configuration: simple })?.detail).toBe(
    "voters n1, n4",
  );
});

it("logs a warning for the automatic removal of a silent member, and nothing for routine events", () => {
  expect(noticeOf({ kind: "autoremove", peer: nodeId("n3"), silentMs: 61_400 })).toMatchObject({
    level: "warn",
    detail: expect.toBeMessage("autoremove notice", "n3", 61),
  });
  expect(noticeOf({ kind: "leader", leader: undefined, term: term(2) })).toBeUndefined();
  expect(noticeOf({ kind: "entry", commands: 1, bytes: 10 })).toBeUndefined();
});

const unlinked: NodeNotice = { level: "warn", event: "unlinked", detail: "down" };
const linked: NodeNotice = { level: "info", event: "linked", detail: "n2 is reachable" };
const MINUTE_MS = 60_000;

/** What is written of a notice that comes every 5 s for so long. */
function written(notice: (at: number) => NodeNotice, forMs: number): readonly string[] {
  const filter = new NoticeFilter();
  const times = Array.from({ length: forMs / 5_000 }, (_, at) => at * 5_000);
  return times.flatMap((ms) => filter.filter(notice(ms), ms)?.detail ?? []);
}

describe("a repeated log message", () => {
  it("is logged the first five times, and after that only once every ten minutes, with the number of repeats", () => {
    expect(written(() => unlinked, 21 * MINUTE_MS)).toEqual([
      ...Array.from({ length: 4 }, () => "down"),
      expect.toBeMessage("notice is suppressed", "down", 10),
      expect.toBeMessage("notice was repeated", "down", 115),
      expect.toBeMessage("notice was repeated", "down", 119),
    ]);
  });

  it("counts as a repeat if only the remote port differs, but not if the remote host or the text differs", () => {
    const from = (remote: string): NodeNotice =>
      transportNotice({ event: "badRequest", remote, detail: "no" });
    expect(written((ms) => from(`10.0.0.9:${30_000 + ms / 5_000}`), MINUTE_MS)).toHaveLength(5);
    expect(written((ms) => from(`10.0.0.${ms / 5_000}:4100`), MINUTE_MS)).toHaveLength(12);
    expect(written((ms) => (ms % 10_000 === 0 ? linked : unlinked), MINUTE_MS)).toHaveLength(10);
  });

  it("is logged every time, without throttling, if it carries a Raft term", () => {
    expect(written(() => ({ ...linked, term: term(3) }), MINUTE_MS)).toHaveLength(12);
  });

  it("is logged again after 1,000 other messages, because the throttle remembers only that many", () => {
    const filter = new NoticeFilter();
    const of = (at: number): NodeNotice => ({ ...linked, detail: `n${at} is reachable` });
    for (let at = 0; at < 1_001; at++) for (let time = 0; time < 5; time++) filter.filter(of(at), 0);
    expect(filter.filter(of(1_000), 0)).toBeUndefined();
    expect(filter.filter(of(0), 0)).toEqual(of(0));
  });
});
