/** Hand-overs between this program and the reducer of the previous release, which accepts every `timeoutNow`. */

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { beforeEach, expect, it } from "vitest";
import { defined } from "../../src/base/index.ts";
import { type Effects, NODE_SETTINGS, type NodeEvent, type NodeReducer } from "../../src/node/index.ts";
import { periodAt } from "../../src/node/service/index.ts";
import { decodePayload, joinBundles } from "../../src/state-machine/index.ts";
import type { ReleasedReducer } from "../sim/released.ts";
import { requires } from "../support/capability.ts";
import { checkOutRelease, RELEASE_0_2 } from "../support/released.ts";
import { add, RAFT, ReducerCluster, TICK_MS } from "./cluster.ts";

const STALL_TICKS = NODE_SETTINGS.applyStallMs / TICK_MS;

let Released: typeof NodeReducer | undefined;

beforeEach(async (context) => {
  requires(context, "history");
  if (Released !== undefined) return;
  const folder = checkOutRelease(RELEASE_0_2.commit);
  const module: unknown = await import(pathToFileURL(join(folder, "src/node/decide/reducer.ts")).href);
  Released = withDecodedBundles((module as { readonly NodeReducer: ReleasedReducer }).NodeReducer);
}, 120_000);

/** The release takes the items of a bundle as objects instead of bytes. */
function withDecodedBundles(released: ReleasedReducer): typeof NodeReducer {
  return class extends released {
    override step(event: NodeEvent, nowMs: number): void {
      if (event.kind !== "write") return super.step(event, nowMs);
      const entry = joinBundles({ elapsed: 0 }, [event.bundle]);
      const bundle = {
        items: decodePayload(entry).items,
        commands: event.bundle.commands,
        bytes: entry.length,
      };
      super.step({ ...event, bundle } as unknown as NodeEvent, nowMs);
    }

    override takeEffects(nowMs: number): Effects {
      return { ...this.drain(nowMs), forward: [] };
    }
  };
}

/** Three members led by n1. The members in `old` run the release. */
function mixed(old: readonly string[]): ReducerCluster {
  const Reducer = defined(Released, "test: the release is loaded");
  const cluster = new ReducerCluster(3, { version: RELEASE_0_2.clusterVersion });
  for (const [seed, member] of cluster.members.entries()) {
    if (!old.includes(member.id)) continue;
    const { id: self, position: base } = member;
    const hardState = { term: base.term, vote: undefined, commit: base.index };
    const settings = { ...RAFT, retainedBytesMax: 1 };
    const raft = {
      self,
      seed,
      hardState,
      base,
      snapshot: undefined,
      entries: [],
      applied: base.index,
      settings,
    };
    Object.assign(member, { reducer: new Reducer({ raft, periodAt, senderId: 1, settings: NODE_SETTINGS }) });
  }
  cluster.elect(cluster.at(1));
  return cluster;
}

it.each([
  [
    "a leader with a stuck state machine transfers leadership to a follower of an older release",
    { old: ["n2", "n3"], stuck: ["n1"], leader: "n2", term: 2 },
  ],
  [
    "a leader of an older release with a stuck state machine transfers leadership to a current follower",
    { old: ["n1"], stuck: ["n1"], leader: "n2", term: 2 },
  ],
  [
    "a leader of an older release keeps leading if all state machines are stuck",
    { old: ["n1"], stuck: ["n1", "n2", "n3"], leader: "n1", term: 1 },
  ],
  [
    "leadership moves once, to the follower of an older release, if all state machines are stuck",
    { old: ["n2"], stuck: ["n1", "n2", "n3"], leader: "n2", term: 2 },
  ],
])("in a mixed-version cluster, %s", (_, { old, stuck, leader, term }) => {
  const cluster = mixed(old);
  for (const member of cluster.members) member.holdMachine = stuck.includes(member.id);
  cluster.write(cluster.at(1), add("a"));
  cluster.tick(3 * STALL_TICKS);
  for (const { reducer } of cluster.members) expect(reducer.status()).toMatchObject({ leader, term });
});
