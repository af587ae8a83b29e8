import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { NodeDot } from "../app/node-dot.tsx";
import { useCluster } from "../app/services.ts";
import { nodeChoices, stateText } from "../chaos/choices.ts";
import type { NodeVerb } from "../chaos/control.ts";
import type { Chaos } from "../chaos/use-chaos.ts";
import { ActionButton } from "./action-button.tsx";

interface ChaosNodesProps {
  readonly chaos: Chaos;
  /** The ID of the only node to list. */
  readonly only?: string;
}

export function ChaosNodes({ chaos: { local, busy, perform }, only }: ChaosNodesProps): VNode | null {
  const [toWipe, setToWipe] = useState<string>();
  const leader = useCluster((view) => view.leader?.id);
  if (local === undefined) return null;
  const onAction = (id: string, verb: NodeVerb): void => perform({ kind: "node", id, verb });
  const nodes = local.nodes.filter(({ id, state }) => state !== "gone" && id === (only ?? id));
  return (
    <>
      <ul class="chaos-nodes">
        {nodes.map((node) => (
          <li key={node.id} class="chaos-node" data-node={node.id} data-state={node.state}>
            <span class="chaos-name">
              <NodeDot id={node.id} />
              <strong>{node.id}</strong>
              <span class="chaos-role">{node.id === leader ? "leads" : undefined}</span>
            </span>
            <span class="chaos-state">{stateText(node, local)}</span>
            <div class="chaos-buttons" role="group" aria-label={`Actions for ${node.id}`}>
              {nodeChoices(node).map(({ verb, text, enabled }, position) => (
                // The key is the position, not the action, so that "Pause" turns into "Resume" and keeps the focus.
                <ActionButton
                  key={position}
                  kind={verb === "wipe" ? "danger small" : "small"}
                  label={`${text.replace("…", "")} ${node.id}`}
                  disabled={!enabled || busy.includes(node.id)}
                  onPress={() => (verb === "wipe" ? setToWipe(node.id) : onAction(node.id, verb))}
                >
                  {text}
                </ActionButton>
              ))}
            </div>
          </li>
        ))}
      </ul>
      {toWipe !== undefined && (
        <WipeDialog
          id={toWipe}
          onConfirm={() => onAction(toWipe, "wipe")}
          onClose={() => setToWipe(undefined)}
        />
      )}
    </>
  );
}

interface WipeDialogProps {
  readonly id: string;
  readonly onConfirm: () => void;
  readonly onClose: () => void;
}

/** Asks for confirmation, because a wipe cannot be undone. */
function WipeDialog({ id, onConfirm, onClose }: WipeDialogProps): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => dialog.current?.showModal(), []);
  // Closing the element, unlike removing it, returns the focus to the button that opened it.
  const close = (): void => dialog.current?.close();
  const confirm = (): void => {
    close();
    onConfirm();
  };
  return (
    <dialog ref={dialog} class="chaos-dialog" aria-labelledby="chaos-wipe" onClose={onClose}>
      <h3 id="chaos-wipe">Delete all data of {id}?</h3>
      <p>
        This kills {id} and deletes its data. A new node with a new name copies everything from the others and
        replaces it. You cannot undo this. The cluster keeps every count as long as the other nodes are
        healthy.
      </p>
      <div class="chaos-links">
        <ActionButton onPress={close}>Keep it</ActionButton>
        <ActionButton kind="danger" onPress={confirm}>
          Delete and replace
        </ActionButton>
      </div>
    </dialog>
  );
}
