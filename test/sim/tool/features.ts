/**
 * Defines how to turn off each part of a profile. A shrunk case lists only the features that it needs, so a feature
 * that was added later is off in older cases. If you add a field to the profile, add it here.
 */

import { NODE_SETTINGS, RAFT_SETTINGS } from "../../../src/node/index.ts";
import { LIMITS } from "../../../src/state-machine/index.ts";
import { INSTANT_WRITE_BACK, type Profile } from "../engine/profile.ts";

/** The values that turn a feature off. `size` marks a size rather than a fault; other faults depend on it. */
type Off = Partial<Profile> | "size";

export const FEATURES: Readonly<Record<keyof Profile, Off>> = {
  length: "size",
  nodes: "size",
  clients: "size",
  thinkMs: "size",
  keys: "size",
  faultyMs: "size",
  operators: "size",
  tickMs: { tickMs: 10 },
  stallMs: "size",
  replayMs: "size",
  loss: { loss: 0 },
  duplicate: { duplicate: 0 },
  tail: { tail: 0 },
  delayMs: { delayMs: 1 },
  replayOld: { replayOld: 0 },
  codec: { codec: false },
  syncMs: { syncMs: 0 },
  diskMs: { diskMs: 0.5 },
  stall: { stall: 0 },
  partitionEveryMs: { partitionEveryMs: 0 },
  churnEveryMs: { churnEveryMs: 0 },
  clogEveryMs: { clogEveryMs: 0 },
  drift: { drift: false },
  freezeEveryMs: { freezeEveryMs: 0 },
  wallClockEveryMs: { wallClockEveryMs: 0 },
  dieInstalling: { dieInstalling: 0 },
  crashEveryMs: { crashEveryMs: 0 },
  dieEveryMs: { dieEveryMs: 0 },
  dieRecovering: { dieRecovering: 0 },
  troubleEveryMs: { troubleEveryMs: 0 },
  rotEveryMs: { rotEveryMs: 0 },
  sqlite: { sqlite: false },
  cacheBytes: { cacheBytes: INSTANT_WRITE_BACK.cacheBytes },
  writeBackDelayMs: { writeBackDelayMs: 0 },
  writeBackMs: { writeBackMs: 0 },
  segmentBytes: { segmentBytes: 1_000_000 },
  pauseEveryMs: { pauseEveryMs: 0 },
  transferEveryMs: { transferEveryMs: 0 },
  stopEveryMs: { stopEveryMs: 0 },
  snapshotFails: { snapshotFails: 0 },
  snapshotLost: { snapshotLost: 0 },
  snapshotMs: { snapshotMs: 2 },
  changeEveryMs: { changeEveryMs: 0 },
  interrupt: { interrupt: 0 },
  announce: { announce: 0 },
  awayEveryMs: { awayEveryMs: 0 },
  retireMs: "size",
  wipeEveryMs: { wipeEveryMs: 0 },
  forward: { forward: 0 },
  pipelines: { pipelines: 0 },
  disconnectEveryMs: { disconnectEveryMs: 0 },
  resetEveryMs: { resetEveryMs: 0 },
  scripts: { scripts: 0 },
  scriptWrites: { scriptWrites: false },
  billing: { billing: 0 },
  stockCounts: { stockCounts: false },
  tenants: { tenants: false },
  revokeEveryMs: { revokeEveryMs: 0 },
  limiters: { limiters: 0 },
  hasPorts: { hasPorts: false },
  restoresOverrides: { restoresOverrides: false },
  billers: { billers: 0 },
  clawbacks: { clawbacks: false },
  safeDefaults: { safeDefaults: false },
  lateWebhooks: { lateWebhooks: false },
  authors: { authors: false },
  slips: { slips: false },
  namedPeriods: { namedPeriods: false },
  refusals: { refusals: false },
  dropsEvents: { dropsEvents: false },
  measures: { measures: false },
  budgets: { budgets: false },
  estimates: { estimates: false },
  jobs: { jobs: false },
  webhookAfterMs: "size",
  erasures: { erasures: false },
  upgradeMs: { upgradeMs: 0 },
  smallValues: { smallValues: 0 },
  cachedEntries: { cachedEntries: 0 },
  rowMs: { rowMs: 0 },
  massRows: { massRows: 0 },
  webhookOperators: { webhookOperators: 0 },
  accessEveryMs: { accessEveryMs: 0 },
  limits: { limits: LIMITS },
  raft: { raft: RAFT_SETTINGS },
  node: { node: NODE_SETTINGS },
};

/** The profile with all features off. */
export function calm(profile: Profile): Profile {
  const off = Object.values(FEATURES).filter((feature) => feature !== "size");
  return Object.assign({}, profile, ...off) as Profile;
}

/** The features that are on in this profile, by name. */
export function featuresOf(
  profile: Profile,
): readonly { readonly name: string; readonly off: Partial<Profile> }[] {
  return Object.entries(FEATURES).flatMap(([name, off]) => {
    if (off === "size") return [];
    const isOff = Object.entries(off).every(([key, value]) => {
      return JSON.stringify(profile[key as keyof Profile]) === JSON.stringify(value);
    });
    return isOff ? [] : [{ name, off }];
  });
}
