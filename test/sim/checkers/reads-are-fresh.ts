/**
 * I13, P13: a quorum of the voters must confirm each linearizable read with answers sent after the read was registered
 * (thesis §6.4). A late answer to an earlier round proves nothing (T30). A follower never uses the number of a
 * read-index request twice, not even after a restart. Otherwise the answer to the old request would confirm the new
 * one.
 *
 * The check uses the times at which the answers were sent, and not the leader's own numbering of rounds.
 */

import type { Configuration, Message, NodeId } from "../../../src/raft/index.ts";
import type { Attempt } from "../engine/hooks.ts";
import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";
import { configurationIn, configurationsOf, hasQuorum } from "./configurations.ts";

/** What one process has received, as a leader and as a follower. */
interface Heard {
  readonly boot: number;
  /** By term: when each peer sent its latest answer that has arrived. */
  readonly answers: Map<number, Map<NodeId, number>>;
  /** When each request of another node first arrived. */
  readonly requests: Map<string, Registered>;
  /** When this node sent the latest of its own requests that was confirmed. */
  confirmed: number;
}

interface Registered {
  /** The position in the sequence of all events. */
  readonly order: number;
  /** The configuration in force at that time. A later one may also confirm the read. */
  readonly configuration: Configuration;
}

/** A read may be confirmed in one term and answered in a later one. */
const REIGNS_KEPT = 3;

export function readsAreFresh(): Partial<Observer> {
  let order = 0;
  const left = new WeakMap<Message, number>();
  const heard = new Map<SimNode, Heard>();
  const requested = new Map<string, { readonly boot: number; readonly order: number }>();
  const registered = new WeakMap<Attempt, Registered>();

  function ears(node: SimNode): Heard {
    const known = heard.get(node);
    if (known !== undefined && known.boot === node.boot) return known;
    const fresh = { boot: node.boot, answers: new Map(), requests: new Map(), confirmed: 0 };
    heard.set(node, fresh);
    return fresh;
  }

  function register({ disk }: SimNode): Registered {
    return { order: ++order, configuration: configurationIn(disk.latest).configuration };
  }

  /** Whether, in some term, a quorum has sent answers to this process after the read was registered. */
  function isConfirmed(node: SimNode, since: Registered): boolean {
    const inForce = [
      since.configuration,
      ...configurationsOf(node.disk.latest).map((at) => at.configuration),
    ];
    const { answers } = ears(node);
    const reigns = answers.size === 0 ? [new Map<NodeId, number>()] : [...answers.values()];
    return reigns.some((reign) =>
      inForce.some((configuration) =>
        hasQuorum(configuration, ({ id }) => id === node.id || (reign.get(id) ?? 0) > since.order),
      ),
    );
  }

  return {
    sent(node, message) {
      if (message.kind === "heartbeatResponse") left.set(message, ++order);
      if (message.kind === "readIndex") {
        const name = `${node.id} ${node.incarnation} ${message.id}`;
        const before = requested.get(name);
        if (before !== undefined && before.boot !== node.boot)
          fail(`${node.id} asks for a read index as ${message.id}, as an earlier process of it did`);
        if (before !== undefined) fail(`${node.id} asks for two read indexes as ${message.id}`);
        requested.set(name, { boot: node.boot, order: ++order });
      }
      if (message.kind !== "readIndexResponse" || !message.ok) return;
      const since = ears(node).requests.get(`${message.to} ${message.id}`);
      if (since === undefined)
        fail(`${node.id} confirms read ${message.id} of ${message.to}, which did not ask`);
      if (!isConfirmed(node, since))
        fail(`${node.id} confirms read ${message.id} of ${message.to}, and no quorum has answered since`);
    },
    received(node, message) {
      const own = ears(node);
      if (message.kind === "heartbeatResponse") {
        const reign = own.answers.get(message.term) ?? new Map<NodeId, number>();
        own.answers.set(message.term, reign);
        // Answers of an earlier term may arrive long after those of the current one.
        if (own.answers.size > REIGNS_KEPT) own.answers.delete(Math.min(...own.answers.keys()));
        reign.set(message.from, Math.max(reign.get(message.from) ?? 0, left.get(message) ?? 0));
      } else if (message.kind === "readIndex") {
        const name = `${message.from} ${message.id}`;
        if (!own.requests.has(name)) own.requests.set(name, register(node));
      } else if (message.kind === "readIndexResponse" && message.ok) {
        const request = requested.get(`${node.id} ${node.incarnation} ${message.id}`);
        own.confirmed = Math.max(own.confirmed, request?.order ?? 0);
      }
    },
    asked(node, attempt) {
      if (isLinearizableRead(attempt)) registered.set(attempt, register(node));
    },
    answered(node, attempt, { result }) {
      if (attempt === undefined || result.kind !== "answer" || !isLinearizableRead(attempt)) return;
      const since = registered.get(attempt);
      if (since === undefined || ears(node).confirmed > since.order || isConfirmed(node, since)) return;
      fail(`${node.id} answers a read, and no quorum has answered since it was asked`);
    },
  };
}

function isLinearizableRead({ event }: Attempt): boolean {
  return event.kind === "read" && event.consistency === "linearizable";
}

function fail(text: string): never {
  throw new Violation("I13 reads are fresh", text);
}
