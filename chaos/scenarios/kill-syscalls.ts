/** Kills nodes between two system calls. Half of the time the machine loses power too. Needs the shim. */

import { Machines } from "../cluster/machines.ts";
import { FAILPOINT_NODE, FAILPOINT_VARIABLE, SNAPSHOT_VARIABLE } from "../failpoints/index.ts";
import { type CrashPoint, crashAt, type Role, type Trigger } from "../nemesis/crash-point.ts";
import type { Random } from "../random.ts";
import type { ShimPoint } from "../shim/control-page.ts";
import { LAG, SNAPSHOT_ENTRIES } from "./kill-points.ts";
import { type Harness, waitForWrites } from "./scenario.ts";

interface Planned {
  readonly name: string;
  readonly point: ShimPoint;
  /** Part of the path that the system call must concern. */
  readonly pattern: string;
  readonly roles: readonly Role[];
  readonly trigger: Trigger;
  readonly nthMax: number;
}

const BOTH: readonly Role[] = ["leader", "follower"];
const FOLLOWER: readonly Role[] = ["follower"];

const LOG = { pattern: ".wal", roles: BOTH, trigger: "load", nthMax: 40 } as const;
const SNAPSHOT = { pattern: "/snapshots/", roles: BOTH, trigger: "load" } as const;
const INSTALL = { roles: FOLLOWER, trigger: "lag" } as const;
const RECOVERY = { pattern: "", roles: FOLLOWER, trigger: "start" } as const;

const PLAN: readonly Planned[] = [
  { name: "the log: appended and not synced", point: "afterWrite", ...LOG },
  { name: "the log: synced, and nobody was told", point: "afterSync", ...LOG },
  { name: "a snapshot: a part is copied", point: "afterWrite", nthMax: 6, ...SNAPSHOT },
  { name: "a snapshot: a file is synced", point: "afterSync", nthMax: 3, ...SNAPSHOT },
  { name: "a snapshot: before a name changes", point: "beforeName", nthMax: 6, ...SNAPSHOT },
  { name: "a snapshot: after a name changed", point: "afterName", nthMax: 6, ...SNAPSHOT },
  {
    name: "the state: a page is written",
    point: "afterWrite",
    pattern: "state.db",
    roles: BOTH,
    trigger: "load",
    nthMax: 40,
  },
  { name: "an install: a part has arrived", point: "afterWrite", pattern: ".part", nthMax: 1, ...INSTALL },
  {
    name: "an install: the copy is half made",
    point: "afterWrite",
    pattern: "state.db.new",
    nthMax: 1,
    ...INSTALL,
  },
  {
    name: "an install: before a name changes",
    point: "beforeName",
    pattern: "state.db",
    nthMax: 3,
    ...INSTALL,
  },
  {
    name: "an install: after a name changed",
    point: "afterName",
    pattern: "state.db",
    nthMax: 3,
    ...INSTALL,
  },
  { name: "recovery: something is written", point: "afterWrite", nthMax: 3, ...RECOVERY },
  { name: "recovery: before a sync", point: "beforeSync", nthMax: 2, ...RECOVERY },
  { name: "recovery: after a sync", point: "afterSync", nthMax: 2, ...RECOVERY },
];

/** The number of kills in a run. */
export const KILLED_SYSCALLS: number = PLAN.reduce((sum, { roles }) => sum + roles.length, 0);

/** Machines whose nodes take snapshots often. */
export function startSnapshottingMachines(): Promise<Machines> {
  // This entry point is used only for its snapshot setting. Its failpoint is never armed.
  const env = { [FAILPOINT_VARIABLE]: "unarmed.failpoint", [SNAPSHOT_VARIABLE]: String(SNAPSHOT_ENTRIES) };
  return Machines.start(() => ({ program: FAILPOINT_NODE, env }));
}

export async function killSyscalls(machines: Machines, harness: Harness): Promise<void> {
  const { cluster } = machines;
  const { random, load } = harness;
  const whenDead = (id: string): string => {
    if (random.chance(0.5)) return "";
    const { undoneWrites, torn } = machines.disk(id).losePower(random);
    return `its power too: ${undoneWrites} writes lost, ${torn} of them torn`;
  };
  for (const crashPoint of random.shuffled(listCrashPoints(machines, random)))
    await crashAt(crashPoint, { cluster, harness, lag: LAG, whenDead });
  await waitForWrites(load, 200);
  machines.checkModel();
}

function listCrashPoints(machines: Machines, random: Random): readonly CrashPoint[] {
  return PLAN.flatMap(({ name, point, pattern, roles, trigger, nthMax }) =>
    roles.map(
      (role): CrashPoint => ({
        name,
        role,
        trigger,
        arm: (id) => machines.disk(id).control.killAt(point, { nth: 1 + random.below(nthMax), pattern }),
        disarm: (id) => machines.disk(id).control.disarm(),
        hasFired: (id) => !machines.disk(id).control.killIsArmed,
      }),
    ),
  );
}
