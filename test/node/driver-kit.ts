/** A driver with a scripted reducer and a store that the test provides. */

import { Health } from "../../src/node/decide/health.ts";
import { NodeDriver } from "../../src/node/driver.ts";
import {
  type Effects,
  LocalService,
  NODE_SETTINGS,
  type NodeEvent,
  type NodeReducer,
} from "../../src/node/index.ts";
import { index, nodeId, type SnapshotMeta, term } from "../../src/raft/index.ts";
import { EMPTY_TOTALS } from "../../src/state-machine/index.ts";
import type { NodeStore } from "../../src/store/index.ts";
import { createStateLoad } from "../../src/store/state/state-load.ts";
import type { Packet, Transport } from "../../src/transport/index.ts";
import { initialMeta } from "../raft/initial-meta.ts";

const ONE = nodeId("n1");
const OWN = { id: ONE, incarnation: "0".repeat(32), peer: "127.0.0.1:1", api: "http://127.0.0.1:2" };
const CONFIGURATION = { voters: [ONE], outgoing: [], learners: [], members: [OWN], removed: [] };

/** Maximum number of ticks that the driver reports at once. */
export const CATCH_UP_TICKS = 15;

const NONE: Effects = {
  write: undefined,
  send: [],
  forward: [],
  restore: undefined,
  apply: undefined,
  queries: [],
  responses: [],
  digests: [],
  takeSnapshot: false,
  sendSnapshot: [],
  loadEntries: [],
  trace: [],
};

/** A position in the log of a cluster of one node. */
export function metaAt(position: number): SnapshotMeta {
  return { ...initialMeta(CONFIGURATION), index: index(position), term: term(1) };
}

export interface Script {
  /** The effects that the reducer returns, one element for each batch of events. */
  readonly wants: readonly Partial<Effects>[];
  /** Needs only the methods that the script makes the driver call. */
  readonly store: Partial<NodeStore>;
  readonly onStep?: (event: NodeEvent) => void;
  readonly onSend?: (to: string, packet: Packet) => void;
  readonly onFatal: (error: Error) => void;
  /** One second by default. */
  readonly tickMs?: number;
  /** The next tick at which the reducer has something to do, counted from now; by default each. */
  readonly nextTick?: () => number;
  readonly nextBusyTick?: number;
}

/** The caller has to start and close it. */
export function scriptedDriver(script: Script): NodeDriver {
  const {
    wants,
    store,
    onStep = () => undefined,
    onSend = () => undefined,
    onFatal,
    tickMs = 1_000,
    nextTick = () => 1,
    nextBusyTick = 1,
  } = script;
  const left = [...wants];
  const reducer = {
    step: onStep,
    health: new Health(NODE_SETTINGS.applyStallMs),
    takeEffects: () => ({ ...NONE, ...left.shift() }),
    abandon: () => [],
    lag: () => ({ entries: 0, ageMs: 0, isBehind: false }),
    clusterTimeAheadMs: () => 0,
    clockAheadMs: () => 0,
    configuration: CONFIGURATION,
    committedConfiguration: CONFIGURATION,
    self: ONE,
    catchUpTicks: CATCH_UP_TICKS,
    nextBusyTick,
    get nextTick() {
      return nextTick();
    },
    status: () => ({ leader: undefined, committed: 5, configuration: CONFIGURATION, progress: new Map() }),
  };
  const service = new LocalService({ id: ONE, clusterId: "test", members: [OWN], version: "test" });
  return new NodeDriver({
    clusterId: "test",
    reducer: reducer as unknown as NodeReducer,
    store: { checkLog: async () => undefined, load: createStateLoad(), ...store } as NodeStore,
    own: OWN,
    wantsVote: false,
    onLaterVersion: () => Promise.resolve(),
    transport: { setPeers: () => undefined, send: onSend } as unknown as Transport,
    hints: new Map(),
    totals: EMPTY_TOTALS,
    digests: [],
    tickMs,
    telemetry: service.telemetry,
    onBatch: () => service.cluster.publish(),
    onResponse: (response) => service.respond(response),
    onTrace: () => undefined,
    onFatal,
  });
}
