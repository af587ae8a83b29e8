import type { VNode } from "preact";
import { nodeHue } from "../format.ts";

export function NodeDot({ id }: { readonly id: string }): VNode {
  return <span class="dot" aria-hidden="true" style={{ "--hue": `var(--node-${nodeHue(id)})` }} />;
}
