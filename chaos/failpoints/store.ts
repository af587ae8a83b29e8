/** Wraps a store and reports its progress to a failpoint. */

import type { IncomingSnapshot, NodeStore } from "../../src/store/index.ts";
import type { Failpoint } from "./failpoint.ts";
import type { NodePoint } from "./points.ts";

type LogWrite = Parameters<NodeStore["write"]>[0];

export function wrapStore(store: NodeStore, failpoint: Failpoint): NodeStore {
  failpoint.reach("afterRecovery");
  let { term, vote } = store.recovered.hardState;
  const isVote = ({ hardState }: LogWrite): boolean => {
    if (hardState === undefined || (hardState.term === term && hardState.vote === vote)) return false;
    ({ term, vote } = hardState);
    return true;
  };
  return {
    recovered: store.recovered,
    lastSkipped: store.lastSkipped,
    load: store.load,
    releaseRecovered: () => store.releaseRecovered(),
    write: async (write) => {
      failpoint.reach("beforeWrite");
      await store.write(write);
      if (isVote(write)) failpoint.reach("afterVoteWrite");
      for (const point of pointsOf(write)) failpoint.reach(point);
    },
    apply: async (entries, wantOutcomes) => {
      failpoint.reach("beforeApply");
      const applied = await store.apply(entries, wantOutcomes);
      failpoint.reach("afterApply");
      return applied;
    },
    retainLog: (retention) => store.retainLog(retention),
    loadEntries: (from, through) => store.loadEntries(from, through),
    checkLog: () => store.checkLog(),
    query: (queries) => store.query(queries),
    totals: () => store.totals(),
    digests: () => store.digests(),
    takeSnapshot: async () => {
      const manifest = await store.takeSnapshot();
      failpoint.reach("afterSnapshot");
      return manifest;
    },
    restore: async (meta) => {
      const applied = await store.restore(meta);
      failpoint.reach("afterRestore");
      return applied;
    },
    latestSnapshot: () => store.latestSnapshot(),
    holdSnapshot: (meta) => store.holdSnapshot(meta),
    releaseSnapshot: (meta) => store.releaseSnapshot(meta),
    verifySnapshot: (meta) => store.verifySnapshot(meta),
    receiveSnapshot: async (manifest) => wrapIncoming(await store.receiveSnapshot(manifest), failpoint),
    diskBytes: () => store.diskBytes(),
    measureSpace: (needsSpace) => store.measureSpace(needsSpace),
    logWritten: () => store.logWritten(),
    close: () => store.close(),
  };
}

/** The points that a durable write has reached. */
function pointsOf({ append, compact, install }: LogWrite): readonly NodePoint[] {
  return [
    ...(append.length > 0 ? (["afterWrite"] as const) : []),
    ...(compact === undefined ? [] : (["afterCompacting"] as const)),
    ...(install === undefined ? [] : (["afterInstallWrite"] as const)),
  ];
}

function wrapIncoming(incoming: IncomingSnapshot, failpoint: Failpoint): IncomingSnapshot {
  return {
    get offset() {
      return incoming.offset;
    },
    write: async (chunk) => {
      await incoming.write(chunk);
      failpoint.reach("whileReceiving");
    },
    finish: async () => {
      const whole = await incoming.finish();
      if (whole) failpoint.reach("afterReceiving");
      return whole;
    },
    abandon: () => incoming.abandon(),
  };
}
