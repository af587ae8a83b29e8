import { describe, expect, it } from "vitest";
import type { Command } from "../../../../src/state-machine/index.ts";
import { GUARDED_KEY, revocationsHold } from "../../checkers/revocations-hold.ts";
import type { Attempt } from "../../engine/hooks.ts";
import type { Observer } from "../../engine/observer.ts";
import type { SimNode } from "../../engine/sim-node.ts";
import { applied, attempt, command, failed, fake, history, payload, readAnswer } from "./fakes.ts";

const REVOKE: Command = { operation: { kind: "setting", name: "token:a", value: undefined } };
const GUARDED: Command = { operation: { kind: "add", key: GUARDED_KEY, by: 7n } };

function withVersion(asked: Command | "read", accessVersion: number): Attempt {
  const { event, ...rest } = attempt(asked);
  return { ...rest, event: { ...event, accessVersion } as Attempt["event"] };
}

describe("the checker of token revocations", () => {
  const node = fake(1);

  /** A checker that has seen the acknowledgement of a revocation in entry 1. Entry 2 has a guarded write. */
  function afterRevocation(): Observer {
    const { reference } = history(payload([command(REVOKE)]), payload([command(GUARDED)]));
    const see = revocationsHold(reference, () => undefined) as Observer;
    see.answered(node, attempt(REVOKE), applied(0n, 1));
    return see;
  }

  it.each([
    ["write", GUARDED, applied(7n, 2)],
    ["read", "read", readAnswer(7n, 2)],
  ] as const)(
    "detects a %s that succeeds under the access rules from before a revocation",
    (_, asked, answer) => {
      const serve = (version: number): void => {
        const [see, request] = [afterRevocation(), withVersion(asked, version)];
        see.asked(node, request);
        see.answered(node, request, answer);
      };
      serve(1);
      expect(() => serve(0)).toThrow("a revocation holds");
    },
  );

  it("detects a committed write that was authorized before a revocation, even if its outcome was unknown", () => {
    const [see, request] = [afterRevocation(), withVersion(GUARDED, 0)];
    see.asked(node, request);
    see.answered(node, request, failed("OUTCOME_UNKNOWN"));
    expect(() => see.ended([])).toThrow("entry 2");
  });

  it("detects a restarted node that serves a read before it has applied the revocation in its log", () => {
    const see = afterRevocation();
    const restarted = { id: "n2", reducer: { entry: () => ({ term: 1 }) } } as unknown as SimNode;
    see.started(restarted);
    see.answered(restarted, attempt("read"), readAnswer(0n, 1));
    expect(() => see.answered(restarted, attempt("read"), readAnswer(0n, 0))).toThrow("after its restart");
  });
});
