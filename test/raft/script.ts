/**
 * The language of the scenario files. test/raft/scenarios/README.md lists the commands. The answer of a block is what the
 * cores do. `quietly`, `settle`, `elect`, `heartbeat` and `wait` omit messages and writes.
 */

import {
  type Configuration,
  type Entry,
  type EntryId,
  type LogWrite,
  type Message,
  type MessageKind,
  nodeId,
  type ProposalOutcome,
  type RaftStatus,
  type Ready,
  type TraceEvent,
} from "../../src/raft/index.ts";
import { termsOf } from "./builders.ts";
import { type Filter, type Node, type NodeSetup, RaftCluster } from "./kit.ts";

type Command = (words: readonly string[], script: Script) => void;

const QUIET = new Set(["settle", "elect", "heartbeat", "wait", "quietly"]);

function list(text: string): readonly string[] {
  return text === "" ? [] : text.split(",");
}

/** `a->b append 2` in any order. Every part is optional. */
function filterOf(words: readonly string[]): { filter: Filter; count: number } {
  let filter: Filter = {};
  let count = Number.POSITIVE_INFINITY;
  for (const word of words) {
    const link = /^(\w*)->(\w*)$/.exec(word);
    if (link !== null) {
      filter = { ...filter, ...(link[1] ? { from: link[1] } : {}), ...(link[2] ? { to: link[2] } : {}) };
    } else if (/^\d+$/.test(word)) count = Number(word);
    else filter = { ...filter, kind: word as MessageKind };
  }
  return { filter, count };
}

/** `x y without a b` as [x, y] and [a, b]. */
function without(words: readonly string[]): [readonly string[], readonly string[]] {
  const at = words.indexOf("without");
  return at === -1 ? [words, []] : [words.slice(0, at), words.slice(at + 1)];
}

function count(word: string | undefined): number {
  return word === undefined ? Number.POSITIVE_INFINITY : Number(word);
}

const SETTING_NAMES: Readonly<Record<string, string>> = {
  election: "electionTicks",
  heartbeat: "heartbeatTicks",
  bytes: "messageBytesMax",
  inflight: "inflightMessagesMax",
  uncommitted: "uncommittedBytesMax",
  trailing: "trailingEntriesMax",
  snapshot: "snapshotTicks",
};

const COMMANDS: Readonly<Record<string, Command>> = {
  tick: ([id = "", times = "1"], { cluster }) => cluster.tick(id, Number(times)),
  campaign: ([id = ""], { cluster }) => cluster.campaign(id),
  stand: (ids, { cluster }) => cluster.stand(...ids),
  elect: (words, { cluster }) => {
    const [[id = ""], except] = without(words);
    cluster.elect(id, except);
  },
  settle: (words, { cluster }) => cluster.settle(without(words)[1]),
  heartbeat: (words, { cluster }) => {
    const [[id = ""], except] = without(words);
    cluster.heartbeat(id, except);
  },
  deliver: (words, script) => {
    const { filter, count: max } = filterOf(words);
    const { cluster } = script;
    for (const packet of cluster.packets(filter).slice(0, max)) {
      script.print(`deliver ${renderMessage(packet.message)}`);
      cluster.deliver(packet);
    }
  },
  drop: (words, script) => {
    for (const { message } of script.cluster.drop(filterOf(words).filter)) {
      script.print(`drop ${renderMessage(message)}`);
    }
  },
  /** Delays messages until `release`. */
  hold: (words, script) => script.hold(filterOf(words).filter),
  release: (_, script) => script.release(),
  persist: ([id = "", n], { cluster }) => cluster.persist(id, count(n)),
  apply: ([id = "", n], { cluster }) => cluster.apply(id, count(n)),
  propose: ([id = "", ...texts], { cluster }) => {
    for (const text of texts) cluster.propose(id, text);
  },
  read: ([id = ""], { cluster }) => cluster.read(id),
  wait: ([id = "", ticks = "1"], { cluster }) => cluster.wait(id, Number(ticks)),
  join: ([id = ""], { cluster }) => cluster.join(id),
  configure: ([id = "", ...parts], { cluster }) => {
    const options = optionsOf(parts);
    const of = (name: string): readonly string[] => list(options.get(name) ?? "");
    cluster.configure(id, { add: of("add"), promote: of("promote"), remove: of("remove") });
  },
  members: (ids, script) => {
    for (const id of ids.length > 0 ? ids : script.up()) {
      script.print(`${id}: ${renderConfiguration(script.cluster.status(id).configuration)}`);
    }
  },
  transfer: ([id = "", to], { cluster }) =>
    cluster.step(id, { kind: "transfer", to: to === undefined ? undefined : nodeId(to) }),
  lose: (ids, { cluster }) => cluster.loseLeader(...ids),
  crash: ([id = "", reached = "0"], { cluster }) => cluster.crash(id, Number(reached)),
  restart: ([id = ""], { cluster }) => cluster.restart(id),
  snapshot: ([id = ""], { cluster }) => cluster.snapshot(id),
  ship: ([to, how], { cluster }) => cluster.transfer(how !== "lost", to),
  wire: (words, script) => {
    for (const { message } of script.cluster.packets(filterOf(words).filter))
      script.print(renderMessage(message));
  },
  status: (ids, script) => {
    for (const id of ids.length > 0 ? ids : script.up()) {
      for (const line of renderStatus(script.cluster.status(id))) script.print(line);
    }
  },
  log: (ids, script) => {
    for (const id of ids.length > 0 ? ids : script.cluster.nodes.keys()) script.printLog(id);
  },
  applied: (ids, script) => {
    for (const id of ids.length > 0 ? ids : script.cluster.nodes.keys()) {
      script.print(`${id}: ${script.cluster.node(id).disk.machine.history.join(", ") || "nothing"}`);
    }
  },
};

export class Script {
  #cluster: RaftCluster | undefined;
  #lines: string[] = [];
  #detail: Detail = "all";
  #held: RaftCluster["wire"] = [];

  get cluster(): RaftCluster {
    if (this.#cluster === undefined) throw new Error("a scenario begins with a cluster");
    return this.#cluster;
  }

  up(): readonly string[] {
    return [...this.cluster.nodes.keys()].filter((id) => this.cluster.isUp(id));
  }

  print(line: string): void {
    this.#lines.push(line);
  }

  printLog(id: string): void {
    const { disk } = this.cluster.node(id);
    const base = disk.base.index > 0 ? `(${disk.base.index}/${disk.base.term}) ` : "";
    this.print(`${id}: ${base}${termsOf(disk.entries).join(" ")}`.trimEnd());
  }

  hold(filter: Filter): void {
    for (const packet of this.cluster.drop(filter)) {
      this.print(`hold back ${renderMessage(packet.message)}`);
      this.#held.push(packet);
    }
  }

  release(): void {
    this.cluster.wire.push(...this.#held);
    this.#held = [];
  }

  /** Runs the commands of one block and returns its answer. */
  run(commands: readonly string[]): string {
    this.#lines = [];
    for (let at = 0; at < commands.length; at++) {
      const [name = "", ...words] = (commands[at] ?? "").trim().split(/\s+/);
      if (name === "cluster") {
        const nodes = commands.slice(at + 1).filter((line) => line.trim().startsWith("node "));
        this.#begin(words, nodes);
        at += nodes.length;
      } else this.#command(name, words);
    }
    return this.#lines.length === 0 ? "ok" : this.#lines.join("\n");
  }

  #command(name: string, words: readonly string[]): void {
    this.#detail = QUIET.has(name) ? "quiet" : "all";
    const quietly = name === "quietly";
    const command = COMMANDS[quietly ? (words[0] ?? "") : name];
    if (command === undefined)
      throw new Error(`the scenario language has no command ${name} ${words.join(" ")}`);
    command(quietly ? words.slice(1) : words, this);
  }

  #begin(words: readonly string[], nodeLines: readonly string[]): void {
    const options = optionsOf(words);
    const settings: Record<string, number> = {};
    for (const [name, value] of options) {
      const setting = SETTING_NAMES[name];
      if (setting !== undefined) settings[setting] = Number(value);
    }
    const nodes: Record<string, NodeSetup> = {};
    for (const line of nodeLines) {
      const [, id = "", ...rest] = line.trim().split(/\s+/);
      nodes[id] = nodeSetup(optionsOf(rest));
    }
    this.#cluster = new RaftCluster({
      voters: list(options.get("voters") ?? ""),
      learners: list(options.get("learners") ?? ""),
      outgoing: list(options.get("outgoing") ?? ""),
      seed: Number(options.get("seed") ?? 1),
      settings,
      nodes,
    });
    this.#cluster.observer = (node, ready) => this.#lines.push(...renderReady(node, ready, this.#detail));
    this.#held = [];
  }
}

function optionsOf(words: readonly string[]): Map<string, string> {
  return new Map(words.map((word) => [word.split("=")[0] ?? "", word.split("=")[1] ?? ""]));
}

function nodeSetup(options: ReadonlyMap<string, string>): NodeSetup {
  const log = list(options.get("log") ?? "").map(Number);
  const [term, vote, commit] = [options.get("term"), options.get("vote"), options.get("commit")];
  return {
    log,
    ...(term === undefined ? {} : { term: Number(term) }),
    ...(vote === undefined ? {} : { vote }),
    ...(commit === undefined ? {} : { commit: Number(commit) }),
  };
}

/** "quiet" omits messages and writes. */
type Detail = "all" | "quiet";

function at({ index, term }: EntryId): string {
  return `${index}/${term}`;
}

function range(entries: readonly Entry[]): string {
  const [first] = entries;
  const last = entries.at(-1);
  if (first === undefined || last === undefined) return "nothing";
  return first === last ? at(first) : `${at(first)}..${at(last)}`;
}

function body(message: Message): string {
  switch (message.kind) {
    case "requestPreVote":
      return `last=${at(message.last)}`;
    case "requestVote":
      return `last=${at(message.last)}${message.transfer ? " transfer" : ""}`;
    case "preVoteResponse":
    case "voteResponse":
      return message.granted ? "granted" : "refused";
    case "append":
      return `after=${at(message.previous)} entries=${range(message.entries)} commit=${message.commit}`;
    case "appendResponse":
      return message.ok ? `match=${message.match}` : `refused=${message.rejected} hint=${at(message.hint)}`;
    case "heartbeat":
      return `commit=${message.commit} round=${message.round}`;
    case "heartbeatResponse":
      return `round=${message.round}`;
    case "timeoutNow":
      return "";
    case "readIndex":
      return `read=${message.id}`;
    case "readIndexResponse":
      return message.ok ? `read=${message.id} index=${message.index}` : `read=${message.id} refused`;
  }
}

function renderMessage(message: Message): string {
  const { from, to, kind, term } = message;
  return `${from}->${to} ${kind} term=${term} ${body(message)}`.trimEnd();
}

function renderWrite(write: LogWrite): string {
  const parts = [`write ${write.seq}:`];
  const { hardState, truncateFrom, install, append, compact } = write;
  if (hardState !== undefined) {
    parts.push(`term=${hardState.term} vote=${hardState.vote ?? "none"} commit=${hardState.commit}`);
  }
  if (truncateFrom !== undefined) parts.push(`truncate from ${truncateFrom}`);
  if (install !== undefined) parts.push(`install ${at(install)}`);
  if (append.length > 0) parts.push(`append ${range(append)}`);
  if (compact !== undefined) parts.push(`compact to ${at(compact)}`);
  return parts.join(" ");
}

function renderConfiguration({ voters, outgoing, learners, removed }: Configuration): string {
  const parts = [`voters ${[voters, outgoing].map((half) => half.join(" ")).join(" and ")}`];
  if (outgoing.length === 0) parts[0] = `voters ${voters.join(" ") || "unknown"}`;
  if (learners.length > 0) parts.push(`learners ${learners.join(" ")}`);
  if (removed.length > 0) parts.push(`removed ${removed.map(({ id }) => id).join(" ")}`);
  return parts.join(", ");
}

function renderTrace(event: TraceEvent): string {
  switch (event.kind) {
    case "role":
      return `is ${event.role} in term ${event.term}: ${event.why}`;
    case "leader":
      return `knows ${event.leader ?? "no leader"} in term ${event.term}`;
    case "commit":
      return `commits up to ${event.index}`;
    case "configuration":
      return `has ${renderConfiguration(event.configuration)} since ${event.index}`;
    case "truncate":
      return `truncates from ${event.from}`;
    case "install":
      return `installs a snapshot at ${event.index}`;
    case "compact":
      return `compacts up to ${event.index}`;
    case "progress":
      return `sees ${event.peer} in state ${event.state}`;
    case "transfer":
      return event.ended ? `ends the transfer to ${event.to}` : `begins a transfer to ${event.to}`;
  }
}

function renderOutcome(outcome: ProposalOutcome): string {
  if (outcome.kind === "committed") return `proposal ${outcome.id} committed at ${at(outcome.at)}`;
  return `proposal ${outcome.id} ${outcome.kind}${outcome.kind === "rejected" ? `: ${outcome.reason}` : ""}`;
}

/** One line per item of a Ready. */
function renderReady({ id }: Node, ready: Ready, detail: Detail): readonly string[] {
  const lines: string[] = ready.trace
    .filter((event) => detail === "all" || (event.kind !== "leader" && event.kind !== "progress"))
    .map(renderTrace);
  if (detail === "all") {
    if (ready.write !== undefined) lines.push(renderWrite(ready.write));
    lines.push(...ready.send.map((message) => `send ${renderMessage(message)}`));
    if (ready.apply.length > 0) lines.push(`apply ${range(ready.apply)}`);
  }
  if (ready.restore !== undefined) lines.push(`restore the state from the snapshot at ${at(ready.restore)}`);
  lines.push(...ready.reads.map((read) => `read ${read.id} may be answered at index ${read.index}`));
  lines.push(...ready.readsFailed.map((read) => `read ${read} has to be tried again`));
  lines.push(...ready.outcomes.map(renderOutcome));
  lines.push(
    ...ready.sendSnapshot.map(({ to, snapshot }) => `send the snapshot at ${at(snapshot)} to ${to}`),
  );
  return lines.map((line) => `${id}: ${line}`);
}

function renderStatus(status: RaftStatus): readonly string[] {
  const { self, role, term, vote, leader, first, last, committed, applied, durable } = status;
  const held = last < first ? `nothing after ${last}` : `${first}..${last}`;
  const head = `${self}: ${role} term=${term} vote=${vote ?? "none"} leader=${leader ?? "none"}`;
  const lines = [`${head} log=${held} durable=${durable} committed=${committed} applied=${applied}`];
  for (const [peer, progress] of status.progress) {
    const { state, match, next } = progress;
    const more =
      progress.state === "replicate"
        ? ` inflight=${progress.inflight.length}`
        : progress.state === "probe"
          ? progress.paused
            ? " paused"
            : ""
          : ` pending=${progress.pending}`;
    lines.push(`   ${peer} ${state} match=${match} next=${next}${more}`);
  }
  return lines;
}
