import type { VNode } from "preact";
import { formatInteger } from "../format.ts";

export function Figures({ figures }: { readonly figures: Readonly<Record<string, bigint>> }): VNode {
  return (
    <dl class="one-totals">
      {Object.entries(figures).map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{formatInteger(value)}</dd>
        </div>
      ))}
    </dl>
  );
}
