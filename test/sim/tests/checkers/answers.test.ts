import { describe, expect, it } from "vitest";
import { NODE_SETTINGS } from "../../../../src/node/index.ts";
import { index, nodeId, term } from "../../../../src/raft/index.ts";
import { LIMITS } from "../../../../src/state-machine/index.ts";
import { asRetry, keyed } from "../../../state-machine/generators/commands.ts";
import { answersAreTrue } from "../../checkers/answers-are-true.ts";
import { CommittedLog } from "../../checkers/committed-log.ts";
import { converged } from "../../checkers/converges.ts";
import { type Trial, tryDeafNode, tryLostLeader } from "../../checkers/leaders-come-and-stay.ts";
import { linearizable } from "../../checkers/linearizable.ts";
import { refusalsAreFinal } from "../../checkers/refusals-are-final.ts";
import { refusalsAreHonest } from "../../checkers/refusals-are-honest.ts";
import { requestsEndOnce } from "../../checkers/requests-end-once.ts";
import { snapshotsAreWorthIt } from "../../checkers/snapshots-are-worth-it.ts";
import { staleReadsGoForward } from "../../checkers/stale-reads-go-forward.ts";
import { stalledLeaderYields } from "../../checkers/stalled-leader-yields.ts";
import { transfersEnd } from "../../checkers/transfers-end.ts";
import type { Answer, Attempt } from "../../engine/hooks.ts";
import type { Observer } from "../../engine/observer.ts";
import type { SimNode } from "../../engine/sim-node.ts";
import { World } from "../../engine/world.ts";
import {
  applied,
  attempt,
  command,
  effects,
  failed,
  fake,
  history,
  hook,
  INITIAL,
  PLAIN,
  PROFILE,
  payload,
  readAnswer,
} from "./fakes.ts";

const READ = { kind: "read", id: 1, consistency: "linearizable" } as const;

function sumAttempt(): Attempt {
  return { ...attempt("read"), event: { ...READ, query: { kind: "sum", prefix: "", depth: 0, limit: 1 } } };
}

function sumAnswer(sum: bigint, counters: number, index: number): Answer {
  const answer = { kind: "sum", total: { prefix: "", sum, counters }, groups: [], more: false } as const;
  return { kind: "read", id: 1, reads: 1, result: { kind: "answer", answer, index, term: 1, ageMs: 0 } };
}

describe("the checkers of client responses", () => {
  it("detect a stale read, and a write at a log index that was acknowledged before it began (I13)", () => {
    for (const late of [attempt("read"), attempt(PLAIN)]) {
      const checker = linearizable();
      const first = attempt(PLAIN);
      hook(checker, "asked")(fake(1), first);
      hook(checker, "answered")(fake(1), first, applied(1n, 5));
      hook(checker, "asked")(fake(2), late);
      const answer = late.event.kind === "read" ? readAnswer(1n, 4) : applied(1n, 5);
      expect(() => hook(checker, "answered")(fake(2), late, answer)).toThrow("I13");
    }
  });

  it("detect a write result that is not in the log, one result returned for two writes, and a read that returns a wrong value", () => {
    const { reference } = history(payload([command(PLAIN)]));
    const answered = hook(answersAreTrue(reference), "answered");
    expect(() => answered(fake(1), attempt(PLAIN), applied(2n, 1))).toThrow("answers are true");
    answered(fake(1), attempt(PLAIN), applied(1n, 1));
    expect(() => answered(fake(1), attempt(PLAIN), applied(1n, 1))).toThrow("answers are true");
    answered(fake(1), attempt("read"), readAnswer(1n, 1));
    expect(() => answered(fake(1), attempt("read"), readAnswer(undefined, 1))).toThrow("answers are true");
  });

  it("detect a first attempt that was applied although its retry was refused", () => {
    const first = { ...PLAIN, idempotency: keyed("k") };
    const checker = refusalsAreFinal(history(payload([command(first)])).reference, LIMITS);
    const outcome = {
      kind: "refused",
      code: "LIMIT_REACHED",
      detail: "",
      position: 0,
      replayed: false,
    } as const;
    const refusal: Answer = { kind: "write", id: 1, result: { kind: "applied", outcome, index: 0, term: 1 } };
    hook(checker, "answered")(fake(1), attempt(first), refusal);
    hook(checker, "ended")([]);
    hook(checker, "answered")(fake(1), attempt(asRetry(first)), refusal);
    expect(() => hook(checker, "ended")([])).toThrow("a refusal is final");
  });

  it("detect a read of settings that differ from the log", () => {
    const set = command({ operation: { kind: "setting", name: "a", value: "1" } });
    const { reference } = history(payload([set]));
    const answered = hook(answersAreTrue(reference), "answered");
    const asked: Attempt = { ...attempt("read"), event: { ...READ, query: { kind: "settings" } } };
    const told = (value: string): Answer => {
      const answer = { kind: "settings", settings: new Map([["a", value]]) } as const;
      const result = { kind: "answer", answer, index: 1, term: 1, ageMs: 0 } as const;
      return { kind: "read", id: 1, reads: 1, result };
    };
    answered(fake(1), asked, told("1"));
    expect(() => answered(fake(1), asked, told("2"))).toThrow("answers are true");
  });

  it("detect a sum that misses a change or a counter", () => {
    const { reference } = history(payload([command(PLAIN)]), payload([command(PLAIN)]));
    const answered = hook(answersAreTrue(reference), "answered");
    answered(fake(1), sumAttempt(), sumAnswer(2n, 1, 2));
    expect(() => answered(fake(1), sumAttempt(), sumAnswer(1n, 1, 2))).toThrow("answers are true");
    expect(() => answered(fake(1), sumAttempt(), sumAnswer(2n, 0, 2))).toThrow("answers are true");
  });

  it("accept a slow prefix sum that is older than a later read, but detect a sum that is older than a read finished before it began", () => {
    const checker = staleReadsGoForward();
    const [asked, answered] = [hook(checker, "asked"), hook(checker, "answered")];
    const [node, early, late] = [fake(1), sumAttempt(), sumAttempt()];
    asked(node, early);
    answered(node, attempt("read"), readAnswer(2n, 2));
    asked(node, late);
    answered(node, early, sumAnswer(1n, 1, 1));
    expect(() => answered(node, late, sumAnswer(1n, 1, 1))).toThrow("I13");
    expect(() => answered(node, attempt("read"), readAnswer(1n, 1))).toThrow("I13");
  });

  it("detect a refused write that was applied, and an acknowledged write that was lost", () => {
    const { reference } = history(payload([command(PLAIN)]));
    const honest = refusalsAreHonest(reference);
    hook(honest, "asked")(fake(1), attempt(PLAIN));
    hook(honest, "answered")(fake(1), attempt(PLAIN), failed("OVERLOADED"));
    expect(() => hook(honest, "ended")([])).toThrow("a refused write has not happened");
    const lost = refusalsAreHonest(history({ kind: "noop" }).reference);
    hook(lost, "asked")(fake(1), attempt(PLAIN));
    hook(lost, "answered")(fake(1), attempt(PLAIN), applied(1n, 1));
    expect(() => hook(lost, "ended")([])).toThrow("I14");
  });

  it("accept a write with an unknown outcome whether or not it was applied", () => {
    for (const body of [payload([command(PLAIN)]), { kind: "noop" } as const]) {
      const honest = refusalsAreHonest(history(body).reference);
      hook(honest, "asked")(fake(1), attempt(PLAIN));
      hook(honest, "answered")(fake(1), attempt(PLAIN), failed("OUTCOME_UNKNOWN"));
      expect(() => hook(honest, "ended")([])).not.toThrow();
    }
  });

  it("detect a duplicate response, a late response and a missing response (I19)", () => {
    let now = 0;
    const node = fake(1);
    const checker = requestsEndOnce({ node: NODE_SETTINGS, tickMs: 10 }, () => now);
    const [one, late, never] = [attempt(PLAIN), attempt(PLAIN), attempt(PLAIN)];
    for (const asked of [one, late, never]) hook(checker, "asked")(node, asked);
    hook(checker, "answered")(node, one, applied(1n, 1));
    expect(() => hook(checker, "answered")(node, one, applied(1n, 1))).toThrow("I19 requests end once");
    expect(() => hook(checker, "answered")(node, undefined, applied(1n, 1))).toThrow("I19 requests end once");
    now = NODE_SETTINGS.writeMs + 100;
    expect(() => hook(checker, "answered")(node, late, applied(1n, 1))).toThrow("I19 requests end in time");
    expect(() => hook(checker, "ended")([node])).toThrow("I19 requests end in time");
  });
});

describe("the checkers of availability", () => {
  it("detect a cluster that has not converged at the end of a run (I20)", () => {
    expect(() => converged([fake(1)], new CommittedLog(), { clients: false, operator: true })).toThrow("I20");
  });

  it("detect a leader that does not step down although its disk hangs", () => {
    let now = 0;
    const checker = stalledLeaderYields(PROFILE, () => now);
    const acted = hook(checker, "acted");
    const node = fake(1, { role: "leader" });
    acted(node, effects({ write: { seq: 1, append: [] } }));
    now = 10_000;
    expect(() => acted(node, effects({}))).toThrow("a stalled leader yields");
    expect(() => hook(checker, "idled")(node)).toThrow("a stalled leader yields");
  });

  it("detect a leadership transfer that never ends", () => {
    let now = 0;
    const checker = transfersEnd(PROFILE, () => now);
    const acted = hook(checker, "acted");
    const node = fake(1);
    acted(node, effects({ trace: [{ kind: "transfer", to: nodeId("n2"), ended: false }] }));
    now = 10_000;
    expect(() => acted(node, effects({}))).toThrow("transfers end");
    expect(() => hook(checker, "idled")(node)).toThrow("transfers end");
  });

  it("detect a snapshot sent to a peer that has already acknowledged its index (I20)", () => {
    const checker = snapshotsAreWorthIt();
    const node = fake(1);
    const sends = effects({
      sendSnapshot: [{ to: nodeId("n2"), snapshot: { ...INITIAL, index: index(7) } }],
    });
    const answer = {
      kind: "appendResponse",
      from: nodeId("n2"),
      to: node.id,
      term: term(1),
      ok: true,
    } as const;
    hook(checker, "received")(node, { ...answer, match: index(6) });
    hook(checker, "acted")(node, effects({}));
    hook(checker, "received")(node, { ...answer, match: index(7) });
    expect(() => hook(checker, "acted")(node, sends)).not.toThrow();
    expect(() => hook(checker, "acted")(node, sends)).toThrow("I20");
    const after = {
      ...sends,
      sendSnapshot: [{ to: nodeId("n2"), snapshot: { ...INITIAL, index: index(8) } }],
    };
    hook(checker, "received")(node, { ...answer, match: index(8) });
    hook(checker, "idled")(node);
    expect(() => hook(checker, "acted")(node, after)).toThrow("I20");
  });

  it("detect a partitioned node that raises the term, a lost leader that nobody replaces, and an isolated leader that keeps leading (I16, I20)", () => {
    const trial = (nodes: readonly SimNode[], pass: () => void): Trial => ({
      nodes,
      electionMs: 100,
      pass,
      cut: () => undefined,
      heal: () => undefined,
    });
    const calm = [fake(1, { role: "leader" }), fake(2), fake(3)];
    expect(() => tryDeafNode(trial(calm, () => undefined))).not.toThrow();
    const status = { role: "follower", term: 1 };
    const moved = { ...fake(2), reducer: { status: () => status } } as unknown as SimNode;
    const disturbed = [fake(1, { role: "leader" }), moved, fake(3)];
    expect(() => tryDeafNode(trial(disturbed, () => Object.assign(status, { term: 2 })))).toThrow("I16");
    expect(() => tryLostLeader(trial(calm, () => undefined))).toThrow("nobody leads");
    const stubborn = [fake(1, { role: "leader", term: 2 }), fake(2, { role: "leader" }), fake(3)];
    expect(() => tryLostLeader(trial(stubborn, () => undefined))).toThrow("goes on leading");
  });
});

describe("a whole simulation run", () => {
  it("fails if a disk loses entries that it has synced", () => {
    const forgetful: Partial<Observer> = {
      synced: ({ disk }) => {
        if (disk.synced.last.index > 20) disk.synced.apply({ seq: 1, append: [], truncateFrom: index(20) });
      },
    };
    expect(() => new World(2, { observers: [forgetful] }).run()).toThrow();
  });
});
