/**
 * Kills nodes at exact points of their work. The nodes run a special entry point with a fuse in their store and
 * transport.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Cluster } from "../cluster.ts";
import {
  FAULTY_NODE,
  FUSE_VARIABLE,
  Fuse,
  NODE_POINTS,
  type NodePoint,
  SEGMENT_VARIABLE,
  SMALL_VARIABLE,
} from "../faulty/index.ts";
import type { Random } from "../random.ts";
import { type Act, type Stage, served } from "../scenario.ts";
import { stagedWith } from "./staged.ts";
import { type Role, spring, type Trap, type Way } from "./trap.ts";

/** The number of entries between snapshots, and the number of entries kept behind each. */
export const SMALL = 50;
/** A node that missed this many entries needs a snapshot, wherever the last one was taken. */
export const LAG: number = 4 * SMALL;
/** The entries between two snapshots fill several segments. */
const SEGMENT_BYTES = 2_000;

interface Planned {
  readonly roles: readonly Role[];
  readonly way: Way;
  /** The node dies at the nth visit of the point. n is drawn from 1 to this number. */
  readonly nthMax: number;
}

const BOTH: readonly Role[] = ["leader", "follower"];
const OFTEN = { way: "load", nthMax: 40 } as const;
const SELDOM = { way: "load", nthMax: 2 } as const;

const PLAN: Readonly<Record<NodePoint, Planned>> = {
  beforeWrite: { roles: BOTH, ...OFTEN },
  afterWrite: { roles: BOTH, ...OFTEN },
  afterVoteWrite: { roles: ["follower"], way: "election", nthMax: 1 },
  beforeAcknowledging: { roles: ["follower"], ...OFTEN },
  afterSendingAppend: { roles: ["leader"], ...OFTEN },
  beforeApply: { roles: BOTH, ...OFTEN },
  afterApply: { roles: BOTH, ...OFTEN },
  afterSnapshot: { roles: BOTH, ...SELDOM },
  afterCompacting: { roles: BOTH, ...SELDOM },
  whileReceiving: { roles: ["follower"], way: "lag", nthMax: 1 },
  afterReceiving: { roles: ["follower"], way: "lag", nthMax: 1 },
  afterInstallWrite: { roles: ["follower"], way: "lag", nthMax: 1 },
  afterRestore: { roles: ["follower"], way: "lag", nthMax: 1 },
  afterRecovery: { roles: BOTH, way: "start", nthMax: 1 },
};

/** How often a node is killed at each point in each role. */
const TIMES = 2;

/** The number of kills in a run. */
export const KILL_POINTS: number =
  TIMES * Object.values(PLAN).reduce((sum, { roles }) => sum + roles.length, 0);

export async function stageKillPoints(): Promise<Stage> {
  const directory = mkdtempSync(join(tmpdir(), "raftally-fuses-"));
  const cleanUp = (): void => rmSync(directory, { recursive: true, force: true });
  const fuses = new Map<string, Fuse>();
  const fuse = (id: string): Fuse => {
    const found = fuses.get(id) ?? new Fuse(join(directory, id));
    fuses.set(id, found);
    return found;
  };
  try {
    const cluster = await Cluster.start({
      launch: (id) => ({
        program: FAULTY_NODE,
        env: {
          [FUSE_VARIABLE]: fuse(id).path,
          [SMALL_VARIABLE]: String(SMALL),
          [SEGMENT_VARIABLE]: String(SEGMENT_BYTES),
          // Otherwise each of the many starts strips the types of every file again.
          NODE_COMPILE_CACHE: join(directory, "compiled"),
        },
      }),
    });
    return { cluster: stagedWith(cluster, directory, cleanUp), run: (act) => visitAll(cluster, act, fuse) };
  } catch (error) {
    cleanUp();
    throw error;
  }
}

async function visitAll(cluster: Cluster, act: Act, fuse: (id: string) => Fuse): Promise<void> {
  for (let round = 0; round < TIMES; round++) {
    for (const trap of act.random.shuffled(trapsOf(fuse, act.random)))
      await spring(trap, { cluster, act, lag: LAG });
  }
  await served(act.load, 200);
}

function trapsOf(fuse: (id: string) => Fuse, random: Random): readonly Trap[] {
  return Object.entries(PLAN).flatMap(([name, { roles, way, nthMax }]) => {
    const point = name as NodePoint;
    return roles.map(
      (role): Trap => ({
        name: `${point} (${NODE_POINTS[point]})`,
        role,
        way,
        arm: (id) => fuse(id).arm(point, 1 + random.below(nthMax)),
        disarm: (id) => fuse(id).disarm(),
        isSprung: (id) => fuse(id).isBlown,
      }),
    );
  });
}
