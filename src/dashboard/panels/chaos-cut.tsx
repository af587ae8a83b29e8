import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { NodeDot } from "../app/node-dot.tsx";
import { cutForSelection, DIRECTIONS, type Direction } from "../chaos/choices.ts";
import type { Cut, LocalState } from "../chaos/control.ts";
import { formatList } from "../format.ts";
import { ActionButton } from "./action-button.tsx";

interface CutFormProps {
  readonly local: LocalState;
  readonly busy: boolean;
  /** Applies a network partition. A partition without groups restores all links. */
  readonly onCut: (cut: Cut) => void;
}

export function CutForm({ local, busy, onCut }: CutFormProps): VNode {
  const [checked, setChecked] = useState<readonly string[]>([]);
  const [direction, setDirection] = useState<Direction>("both");
  const ids = local.nodes.filter(({ state }) => state !== "gone").map(({ id }) => id);
  const chosen = ids.filter((id) => checked.includes(id));
  const toggle = (id: string): void =>
    setChecked(chosen.includes(id) ? chosen.filter((other) => other !== id) : [...chosen, id]);
  const selected = cutForSelection(local.nodes, new Set(chosen), direction);
  const { cut, oneWay = [] } = local.links;
  return (
    <fieldset class="chaos-cut">
      <legend>Links: cut off the selected nodes from the others</legend>
      <span class="chaos-picks">
        {ids.map((id) => (
          <label key={id} class="chaos-pick">
            <input
              type="checkbox"
              class="chaos-check"
              value={id}
              checked={chosen.includes(id)}
              onChange={() => toggle(id)}
            />
            <NodeDot id={id} />
            {id}
          </label>
        ))}
      </span>
      <select
        class="field"
        aria-label="What is cut"
        value={direction}
        onChange={({ currentTarget }) => setDirection(currentTarget.value as Direction)}
      >
        {DIRECTIONS.map((option) => (
          <option key={option.direction} value={option.direction}>
            {option.text}
          </option>
        ))}
      </select>
      <span class="chaos-links">
        <ActionButton disabled={busy || selected === undefined} onPress={() => selected && onCut(selected)}>
          {chosen.length === 0 ? "Select nodes to cut off" : `Cut off ${formatList(chosen)}`}
        </ActionButton>
        <ActionButton
          disabled={busy || ids.length < 2}
          onPress={() => onCut({ groups: ids.map((id) => [id]), oneWay: false })}
        >
          Cut every link
        </ActionButton>
        <ActionButton
          disabled={busy || cut.length + oneWay.length === 0}
          onPress={() => onCut({ groups: [], oneWay: false })}
        >
          Heal all links
        </ActionButton>
      </span>
    </fieldset>
  );
}
