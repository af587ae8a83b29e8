import { addsData, type Bundle, type Command } from "../../state-machine/index.ts";
import { Bundler, type SubmitBundle } from "./bundler.ts";
import type { ClusterWatch } from "./cluster-view.ts";
import type { NodeService, WriteResult, WritesResult } from "./types.ts";
import { withUpgradeGate } from "./upgrade-gate.ts";

type Writer = Pick<Bundler, "write" | "writeAll">;

export function createWriters(
  cluster: ClusterWatch,
  submit: SubmitBundle,
): Pick<NodeService, "write" | "forward" | "writeNow"> {
  const bundler = (options: Pick<Bundle, "failFast" | "forward" | "canFailOver">): Writer =>
    withResubmission(
      () => new Bundler((bundle, onResult, isFull) => submit({ ...bundle, ...options }, onResult, isFull)),
    );
  const redirecting = bundler({});
  const forwarding = bundler({ forward: true });
  const failFast = bundler({ forward: true, failFast: true });
  const failingOver = bundler({ forward: true, failFast: true, canFailOver: true });
  return {
    write: withUpgradeGate(cluster, (command, access) => redirecting.write(command, access)),
    forward: withUpgradeGate(cluster, (command, access) => forwarding.write(command, access)),
    writeNow: (commands, access, canFailOver) =>
      (canFailOver ? failingOver : failFast).writeAll(commands, access),
  };
}

/**
 * A leader that is short of disk space refuses a whole bundle if one of its commands adds data. The other commands are
 * then submitted again, in bundles that contain no such command.
 */
function withResubmission(createBundler: () => Bundler): Writer {
  const mixed = createBundler();
  const nonGrowing = createBundler();
  const grows = ({ operation }: Command): boolean => operation.kind === "add" || addsData(operation);
  const isRefused = (result: WriteResult | WritesResult): boolean =>
    result.kind === "failed" && result.code === "DISK_FULL";
  return {
    write: (command, access) => {
      const first = mixed.write(command, access);
      return grows(command)
        ? first
        : first.then((result) => (isRefused(result) ? nonGrowing.write(command, access) : result));
    },
    writeAll: (commands, access) => {
      const first = mixed.writeAll(commands, access);
      if (commands.some(grows)) return first;
      return first.then((result) => (isRefused(result) ? nonGrowing.writeAll(commands, access) : result));
    },
  };
}
