/** I17: the bundles that a follower has forwarded, and whose fate it cannot know yet, stay within `forwardedBytesMax`. */

import type { Effects, Forward, NodeSettings } from "../../../src/node/index.ts";
import { readTags } from "../../../src/state-machine/index.ts";
import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";

interface Sender {
  /** The bundles in flight, by sequence number. */
  readonly inFlight: Map<number, Forward>;
  /** The pending bundles of this node's own clients, by request id. */
  readonly bundles: Map<number, Forward["bundle"]>;
}

export function forwardingIsBounded({
  forwardedBytesMax,
}: Pick<NodeSettings, "forwardedBytesMax">): Partial<Observer> {
  const senders = new Map<SimNode, Sender>();

  return {
    crashing: (node) => senders.delete(node),
    forwarding(node, event) {
      const sender = senders.get(node) ?? { inFlight: new Map(), bundles: new Map() };
      senders.set(node, sender);
      if (event.kind === "forwardResult") sender.inFlight.delete(event.seq);
      else if (event.origin === undefined) sender.bundles.set(event.id, event.bundle);
    },
    acted(node, effects) {
      const sender = senders.get(node);
      if (sender === undefined) return;
      const { inFlight } = sender;
      for (const forward of effects.forward) inFlight.set(forward.origin.seq, forward);
      forgetDecided(sender, effects);
      const bytes = [...inFlight.values()].reduce((sum, { bundle }) => sum + bundle.bytes, 0);
      // A single bundle may be larger than the limit.
      if (inFlight.size > 1 && bytes > forwardedBytesMax)
        throw new Violation(
          "I17 forwarding is bounded",
          `${node.id} has forwarded ${bytes} bytes without a result`,
        );
    },
  };
}

/** Removes the bundles that have a response, that are committed, or whose term is over. */
function forgetDecided({ inFlight, bundles }: Sender, { responses, restore, apply }: Effects): void {
  const forget = (matches: (forward: Forward) => boolean): void => {
    for (const [seq, forward] of inFlight) if (matches(forward)) inFlight.delete(seq);
  };
  for (const { id } of responses) {
    forget(({ bundle }) => bundle === bundles.get(id));
    bundles.delete(id);
  }
  if (inFlight.size === 0) return;
  if (restore !== undefined) forget(({ origin }) => origin.term < restore.term);
  for (const entry of apply?.entries ?? []) {
    forget(({ origin }) => origin.term < entry.term);
    for (const { sender, seq } of entry.kind === "command" ? readTags(entry.data) : [])
      forget(({ origin }) => origin.sender === sender && origin.seq === seq);
  }
}
