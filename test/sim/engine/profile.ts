/** The profile of a seed: sizes, settings, and the frequency of each fault. */

import type { Prng } from "../../../src/base/index.ts";
import { NODE_SETTINGS, type NodeSettings, RAFT_SETTINGS } from "../../../src/node/index.ts";
import type { RaftSettings } from "../../../src/raft/index.ts";
import { LIMITS, type Limits } from "../../../src/state-machine/index.ts";

/**
 * `short`: a few seconds full of faults. `long`: many seconds, with leaders that are cut off all the time, for rare
 * coincidences. `calm`: minutes with faults seconds apart.
 */
export const RUN_LENGTHS = ["short", "long", "calm"] as const;
export type RunLength = (typeof RUN_LENGTHS)[number];

export interface Profile {
  readonly length: RunLength;
  readonly nodes: number;
  readonly clients: number;
  /** Maximum pause of a client between two operations, ms. */
  readonly thinkMs: number;
  readonly keys: number;
  /** The length of a tick, ms of the node's clock. */
  readonly tickMs: number;
  /** Virtual time with faults, before everything heals, ms. */
  readonly faultyMs: number;
  /** Chance that a message is lost. */
  readonly loss: number;
  /** Chance that a message arrives twice, the second time up to `replayMs` later. */
  readonly duplicate: number;
  readonly replayMs: number;
  /** Delay of a message: at least `delayMs`, exponential beyond it. Unequal delays reorder. */
  readonly delayMs: number;
  /** Chance that a message takes up to `replayMs` longer, to get late answers of an earlier term. */
  readonly tail: number;
  /** Chance that an old message arrives again. */
  readonly replayOld: number;
  /** Whether the real codec encodes and decodes messages. */
  readonly codec: boolean;
  /** Whether the states are in SQLite, which is slower. */
  readonly sqlite: boolean;
  /** The memory of each node's working set, bytes. */
  readonly cacheBytes: number;
  /** The maximum delay between an apply and its write-back, unless memory is short or a scan or snapshot waits, ms. */
  readonly writeBackDelayMs: number;
  /** The usual maximum time that a write-back takes to reach the disk, and again to end, ms. */
  readonly writeBackMs: number;
  /** The size of a log segment, bytes. */
  readonly segmentBytes: number;
  /** Minimum duration of a flush, and the maximum extra, ms. */
  readonly syncMs: number;
  readonly diskMs: number;
  /** Chance that a flush takes up to `stallMs` longer. */
  readonly stall: number;
  readonly stallMs: number;
  /** Mean ms between two faults of each kind; 0 for never. */
  readonly partitionEveryMs: number;
  /** A leader is cut off with open writes until there is about to be a new one. */
  readonly churnEveryMs: number;
  /** Links hold their messages back for a while. */
  readonly clogEveryMs: number;
  readonly crashEveryMs: number;
  readonly pauseEveryMs: number;
  readonly transferEveryMs: number;
  readonly stopEveryMs: number;
  /** Mean ms between two processes that die between two effects of a turn. */
  readonly dieEveryMs: number;
  /** Chance that a process dies during recovery. */
  readonly dieRecovering: number;
  /** Mean ms between two disks that are slow, stall, fail or are full for a while. */
  readonly troubleEveryMs: number;
  /** Whether the clocks of the nodes have different speeds. */
  readonly drift: boolean;
  /** Mean ms between two clocks that stop for a while, and between two wall clocks that are changed. */
  readonly freezeEveryMs: number;
  readonly wallClockEveryMs: number;
  /** Chance that a process dies when it receives or installs a snapshot. */
  readonly dieInstalling: number;
  /** Mean ms between two flipped bits. */
  readonly rotEveryMs: number;
  /** Chance that a snapshot transfer fails, and that it never ends. */
  readonly snapshotFails: number;
  readonly snapshotLost: number;
  /** Maximum duration of a snapshot transfer, ms. */
  readonly snapshotMs: number;
  /** Mean ms between two changes of the membership; 0 for never. */
  readonly changeEveryMs: number;
  /** Concurrent operators. */
  readonly operators: number;
  /** Chance that a fault hits a leader that has just appended a configuration. */
  readonly interrupt: number;
  /** Chance that a joining node asks for a vote, and that a restarted one has a new address. */
  readonly announce: number;
  /** Mean ms between two nodes that are cut off during several membership changes. */
  readonly awayEveryMs: number;
  /** When a removed node is switched off for good, ms; 0 for never. */
  readonly retireMs: number;
  /** Mean ms between two disks that are wiped. */
  readonly wipeEveryMs: number;
  /** Chance that a client asks for its write to be forwarded. */
  readonly forward: number;
  /** The number of clients that pipeline forwarded writes. */
  readonly pipelines: number;
  /** The number of clients that send scripts, and whether they may write. */
  readonly scripts: number;
  readonly scriptWrites: boolean;
  /** Mean ms between two request connections that break while their Raft link stays up. */
  readonly disconnectEveryMs: number;
  /** Mean ms between two times that all wall clocks go a year ahead, are corrected, and the cluster time is reset. */
  readonly resetEveryMs: number;
  /** Chance that a write is one of billing.ts: a quota, an event or a reservation. */
  readonly billing: number;
  /** Whether some of those writes set the counter that has the holds, with `withoutHolds`. */
  readonly stockCounts: boolean;
  /** Whether two thirds of the clients belong to tenants. */
  readonly tenants: boolean;
  /** Mean ms between two changes of the access rules (revocations.ts); 0 for never. */
  readonly revokeEveryMs: number;
  /** The number of clients that check limits while an operator changes the policies (limit-clients.ts). */
  readonly limiters: number;
  /** Whether some of their subjects are addresses with a port. */
  readonly hasPorts: boolean;
  /** Whether the operator restores overrides before it creates a deleted policy again. */
  readonly restoresOverrides: boolean;
  /** The number of clients that reserve and record usage while a job writes invoices (usage-clients.ts). */
  readonly billers: number;
  /** With `billers`, some voids take back what their grants have paid. */
  readonly clawbacks: boolean;
  /** With `billers`, clients send the flags and dated grants of cluster version 11, and requests that it refuses. */
  readonly safeDefaults: boolean;
  /** Whether billers also send sign-ups twice, and grants that have expired since their `asOf`. */
  readonly lateWebhooks: boolean;
  /** Whether the changes of billers have authors. */
  readonly authors: boolean;
  /** With `billers`, clients edit `max`, bill periods again, and increment their counters directly. */
  readonly slips: boolean;
  /** With `slips`: writes to periods that have no row, or belong to another calendar. */
  readonly namedPeriods: boolean;
  /** Whether billers also send bursts of calls that exceed a quota with notices. */
  readonly refusals: boolean;
  /** With `limiters`: policies that get `keepEvents` while their events are redelivered. */
  readonly dropsEvents: boolean;
  /** With `billers`, the quotas of plan-clients.ts count distinct IDs and peaks. */
  readonly measures: boolean;
  /** With `billers`, the calls of plan-clients.ts have labels, and their subjects have budgets. */
  readonly budgets: boolean;
  /** With `billers`, plan-clients.ts reserves, settles and cancels estimates in rate limits. */
  readonly estimates: boolean;
  /** With `billers`, clients retry jobs, check seats, and set stock that has holds. */
  readonly jobs: boolean;
  /** With `billers`, the webhook is added this late, and posts its backlog concurrently to a receiver that seldom fails. */
  readonly webhookAfterMs: number;
  /** With `billers`, subjects are erased, and periods get new expiries (erasure-clients.ts). */
  readonly erasures: boolean;
  /**
   * The cluster starts at `FIRST_VERSION`, which its first leader raises to `OLDEST_PEER_VERSION`. Its nodes then report
   * `NEWEST_VERSION` one by one, the last after this many ms. With 0, the cluster starts at the newest version.
   */
  readonly upgradeMs: number;
  /** Chance that a request is about a key that can hold a string or a hash (small-commands.ts). */
  readonly smallValues: number;
  /** The applied entries that a node keeps in memory (P15); 0 for the product's limits. */
  readonly cachedEntries: number;
  /** The time that an apply takes for each row that it touches, ms. */
  readonly rowMs: number;
  /** The number of rows that fall due together, a few times in a run (mass-deadlines.ts). */
  readonly massRows: number;
  /** The number of operators who change a webhook at once (webhook-operators.ts). */
  readonly webhookOperators: number;
  /** Mean ms between two changes of access that separate the attempts of a write (access-changes.ts); 0 for never. */
  readonly accessEveryMs: number;
  readonly limits: Limits;
  readonly raft: RaftSettings;
  readonly node: NodeSettings;
}

export type Timing = Pick<Profile, "raft" | "tickMs">;

/** Limits so small that windows end and memories are full within seconds. */
const TIGHT: Limits = {
  windowMs: 1_500,
  floorMs: 300,
  capacity: 8,
  sessionsMax: 2,
  sessionPendingMax: 4,
  sessionBytesMax: LIMITS.sessionBytesMax,
  idsRemoved: 2,
  expiredRemoved: 1_000,
};

/** The length of a tick, ms. Calm runs, which are mostly ticks, also have longer ones. */
const TICKS_MS = { usual: 10, calm: [10, 20, 20, 40] } as const;
/** When removed nodes are switched off, ms. */
const RETIRE_CALM_MS = [5_000, 20_000, 60_000] as const;

/** All rows fit in memory, and changes are written back as soon as they are applied. */
export const INSTANT_WRITE_BACK = { cacheBytes: 134_217_728, writeBackDelayMs: 0, writeBackMs: 0 } as const;
/** A counter takes about 100 bytes, and a run has about ten. */
const CACHES_BYTES = [200, 400, 800, 2_000, 10_000, INSTANT_WRITE_BACK.cacheBytes] as const;

const NO_FORWARDING = { forward: 0, pipelines: 0, disconnectEveryMs: 0 } as const;

const CHANCE_OF_FORWARDING = 0.4;
const CHANCE_OF_SCRIPTS = 0.5;
const CHANCE_OF_BILLING = 0.3;
const CHANCE_OF_LIMITERS = 0.15;
const CHANCE_OF_SQLITE = 0.03;
const CHANCE_OF_SLOW_DISKS = 0.1;
const SYNCS_MS = [10, 50, 100, 200, 400, 1_000] as const;

/** How much rarer faults are in a calm run. */
const CALM_FACTOR = 50;

/** @param length drawn by default. */
export function drawProfile(prng: Prng, length: RunLength = drawLength(prng)): Profile {
  const swarm = drawSwarm(prng);
  const isCalm = length === "calm";
  const diskMs = prng.pick(isCalm ? [0.5, 3, 10] : [0.5, 3, 20, 60]);
  const tickMs = isCalm ? prng.pick(TICKS_MS.calm) : TICKS_MS.usual;
  const nodes = Math.min(drawNodes(prng, swarm.has("membership")), isCalm ? 3 : 7);
  const profile: Profile = {
    length,
    nodes,
    ...drawLoad(prng, length),
    ...drawLinks(prng, swarm, isCalm),
    ...drawEvery(prng, swarm, isCalm ? CALM_FACTOR : 1),
    syncMs: 0,
    diskMs,
    stall: swarm.has("stall") ? 0.015 : 0,
    stallMs: prng.pick([200, 800, 3_000]),
    dieRecovering: swarm.has("recovery") ? 0.2 : 0,
    dieInstalling: swarm.has("install") ? 0.2 : 0,
    drift: swarm.has("drift"),
    sqlite: length === "short" && nodes <= 5 && prng.chance(CHANCE_OF_SQLITE),
    ...INSTANT_WRITE_BACK,
    ...NO_FORWARDING,
    resetEveryMs: 0,
    scripts: 0,
    scriptWrites: false,
    billing: 0,
    stockCounts: false,
    tenants: false,
    revokeEveryMs: 0,
    limiters: 0,
    hasPorts: false,
    restoresOverrides: false,
    billers: 0,
    clawbacks: false,
    safeDefaults: false,
    lateWebhooks: false,
    authors: false,
    slips: false,
    namedPeriods: false,
    refusals: false,
    dropsEvents: false,
    measures: false,
    budgets: false,
    estimates: false,
    jobs: false,
    webhookAfterMs: 0,
    erasures: false,
    upgradeMs: 0,
    smallValues: 0,
    cachedEntries: 0,
    rowMs: 0,
    massRows: 0,
    webhookOperators: 0,
    accessEveryMs: 0,
    retireMs: isCalm ? prng.pick(RETIRE_CALM_MS) : 0,
    segmentBytes: prng.pick([700, 4_000, 60_000, 1_000_000]),
    snapshotFails: swarm.has("transfer") ? 0.3 : 0,
    snapshotLost: swarm.has("transfer") ? 0.2 : 0,
    snapshotMs: prng.pick([2, 50, 400]),
    operators: swarm.has("membership") ? prng.pick([1, 2, 3]) : 0,
    interrupt: swarm.has("interrupt") ? 0.3 : 0,
    announce: swarm.has("announce") ? 0.5 : 0,
    limits: prng.chance(0.3) ? TIGHT : LIMITS,
    tickMs,
    raft: drawRaft(prng, isCalm, tickMs),
    node: drawNode(prng, diskMs),
  };
  if (length === "long") return exposed(prng, profile);
  const changing = withAutoremove(prng, profile);
  return changing.changeEveryMs > 0 && !isCalm && prng.chance(0.2) ? withLongSuffixes(changing) : changing;
}

/**
 * On some seeds, flushes take as long as on a cloud disk under load. They have the timeouts that the doctor advises,
 * and more clients.
 */
export function onDrawnDisks(prng: Prng, profile: Profile): Profile {
  if (profile.length !== "short" || !prng.chance(CHANCE_OF_SLOW_DISKS)) return profile;
  const syncMs = prng.pick(SYNCS_MS);
  const { raft, node, tickMs } = profile;
  return {
    ...profile,
    syncMs,
    clients: Math.max(profile.clients, 10),
    raft: { ...raft, electionTicks: Math.max(raft.electionTicks, Math.ceil(syncMs / 3 / tickMs)) },
    // Not shorter than a write takes on a healthy cluster, where many clients share each flush.
    node: {
      ...node,
      writeMs: node.writeMs + 8 * syncMs,
      readMs: node.readMs + 4 * syncMs,
      entryBytesMax: Math.max(node.entryBytesMax, 500),
    },
  };
}

/** Draws the size of the working set and the timing of its write-backs. */
export function withDrawnCache(prng: Prng, profile: Profile): Profile {
  const cacheBytes = prng.pick(CACHES_BYTES);
  return {
    ...profile,
    cacheBytes,
    writeBackDelayMs: prng.pick([5, 50, 500]),
    // With a tiny cache nearly every entry waits for a write-back, so slow write-backs would make all requests time out.
    writeBackMs: prng.pick(cacheBytes < 2_000 ? [0.2, 1] : [1, 5]),
  };
}

/** On some seeds, clients ask followers to forward their writes. */
export function withDrawnForwarding(prng: Prng, profile: Profile): Profile {
  if (!prng.chance(CHANCE_OF_FORWARDING)) return profile;
  const { node, length } = profile;
  // With the product's deadlines, a write outlasts an election.
  const deadlines = prng.chance(0.6)
    ? { holdMs: NODE_SETTINGS.holdMs, writeMs: Math.max(node.writeMs, NODE_SETTINGS.writeMs) }
    : {};
  return {
    ...profile,
    forward: prng.pick([0.1, 0.5, 1]),
    pipelines: prng.between(1, 3),
    disconnectEveryMs: prng.chance(0.7) ? prng.between(20, 300) * (length === "calm" ? CALM_FACTOR : 1) : 0,
    node: {
      ...node,
      ...deadlines,
      forwardedBytesMax: prng.pick([1, 400, 2_000, NODE_SETTINGS.forwardedBytesMax]),
    },
  };
}

/** On some of the seeds with forwarding, clients also send scripts. */
export function withDrawnScripts(prng: Prng, profile: Profile): Profile {
  if (profile.forward === 0 || !prng.chance(CHANCE_OF_SCRIPTS)) return profile;
  return { ...profile, scripts: prng.between(1, 4), scriptWrites: prng.chance(0.85) };
}

const CHANCE_OF_RESETS = 0.15;

/** On some seeds, clients use quotas, events and reservations, and may belong to tenants. */
export function withDrawnBilling(prng: Prng, profile: Profile, seed: number): Profile {
  if (!prng.chance(CHANCE_OF_BILLING)) return profile;
  return {
    ...profile,
    billing: prng.pick([0.2, 0.6]),
    tenants: prng.chance(0.6),
    stockCounts: seed > HUNTING_SEEDS && prng.chance(0.5),
  };
}

/** Mutants are hunted on the seeds up to this one, which therefore keep their runs. */
const HUNTING_SEEDS = 250;

/** On some of the later seeds, clients use strings and hashes. */
export function withDrawnSmallValues(prng: Prng, profile: Profile, seed: number): Profile {
  return seed > HUNTING_SEEDS && prng.chance(0.2) ? { ...profile, smallValues: 0.4 } : profile;
}

/** On some of the later seeds, nodes keep only a few applied entries in memory. */
export function withDrawnUnloading(prng: Prng, profile: Profile, seed: number): Profile {
  if (seed <= HUNTING_SEEDS || !prng.chance(0.3)) return profile;
  return { ...profile, cachedEntries: prng.pick([1, 4, 20]) };
}

/** On some of the later short runs, many rows fall due together, and applies take time. */
export function withDrawnBacklogs(prng: Prng, profile: Profile, seed: number): Profile {
  if (seed <= HUNTING_SEEDS || profile.length !== "short" || !prng.chance(0.2)) return profile;
  return { ...profile, rowMs: prng.pick([0.02, 0.1]), massRows: prng.pick([60, 240]) };
}

/** On some of the later short runs, operators race to change a webhook. */
export function withDrawnWebhookOperators(prng: Prng, profile: Profile, seed: number): Profile {
  if (seed <= HUNTING_SEEDS || profile.length !== "short" || !prng.chance(0.2)) return profile;
  return { ...profile, webhookOperators: prng.between(2, 3) };
}

/** On some of the later short runs, access changes between the attempts of a write. */
export function withDrawnAccessChanges(prng: Prng, profile: Profile, seed: number): Profile {
  if (seed <= HUNTING_SEEDS || profile.length !== "short" || !prng.chance(0.2)) return profile;
  return { ...profile, accessEveryMs: prng.pick([100, 400]) };
}

/** On some of the later runs with invoices, subjects are erased. */
export function withDrawnErasures(prng: Prng, profile: Profile, seed: number): Profile {
  return seed > HUNTING_SEEDS && prng.chance(0.6) ? { ...profile, erasures: profile.billers > 0 } : profile;
}

/** An entry has about this size, so that sometimes the number of entries is the limit, and sometimes their bytes. */
const USUAL_ENTRY_BYTES = 150;

export function logCache(cachedEntries: number): Pick<RaftSettings, "cachedEntriesMax" | "cachedBytesMax"> {
  const { cachedEntriesMax, cachedBytesMax } = RAFT_SETTINGS;
  if (cachedEntries === 0) return { cachedEntriesMax, cachedBytesMax };
  return { cachedEntriesMax: cachedEntries, cachedBytesMax: cachedEntries * USUAL_ENTRY_BYTES };
}

/** On some short runs, clients check limits. */
export function withDrawnLimiters(prng: Prng, profile: Profile, seed: number): Profile {
  if (profile.length !== "short" || !prng.chance(CHANCE_OF_LIMITERS)) return profile;
  const limiters = prng.between(4, 8);
  // A clock reset reopens closed periods. On slow disks, the entries that close periods keep the log from settling.
  const hasInvoices = profile.resetEveryMs === 0 && profile.syncMs === 0 && prng.chance(0.6);
  const upgradeMs = prng.chance(0.35) ? Math.round(profile.faultyMs / 2) : 0;
  const cluster = profile.syncMs === 0 && prng.chance(0.6) ? responsive(profile) : profile;
  const hasPorts = seed > HUNTING_SEEDS;
  return {
    ...cluster,
    limiters,
    hasPorts,
    restoresOverrides: seed > HUNTING_SEEDS,
    billers: hasInvoices ? 3 : 0,
    upgradeMs,
    clawbacks: seed > HUNTING_SEEDS,
    safeDefaults: seed > HUNTING_SEEDS,
    lateWebhooks: seed > HUNTING_SEEDS && seed % 2 === 0,
    authors: seed > HUNTING_SEEDS,
    slips: seed > HUNTING_SEEDS && seed % 3 === 0,
    namedPeriods: seed > HUNTING_SEEDS && seed % 6 === 3,
    refusals: seed > HUNTING_SEEDS && seed % 6 === 1,
    dropsEvents: seed > HUNTING_SEEDS && seed % 7 === 5,
    measures: seed > 2 * HUNTING_SEEDS && seed % 5 === 0,
    budgets: seed > 2 * HUNTING_SEEDS && seed % 5 === 1,
    estimates: seed > 2 * HUNTING_SEEDS && seed % 5 === 2,
    jobs: seed > HUNTING_SEEDS,
  };
}

/** A referral or an invoice needs a long chain of successful requests, which the usual rate of faults seldom allows. */
function responsive(profile: Profile): Profile {
  const { loss, tail, stall, delayMs, raft, node } = profile;
  const rarer = Object.keys(EVERY).map((name) => [name, 8 * profile[name as Timed]]);
  return {
    ...profile,
    ...Object.fromEntries(rarer),
    clients: 3,
    thinkMs: 30,
    loss: loss / 8,
    tail: tail / 8,
    stall: stall / 8,
    delayMs: Math.min(delayMs, 3),
    diskMs: Math.min(profile.diskMs, 3),
    raft: { ...raft, messageBytesMax: 1_048_576, uncommittedBytesMax: 1_048_576 },
    node: { ...node, pendingBytesMax: 1_048_576 },
  };
}

/** On some seeds that forward writes, an operator revokes tokens. */
export function withDrawnRevocations(prng: Prng, profile: Profile): Profile {
  if (profile.forward === 0 || !prng.chance(0.4)) return profile;
  return { ...profile, revokeEveryMs: prng.pick([60, 400]) };
}

/** On some seeds, an operator resets the cluster time (clock-resets.ts). */
export function withDrawnResets(prng: Prng, profile: Profile): Profile {
  if (!prng.chance(CHANCE_OF_RESETS)) return profile;
  // A wrong time takes a second to spread, and its correction another. Faults must continue after the reset.
  return { ...profile, resetEveryMs: profile.faultyMs / 4, faultyMs: Math.max(profile.faultyMs, 6_000) };
}

function drawLength(prng: Prng): RunLength {
  const dice = prng.real();
  if (dice < 0.03) return "long";
  return dice < 0.05 ? "calm" : "short";
}

/** Any size if the membership changes, otherwise mostly three or five. */
function drawNodes(prng: Prng, changes: boolean): number {
  if (changes) return prng.pick([1, 1, 2, 2, 3, 3, 3, 3, 4, 4, 5, 5, 6, 7]);
  return prng.pick([1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 5, 7]);
}

function drawLoad(prng: Prng, length: RunLength): Pick<Profile, "clients" | "thinkMs" | "keys" | "faultyMs"> {
  const keys = prng.between(1, 4);
  if (length === "calm") {
    return {
      keys,
      clients: prng.pick([2, 3]),
      thinkMs: prng.pick([500, 2_000]),
      faultyMs: prng.between(200_000, 500_000),
    };
  }
  const clients = prng.pick([3, 6, 10, 24]);
  const thinkMs = prng.pick([1, 5, 30]);
  return { keys, clients, thinkMs, faultyMs: prng.between(2_000, 5_000) };
}

function drawLinks(
  prng: Prng,
  swarm: ReadonlySet<Feature>,
  isCalm: boolean,
): Pick<Profile, "loss" | "duplicate" | "replayMs" | "delayMs" | "tail" | "replayOld" | "codec"> {
  return {
    loss: swarm.has("loss") ? prng.real() * (isCalm ? 0.03 : 0.3) : 0,
    duplicate: swarm.has("duplicate") ? prng.real() * (isCalm ? 0.03 : 0.3) : 0,
    replayMs: prng.pick([20, 300, 2_000]),
    delayMs: swarm.has("delay") ? prng.real() * 20 : prng.real() * 2,
    tail: swarm.has("tail") ? prng.real() * (isCalm ? 0.02 : 0.15) : 0,
    replayOld: swarm.has("replay") ? 0.003 : 0,
    codec: prng.chance(0.1),
  };
}

type Timed = Exclude<
  Extract<keyof Profile, `${string}EveryMs`>,
  keyof typeof NO_FORWARDING | "revokeEveryMs" | "resetEveryMs" | "accessEveryMs"
>;

/** The feature, and the bounds of the mean interval, ms. */
const EVERY: Readonly<Record<Timed, readonly [Feature, number, number]>> = {
  partitionEveryMs: ["partition", 100, 900],
  churnEveryMs: ["churn", 150, 600],
  clogEveryMs: ["clog", 150, 900],
  crashEveryMs: ["crash", 150, 1_200],
  pauseEveryMs: ["pause", 150, 1_000],
  transferEveryMs: ["handover", 60, 500],
  stopEveryMs: ["stop", 300, 1_500],
  dieEveryMs: ["death", 200, 1_500],
  troubleEveryMs: ["trouble", 300, 2_000],
  freezeEveryMs: ["freeze", 300, 2_000],
  wallClockEveryMs: ["wallClock", 100, 1_000],
  changeEveryMs: ["membership", 10, 400],
  awayEveryMs: ["away", 300, 1_500],
  wipeEveryMs: ["wipe", 300, 2_000],
  rotEveryMs: ["rot", 300, 2_000],
};

function drawEvery(prng: Prng, swarm: ReadonlySet<Feature>, factor: number): Pick<Profile, Timed> {
  const drawn = Object.entries(EVERY).map(([name, [feature, low, high]]) => {
    const everyMs = factor * prng.between(low, high);
    return [name, swarm.has(feature) ? everyMs : 0];
  });
  return Object.fromEntries(drawn) as Pick<Profile, Timed>;
}

/**
 * Silent members are removed automatically. Disks are then never lost, since the next removal could lose the quorum.
 */
function withAutoremove(prng: Prng, profile: Profile): Profile {
  const mayLoseDisks = profile.wipeEveryMs > 0 || profile.rotEveryMs > 0;
  if (profile.changeEveryMs === 0 || mayLoseDisks || !prng.chance(0.7)) return profile;
  const autoremoveMs = prng.pick([120, 300, 800]);
  return { ...profile, node: { ...profile.node, autoremoveMs, wantedVoters: prng.between(1, 3) } };
}

/**
 * Cuts off leaders repeatedly while reads and late answers reach them. This finds answers to an old round of reads that
 * are mistaken for answers to a new one.
 */
function exposed(prng: Prng, profile: Profile): Profile {
  return {
    ...profile,
    nodes: prng.pick([3, 3, 5]),
    clients: prng.pick([10, 24]),
    thinkMs: prng.pick([5, 30]),
    faultyMs: prng.between(10_000, 20_000),
    duplicate: 0.1 + prng.real() * 0.2,
    tail: 0.05 + prng.real() * 0.1,
    replayMs: 1_000,
    partitionEveryMs: prng.between(300, 700),
    pauseEveryMs: prng.between(300, 1_000),
    diskMs: prng.pick([0.5, 3]),
  };
}

/** Leaders that are cut off gather long suffixes, and frequent snapshots replace these. */
function withLongSuffixes(profile: Profile): Profile {
  const { raft, node } = profile;
  return {
    ...profile,
    nodes: Math.max(3, profile.nodes),
    clients: 3,
    thinkMs: 30,
    churnEveryMs: 250,
    snapshotMs: 2,
    raft: { ...raft, trailingEntriesMax: 0, retainedBytesMax: 0, uncommittedBytesMax: 1_048_576 },
    node: { ...node, entryBytesMax: 1, snapshotEntries: 3, pendingBytesMax: 1_048_576 },
  };
}

type Timeouts = Pick<RaftSettings, "electionTicks" | "heartbeatTicks">;

const TIMEOUTS: readonly Timeouts[] = [10, 15, 30].flatMap((electionTicks) =>
  [1, 2, 3].map((heartbeatTicks) => ({ electionTicks, heartbeatTicks })),
);

/** The defaults of the product, and longer ones, ms. */
const CALM_MS: readonly { readonly election: number; readonly heartbeat: number }[] = [
  { election: 300, heartbeat: 60 },
  { election: 500, heartbeat: 100 },
  { election: 1_000, heartbeat: 200 },
];
/** The tick of the product, ms. */
const USUAL_TICK_MS = 10;

/**
 * @param isCalm also use the long timeouts of a real cluster.
 * @param tickMs the length of a tick. Timeouts are given in ticks, so this keeps their duration.
 */
function drawRaft(prng: Prng, isCalm: boolean, tickMs: number): RaftSettings {
  const timeouts = isCalm ? calmTimeouts(prng, tickMs) : prng.pick(TIMEOUTS);
  return {
    ...timeouts,
    commitNewsTicks: prng.pick([0, 1, 3]),
    messageBytesMax: prng.pick([1, 300, 4_000, 1_048_576]),
    inflightMessagesMax: prng.pick([1, 2, 8, 64]),
    inflightBytesMax: prng.pick([1, 1_000, 1_048_576]),
    uncommittedBytesMax: prng.pick([200, 10_000, 1_048_576, 1_048_576]),
    trailingEntriesMax: prng.pick([0, 3, 50]),
    trailingBytesMax: prng.pick([0, 1_000, 1_048_576]),
    ...logCache(0),
    retainedBytesMax: prng.pick([0, 1_000, 1_048_576]),
    snapshotTicks: (prng.pick([20, 100]) * USUAL_TICK_MS) / tickMs,
  };
}

function calmTimeouts(prng: Prng, tickMs: number): Timeouts {
  const { election, heartbeat } = prng.pick(CALM_MS);
  return { electionTicks: Math.ceil(election / tickMs), heartbeatTicks: Math.ceil(heartbeat / tickMs) };
}

function drawNode(prng: Prng, diskMs: number): NodeSettings {
  const holdMs = prng.pick([200, 1_000, 3_000]);
  return {
    ...NODE_SETTINGS,
    wantedVoters: 1,
    holdMs,
    // Not shorter than a write takes on a healthy cluster.
    writeMs: prng.pick([100, 400, 2_000]) + 8 * diskMs,
    readMs: prng.pick([200, 1_000]),
    scanMs: 1_000,
    applyBatchTicks: holdMs === NODE_SETTINGS.holdMs ? NODE_SETTINGS.applyBatchTicks : 1,
    applyBytesMax: prng.pick([1, 1_000, 4_194_304]),
    unappliedBytesMax: prng.pick([3_000, 67_108_864, 67_108_864]),
    pendingBytesMax: prng.pick([900, 1_048_576, 1_048_576, 1_048_576]),
    entryBytesMax: prng.pick([1, 500, 1_048_576]),
    snapshotEntries: prng.pick([3, 10, 30, 1_000]),
    // Simulated snapshots grow to 500 bytes, which raises the threshold in entries only under a low maximum.
    ...prng.pick([
      { snapshotBytes: 500 },
      { snapshotBytes: 10_000, snapshotBytesMax: 2_000 },
      { snapshotBytes: 1_048_576 },
    ]),
  };
}

const ALONE = [
  "loss",
  "duplicate",
  "delay",
  "tail",
  "replay",
  "clog",
  "partition",
  "churn",
  "stall",
  "trouble",
  "crash",
  "death",
  "recovery",
  "install",
  "pause",
  "handover",
  "stop",
  "drift",
  "freeze",
  "wallClock",
  "transfer",
  "membership",
  "rot",
] as const;

/** Features that need membership changes. */
const CHANGING = ["interrupt", "announce", "away", "wipe"] as const;

type Feature = (typeof ALONE)[number] | (typeof CHANGING)[number];

const CHANCE_OF_NONE = 0.05;
const CHANCE_OF_ONE = 0.05;

/**
 * Swarm testing: each feature is on or off by seed, because a bug that is hidden with everything on may show with half
 * of it off. Some seeds have no feature, and some exactly one.
 */
function drawSwarm(prng: Prng): ReadonlySet<Feature> {
  const dice = prng.real();
  const one = prng.pick(ALONE);
  const half = [...ALONE, ...CHANGING].filter(() => prng.chance(0.5));
  if (dice < CHANCE_OF_NONE) return new Set();
  if (dice < CHANCE_OF_NONE + CHANCE_OF_ONE) return new Set([one]);
  const swarm = new Set<Feature>(half);
  if (!swarm.has("membership")) for (const feature of CHANGING) swarm.delete(feature);
  return swarm;
}
