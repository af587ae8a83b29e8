/** Measures an earlier commit of Raftally in the same run, in turn with the working tree. */

import { join } from "node:path";
import { checkOut, installMissingPackages, versionAt } from "./contenders/installed.ts";
import type { Selected } from "./selection.ts";
import { baselineName, type Contender } from "./types.ts";

export interface Baseline {
  readonly commit: string;
  /** Shortens the workloads that have a longer duration of their own to this many seconds. */
  readonly secondsMax: number;
}

function isBefore(commit: string, version: string | undefined): boolean {
  return version !== undefined && versionAt(commit).localeCompare(version, "en", { numeric: true }) < 0;
}

function atCommit(contender: Contender, commit: string): Contender {
  return {
    ...contender,
    id: baselineName(contender.id),
    name: `${contender.name} (baseline)`,
    probe: async (world) => {
      const { since } = contender;
      if (isBefore(commit, since))
        return { available: false, reason: `these rows need Raftally ${since} or later` };
      const availability = await contender.probe(world);
      return availability.available ? { available: true, version: `commit ${commit}` } : availability;
    },
    start: async (context) => {
      const source = join(context.directory, "source");
      checkOut(commit, source);
      // Node.js finds these packages because the sources and the packed program are both below this directory.
      installMissingPackages(source, context.directory);
      return await contender.start({ ...context, source });
    },
  };
}

/** Adds the baseline after each of Raftally's contenders, with the same workloads. */
export function withBaseline(
  all: readonly Selected[],
  { commit, secondsMax }: Baseline,
): readonly Selected[] {
  return all.flatMap((one) => {
    if (baselineName(one.contender.id) === one.contender.id) return [one];
    const supported = one.workloads.filter(({ since }) => !isBefore(commit, since));
    const workloads = supported.map((workload) =>
      workload.seconds === undefined
        ? workload
        : { ...workload, seconds: Math.min(workload.seconds, secondsMax) },
    );
    return [one, { contender: atCommit(one.contender, commit), workloads }];
  });
}
