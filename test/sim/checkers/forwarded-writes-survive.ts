/**
 * I20 for forwarded writes: a follower hides the loss of its leader or of its request connection from its clients.
 *
 * During the whole run, a node may give up on a forwarded write early only for a reason of its own. At the end of the
 * run, trials on the healthy cluster check that a write does not simply wait for its deadline.
 */

import type { Prng } from "../../../src/base/index.ts";
import type { NodeSettings } from "../../../src/node/index.ts";
import type { BundleResult } from "../../../src/node/service/index.ts";
import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";

const INVARIANT = "I20 forwarded writes survive";

type Deadlines = Pick<NodeSettings, "holdMs" | "writeMs">;

interface Pending {
  readonly arrivedMs: number;
  readonly isFailFast: boolean;
  /** Whether the node has installed a snapshot since, which may hide the write's entry. */
  maybeHidden: boolean;
}

/** The responses of a process that is exiting are not effects of a turn, so this checker does not see them. */
export function forwardedWritesSurvive(
  deadlines: Deadlines,
  now: (node: SimNode) => number,
): Partial<Observer> {
  const pending = new Map<SimNode, Map<number, Pending>>();
  return {
    crashing: (node) => pending.delete(node),
    forwarding(node, event) {
      if (event.kind !== "write" || event.origin !== undefined) return;
      const write = { arrivedMs: now(node), isFailFast: event.bundle.failFast === true, maybeHidden: false };
      pending.set(node, (pending.get(node) ?? new Map()).set(event.id, write));
    },
    acted(node, { write: logWrite, restore, responses }) {
      const writes = pending.get(node);
      if (writes === undefined) return;
      if (logWrite?.install !== undefined || restore !== undefined)
        for (const write of writes.values()) write.maybeHidden = true;
      for (const response of responses) {
        const write = writes.get(response.id);
        if (write === undefined || response.kind !== "write") continue;
        writes.delete(response.id);
        const { result } = response;
        const waitedMs = now(node) - write.arrivedMs;
        if (waitedMs >= minimumWaitMs(result, write, deadlines)) continue;
        const how = result.kind === "failed" ? result.code : result.kind;
        throw new Violation(
          INVARIANT,
          `${node.id} ended bundle ${response.id} with ${how} after ${Math.round(waitedMs)} ms`,
        );
      }
    },
  };
}

/** How long a write must have waited before it may end with this result. */
function minimumWaitMs(result: BundleResult, write: Pending, { holdMs, writeMs }: Deadlines): number {
  if (result.kind === "redirect") return Number.POSITIVE_INFINITY;
  if (result.kind === "applied") return 0;
  if (result.code === "OUTCOME_UNKNOWN") return write.maybeHidden ? 0 : writeMs;
  return result.code === "NO_LEADER" && !write.isFailFast ? holdMs : 0;
}

export interface ForwardingTrial {
  /** The voters. */
  readonly nodes: readonly SimNode[];
  readonly prng: Prng;
  /** The maximum time that a write takes once there is a leader, including a reconnect, ms. */
  readonly writeMs: number;
  /** The minimum time that a write takes, ms. */
  readonly syncMs: number;
  /** Lets virtual time pass, until `isDone` returns true. */
  readonly pass: (ms: number, isDone?: () => boolean) => void;
  readonly write: (node: SimNode, onResult: () => void) => void;
  /**
   * Counts the snapshot installs and the leader's refusals for overload. If the leader's response is lost after one of
   * these, the follower's log may show nothing, so the write may wait for its deadline.
   */
  readonly excuses: () => number;
}

const TRIAL_WRITES = 3;
/** The trial gives up if no leader is elected within this time, ms. Other checkers report that. */
const ELECTION_MS = 30_000;

/**
 * Sends writes to a follower, and causes a fault while they are in flight.
 * @returns the follower, or undefined if the cluster is too small for the trial.
 * @throws {Violation} if a write is still pending although the cluster has had a leader for long enough.
 */
export function tryForwarding(
  trial: ForwardingTrial,
  fault: (follower: SimNode, leader: SimNode) => void,
): SimNode | undefined {
  const { nodes, prng, pass } = trial;
  const findLeader = (): SimNode | undefined => nodes.find(({ reducer }) => reducer?.isLeader === true);
  const leader = findLeader();
  if (leader === undefined || nodes.length < 3) return undefined;
  const follower = prng.pick(nodes.filter((node) => node !== leader));
  const excuses = trial.excuses();
  let pending = TRIAL_WRITES;
  for (let left = TRIAL_WRITES; left > 0; left--) {
    trial.write(follower, () => pending--);
    pass(prng.real() * (2 + trial.syncMs));
  }
  fault(follower, leader);
  pass(ELECTION_MS, () => findLeader() !== undefined);
  const next = findLeader();
  pass(trial.writeMs, () => pending === 0);
  if (pending === 0 || next === undefined || next !== findLeader() || trial.excuses() > excuses)
    return follower;
  throw new Violation(INVARIANT, `${follower.id} still holds ${pending} writes, although ${next.id} leads`);
}
