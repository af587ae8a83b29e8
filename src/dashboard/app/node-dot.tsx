import type { VNode } from "preact";
import { nodeHue } from "../format.ts";

/** A dot in the colour of a node. */
export function NodeDot({ id }: { readonly id: string }): VNode {
  return <span class="dot" aria-hidden="true" style={{ "--hue": `var(--node-${nodeHue(id)})` }} />;
}
