import { describe, expect, it } from "vitest";
import { Prng } from "../../../../src/base/index.ts";
import type { Forward } from "../../../../src/node/index.ts";
import type { NodeRefusal } from "../../../../src/node/service/index.ts";
import { nodeId, term } from "../../../../src/raft/index.ts";
import type { Bundle, Command } from "../../../../src/state-machine/index.ts";
import { forwardedOnceInOrder } from "../../checkers/forwarded-once-in-order.ts";
import {
  type ForwardingTrial,
  forwardedWritesSurvive,
  tryForwarding,
} from "../../checkers/forwarded-writes-survive.ts";
import { forwardingIsBounded } from "../../checkers/forwarding-is-bounded.ts";
import type { Answer } from "../../engine/hooks.ts";
import type { Observer } from "../../engine/observer.ts";
import type { SimNode } from "../../engine/sim-node.ts";
import { PIPELINED_KEY } from "../../workloads/pipelines.ts";
import { applied, attempt, command, effects, failed, fake, history, INITIAL, payload } from "./fakes.ts";

const BUNDLE: Bundle = { data: new Uint8Array(), items: 1, commands: 1, bytes: 60, forward: true };

function pipelined(number: number): Command {
  return { operation: { kind: "add", key: PIPELINED_KEY, by: BigInt(number) } };
}

describe("the checker of forwarded writes in the log", () => {
  /** One node accepts writes 1 and 2. The log then contains the writes `logged`, and write 1 gets `answer`. */
  function run(logged: readonly number[], answer: Answer): void {
    const { log, reference } = history(...logged.map((number) => payload([command(pipelined(number))])));
    const see = forwardedOnceInOrder(log, reference) as Observer;
    const node = fake(2);
    for (const number of [1, 2]) see.asked(node, attempt(pipelined(number)));
    see.acted(node, effects({}));
    see.answered(node, attempt(pipelined(1)), answer);
  }

  it("detects a write that is in the log twice", () => {
    run([1, 2], applied(1n, 1));
    expect(() => run([1, 2, 1], failed("OUTCOME_UNKNOWN"))).toThrow("counts once");
  });

  it("detects a refused write that is in the log", () => {
    run([2], failed("OVERLOADED"));
    expect(() => run([1], failed("NO_LEADER"))).toThrow("a refused write has not happened");
  });

  it("detects an acknowledged write that was committed after a later write from the same node", () => {
    run([2, 1], failed("OUTCOME_UNKNOWN"));
    expect(() => run([2, 1], applied(3n, 2))).toThrow("keep their order");
  });
});

describe("the checker of the writes that a follower forwards to the leader", () => {
  it("detects more bytes in flight than the limit allows (I17)", () => {
    const see = forwardingIsBounded({ forwardedBytesMax: 50 }) as Observer;
    const node = fake(2);
    const send = (seq: number): void => {
      const forward: Forward = {
        to: nodeId("n1"),
        origin: { term: term(1), sender: 7, seq },
        bundle: { ...BUNDLE },
      };
      see.forwarding(node, { kind: "write", id: seq, bundle: forward.bundle });
      see.acted(node, effects({ forward: [forward] }));
    };
    send(1);
    see.forwarding(node, { kind: "forwardResult", seq: 1, result: refusal("OVERLOADED") });
    send(2);
    expect(() => send(3)).toThrow("I17 forwarding is bounded");
  });
});

describe("the checker that forwarded writes complete", () => {
  function end(code: NodeRefusal["code"], afterMs: number, restore?: typeof INITIAL): void {
    let nowMs = 0;
    const see = forwardedWritesSurvive({ holdMs: 100, writeMs: 200 }, () => nowMs) as Observer;
    const node = fake(2);
    see.forwarding(node, { kind: "write", id: 1, bundle: BUNDLE });
    nowMs = afterMs;
    see.acted(
      node,
      effects({ restore, responses: [{ kind: "write", id: 1, commands: 1, result: refusal(code) }] }),
    );
  }

  it("detects a follower that gives up on a forwarded write before the write's timeout (I20)", () => {
    end("OUTCOME_UNKNOWN", 200);
    end("OUTCOME_UNKNOWN", 1, INITIAL);
    end("NO_LEADER", 100);
    expect(() => end("OUTCOME_UNKNOWN", 199)).toThrow("I20 forwarded writes survive");
    expect(() => end("NO_LEADER", 99)).toThrow("I20 forwarded writes survive");
  });

  it("detects a write that stays pending on a healthy cluster (I20)", () => {
    const trial: ForwardingTrial = {
      nodes: [1, 2, 3].map((at) => ({ id: `n${at}`, reducer: { isLeader: at === 1 } }) as SimNode),
      prng: new Prng(1),
      writeMs: 100,
      syncMs: 0,
      pass: () => undefined,
      write: (_node, onResult) => onResult(),
      excuses: () => 0,
    };
    tryForwarding(trial, () => undefined);
    expect(() => tryForwarding({ ...trial, write: () => undefined }, () => undefined)).toThrow(
      "still holds 3 writes",
    );
  });
});

function refusal(code: NodeRefusal["code"]): NodeRefusal {
  return { kind: "failed", code, detail: "", retryAfterMs: 0 };
}
