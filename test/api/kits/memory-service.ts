/** A single node in memory: the real state machine behind the real API, without a log or peers. */

import { defined, NEWEST_VERSION } from "../../../src/base/index.ts";
import { Telemetry } from "../../../src/node/index.ts";
import { ScriptCache } from "../../../src/node/scripts/cache.ts";
import type {
  BackupResult,
  Check,
  Consistency,
  FollowOptions,
  LeaderReportResult,
  LimitActivity,
  LogRequest,
  LogResult,
  MemberLimitActivity,
  MemberMetrics,
  MemberRefusal,
  MemberRefusalLogs,
  MemberReport,
  MemberStatus,
  MembershipRequest,
  MembershipResult,
  MemberUpdate,
  NodeId,
  NodeRefusal,
  NodeService,
  NodeStatus,
  PlanResult,
  ReadResult,
  RedisRefusal,
  TransferResult,
  WriteResult,
  WritesResult,
} from "../../../src/node/service/index.ts";
import { ClusterWatch, periodAt, withUpgradeGate } from "../../../src/node/service/index.ts";
import { nodeId } from "../../../src/raft/index.ts";
import { readCounter } from "../../../src/state-machine/features/counters/queries.ts";
import {
  applyPayload,
  type Combined,
  Combiner,
  type Command,
  type CounterRow,
  decodePayload,
  encodePayload,
  entryPeriods,
  findResolved,
  type ItemOutcome,
  isStateQuery,
  keyInPeriod,
  LIMITS,
  listBlocks,
  type Outcome,
  outcomeOf,
  payloadFormat,
  readInventory,
  runQuery,
} from "../../../src/state-machine/index.ts";
import type { Query, QueryAnswer } from "../../../src/store/index.ts";
import { MemoryTable } from "../../state-machine/kits/memory-table.ts";
import { answerHolds, answerMany } from "./memory-queries.ts";
import { runInMemory } from "./memory-scripts.ts";

const TERM = 3;
const ID = nodeId("n1");

/** The cluster as this node sees it, unless a test changes it. */
export const OWN: MemberStatus = {
  id: ID,
  incarnation: "0".repeat(32),
  peer: "127.0.0.1:4100",
  api: "http://127.0.0.1:4000",
  role: "voter",
  leads: true,
  reachable: true,
  match: 0,
  catchUp: undefined,
};

export class MemoryService implements NodeService {
  readonly id: NodeId = ID;
  readonly version: string = "0.0.0";
  #table = new MemoryTable();
  #index = 0;
  /** The cluster's, ms since 1970. */
  time = 0;
  /** The cluster version whose rules the log follows. */
  logVersion: number = NEWEST_VERSION;
  #clusterVersion: number = NEWEST_VERSION;
  /** The number of applied commands. */
  get index(): number {
    return this.#index;
  }
  get table(): MemoryTable {
    return this.#table;
  }
  /** The digest of the whole state. It changes with every change. */
  get digest(): number {
    return this.#table.totals().digest;
  }
  /** If set, the result of every write. */
  instead: WriteResult | (() => Promise<WriteResult>) | undefined;
  /** If set, the refusal of every query about another member. Otherwise all members report what this node does. */
  refuseMembers: MemberRefusal | undefined;
  /** If set, the refusal of every read. */
  refuseReads: NodeRefusal | undefined;
  ageMs: number | undefined = 41.6;
  readiness: Check[] = [
    { name: "leader", ok: true, detail: "" },
    { name: "applied", ok: true, detail: "0 entries behind" },
  ];
  reads: { readonly query: Query; readonly consistency: Consistency; readonly minIndex?: number }[] = [];
  /** If set, the answer to every query about many counters. */
  insteadOfAnswers: QueryAnswer | undefined;
  #leader: MemoryService | undefined;
  #about: Partial<NodeStatus> = {};
  /** Replaces parts of the status. */
  get about(): Partial<NodeStatus> {
    return this.#about;
  }
  set about(about: Partial<NodeStatus>) {
    this.#about = about;
    this.cluster.publish();
  }
  readonly cluster: ClusterWatch = new ClusterWatch(() => {
    const status = this.status();
    return { ...status, isLeader: status.role === "leader", scriptFlushes: this.#scriptCache.flushes };
  });
  readonly #gatedWrite = withUpgradeGate(this.cluster, (command) => this.#write(command));
  known: MemberStatus[] = [OWN];
  /** The requested membership changes, and their result. */
  changes: MembershipRequest[] = [];
  changeResult: MembershipResult = {
    kind: "changed",
    index: 9,
    configuration: { voters: [ID], outgoing: [], learners: [], members: [], removed: [] },
  };
  plans: MembershipRequest[] = [];
  planResult: PlanResult = {
    kind: "planned",
    plan: {
      before: { voters: 3, mayFail: 1, reachable: 3 },
      after: { voters: 2, mayFail: 0, reachable: 2 },
      refusal: undefined,
    },
  };
  transfers: (NodeId | undefined)[] = [];
  /** For each of {@link transfers}, the node that leadership had to come from. */
  transfersFrom: (NodeId | undefined)[] = [];
  transferResult: TransferResult = { kind: "transferred", leader: ID, url: "http://127.0.0.1:4000" };
  /** If set, the result of every backup. */
  backupResult: BackupResult | undefined;
  /** Called with the bytes of each log entry, before it is applied. */
  onEntry: ((data: Uint8Array) => void) | undefined;
  readonly telemetry: Telemetry = new Telemetry(ID, this);

  write(command: Command): Promise<WriteResult> {
    return this.#gatedWrite(command);
  }

  forward(command: Command): Promise<WriteResult> {
    return (this.#leader ?? this).write(command);
  }

  /** Makes this node a follower, which redirects writes to `url` and forwards them to `leader`. */
  follow(url: string, leader?: MemoryService): void {
    const id = nodeId("n2");
    this.about = { ...this.about, role: "follower", leader: { id, url } };
    this.instead = { kind: "redirect", leader: id, url };
    this.#leader = leader;
  }

  runScripts: NodeService["runScripts"] = (job) => runInMemory(this, job);

  countRedisRefusals(refusals: readonly RedisRefusal[]): void {
    this.telemetry.redisRefusals.add(refusals);
  }

  readonly #scriptCache: ScriptCache = new ScriptCache({ publish: () => this.cluster.publish() }, () => []);
  storeScripts: NodeService["storeScripts"] = (sources) => this.#scriptCache.store(sources);
  findScripts: NodeService["findScripts"] = (hashes) => this.#scriptCache.find(hashes);
  flushScripts: NodeService["flushScripts"] = () => this.#scriptCache.flush();

  async #write(command: Command): Promise<WriteResult> {
    if (typeof this.instead === "function") return this.instead();
    if (this.instead !== undefined) return this.instead;
    return { kind: "applied", outcome: this.#apply(command), index: this.#index, term: TERM };
  }

  async writeNow(commands: readonly Command[]): Promise<WritesResult> {
    const combiner = new Combiner();
    const tickets = combiner.addAll(commands);
    const outcomes = this.#applyAll(combiner.take());
    return { kind: "applied", outcomes, tickets, index: this.#index, term: TERM };
  }

  #apply(command: Command): Outcome {
    const combiner = new Combiner();
    const ticket = combiner.add(command);
    return outcomeOf(this.#applyAll(combiner.take()), ticket);
  }

  /** Encodes and decodes the commands, as a real node does for its log. */
  #applyAll({ items, periods, resetsClock }: Combined): readonly ItemOutcome[] {
    const { time } = this;
    const data = encodePayload({
      format: payloadFormat(this.logVersion),
      elapsed: 1,
      time,
      resetTo: resetsClock && time,
      periods: entryPeriods(periods ?? [], time, periodAt),
      items,
    });
    return this.applyEntry(data);
  }

  applyEntry(data: Uint8Array): readonly ItemOutcome[] {
    this.#index += 1;
    this.onEntry?.(data);
    return applyPayload(this.#table, decodePayload(data), LIMITS);
  }

  async read(query: Query, consistency: Consistency, minIndex?: number): Promise<ReadResult> {
    this.reads.push({ query, consistency, ...(minIndex === undefined ? {} : { minIndex }) });
    if (this.refuseReads !== undefined) return this.refuseReads;
    if (query.kind === "get" && query.resolved && findResolved(query.resolved, this.time).length === 0)
      return { kind: "failed", code: "CLOCK_SKEW", detail: "the clocks differ", retryAfterMs: 1_000 };
    const ageMs = consistency === "stale" ? this.ageMs : 0;
    return { kind: "answer", answer: this.#answer(query), index: this.#index, term: TERM, ageMs };
  }

  #answer(query: Query): QueryAnswer {
    if (query.kind === "get" && query.per !== undefined) {
      const { per, resolved } = query;
      const period = resolved === undefined ? periodAt(per, this.time) : findResolved(resolved, this.time)[0];
      const key = keyInPeriod(query.key, defined(period, "the test's clock is near the service's time"));
      return { ...readCounter(this.#table, { kind: "get", key }), key };
    }
    if (query.kind === "scanHolds" && this.insteadOfAnswers !== undefined) return this.insteadOfAnswers;
    if (query.kind === "holds" || query.kind === "scanHolds") return answerHolds(this.#table, query);
    if (query.kind === "inventory")
      return this.insteadOfAnswers ?? readInventory(query, this.#table.subjectKeys());
    if ("blocksOf" in query) return this.insteadOfAnswers ?? listBlocks(query, this.#table.subjectKeys());
    if (isStateQuery(query) && query.kind !== "list")
      return runQuery(
        this.#table,
        Object.assign({ time: this.time, format: payloadFormat(this.logVersion) ?? 1 }, query),
      );
    return this.insteadOfAnswers ?? answerMany(this.#table.shown(true), query);
  }

  /** Unlike `logVersion`, this also changes what the front end sees. */
  setVersion(version: number): void {
    [this.logVersion, this.#clusterVersion] = [version, version];
    this.cluster.publish();
  }

  /** Forgets all changes so far, like a node that was restarted or has received a snapshot. */
  forgetChanges(): void {
    this.#table = this.#table.clone();
  }

  /** The stored rows that contain a text. */
  search(text: string): string[] {
    return this.#table.search(text);
  }

  /** A counter read directly from the state machine. */
  counter(key: string): CounterRow | undefined {
    return this.#table.counter(key);
  }

  status(): NodeStatus {
    const totals = this.#table.totals();
    return {
      id: ID,
      incarnation: "0".repeat(32),
      clusterId: "c-test",
      peerAddress: "127.0.0.1:4100",
      apiUrl: "http://127.0.0.1:4000",
      state: "running",
      version: "0.0.0",
      role: "leader",
      term: TERM,
      leader: { id: ID, url: "http://127.0.0.1:4000" },
      commit: this.#index,
      applied: this.#index,
      last: this.#index,
      first: 1,
      snapshot: 0,
      revision: totals.revision,
      counters: totals.counters - (totals.smallValues ?? 0),
      smallValues: totals.smallValues,
      ends: totals.ends,
      digest: totals.digest,
      rememberedKeys: totals.rememberedKeys,
      idempotencyWindowMs: LIMITS.windowMs,
      settingsChanged: totals.settingsChanged,
      configuration: { voters: [ID], outgoing: [], learners: [], members: [], removed: [] },
      clusterVersion: this.#clusterVersion,
      redisRefusals: this.telemetry.redisRefusals.list(),
      upgradeAwaits: undefined,
      peers: [],
      alarm: undefined,
      clockAheadMs: 3,
      ageMs: 1,
      uptimeMs: 1_000,
      ...this.about,
    };
  }

  members(): readonly MemberStatus[] {
    return this.known;
  }

  async changeMembership(request: MembershipRequest): Promise<MembershipResult> {
    this.changes.push(request);
    return this.changeResult;
  }

  async planMembership(request: MembershipRequest): Promise<PlanResult> {
    this.plans.push(request);
    return this.planResult;
  }

  async transferLeadership(to: NodeId | undefined, from?: NodeId): Promise<TransferResult> {
    this.transfers.push(to);
    this.transfersFrom.push(from);
    return this.transferResult;
  }

  async leaderReport(): Promise<LeaderReportResult> {
    const { leader } = this.status();
    if (leader === undefined)
      return {
        kind: "failed",
        code: "NO_LEADER",
        detail: "no leader is known; try again",
        retryAfterMs: 500,
      };
    return leader.id === this.id ? this.#report() : { kind: "redirect", leader: leader.id, url: leader.url };
  }

  async memberReport(node: NodeId): Promise<MemberReport | MemberRefusal> {
    return node === this.id ? this.#report() : (this.refuseMembers ?? this.#report(node));
  }

  async memberMetrics(node: NodeId, withCounters: boolean): Promise<MemberMetrics | MemberRefusal> {
    return (
      this.refuseMembers ?? {
        kind: "metrics",
        text: `# ${node} ${withCounters ? "with" : "without"} counters\n`,
      }
    );
  }

  /** What every other member reports about its limit checks. */
  othersActivity: readonly LimitActivity[] = [];

  async memberRefusalLogs(): Promise<MemberRefusalLogs> {
    return { kind: "refusalLogs", threads: [] };
  }

  async memberLimitActivity(): Promise<MemberLimitActivity | MemberRefusal> {
    return this.refuseMembers ?? { kind: "limitActivity", threads: this.othersActivity };
  }

  followMember(node: NodeId, options: FollowOptions, listener: (update: MemberUpdate) => void): () => void {
    if (node === this.id || this.refuseMembers === undefined) return this.telemetry.follow(options, listener);
    listener(this.refuseMembers);
    return () => undefined;
  }

  #report(id: NodeId = this.id): MemberReport {
    const [status, members, checks] = [{ ...this.status(), id }, this.members(), this.checks()];
    return { kind: "report", status, members, checks, clockMs: this.time };
  }

  async backup(): Promise<BackupResult> {
    if (this.backupResult === undefined) throw new Error("this test has no backup");
    return this.backupResult;
  }

  async readLog({ after = { index: 0, chain: 0 } }: LogRequest): Promise<LogResult> {
    const origin = { clusterId: "test", incarnations: [], skipped: 0 };
    const head = { ...after, applied: after.index, digest: 0, time: 0 };
    return { kind: "log", status: "ok", ...origin, ...head, entries: new Uint8Array() };
  }

  checks(): readonly Check[] {
    return this.readiness;
  }
}
