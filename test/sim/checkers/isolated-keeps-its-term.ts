/**
 * I16: a node becomes a candidate only with the pre-votes of a quorum, or because the leader hands over to it (thesis
 * §9.6). So an isolated node keeps its term. In a joint configuration a quorum is a majority of each half.
 */

import type { Configuration, Message, NodeId } from "../../../src/raft/index.ts";
import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import type { Views } from "../engine/views.ts";
import { Violation } from "../engine/violation.ts";
import { hasQuorum } from "./configurations.ts";

interface Asking {
  /** The term that the node wants to enter. */
  readonly term: number;
  readonly yes: Set<NodeId>;
}

export function isolatedKeepsItsTerm(views: Views): Partial<Observer> {
  const asking = new Map<SimNode, Asking>();
  /**
   * Messages received since the last turn ended. After a pause, a node may send a request and receive the answers in
   * one turn.
   */
  const heard = new Map<SimNode, Message[]>();
  /** The configuration at the end of the last turn. The votes may have been counted before it changed. */
  const before = new Map<SimNode, Configuration>();

  function campaigns(node: SimNode, term: number): void {
    const isOrdered = heard.get(node)?.some((one) => one.kind === "timeoutNow" && one.term + 1 === term);
    if (isOrdered === true) return;
    const { term: asked, yes } = asking.get(node) ?? { term: 0, yes: new Set() };
    const { effective } = views.of(node);
    const isWanted = [effective, before.get(node) ?? effective].some((configuration) =>
      hasQuorum(configuration, ({ id }) => id === node.id || yes.has(id)),
    );
    if (asked === term && isWanted) return;
    const who = yes.size === 0 ? "nobody" : `only ${[...yes].join(" ")}`;
    throw new Violation(
      "I16 an isolated node keeps its term",
      `${node.id} went to term ${term}, ${who} wants it`,
    );
  }

  function endTurn(node: SimNode): void {
    heard.delete(node);
  }

  return {
    started: (node) => before.set(node, views.of(node).effective),
    crashing(node) {
      asking.delete(node);
      endTurn(node);
    },
    received(node, message) {
      const isYes = message.kind === "preVoteResponse" && message.granted;
      if (!isYes && message.kind !== "timeoutNow") return;
      const known = heard.get(node);
      if (known === undefined) heard.set(node, [message]);
      else known.push(message);
      const open = asking.get(node);
      if (isYes && message.term === open?.term) open.yes.add(message.from);
    },
    acted(node, { trace }) {
      for (const event of trace) {
        if (event.kind !== "role") continue;
        if (event.role === "candidate") campaigns(node, event.term);
        asking.delete(node);
        if (event.role !== "preCandidate") continue;
        const term = event.term + 1;
        const yes = (heard.get(node) ?? []).filter(
          (one) => one.kind === "preVoteResponse" && one.term === term,
        );
        asking.set(node, { term, yes: new Set(yes.map(({ from }) => from)) });
      }
      before.set(node, views.of(node).effective);
      endTurn(node);
    },
    idled: endTurn,
  };
}
