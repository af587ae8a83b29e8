import type { ComponentChildren, VNode } from "preact";
import { respondingBase } from "../model/view.ts";
import { useCluster } from "./services.ts";

interface ManualLinkProps {
  /** Begins with `/docs`. */
  readonly path: string;
  readonly target?: "_blank";
  readonly children: ComponentChildren;
}

/** A link to the manual. It leads to another node while the node that served this page is down. */
export function ManualLink({ path, target, children }: ManualLinkProps): VNode {
  return (
    <a href={useCluster(respondingBase) + path} target={target} rel="noopener">
      {children}
    </a>
  );
}
