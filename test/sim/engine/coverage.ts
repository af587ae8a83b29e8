/** Counts what happened in a run, to prove that a number of seeds has tested everything. */

import type { NodeTrace } from "../../../src/node/index.ts";
import { isVoter, type NodeId } from "../../../src/raft/index.ts";
import { decodePayload, type Outcome } from "../../../src/state-machine/index.ts";
import type { QueryAnswer } from "../../../src/store/index.ts";
import { BILLING_CASES } from "../../state-machine/model/naive-model.ts";
import { JOINED_EVENTS } from "../checkers/answers-are-true.ts";
import type { CommittedLog } from "../checkers/committed-log.ts";
import { type ConfigurationAt, configurationIn, hasRemoved, memberOf } from "../checkers/configurations.ts";
import { INVOICE_EVENTS } from "../checkers/invoices-hold.ts";
import { LIMITER_EVENTS } from "../checkers/limits-hold.ts";
import type { Watcher } from "../checkers/reference.ts";
import { REVOCATION_EVENTS } from "../checkers/revocations-hold.ts";
import { FORWARDING_EVENTS } from "./forwarding-coverage.ts";
import type { Attempt } from "./hooks.ts";
import type { Observer } from "./observer.ts";
import type { SimNode } from "./sim-node.ts";
import { STATE_EVENTS } from "./sim-state.ts";
import type { Standing } from "./standing.ts";
import { SqliteRows } from "./state-file.ts";

const WEBHOOK_EVENTS = [
  "periods that a webhook delivered",
  "notices that a webhook delivered",
  "parked messages that a webhook delivered",
  "messages that a webhook repeated",
  "periods that a webhook posted concurrently",
] as const;

const SCRIPT_EVENTS = [
  "scripts acknowledged",
  "read-only scripts acknowledged",
  "scripts with an unknown outcome",
  "scripts that lacked a key",
  "scripts deferred",
  "script proposals",
  "script locks",
] as const;

const CLUSTER_EVENTS = [
  "elections",
  "crashes",
  "crashes with unsynced writes",
  "crashes that discarded unsynced writes",
  "crashes of everybody",
  "crashes between effects",
  "crashes during recovery",
  "crashes during an install",
  "crashes that tore a batch",
  "torn tails cut",
  "installs finished by a recovery",
  "states restored by a recovery",
  "flushes on a slow disk",
  "flushes that hung",
  "flushes that failed",
  "flushes on a full disk",
  "processes that ended on a failed flush",
  "processes that ended on a full disk",
  "bits that rotted",
  "damaged disks refused",
  "damaged snapshots sent",
  "crashes that took the state back",
  "graceful stops",
  "graceful stops that drained",
  "partitions",
  "partitions in two",
  "partitions one way",
  "partitions with a bridge",
  "partitions as a ring",
  "partitions of random links",
  "clogged links that came free with messages",
  "old messages that came again",
  "messages of an earlier process",
  "messages of an earlier term",
  "clocks that stood still",
  "leaders whose clock stood still",
  "wall clocks set",
  "clock resets",
  "clock resets that waited for expired rows",
  "clock resets followed by another leader",
  "leaders cut off with unreplicated entries",
  "leaders that lost their quorum",
  "links that broke",
  "links made",
  "pauses",
  "disks that stalled a leader",
  "truncations",
  "truncations of several entries",
  "compactions",
  "compacted entries loaded for a follower",
  "loads of entries that were no longer retained",
  "snapshot transfers lost",
  "snapshot transfers failed",
  "snapshots received",
  "snapshots received after a newer one",
  "installs",
  "installs over a conflicting suffix",
  "installs over a longer log",
  "transfers asked for",
  "transfers ended",
  "orders to take over that came late",
  "messages lost",
  "duplicates delivered",
  "messages through the real codec",
  "writes acknowledged",
  "writes refused by the state machine",
  "writes redirected",
  "writes held in vain",
  "writes refused for overload",
  "writes of unknown outcome",
  "writes refused while stopping",
  "writes that never got an answer",
  "writes that reached a deposed leader",
  "requests to a paused process",
  "requests that came again later",
  "first attempts that came after a final refusal",
  "keyed writes replayed",
  "session writes replayed",
  "sessions that had expired",
  "batches",
  "members counted",
  "counters that expired",
  "holds that expired",
  "entries that held only the time",
  "refusals that expired with their counter",
  "runs of several adds",
  "runs cut short by overflow",
  "log time passed",
  "entries applied in SQLite",
  "linearizable reads",
  "linearizable reads at a follower",
  "reads that reached a deposed leader",
  "reads timed out",
  "stale reads",
  "lists",
  "sums",
  "reads that listed holds",
  "settings read",
  "settings changed",
  "changes asked for",
  "changes made",
  "changes refused",
  "changes given up",
  "learners added",
  "learners promoted",
  "members removed",
  "members replaced",
  "members moved",
  "silent members removed",
  "votes that learners asked for",
  "transfers answered",
  "promotions refused as behind",
  "changes refused while another was under way",
  "changes refused for the quorum",
  "configurations appended",
  "joint configurations left",
  "configurations in flight when their leader died",
  "joint configurations across a change of leader",
  "configurations truncated",
  "leaders that removed themselves",
  "leaders elected that were being removed",
  "learners caught up by a snapshot",
  "removed nodes that campaigned",
  "removed nodes refused",
  "long absences",
  "majorities that served without the others",
  "disks wiped",
  "wiped disks refused",
] as const;

export type Counted = (
  | typeof CLUSTER_EVENTS
  | typeof STATE_EVENTS
  | typeof FORWARDING_EVENTS
  | typeof REVOCATION_EVENTS
  | typeof SCRIPT_EVENTS
  | typeof BILLING_CASES
  | typeof LIMITER_EVENTS
  | typeof INVOICE_EVENTS
  | typeof JOINED_EVENTS
  | typeof WEBHOOK_EVENTS
)[number];

/** Each of these must happen in a large number of seeds. */
const COUNTED: readonly Counted[] = [
  ...CLUSTER_EVENTS,
  ...STATE_EVENTS,
  ...FORWARDING_EVENTS,
  ...REVOCATION_EVENTS,
  ...SCRIPT_EVENTS,
  ...BILLING_CASES,
  ...LIMITER_EVENTS,
  ...INVOICE_EVENTS,
  ...JOINED_EVENTS,
  ...WEBHOOK_EVENTS,
];

export class Coverage {
  readonly counts: Record<Counted, number>;

  constructor() {
    this.counts = Object.fromEntries(COUNTED.map((name) => [name, 0])) as Record<Counted, number>;
  }

  count(name: Counted, times: number = 1): void {
    this.counts[name] += times;
  }

  add(other: Readonly<Record<Counted, number>>): void {
    for (const name of COUNTED) this.counts[name] += other[name];
  }

  /** Events that never happened. */
  get missing(): readonly Counted[] {
    return COUNTED.filter((name) => this.counts[name] === 0);
  }
}

export function counting(coverage: Coverage, standing: Standing): Partial<Observer> {
  let asked = 0;
  let answered = 0;
  return {
    acted(node, { trace, write }) {
      for (const event of trace) countTrace(coverage, node, event);
      if (write?.install === undefined) return;
      // The synced log is the one before the install. It may end with entries that conflict with the snapshot.
      const { synced } = node.disk;
      const conflicting = synced.entry(write.install.index);
      if (conflicting === undefined || conflicting.chain === write.install.chain) return;
      coverage.count("installs over a conflicting suffix");
      if (synced.last.index > write.install.index) coverage.count("installs over a longer log");
    },
    loaded(_node, entries) {
      coverage.count("compacted entries loaded for a follower", entries.length);
      if (entries.length === 0) coverage.count("loads of entries that were no longer retained");
    },
    applied({ disk }) {
      if (disk.state.rows instanceof SqliteRows) coverage.count("entries applied in SQLite");
    },
    received({ disk }, { term }) {
      if (term < disk.latest.hardState.term) coverage.count("messages of an earlier term");
    },
    asked(node, { event }) {
      if (event.kind === "write" || event.kind === "read") asked++;
      if (!standing.isDeposed(node)) return;
      if (event.kind === "write") coverage.count("writes that reached a deposed leader");
      else if (event.kind === "read" && event.consistency === "linearizable")
        coverage.count("reads that reached a deposed leader");
    },
    answered(node, attempt, { result }) {
      const kind = attempt?.event.kind;
      if (kind === "write" || kind === "read") answered++;
      if (attempt === undefined || (kind !== "write" && kind !== "read")) return;
      if (result.kind === "changed" || result.kind === "transferred") return;
      if (result.kind === "redirect") coverage.count("writes redirected");
      else if (result.kind === "answer") countRead(coverage, attempt, result.answer, !standing.leads(node));
      else if (result.kind === "applied") countWrite(coverage, attempt, result.outcome);
      else countFailure(coverage, attempt, result.code);
    },
    ended() {
      coverage.count("writes that never got an answer", asked - answered);
    },
  };
}

function countTrace(coverage: Coverage, { disk }: SimNode, event: NodeTrace): void {
  switch (event.kind) {
    case "role":
      if (event.role === "leader") coverage.count("elections");
      if (event.why === "no quorum answers") coverage.count("leaders that lost their quorum");
      if (event.why === "its own disk has stalled") coverage.count("disks that stalled a leader");
      return;
    case "truncate":
      coverage.count("truncations");
      if (disk.synced.last.index > event.from) coverage.count("truncations of several entries");
      return;
    case "compact":
      return coverage.count("compactions");
    case "install":
      return coverage.count("installs");
    case "transfer":
      if (event.ended) coverage.count("transfers ended");
      return;
    case "autoremove":
      return coverage.count("silent members removed");
    default:
  }
}

function countRead(coverage: Coverage, { event }: Attempt, answer: QueryAnswer, atFollower: boolean): void {
  if (event.kind !== "read") return;
  if (answer.kind === "holds" && (answer.page?.holds.length ?? 0) > 0)
    coverage.count("reads that listed holds");
  if (event.query.kind === "list") coverage.count("lists");
  if (event.query.kind === "sum") coverage.count("sums");
  if (event.query.kind === "settings") coverage.count("settings read");
  if (event.consistency === "stale") return coverage.count("stale reads");
  coverage.count("linearizable reads");
  if (atFollower) coverage.count("linearizable reads at a follower");
}

function countWrite(coverage: Coverage, { event }: Attempt, outcome: Outcome): void {
  if (event.kind !== "write") return;
  const { idempotency: once, operation } = event.command;
  coverage.count("writes acknowledged");
  if (outcome.replayed)
    coverage.count(once?.kind === "session" ? "session writes replayed" : "keyed writes replayed");
  if (operation.kind === "batch") coverage.count("batches");
  if (operation.kind === "add" && operation.once !== undefined && outcome.kind === "done") {
    if (outcome.results[0]?.changed === true) coverage.count("members counted");
  }
  if (outcome.kind !== "refused") return;
  coverage.count("writes refused by the state machine");
  if (outcome.code === "SESSION_EXPIRED") coverage.count("sessions that had expired");
}

function countFailure(coverage: Coverage, { event }: Attempt, code: string): void {
  if (event.kind === "read") {
    if (code === "READ_TIMEOUT") coverage.count("reads timed out");
    return;
  }
  if (code === "OUTCOME_UNKNOWN") coverage.count("writes of unknown outcome");
  if (code === "NO_LEADER") coverage.count("writes held in vain");
  if (code === "OVERLOADED") coverage.count("writes refused for overload");
  if (code === "SHUTTING_DOWN") coverage.count("writes refused while stopping");
}

/** Counts the contents of the committed log. */
export function countingRuns(coverage: Coverage): Watcher {
  return (payload, executions, entry) => {
    if (entry.kind === "command" && decodePayload(entry.data).elapsed > 0) coverage.count("log time passed");
    if (payload.time !== undefined && payload.items.length === 0)
      coverage.count("entries that held only the time");
    for (const item of payload.items) {
      if (item.kind === "run" && item.count > 1) coverage.count("runs of several adds");
    }
    for (const { command, outcome } of executions) {
      if (outcome.kind === "refused" && outcome.limit?.expiry !== undefined)
        coverage.count("refusals that expired with their counter");
      const plain = command.idempotency === undefined && command.operation.kind === "add";
      if (plain && outcome.kind === "refused" && outcome.code === "COUNTER_OVERFLOW") {
        coverage.count("runs cut short by overflow");
      }
    }
  };
}

export function countingChanges(log: CommittedLog, coverage: Coverage): Partial<Observer> {
  const inForce = new Map<SimNode, ConfigurationAt>();
  const leading = new Set<SimNode>();

  function elected({ id }: SimNode, { configuration }: ConfigurationAt): void {
    if (configuration.outgoing.length > 0) coverage.count("joint configurations across a change of leader");
    if (!configuration.voters.includes(id)) coverage.count("leaders elected that were being removed");
  }

  function appended(node: SimNode, index: number): void {
    if (!leading.has(node)) return;
    coverage.count("configurations appended");
    const before = configurationIn(node.disk.latest, index - 1).configuration;
    if (before.outgoing.length > 0) coverage.count("joint configurations left");
    const after = configurationIn(node.disk.latest, index).configuration;
    const hasMoved = after.members.some(({ id, peer }) => (memberOf(before, id)?.peer ?? peer) !== peer);
    if (hasMoved) coverage.count("members moved");
  }

  return {
    started: (node) => inForce.set(node, configurationIn(node.disk.latest)),
    crashing(node) {
      const at = inForce.get(node);
      inForce.delete(node);
      if (leading.delete(node) && at !== undefined && at.index > log.last) {
        coverage.count("configurations in flight when their leader died");
      }
    },
    acted(node, { trace, write }) {
      const before = inForce.get(node);
      // Most turns change nothing.
      if (before !== undefined && write === undefined && trace.length === 0) return;
      const now = configurationIn(node.disk.latest);
      inForce.set(node, now);
      for (const entry of write?.append ?? []) {
        if (entry.kind === "configuration") appended(node, entry.index);
      }
      if (write?.install !== undefined && isLearner(write.install, node.id)) {
        coverage.count("learners caught up by a snapshot");
      }
      for (const event of trace) {
        if (event.kind === "truncate" && before !== undefined && before.index >= event.from) {
          coverage.count("configurations truncated");
        }
        if (event.kind !== "role") continue;
        if (event.role === "leader") leading.add(node);
        else leading.delete(node);
        if (event.role === "leader") elected(node, now);
        if (event.why === "it is no voter any more") coverage.count("leaders that removed themselves");
        if (event.role === "preCandidate" && hasRemoved(log.configuration.configuration, node)) {
          coverage.count("removed nodes that campaigned");
        }
      }
    },
  };
}

function isLearner({ configuration }: Pick<ConfigurationAt, "configuration">, id: NodeId): boolean {
  return !isVoter(configuration, id);
}
