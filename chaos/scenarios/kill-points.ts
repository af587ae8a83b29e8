/**
 * Kills nodes at exact points of their work. The nodes run a special entry point with a failpoint in their store and
 * transport.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ProcessCluster } from "../cluster/process-cluster.ts";
import {
  FAILPOINT_NODE,
  FAILPOINT_VARIABLE,
  Failpoint,
  NODE_POINTS,
  type NodePoint,
  SEGMENT_VARIABLE,
  SNAPSHOT_VARIABLE,
} from "../failpoints/index.ts";
import { type CrashPoint, crashAt, type Role, type Trigger } from "../nemesis/crash-point.ts";
import type { Random } from "../random.ts";
import { withExternalData } from "./external-data.ts";
import { type Harness, type PreparedScenario, waitForWrites } from "./scenario.ts";

/** The number of entries between snapshots, and the number of entries kept behind each. */
export const SNAPSHOT_ENTRIES = 50;
/** A node that missed this many entries needs a snapshot, wherever the last one was taken. */
export const LAG: number = 4 * SNAPSHOT_ENTRIES;
/** The entries between two snapshots fill several segments. */
const SEGMENT_BYTES = 2_000;

interface Planned {
  readonly roles: readonly Role[];
  readonly trigger: Trigger;
  /** The node dies at the nth visit of the point. n is drawn from 1 to this number. */
  readonly nthMax: number;
}

const BOTH: readonly Role[] = ["leader", "follower"];
const OFTEN = { trigger: "load", nthMax: 40 } as const;
const SELDOM = { trigger: "load", nthMax: 2 } as const;

const PLAN: Readonly<Record<NodePoint, Planned>> = {
  beforeWrite: { roles: BOTH, ...OFTEN },
  afterWrite: { roles: BOTH, ...OFTEN },
  afterVoteWrite: { roles: ["follower"], trigger: "election", nthMax: 1 },
  beforeAcknowledging: { roles: ["follower"], ...OFTEN },
  afterSendingAppend: { roles: ["leader"], ...OFTEN },
  beforeApply: { roles: BOTH, ...OFTEN },
  afterApply: { roles: BOTH, ...OFTEN },
  afterSnapshot: { roles: BOTH, ...SELDOM },
  afterCompacting: { roles: BOTH, ...SELDOM },
  whileReceiving: { roles: ["follower"], trigger: "lag", nthMax: 1 },
  afterReceiving: { roles: ["follower"], trigger: "lag", nthMax: 1 },
  afterInstallWrite: { roles: ["follower"], trigger: "lag", nthMax: 1 },
  afterRestore: { roles: ["follower"], trigger: "lag", nthMax: 1 },
  afterRecovery: { roles: BOTH, trigger: "start", nthMax: 1 },
};

/** How often a node is killed at each point in each role. */
const TIMES = 2;

/** The number of kills in a run. */
export const KILL_POINTS: number =
  TIMES * Object.values(PLAN).reduce((sum, { roles }) => sum + roles.length, 0);

export async function setUpKillPoints(): Promise<PreparedScenario> {
  const directory = mkdtempSync(join(tmpdir(), "raftally-failpoints-"));
  const cleanUp = (): void => rmSync(directory, { recursive: true, force: true });
  const failpoints = new Map<string, Failpoint>();
  const failpoint = (id: string): Failpoint => {
    const found = failpoints.get(id) ?? new Failpoint(join(directory, id));
    failpoints.set(id, found);
    return found;
  };
  try {
    const cluster = await ProcessCluster.start({
      launch: (id) => ({
        program: FAILPOINT_NODE,
        env: {
          [FAILPOINT_VARIABLE]: failpoint(id).path,
          [SNAPSHOT_VARIABLE]: String(SNAPSHOT_ENTRIES),
          [SEGMENT_VARIABLE]: String(SEGMENT_BYTES),
          // Otherwise each of the many starts strips the types of every file again.
          NODE_COMPILE_CACHE: join(directory, "compiled"),
        },
      }),
    });
    return {
      cluster: withExternalData(cluster, directory, cleanUp),
      run: (harness) => crashAtEachPoint(cluster, harness, failpoint),
    };
  } catch (error) {
    cleanUp();
    throw error;
  }
}

async function crashAtEachPoint(
  cluster: ProcessCluster,
  harness: Harness,
  failpoint: (id: string) => Failpoint,
): Promise<void> {
  for (let round = 0; round < TIMES; round++) {
    for (const crashPoint of harness.random.shuffled(listCrashPoints(failpoint, harness.random)))
      await crashAt(crashPoint, { cluster, harness, lag: LAG });
  }
  await waitForWrites(harness.load, 200);
}

function listCrashPoints(failpoint: (id: string) => Failpoint, random: Random): readonly CrashPoint[] {
  return Object.entries(PLAN).flatMap(([name, { roles, trigger, nthMax }]) => {
    const point = name as NodePoint;
    return roles.map(
      (role): CrashPoint => ({
        name: `${point} (${NODE_POINTS[point]})`,
        role,
        trigger,
        arm: (id) => failpoint(id).arm(point, 1 + random.below(nthMax)),
        disarm: (id) => failpoint(id).disarm(),
        hasFired: (id) => failpoint(id).hasFired,
      }),
    );
  });
}
