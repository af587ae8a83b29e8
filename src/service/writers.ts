/** Builds the write methods of `NodeService`, in the main thread and in each front-end thread. */

import type { Bundle } from "../counter/index.ts";
import { Bundler, type SubmitBundle } from "./bundler.ts";
import type { ClusterWatch } from "./cluster-view.ts";
import type { NodeService } from "./types.ts";
import { withUpgradeGate } from "./upgrade-gate.ts";

export function createWriters(
  cluster: ClusterWatch,
  submit: SubmitBundle,
): Pick<NodeService, "write" | "forward" | "writeNow"> {
  const bundler = (options: Pick<Bundle, "failFast" | "forward">): Bundler =>
    new Bundler((bundle, onResult, isFull) => submit({ ...bundle, ...options }, onResult, isFull));
  const redirecting = bundler({});
  const forwarding = bundler({ forward: true });
  const failFast = bundler({ forward: true, failFast: true });
  return {
    write: withUpgradeGate(cluster, (command, access) => redirecting.write(command, access)),
    forward: withUpgradeGate(cluster, (command, access) => forwarding.write(command, access)),
    writeNow: (commands, access) => failFast.writeAll(commands, access),
  };
}
