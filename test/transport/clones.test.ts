import { describe, expect, it, onTestFinished } from "vitest";
import { nodeId } from "../../src/raft/index.ts";
import { CloneDetector } from "../../src/transport/clones.ts";
import { isUp, until, World } from "./nodes.ts";

const N2 = nodeId("n2");
type Link = readonly [origin: string, replaced: string | undefined];
const TURNS: readonly Link[] = [
  ["b", "a"],
  ["a", "b"],
  ["b", "a"],
  ["a", "b"],
];

function play(links: readonly Link[], gapMs: number) {
  const detector = new CloneDetector();
  const reports = links.flatMap(
    ([origin, replaced], at) => detector.record(N2, origin, replaced, at * gapMs) ?? [],
  );
  return { reports, originsAfter: (ms: number) => detector.origins(N2, (links.length - 1) * gapMs + ms) };
}

describe("detecting two nodes with the same identity", () => {
  it("reports two addresses that keep replacing each other's link, and forgets them 5 s after that stops", () => {
    const { reports, originsAfter } = play(TURNS, 1_000);
    expect(reports).toEqual(["a", "b"]);
    expect([originsAfter(4_999), originsAfter(5_000)]).toEqual([["a", "b"], undefined]);
  });

  it("does not report a single node that changes its address, restarts or reconnects", () => {
    const cases = {
      "moves and moves back after power cuts": play(TURNS.slice(0, 2), 100),
      "moves rarely": play(TURNS, 5_000),
      "closes its link before each move": play(
        TURNS.map(([origin]) => [origin, undefined]),
        100,
      ),
      "replaces its own half-open links": play(
        TURNS.map(() => ["a", "a"]),
        100,
      ),
    };
    for (const [name, { reports, originsAfter }] of Object.entries(cases))
      expect([reports, originsAfter(0)], name).toEqual([[], undefined]);
  });

  it("logs one message with both addresses when two running nodes connect with the same identity", async () => {
    const world = await World.of("n1", "n2");
    onTestFinished(() => world.close());
    const a = await world.open("n1");
    await world.open("n2");
    await world.open("n2", { address: "127.0.0.1:1" });
    await until(() => a.transport.duplicateAt(N2) !== undefined, 10_000);
    const origins = ["127.0.0.1:1", world.relay("n2").address].map((at) => `${at} (from 127.0.0.1)`).sort();
    expect(a.transport.duplicateAt(N2)).toEqual(origins);
    const notices = a.heard.notices.filter(({ event }) => event === "duplicateNode");
    expect(notices.map(({ detail }) => detail)).toEqual([expect.stringContaining(origins.join(" and "))]);
  });

  it("reports no duplicate for one node that shuts down and restarts five times, alternating between two addresses", async () => {
    const world = await World.of("n1", "n2");
    onTestFinished(() => world.close());
    const a = await world.open("n1");
    for (const port of [1, 2, 1, 2, 1]) {
      const b = await world.open("n2", { address: `127.0.0.1:${port}` });
      await until(() => isUp(b, "n1"));
      await b.close();
      await until(() => world.relay("n1").connectionsToTarget === 0);
    }
    expect(a.transport.duplicateAt(N2)).toBeUndefined();
  });
});
