import { describe, expect, it } from "vitest";
import type { Effects } from "../../../../src/node/index.ts";
import { type Message, nodeId, term } from "../../../../src/raft/index.ts";
import { applyPayload, LIMITS } from "../../../../src/state-machine/index.ts";
import { CommittedLog } from "../../checkers/committed-log.ts";
import { expiresInTime } from "../../checkers/expires-in-time.ts";
import { Reference } from "../../checkers/reference.ts";
import { timersRunOut } from "../../checkers/timers-run-out.ts";
import type { SimNode } from "../../engine/sim-node.ts";
import type { Views } from "../../engine/views.ts";
import { START_MS } from "../../engine/wall-clock.ts";
import { command, effects, entry, fake, hook, IDS, INITIAL, LEADS, PROFILE, payload } from "./fakes.ts";

const { configuration } = INITIAL;
const { electionTicks, heartbeatTicks, snapshotTicks } = PROFILE.raft;
const VIEWS = { of: () => ({ effective: configuration, committed: configuration }) } as unknown as Views;
const LONG = 3 * electionTicks;

/** A node whose timers are watched; each tick is followed by what it does and hears meanwhile. */
function watched(): {
  act: (some: Partial<Effects>) => void;
  pass: (ticks: number, each?: (node: SimNode) => void) => void;
  hear: (message: Omit<Message, "from" | "to" | "term">, from?: string, inTerm?: number) => void;
} {
  const checker = timersRunOut(PROFILE.raft, VIEWS);
  const node = Object.assign(fake(1), { ticks: 0 });
  hook(checker, "started")(node);
  return {
    act: (some) => hook(checker, "acted")(node, effects(some)),
    hear: (message, from = "n2", inTerm = LEADS.term) =>
      hook(checker, "received")(node, {
        ...message,
        from: nodeId(from),
        to: node.id,
        term: term(inTerm),
      } as Message),
    pass: (ticks, each) => {
      for (let at = 0; at < ticks; at++) {
        node.ticks++;
        each?.(node);
        hook(checker, "idled")(node);
      }
    },
  };
}

const HEARTBEAT = { kind: "heartbeat" } as Omit<Message, "from" | "to" | "term">;
const ANSWER = { kind: "heartbeatResponse" } as Omit<Message, "from" | "to" | "term">;

/** Heartbeats of a leader to all others. */
function beat(): Partial<Effects> {
  const send = IDS.slice(1).map((to) => ({ ...HEARTBEAT, from: IDS[0], to, term: LEADS.term }) as Message);
  return { send };
}

describe("the checker of timers", () => {
  it("detects a voter that never campaigns although it gets only heartbeats of an old term (I20)", () => {
    const follower = watched();
    follower.act({ trace: [{ ...LEADS, role: "follower" }] });
    follower.pass(LONG, () => follower.hear(HEARTBEAT));
    expect(() => follower.pass(LONG, () => follower.hear(HEARTBEAT, "n2", 1))).toThrow("does not campaign");
  });

  it("detects a leader that keeps leading without a quorum, or sends no heartbeats (I20)", () => {
    const leader = watched();
    leader.act({ trace: [LEADS] });
    leader.pass(LONG, () => {
      leader.act(beat());
      leader.hear(ANSWER);
    });
    expect(() => leader.pass(LONG, () => leader.act(beat()))).toThrow("has heard no majority");
    const silent = watched();
    silent.act({ trace: [LEADS] });
    expect(() => silent.pass(2 * heartbeatTicks + 4)).toThrow("has not said so");
  });

  it("detects a snapshot transfer that never times out (I20)", () => {
    const leader = watched();
    leader.act({ trace: [LEADS, { kind: "progress", peer: nodeId("n2"), state: "snapshot" }] });
    const serve = (): void => {
      leader.act(beat());
      leader.hear(ANSWER, "n3");
    };
    expect(() => leader.pass(snapshotTicks + 10, serve)).toThrow("a snapshot to n2");
    leader.act({ trace: [{ kind: "progress", peer: nodeId("n2"), state: "probe" }] });
    expect(() => leader.pass(snapshotTicks + 10, serve)).not.toThrow();
  });
});

describe("the checker of expiries", () => {
  const DAY = 86_400_000;

  /** Three nodes whose clocks are so far off, and a leader that writes entries. */
  function clocks(...aheadMs: readonly number[]) {
    let nowMs = 1_000;
    const log = new CommittedLog(configuration);
    const reference = new Reference(log, LIMITS);
    const profile = { ...PROFILE, drift: false, syncMs: 0, diskMs: 1 };
    let effective = configuration;
    const views = { of: () => ({ effective, committed: effective }) } as unknown as Views;
    const useVoters = (...voters: string[]): void => {
      effective = { ...configuration, voters: voters.map(nodeId) };
    };
    const checker = expiresInTime({ profile, views, log, reference, virtualMs: () => nowMs });
    const nodes = aheadMs.map((ahead, at) =>
      Object.assign(fake(at + 1), {
        clock: {
          get wallMs() {
            return nowMs + ahead;
          },
        },
      }),
    );
    const look = (): void => nodes.forEach((node) => void hook(checker, "idled")(node));
    const pass = (ms: number): void => {
      for (const until = nowMs + ms; nowMs < until; nowMs += 100) look();
    };
    const write = (time: number): void => {
      look();
      const append = [entry(undefined, 1, payload([], 0, START_MS + time))];
      const trace = [{ kind: "entry", commands: 0, bytes: 9 }] as const;
      hook(checker, "acted")(nodes[0] as SimNode, effects({ trace, write: { seq: 1, append } }));
    };
    return { checker, reference, pass, write, useVoters, now: () => nowMs };
  }

  it("rejects a log entry whose timestamp only one of three node clocks has reached, and accepts it if two have", () => {
    const one = clocks(DAY, 0, 0);
    one.write(one.now());
    expect(() => one.write(DAY)).toThrow("later than a majority shows");
    const two = clocks(DAY, DAY, 0);
    expect(() => two.write(DAY)).not.toThrow();
  });

  it.each([
    ["accepts it 1 s", 1_000, false],
    ["rejects it 21 s", 21_000, true],
  ])(
    "given a log timestamp that only a majority of the previous voters' clocks had reached, %s after the membership change",
    (_, agoMs, fires) => {
      const { pass, write, useVoters } = clocks(DAY, DAY, 0);
      pass(200);
      useVoters("n1", "n3");
      pass(agoMs);
      if (fires) expect(() => write(DAY)).toThrow("later than a majority shows");
      else expect(() => write(DAY)).not.toThrow();
    },
  );

  it("detects a counter that still exists long after its expiry", () => {
    for (const [expiresMs, isOverdue] of [
      [100, true],
      [9_000, false],
    ] as const) {
      const { checker, reference, pass } = clocks(0, 0, 0);
      const table = reference.table;
      const expiry = { afterMs: expiresMs };
      const item = command({ operation: { kind: "add", key: "a", by: 1n, expiry } });
      applyPayload(table, { format: 2, elapsed: 0, time: START_MS + 1_000, items: [item] }, LIMITS);
      hook(checker, "ended")([]);
      if (isOverdue) expect(() => pass(3_000)).toThrow("overdue");
      else expect(() => pass(3_000)).not.toThrow();
    }
  });
});
