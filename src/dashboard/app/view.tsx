import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { respondingBase } from "../model/view.ts";
import { ClusterPage } from "../views/cluster.tsx";
import type { Route } from "./route.ts";
import { currentAddress } from "./router.tsx";
import { useCluster } from "./services.ts";

let render: ((route: Route) => VNode) | undefined;

export async function loadViews(): Promise<void> {
  try {
    const { renderDeferredView } = await import("../views/deferred.tsx");
    render = renderDeferredView;
  } catch {
    render = () => <LoadFailure />;
  }
}

export function View({ route }: { readonly route: Route }): VNode {
  const [, setLoaded] = useState(render !== undefined);
  // Load right after the first paint. By the first click, the page's node may be dead or upgraded.
  useEffect(() => void loadViews().then(() => setLoaded(true)), []);
  if (route.view === "cluster") return <ClusterPage />;
  return render?.(route) ?? <p class="faint">Loading …</p>;
}

/** A browser remembers a failed import, and the page may not run another node's scripts, so only a reload helps. */
function LoadFailure(): VNode {
  return (
    <p class="notice" role="alert">
      This view could not be loaded. <a href={useCluster(respondingBase) + currentAddress()}>Reload it</a>
    </p>
  );
}
