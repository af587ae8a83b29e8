/** Runs one seed: a whole cluster with its network, clients, faults and checkers. */

import { FIRST_VERSION, hash52, NEWEST_VERSION, Prng } from "../../../src/base/index.ts";
import type { Effects } from "../../../src/node/index.ts";
import type { Member, SnapshotMeta } from "../../../src/raft/index.ts";
import { budgetsHold } from "../checkers/budgets-hold.ts";
import { CommittedLog } from "../checkers/committed-log.ts";
import { converged, isOne } from "../checkers/converges.ts";
import { estimatesHold } from "../checkers/estimates-hold.ts";
import { exactlyOnce } from "../checkers/exactly-once.ts";
import { formatsFitCommands } from "../checkers/formats-fit-commands.ts";
import { type ForwardingTrial, tryForwarding } from "../checkers/forwarded-writes-survive.ts";
import {
  type Trial,
  tryDeafNode,
  tryLostLeader,
  tryRemovedNodes,
} from "../checkers/leaders-come-and-stay.ts";
import { Reference, timeAfterReset, type Watcher } from "../checkers/reference.ts";
import { startAccessChanges } from "../workloads/access-changes.ts";
import { Billing } from "../workloads/billing.ts";
import { Clients } from "../workloads/clients.ts";
import { startClockResets } from "../workloads/clock-resets.ts";
import { DropClients } from "../workloads/drop-clients.ts";
import { ErasureClients, mayBeErased } from "../workloads/erasure-clients.ts";
import { LimitClients } from "../workloads/limit-clients.ts";
import { startMassDeadlines } from "../workloads/mass-deadlines.ts";
import { Operator } from "../workloads/operator.ts";
import { Pipelines } from "../workloads/pipelines.ts";
import { PlanClients } from "../workloads/plan-clients.ts";
import { Revocations } from "../workloads/revocations.ts";
import { ScriptClients } from "../workloads/script-clients.ts";
import { UsageClients } from "../workloads/usage-clients.ts";
import { WebhookClients } from "../workloads/webhook-clients.ts";
import { startWebhookOperators } from "../workloads/webhook-operators.ts";
import { Workload } from "../workloads/workload.ts";
import { Announcer } from "./announcer.ts";
import { checkersOf } from "./checkers.ts";
import { Courier } from "./courier.ts";
import { type Counted, Coverage, countingRuns } from "./coverage.ts";
import { EventQueue } from "./event-queue.ts";
import { type FaultId, Faults, type Happened } from "./faults.ts";
import { Links, peersIn } from "./links.ts";
import { Nemesis, Survivors } from "./nemesis.ts";
import { Network } from "./network.ts";
import { all, type Observer } from "./observer.ts";
import {
  drawProfile,
  logCache,
  onDrawnDisks,
  type Profile,
  type RunLength,
  withDrawnAccessChanges,
  withDrawnBacklogs,
  withDrawnBilling,
  withDrawnCache,
  withDrawnErasures,
  withDrawnForwarding,
  withDrawnLimiters,
  withDrawnResets,
  withDrawnRevocations,
  withDrawnScripts,
  withDrawnSmallValues,
  withDrawnUnloading,
  withDrawnWebhookOperators,
} from "./profile.ts";
import { RequestConnections } from "./request-connections.ts";
import { Roster } from "./roster.ts";
import { SimNode } from "./sim-node.ts";
import { Standing } from "./standing.ts";
import { Views } from "./views.ts";
import { Violation } from "./violation.ts";
import { START_MS, underVirtualClocks } from "./wall-clock.ts";

/** Once all faults are gone, the cluster must elect, serve and converge within this virtual time, ms. */
const CONVERGE_MS = 60_000;
/** Longer than any graceful stop, ms. */
const SETTLE_MS = 2_500;
/** The range of clock speeds on seeds with drifting clocks. */
const CLOCK_RATES = { low: 0.8, high: 1.25 } as const;
/** One node applies rows this many times slower than the others. */
const SLOW_NODE_FACTOR = 4;
/** Operations that must succeed once all faults are gone. */
const CLOSING_OPERATIONS = 80;

/** How long the operator waits for the answer to a change that would lose the quorum, ms. */
const TEMPTED_MS = 100;
/** Chance that all nodes are linked from the beginning, as in a cluster whose members all run the newest version. */
const CHANCE_OF_LINKS = 0.7;
/** Operations that are started while only a majority is healthy. */
const MAJORITY_OPERATIONS = 40;

/** How often a request connection is broken on the healthy cluster. */
const DISCONNECT_TRIALS = 3;
/** On a healthy cluster a forwarded write takes at most this long, apart from its flushes, ms. */
const FORWARDED_WRITE_MS = 500;

/** Operations that each run must serve. With slow disks and many clients, only few are served in time. */
const TRAFFIC = { writes: 10, reads: 8 } as const;

export interface RunResult {
  readonly seed: number;
  readonly events: number;
  readonly virtualMs: number;
  readonly committed: number;
  /** A hash of all decisions and messages. Equal seeds give equal hashes. */
  readonly traceHash: number;
  readonly coverage: Readonly<Record<Counted, number>>;
}

export interface WorldOptions {
  /** They see each event before the checkers, which may throw. */
  readonly observers?: readonly Partial<Observer>[];
  /** Overrides the length that the seed draws. */
  readonly length?: RunLength;
  /** Overrides parts of the profile that the seed draws. */
  readonly profile?: Partial<Profile>;
  /** Ends the run at this virtual time, ms. */
  readonly untilMs?: number;
  /** Only these faults happen. */
  readonly only?: ReadonlySet<FaultId>;
}

export class World {
  /** The cases of the model and of erasures that have occurred. The coverage report has only the cases of seeds 1 to 250. */
  readonly modelCases: Set<string> = new Set();
  readonly #seed: number;
  readonly #queue: EventQueue;
  readonly profile: Profile;
  readonly #network: Network;
  readonly #courier: Courier;
  readonly #connections: RequestConnections;
  readonly #pipelines: Pipelines;
  readonly #scripts: ScriptClients;
  readonly #revocations: Revocations;
  readonly #limiters: LimitClients;
  readonly #billers: UsageClients;
  readonly #webhooks: WebhookClients;
  readonly #subscribers: PlanClients;
  readonly #erasures: ErasureClients;
  readonly #drops: DropClients;
  readonly #nemesis: Nemesis;
  readonly #links: Links;
  readonly #roster: Roster;
  readonly #operator: Operator;
  readonly #announcer: Announcer;
  readonly #clients: Clients;
  /** The latest time in an applied entry, ms since 1970. */
  #clusterTime = START_MS;
  readonly #log: CommittedLog;
  readonly #views = new Views();
  readonly #coverage = new Coverage();
  readonly #standing = new Standing();
  readonly #observer: Observer;
  readonly #faults: Faults;
  #traceHash = 0;

  constructor(seed: number, options: WorldOptions = {}) {
    this.#seed = seed;
    this.#queue = new EventQueue(options.untilMs);
    const stream = (name: string): Prng => this.#stream(name);
    this.profile = this.#drawProfile(options);
    const { profile } = this;
    const shared = { queue: this.#queue, profile, coverage: this.#coverage, standing: this.#standing };
    this.#network = new Network({ ...shared, prng: stream("network") });
    const node = (id: Member["id"]): SimNode | undefined => this.#roster.node(id);
    this.#links = new Links({ ...shared, network: this.#network, views: this.#views, node });
    this.#courier = new Courier({ ...shared, prng: stream("snapshots"), links: this.#links });
    const note = (text: string): void => this.#observer.noted(text);
    const now = (): number => this.#queue.now;
    this.#faults = new Faults({ seed, only: options.only, now, note });
    const build = (member: Member, base: SnapshotMeta): SimNode => this.#build(member, base, stream);
    this.#roster = new Roster({
      ...shared,
      prng: stream("roster"),
      build,
      note,
      log: () => this.#log,
      retireMs: profile.retireMs,
    });
    const initial = this.#roster.found(profile.nodes, profile.upgradeMs > 0 ? FIRST_VERSION : NEWEST_VERSION);
    this.#log = new CommittedLog(initial);
    const known = { ...shared, faults: this.#faults, roster: this.#roster, note };
    this.#connections = new RequestConnections({
      ...known,
      prng: stream("request connections"),
      network: this.#network,
      links: this.#links,
      views: this.#views,
    });
    this.#pipelines = new Pipelines({ ...known, prng: stream("pipelines") });
    const revocations = new Revocations({ ...known, prng: stream("token clients") });
    this.#revocations = revocations;
    this.#scripts = new ScriptClients({
      ...known,
      prng: stream("script clients"),
      log: this.#log,
      revocations,
    });
    this.#limiters = new LimitClients({ ...known, prng: stream("limit clients") });
    this.#subscribers = new PlanClients({ ...known, prng: stream("plan clients"), limiters: this.#limiters });
    this.#billers = new UsageClients({
      ...known,
      prng: stream("usage clients"),
      limiters: this.#limiters,
      isExempt: (subject) => profile.erasures && mayBeErased(subject),
    });
    this.#erasures = this.#makeErasureClients();
    this.#drops = this.#makeDropClients();
    this.#webhooks = new WebhookClients({ ...known, prng: stream("webhook"), limiters: this.#limiters });
    const views = this.#views;
    this.#operator = new Operator({ ...known, prng: stream("operator"), views, log: this.#log });
    this.#announcer = new Announcer({
      ...known,
      prng: stream("announcements"),
      links: this.#links,
      views: this.#views,
    });
    this.#nemesis = new Nemesis({
      ...known,
      prng: stream("flushes"),
      links: this.#links,
      network: this.#network,
      courier: this.#courier,
      connections: this.#connections,
      operator: this.#operator,
      announcer: this.#announcer,
      burst: (node, { prng }) => this.#clients.burst(node, prng),
    });
    this.#observer = this.#watch(options.observers ?? []);
    this.#roster.form(initial);
    const billing = new Billing(stream("billing clients"), () => this.#clusterTime, profile.stockCounts);
    const workload = new Workload(stream("clients"), profile, billing);
    this.#clients = new Clients({ ...known, workload, forwardingPrng: stream("forwarding clients") });
  }

  #makeDropClients(): DropClients {
    return new DropClients({
      queue: this.#queue,
      prng: this.#stream("drop clients"),
      limiters: this.#limiters,
      clusterTime: () => this.#clusterTime,
    });
  }

  #makeErasureClients(): ErasureClients {
    return new ErasureClients({
      queue: this.#queue,
      prng: this.#stream("erasure clients"),
      profile: this.profile,
      roster: this.#roster,
      limiters: this.#limiters,
      billers: this.#billers,
      clusterTime: () => this.#clusterTime,
      saw: (name) => this.modelCases.add(name),
    });
  }

  #drawProfile({ length, profile }: WorldOptions): Profile {
    const drawn = withDrawnCache(this.#stream("cache"), drawProfile(this.#stream("profile"), length));
    const onDisks = onDrawnDisks(this.#stream("disks"), drawn);
    const forwarding = withDrawnForwarding(this.#stream("forwarding"), onDisks);
    const revoking = withDrawnRevocations(this.#stream("revocations"), forwarding);
    const resets = withDrawnResets(this.#stream("clock resets"), revoking);
    const scripts = withDrawnScripts(this.#stream("scripts"), resets);
    const limiters = withDrawnLimiters(this.#stream("limit checks"), scripts, this.#seed);
    const small = withDrawnSmallValues(this.#stream("small values"), limiters, this.#seed);
    const unloading = withDrawnUnloading(this.#stream("unloading"), small, this.#seed);
    const backlogs = withDrawnBacklogs(this.#stream("backlogs"), unloading, this.#seed);
    const hooks = withDrawnWebhookOperators(this.#stream("webhook changes"), backlogs, this.#seed);
    const access = withDrawnAccessChanges(this.#stream("access"), hooks, this.#seed);
    const erasing = withDrawnErasures(this.#stream("erasures"), access, this.#seed);
    const whole = { ...withDrawnBilling(this.#stream("billing"), erasing, this.#seed), ...profile };
    const raft = { ...whole.raft, ...logCache(whole.cachedEntries) };
    // A case of the corpus lacks the settings that came later.
    return { ...whole, raft, node: { ...drawn.node, ...whole.node } };
  }

  /** Virtual time, ms. */
  get now(): number {
    return this.#queue.now;
  }

  /** The faults so far, in order. */
  get faults(): readonly Happened[] {
    return this.#faults.happened;
  }

  #watch(extra: readonly Partial<Observer>[]): Observer {
    const { limits } = this.profile;
    const noteTime: Watcher = ({ time = 0 }, executions) => {
      this.#clusterTime = timeAfterReset(executions) ?? Math.max(this.#clusterTime, time);
    };
    const watchers = [formatsFitCommands, exactlyOnce(limits), countingRuns(this.#coverage), noteTime];
    watchers.push((_, executions) => this.#scripts.checker.applied(executions));
    if (this.profile.limiters + this.profile.billers > 0) {
      watchers.push((...entry) =>
        this.#limiters.checker.applied(...entry, reference.table.totals().revision),
      );
      watchers.push((_, executions) => this.#erasures.checker.applied(executions));
      watchers.push((payload, executions) => this.#billers.checker.applied(payload, executions));
    }
    if (this.profile.budgets) watchers.push(budgetsHold((name) => this.modelCases.add(name)));
    if (this.profile.estimates) watchers.push(estimatesHold((name) => this.modelCases.add(name)));
    const reference: Reference = new Reference(this.#log, limits, watchers);
    return all([
      ...extra,
      this.#standing.observer,
      this.#views.observer,
      { acted: (node, effects) => this.#clients.lookFor(node, effects) },
      { acted: (node, { trace }) => this.#noteLoneUpgrade(node, trace) },
      this.#nemesis.observer,
      this.#announcer.observer,
      this.#scripts.observer,
      ...checkersOf({
        seed: this.#seed,
        profile: this.profile,
        log: this.#log,
        reference,
        nodes: () => this.#roster.nodes,
        everyone: () => [...this.#roster.nodes, ...this.#roster.lost],
        views: this.#views,
        now: (node) => node.clock.ms,
        virtualMs: () => this.#queue.now,
        coverage: this.#coverage,
        standing: this.#standing,
      }),
      { ended: () => this.#checkBilling(reference) },
      { acted: (node, effects) => this.#hash(node, effects) },
    ]);
  }

  #checkBilling({ table }: Reference): void {
    const model = this.#limiters.checker.ended(table, (name) => this.modelCases.add(name));
    const { checker } = this.#billers;
    checker.ended(model);
    this.#erasures.checker.ended(table, model.erasure.unforced, checker.exempt);
    this.#webhooks.ended(table.settings(), (before) => checker.listClosed(before), model.notices);
  }

  /** Independent random streams, so that leaving out one fault does not change the others. */
  #stream(name: string): Prng {
    return new Prng(hash52([this.#seed, name]));
  }

  #build(member: Member, initial: SnapshotMeta, stream: (name: string) => Prng): SimNode {
    const { profile } = this;
    const { id, incarnation } = member;
    return new SimNode({
      id,
      incarnation,
      initial,
      raft: profile.raft,
      node: profile.node,
      limits: profile.limits,
      queue: this.#queue,
      prng: stream(`node ${id} ${incarnation}`),
      observer: this.#observer,
      tickMs: profile.tickMs,
      syncMs: profile.syncMs,
      diskMs: profile.diskMs,
      rowMs: () => profile.rowMs * (id.endsWith("3") ? SLOW_NODE_FACTOR : 1),
      segmentBytes: profile.segmentBytes,
      sqlite: profile.sqlite,
      hasLargeSnapshots: profile.cachedEntries > 1,
      state: {
        cacheBytes: profile.cacheBytes,
        writeBackDelayMs: profile.writeBackDelayMs,
        writeBackMs: profile.writeBackMs,
        prng: stream(`state ${id} ${incarnation}`),
        count: (event) => this.#coverage.count(event),
      },
      clockRate: profile.drift
        ? CLOCK_RATES.low + stream(`clock ${id} ${incarnation}`).real() * (CLOCK_RATES.high - CLOCK_RATES.low)
        : 1,
      reportsPauses: profile.revokeEveryMs > 0,
      perils: this.#nemesis.perils,
      scripts: profile.scripts > 0 ? this.#scripts : undefined,
      send: (from, sent) => {
        const message = this.#network.carry(sent);
        const { to, kind } = message;
        this.#observer.sent(from, message);
        const take = (node: SimNode): void => node.feed({ kind: "receive", message });
        const arrive = (): void => this.#links.arrive(from, to, take);
        if (kind === "timeoutNow" && this.#nemesis.delaysHandover(message, arrive)) return;
        this.#links.send(from, to, take, kind.endsWith("Response"));
      },
      forward: (from, forward) => this.#connections.send(from, forward),
      sendClock: (from, clockMs) => {
        for (const to of this.#roster.nodes.map(({ id }) => id).filter((id) => id !== from.id))
          this.#links.send(from, to, (node) => node.feed({ kind: "clock", from: from.id, clockMs }));
      },
      sendSlowDown: (from, to) => this.#links.send(from, to, (node) => node.feed({ kind: "slowDown" })),
      sendDigest: (from, digest) => {
        for (const to of peersIn(this.#views.of(from), from.id)) {
          this.#links.send(from, to, (node) => node.feed({ kind: "digest", from: from.id, digest }));
        }
      },
      sendSnapshot: (from, to, snapshot) => this.#courier.send(from, to, snapshot),
    });
  }

  /**
   * Runs the seed to its end. @throws {OutOfTime} at `untilMs`. @throws {Violation | InvariantViolation} at the first
   * thing that goes wrong.
   */
  run(): RunResult {
    return underVirtualClocks(() => this.#run());
  }

  #run(): RunResult {
    for (const node of this.#roster.nodes) node.start();
    this.#link();
    this.#roster.start();
    this.#clients.start();
    if (this.#forwards) this.#connections.start();
    this.#pipelines.start();
    this.#revocations.start();
    this.#scripts.start();
    this.#limiters.start();
    this.#billers.start();
    if (this.profile.billers > 0) this.#webhooks.start();
    this.#subscribers.start();
    if (this.profile.erasures && this.profile.billers > 0) this.#erasures.start();
    if (this.profile.dropsEvents && this.profile.limiters > 0) this.#drops.start();
    this.#operator.start();
    this.#announcer.start();
    this.#nemesis.start();
    startClockResets({
      queue: this.#queue,
      profile: this.profile,
      roster: this.#roster,
      faults: this.#faults,
    });
    const shared = { queue: this.#queue, profile: this.profile, standing: this.#standing };
    startMassDeadlines({
      ...shared,
      prng: this.#stream("mass deadlines"),
      clusterTime: () => this.#clusterTime,
    });
    startWebhookOperators({ ...shared, prng: this.#stream("webhook operators") });
    startAccessChanges({ ...shared, prng: this.#stream("access changes") });
    this.#queue.run(this.profile.faultyMs);
    this.#pipelines.stop();
    this.#revocations.stop();
    this.#limiters.stop();
    this.#billers.stop();
    this.#webhooks.stop();
    this.#subscribers.stop();
    this.#erasures.stop();
    this.#drops.stop();
    this.#scripts.rest();
    this.#roster.keep();
    this.#tryMajority();
    this.#nemesis.heal();
    this.#roster.calm();
    this.#clients.goOn();
    this.#operator.finish();
    this.#announcer.calm();
    this.#clients.stopAfter(CLOSING_OPERATIONS);
    this.#scripts.finish(this.#connections);
    const { nodes } = this.#roster;
    const changed = (): boolean => this.#operator.idle && !this.#announcer.isOpen;
    const served = (): boolean => this.#clients.idle && this.#scripts.isIdle;
    const isOver = (): boolean => served() && changed() && isOne(nodes, this.#log);
    this.#queue.run(this.#queue.now + CONVERGE_MS, isOver);
    converged(nodes, this.#log, { clients: served(), operator: changed() });
    this.#observer.ended(nodes);
    this.#checkTraffic();
    this.#tryAvailability();
    return {
      seed: this.#seed,
      events: this.#queue.count,
      virtualMs: this.#queue.now,
      committed: this.#log.last,
      traceHash: this.#traceHash,
      coverage: this.#coverage.counts,
    };
  }

  #link(): void {
    const { upgradeMs, nodes: steps } = this.profile;
    if (upgradeMs > 0) {
      this.#links.keepOld(this.#roster.nodes);
      for (let step = 1; step <= steps; step++)
        this.#queue.after((upgradeMs * step) / steps, () => {
          const { nodes } = this.#roster;
          this.#links.makeAll(nodes, (nodes.length * step) / steps);
        });
    } else if (this.#stream("versions").chance(CHANCE_OF_LINKS)) this.#links.makeAll(this.#roster.nodes);
  }

  /** Every node runs the new code, so a sole member raises the version at once. No old node could join it afterwards. */
  #noteLoneUpgrade(node: SimNode, trace: Effects["trace"]): void {
    if (this.profile.upgradeMs === 0 || !trace.some(({ kind }) => kind === "configuration")) return;
    const { members = [], version } = node.reducer?.configuration ?? {};
    if (members.length === 1 && version === NEWEST_VERSION) this.#links.endUpgrade();
  }

  get #forwards(): boolean {
    const { forward, pipelines, revokeEveryMs, scripts, limiters, billers } = this.profile;
    return forward > 0 || pipelines > 0 || revokeEveryMs > 0 || scripts > 0 || limiters + billers > 0;
  }

  /** Heals only a majority, which must then serve and agree. */
  #tryMajority(): void {
    const options = { prng: this.#stream("survivors"), roster: this.#roster, log: () => this.#log };
    const survivors = new Survivors(options);
    const core = survivors.draw();
    if (core === undefined) return;
    this.#operator.rest();
    this.#nemesis.healSome(core);
    this.#clients.stopAfter(MAJORITY_OPERATIONS);
    const isOver = (): boolean => this.#clients.idle && survivors.areOne();
    this.#queue.run(this.#queue.now + CONVERGE_MS, isOver);
    if (!survivors.check(this.#clients.idle)) return;
    this.#coverage.count("majorities that served without the others");
    const [one, other] = survivors.leaderAndAnother();
    if (one !== undefined && other !== undefined) this.#operator.tempt(one, other.id);
    this.#queue.run(this.#queue.now + TEMPTED_MS);
  }

  /** A run must not pass because it was idle: a healthy cluster serves. */
  #checkTraffic(): void {
    const { counts } = this.#coverage;
    const writes = counts["writes acknowledged"];
    const reads = counts["linearizable reads"];
    if (writes >= TRAFFIC.writes && reads >= TRAFFIC.reads) return;
    throw new Violation(
      "I20 liveness",
      `only ${writes} writes and ${reads} reads were served in the whole run`,
    );
  }

  #tryAvailability(): void {
    // First, earlier work ends: a graceful stop, a late order to take over.
    this.#queue.run(this.#queue.now + SETTLE_MS);
    const { voters } = this.#log.configuration.configuration;
    const { raft, tickMs, drift, syncMs } = this.profile;
    const trial: Trial = {
      nodes: this.#roster.members.filter(({ id }) => voters.includes(id)),
      // Votes and the first entry of a term are synced one after the other.
      electionMs: (raft.electionTicks * tickMs) / (drift ? CLOCK_RATES.low : 1) + 3 * syncMs,
      pass: (ms) => this.#queue.run(this.#queue.now + ms),
      cut: (from, to) => this.#network.cut(from, to),
      heal: () => this.#network.heal(),
    };
    tryRemovedNodes(trial);
    // The trials cut off nodes. With automatic removal these would be removed, and missing in the next trial.
    if (this.profile.node.autoremoveMs !== undefined) return;
    tryDeafNode(trial);
    tryLostLeader(trial);
    this.#links.keepRemoved();
    tryRemovedNodes(trial);
    if (this.#forwards) this.#tryForwarding(trial);
  }

  /** This is the last trial, because it leaves the leader dead. */
  #tryForwarding({ nodes, electionMs }: Trial): void {
    const { syncMs, diskMs } = this.profile;
    const { counts } = this.#coverage;
    const prng = this.#stream("forwarding trial");
    const trial: ForwardingTrial = {
      nodes,
      prng,
      syncMs,
      writeMs: FORWARDED_WRITE_MS + electionMs + 12 * (syncMs + diskMs),
      pass: (ms, isDone) => this.#queue.run(this.#queue.now + ms, isDone),
      write: (node, onResult) => this.#pipelines.write(node, "wait", onResult),
      excuses: () => counts.installs + counts["forwarded bundles refused by an overloaded leader"],
    };
    for (let left = DISCONNECT_TRIALS; left > 0; left--) {
      const follower = tryForwarding(trial, (from, to) => this.#connections.breakBetween(from, to));
      if (follower === undefined || follower.disk.hasDamage) continue;
      // The new process begins its sequence numbers again, in the same term.
      follower.crash(prng);
      follower.start();
      trial.pass(CONVERGE_MS, () => isOne(this.#roster.nodes, this.#log));
    }
    tryForwarding(trial, (_follower, leader) => leader.crash(prng));
  }

  #hash({ id }: SimNode, { write, send, apply, responses }: Parameters<Observer["acted"]>[1]): void {
    if (write === undefined && apply === undefined && send.length + responses.length === 0) return;
    this.#traceHash = hash52([
      this.#traceHash,
      Math.round(this.#queue.now * 1_000),
      id,
      write?.seq ?? 0,
      apply?.entries.length ?? 0,
      responses.length,
      send.map((message) => `${message.kind}${message.to}${message.term}`).join(),
    ]);
  }
}

/** Runs one seed. @throws {Violation | InvariantViolation} */
export function simulate(seed: number): RunResult {
  return new World(seed).run();
}
