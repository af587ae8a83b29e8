/**
 * Connects reducers without any driver, so that nothing happens by itself. Tests can hold back disks, state machines
 * and links. Every answer is kept, to detect a second answer to the same request.
 */

import { defined, NEWEST_VERSION } from "../../src/base/index.ts";
import {
  type Effects,
  NODE_SETTINGS,
  type NodeEvent,
  NodeReducer,
  type NodeSettings,
  type NodeTrace,
} from "../../src/node/index.ts";
import {
  type BundleResult,
  type Consistency,
  type MembershipRequest,
  type MembershipResult,
  periodAt,
  type ReadResult,
  resultOf,
  type TransferResult,
  unpackResult,
  type WriteResult,
} from "../../src/node/service/index.ts";
import {
  type Entry,
  type LogWrite,
  type Message,
  NO_CONFIGURATION,
  type NodeId,
  nodeId,
  type RaftSettings,
  type SnapshotMeta,
} from "../../src/raft/index.ts";
import {
  applyPayload,
  type Bundle,
  Combiner,
  type Command,
  decodePayload,
  encodeBundle,
  findBackground,
  type Item,
  LIMITS,
  packOutcomes,
  type Ticket,
} from "../../src/state-machine/index.ts";
import type { PackedApplied, Query, StateDigest } from "../../src/store/index.ts";
import { isScanQuery, runScan } from "../../src/store/state/scan.ts";
import { initialMeta } from "../raft/initial-meta.ts";
import { MemoryTable } from "../state-machine/kits/memory-table.ts";
import { memorySource } from "../store/memory-source.ts";

export const TICK_MS = 10;

export const RAFT: RaftSettings = {
  electionTicks: 10,
  heartbeatTicks: 2,
  commitNewsTicks: 0,
  messageBytesMax: 1_048_576,
  inflightMessagesMax: 64,
  inflightBytesMax: 1_048_576,
  uncommittedBytesMax: 1_048_576,
  trailingEntriesMax: 0,
  trailingBytesMax: 0,
  cachedEntriesMax: 1_000_000,
  cachedBytesMax: 67_108_864,
  retainedBytesMax: 0,
  snapshotTicks: 100,
};

/** What the clocks show at first: a moment in 2026. */
const START_MS = 1_800_000_000_000;

export interface Setup {
  /** That of the cluster at the start: the newest one if left out. */
  readonly version?: number;
  readonly raft?: Partial<RaftSettings>;
  readonly node?: Partial<NodeSettings>;
}

/** A command that adds 1 to `key`, once if `once` is given. */
export function add(key: string, once?: string): Command {
  const operation = { kind: "add", key, by: 1n } as const;
  return once === undefined ? { operation } : { operation, idempotency: { kind: "key", key: once } };
}

type Result = WriteResult | ReadResult;
type Operated = MembershipResult | TransferResult;

function only<T>(id: number, all: readonly T[] = []): T | undefined {
  if (all.length > 1) throw new Error(`request ${id} was answered ${all.length} times`);
  return all[0];
}

export class Member {
  readonly id: NodeId;
  readonly reducer: NodeReducer;
  readonly table: MemoryTable = new MemoryTable();
  position: SnapshotMeta;
  /** Writes that are not durable yet, oldest first. */
  readonly writing: LogWrite[] = [];
  /** Open work of the state machine, oldest first. */
  readonly machine: (() => NodeEvent)[] = [];
  holdDisk = false;
  holdMachine = false;
  /** Where each write is in its bundle. */
  readonly tickets: Map<number, { readonly ticket: Ticket; readonly items: readonly Item[] }> = new Map();
  /** All answers to each request, in order. */
  readonly answers: Map<number, Result[]> = new Map();
  /** All answers to each request that concerns the cluster, in order. */
  readonly operated: Map<number, Operated[]> = new Map();
  readonly sent: Message[] = [];
  /** The bundles that this node has forwarded and that the test has not delivered or dropped yet. */
  readonly forwards: Effects["forward"][number][] = [];
  /** The responses to bundles that other nodes have forwarded to this one, by request. */
  readonly forwardResults: Map<number, BundleResult> = new Map();
  readonly trace: NodeTrace[] = [];
  readonly digests: StateDigest[] = [];
  /** Command entries that this node has appended to its log, in order. */
  readonly appended: Entry[] = [];
  snapshotsAsked = 0;
  /** The number of times that entries were passed to the state machine. */
  applies = 0;
  #requests = 0;

  constructor(id: NodeId, initial: SnapshotMeta, setup: Setup, seed: number, log: readonly Entry[] = []) {
    this.id = id;
    this.position = initial;
    this.reducer = new NodeReducer({
      raft: {
        self: id,
        seed,
        hardState: { term: log.at(-1)?.term ?? initial.term, vote: undefined, commit: initial.index },
        base: initial,
        snapshot: undefined,
        entries: log,
        applied: initial.index,
        settings: { ...RAFT, ...setup.raft },
      },
      periodAt,
      senderId: seed,
      settings: { ...NODE_SETTINGS, ...setup.node },
    });
  }

  nextRequest(): number {
    return ++this.#requests;
  }

  /** The answer to a request; undefined while it is open. */
  answer(id: number): Result | undefined {
    return only(id, this.answers.get(id));
  }

  /** The result of a membership change or a leadership transfer; undefined while it is open. */
  outcome(id: number): Operated | undefined {
    return only(id, this.operated.get(id));
  }
}

export class ReducerCluster {
  readonly members: Member[];
  nowMs = 0;
  /** How far all wall clocks are ahead of the monotonic ones, as after a day in which the cluster was down. */
  aheadMs = 0;
  /** Nodes that can neither send nor receive. */
  readonly cut: Set<NodeId> = new Set();
  readonly #initial: SnapshotMeta;
  readonly #setup: Setup;

  constructor(size: number, setup: Setup = {}) {
    const ids = Array.from({ length: size }, (_, at) => nodeId(`n${at + 1}`));
    const members = ids.map((id) => ({
      id,
      incarnation: "0".repeat(32),
      peer: `${id}:1`,
      api: `http://${id}`,
    }));
    const version = setup.version ?? NEWEST_VERSION;
    this.#initial = initialMeta({ voters: ids, outgoing: [], learners: [], members, removed: [], version });
    this.#setup = setup;
    this.members = ids.map((id, at) => new Member(id, this.#initial, setup, at + 1));
  }

  /** A new process of the same member, which has applied nothing of `log`. */
  another(at: number, seed: number, log: readonly Entry[] = []): Member {
    return new Member(this.at(at).id, this.#initial, this.#setup, seed, log);
  }

  /** A new node that belongs to no configuration and knows none. It can be added under this id. */
  newcomer(id: string): Member {
    const member = new Member(
      nodeId(id),
      initialMeta(NO_CONFIGURATION),
      this.#setup,
      this.members.length + 1,
    );
    this.members.push(member);
    return member;
  }

  /** The member n`at`. */
  at(at: number): Member {
    return defined(this.members[at - 1], "test: there is such a member");
  }

  /** Passes an event to one member and lets it act. */
  step(member: Member, event: NodeEvent): void {
    member.reducer.step(event, this.nowMs);
  }

  write(
    member: Member,
    command: Command,
    options: Pick<Bundle, "forward" | "failFast" | "canFailOver" | "accessVersion"> = {},
  ): number {
    const id = member.nextRequest();
    const combiner = new Combiner();
    const ticket = combiner.add(command);
    const combined = combiner.take();
    member.tickets.set(id, { ticket, items: combined.items });
    this.step(member, { kind: "write", id, bundle: { ...encodeBundle(combined), ...options } });
    return id;
  }

  read(
    member: Member,
    query: Query,
    consistency: Consistency = "linearizable",
    minIndex: number = 0,
  ): number {
    const id = member.nextRequest();
    this.step(member, { kind: "read", id, query, consistency, minIndex });
    return id;
  }

  /** Requests a membership change from one member. */
  change(member: Member, request: MembershipRequest): number {
    const id = member.nextRequest();
    this.step(member, { kind: "membership", id, request });
    return id;
  }

  /** Asks one member to hand over leadership. */
  transfer(member: Member, to?: NodeId, from?: NodeId): number {
    const id = member.nextRequest();
    this.step(member, { kind: "transfer", id, to, from });
    return id;
  }

  /** Lets all members act until nothing is left to do except what is held back. */
  settle(): void {
    for (let round = 0; round < 1_000; round++) {
      let quiet = true;
      for (const member of this.members) if (this.act(member)) quiet = false;
      if (quiet) return;
    }
    throw new Error("the cluster does not come to rest");
  }

  /**
   * Carries out the effects of one member, and lets its disk and state machine work. Returns whether anything
   * happened.
   */
  act(member: Member): boolean {
    const effects = member.reducer.takeEffects(this.nowMs);
    this.#carryOut(member, effects);
    let busy = effects.send.length > 0 || effects.responses.length > 0;
    if (!member.holdDisk && member.writing.length > 0) {
      busy = true;
      this.flush(member);
    }
    if (!member.holdMachine && member.machine.length > 0) {
      busy = true;
      this.work(member);
    }
    return busy || effects.write !== undefined || effects.apply !== undefined || effects.queries.length > 0;
  }

  /** Makes all open writes of a member durable. */
  flush(member: Member): void {
    for (const { seq } of member.writing.splice(0)) this.step(member, { kind: "persisted", seq });
  }

  /** Completes all open work of a member's state machine. */
  work(member: Member): void {
    for (const job of member.machine.splice(0)) this.step(member, job());
  }

  /** Advances the time of some or all members. */
  tick(times: number, members: readonly Member[] = this.members): void {
    for (let at = 0; at < times; at++) {
      this.nowMs += TICK_MS;
      this.#tellClocks(members);
      for (const member of members) this.step(member, { kind: "tick" });
      this.settle();
    }
  }

  /** All clocks show the same, and everybody knows them. */
  #tellClocks(members: readonly Member[]): void {
    for (const member of members)
      for (const { id } of this.members)
        this.step(member, { kind: "clock", from: id, clockMs: START_MS + this.aheadMs + this.nowMs });
  }

  /** Advances the time of this member alone until it leads. */
  elect(member: Member): void {
    this.settle();
    for (let at = 0; at < 100 && member.reducer.status().role !== "leader"; at++) this.tick(1, [member]);
    this.tick(2);
  }

  #carryOut(member: Member, effects: Effects): void {
    const { write, send, restore, apply, queries, responses, digests, takeSnapshot, trace } = effects;
    if (write !== undefined) {
      member.writing.push(write);
      member.appended.push(...write.append.filter((entry) => entry.kind === "command"));
    }
    member.sent.push(...send);
    member.forwards.push(...effects.forward);
    for (const message of send) this.#deliver(message);
    if (restore !== undefined) throw new Error("test: restores are done by hand");
    if (apply !== undefined) {
      member.applies += 1;
      member.machine.push(() => ({ kind: "applied", applied: this.#apply(member, apply) }));
    }
    for (const { ticket, queries: asked } of queries) {
      member.machine.push(() => {
        const answers = asked.map((query) => {
          if (isScanQuery(query)) return runScan(query, memorySource(member.table.counters()));
          if (query.kind === "getMany") {
            const rows = query.keys.map((key) => member.table.read(key));
            const [values, revisions] = [
              rows.map((row) => row?.value),
              rows.map((row) => row?.revision ?? 0),
            ];
            const { revision } = member.table.totals();
            return {
              kind: "getMany" as const,
              values,
              revisions,
              revision,
              ends: rows.map((row) => row?.expiresAt),
            };
          }
          if (query.kind !== "get") throw new Error(`${query.kind} is not asked here`);
          return { kind: "get" as const, row: member.table.counter(query.key) };
        });
        const { index, term } = member.position;
        return { kind: "queried", ticket, answers: { answers, index, term } };
      });
    }
    for (const response of responses) {
      const { id } = response;
      if (response.kind === "write" && !member.tickets.has(id))
        member.forwardResults.set(id, response.result);
      else if (response.kind === "write") {
        const { ticket, items } = defined(member.tickets.get(id), "test: only writes are answered as such");
        member.answers.set(id, [
          ...(member.answers.get(id) ?? []),
          resultOf(unpackResult(response.result, items), ticket),
        ]);
      } else if (response.kind === "read") {
        member.answers.set(id, [...(member.answers.get(id) ?? []), response.result]);
      } else member.operated.set(id, [...(member.operated.get(id) ?? []), response.result]);
    }
    member.digests.push(...digests);
    if (takeSnapshot) member.snapshotsAsked++;
    member.trace.push(...trace);
  }

  #deliver(message: Message): void {
    if (this.cut.has(message.from) || this.cut.has(message.to)) return;
    const to = this.members.find(({ id }) => id === message.to);
    if (to !== undefined) this.step(to, { kind: "receive", message });
  }

  #apply(member: Member, { entries, wantOutcomes }: NonNullable<Effects["apply"]>): PackedApplied {
    const outcomes = entries.flatMap((entry) =>
      entry.kind === "command" ? [applyPayload(member.table, decodePayload(entry.data), LIMITS)] : [],
    );
    const { index, term, chain } = defined(entries.at(-1), "test: an apply has entries");
    member.position = { ...member.position, index, term, chain };
    return {
      index,
      outcomes: wantOutcomes ? outcomes.map(packOutcomes) : [],
      digests: [],
      totals: member.table.totals(),
      background: findBackground(member.table, LIMITS),
    };
  }
}
