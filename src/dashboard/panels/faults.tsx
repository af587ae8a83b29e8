/** The faults that the first screen offers. The chaos panel has the others. */

import type { VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { Card } from "../app/card.tsx";
import { useCluster } from "../app/services.ts";
import { useShortcuts } from "../app/shortcuts.tsx";
import { cutForSelection, repairs } from "../chaos/choices.ts";
import type { ChaosAction } from "../chaos/control.ts";
import type { Chaos } from "../chaos/use-chaos.ts";
import { ActionButton } from "./action-button.tsx";
import { ChaosNodes } from "./chaos-nodes.tsx";
import { focusCard } from "./focus-card.ts";

export function FaultsPanel({ chaos }: { readonly chaos: Chaos }): VNode {
  const { local, problem, busy, history, perform } = chaos;
  const leader = useCluster((view) => view.leader?.id);
  const body = useRef<HTMLDivElement>(null);
  useShortcuts([
    { key: "b", description: "go to the buttons that break the cluster", run: () => focusCard(body.current) },
  ]);
  const undo = local === undefined ? [] : repairs(local);
  return (
    <Card name="faults" title="Break it">
      <div class="faults" ref={body}>
        <ActionButton
          kind="danger"
          disabled={leader === undefined || busy.includes("leader")}
          onPress={() => perform({ kind: "killLeader" })}
        >
          Kill the leader
        </ActionButton>
        <CutButton chaos={chaos} id={leader} name="the leader" />
        <ActionButton disabled={undo.length === 0} onPress={() => undo.forEach(perform)}>
          Heal everything
        </ActionButton>
      </div>
      <p class={problem !== "" || history[0]?.failed ? "small chaos-problem" : "small faint"} role="status">
        {problem || (history[0]?.text ?? "Switch on Hammer, then kill the leader.")}
      </p>
    </Card>
  );
}

interface CutButtonProps {
  readonly chaos: Chaos;
  readonly id: string | undefined;
  readonly name: string;
}

function CutButton({ chaos: { local, busy, perform }, id = "", name }: CutButtonProps): VNode {
  const cut = cutForSelection(local?.nodes ?? [], new Set([id]), "both");
  const disabled = cut === undefined || busy.includes("links");
  return (
    <ActionButton kind="danger" disabled={disabled} onPress={() => cut && perform({ kind: "links", ...cut })}>
      Cut off {name}
    </ActionButton>
  );
}

interface NodeFaultsProps {
  readonly chaos: Chaos;
  readonly id: string;
  readonly onClose: () => void;
}

/** The dialog closes with the first action, so that the user sees the effect. */
export function NodeFaults({ chaos, id, onClose }: NodeFaultsProps): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const perform = (action: ChaosAction): void => {
    dialog.current?.close();
    chaos.perform(action);
  };
  return (
    <dialog ref={dialog} class="chaos-dialog" aria-labelledby="node-faults" onClose={onClose}>
      <div class="chaos-title">
        <h2 id="node-faults">Break {id}</h2>
        <ActionButton kind="quiet small" onPress={() => dialog.current?.close()}>
          Close
        </ActionButton>
      </div>
      <ChaosNodes chaos={{ ...chaos, perform }} only={id} />
      <CutButton chaos={{ ...chaos, perform }} id={id} name={id} />
    </dialog>
  );
}
