/**
 * The operator of the cluster. At random moments it adds, promotes, removes, replaces and moves nodes, based on what
 * some node reports. It retries like a person, also at the wrong node, until the change is done, refused for good, or
 * too old. At the end it replaces every member whose disk was lost.
 */

import type { Prng } from "../../../src/base/index.ts";
import type { MembershipRequest, MembershipResult } from "../../../src/node/service/index.ts";
import { type Configuration, configurationAfter, isVoter, type NodeId } from "../../../src/raft/index.ts";
import type { CommittedLog } from "../checkers/committed-log.ts";
import { hasRemoved, memberOf, names } from "../checkers/configurations.ts";
import type { Counted, Coverage } from "../engine/coverage.ts";
import type { EventQueue } from "../engine/event-queue.ts";
import type { Fault, Faults } from "../engine/faults.ts";
import type { Profile } from "../engine/profile.ts";
import type { Roster } from "../engine/roster.ts";
import type { SimNode } from "../engine/sim-node.ts";
import type { Views } from "../engine/views.ts";

/** How long it retries a change while there are faults, ms. */
const PATIENCE_MS = 4_000;
/** Maximum number of voters, and of members. */
const VOTERS_MAX = 7;
const MEMBERS_MAX = 9;

/** A change to make, with its own random stream. */
interface Wish {
  readonly request: MembershipRequest;
  readonly prng: Prng;
  readonly sinceMs: number;
}

/** One request to one process. It ends with an answer or with the process. */
interface Attempt {
  readonly node: SimNode;
  readonly boot: number;
  answered: boolean;
}

export interface OperatorOptions {
  readonly queue: EventQueue;
  readonly faults: Faults;
  /** For changes at the end, when there are no more faults. */
  readonly prng: Prng;
  readonly profile: Profile;
  readonly roster: Roster;
  readonly views: Views;
  readonly log: CommittedLog;
  readonly coverage: Coverage;
  readonly note: (text: string) => void;
}

export class Operator {
  readonly #options: OperatorOptions;
  #attempts: Attempt[] = [];
  #wishes = 0;
  #finishing = false;
  #resting = false;
  /** The node that last served it, or to which it was redirected. */
  #leader: NodeId | undefined;

  constructor(options: OperatorOptions) {
    this.#options = options;
  }

  start(): void {
    const { profile, faults } = this.#options;
    if (profile.changeEveryMs > 0) this.#schedule(faults.stream("change"));
  }

  #schedule(moments: Prng): void {
    const { queue, profile, faults } = this.#options;
    queue.after(-Math.log(1 - moments.real()) * profile.changeEveryMs, () => {
      if (this.#finishing || this.#resting) return;
      const fault = faults.due("change");
      if (fault !== undefined && this.#wishes < profile.operators) this.#wishOf(fault);
      this.#schedule(moments);
    });
  }

  /** No more changes until {@link finish}. */
  rest(): void {
    this.#resting = true;
  }

  /** Tries to remove a node while only a bare majority is healthy: the quorum would be lost. */
  tempt(leader: SimNode, id: NodeId): void {
    const request: MembershipRequest = { kind: "remove", id };
    if (this.#options.profile.changeEveryMs === 0 || !this.#isSafe(request)) return;
    const attempt: Attempt = { node: leader, boot: leader.boot, answered: false };
    this.#attempts.push(attempt);
    leader.request(
      (id) => ({ kind: "membership", id, request }),
      (result) => {
        attempt.answered = true;
        this.#learn(leader, result as MembershipResult);
      },
    );
  }

  /** Finishes open changes, replaces lost nodes, and starts nothing else. */
  finish(): void {
    this.#finishing = true;
    this.#resting = false;
    this.#repair();
  }

  /**
   * Requests a change from this leader, which may be partitioned from all others.
   */
  meddle(leader: SimNode, fault: Fault): void {
    const { profile } = this.#options;
    if (profile.changeEveryMs === 0 || this.#finishing || this.#resting || this.#wishes > profile.operators)
      return;
    this.#leader = leader.id;
    this.#wishOf(fault);
  }

  #wishOf(fault: Fault): void {
    const request = this.#draw(fault.prng);
    if (request === undefined) return;
    fault.note(`wanted: ${JSON.stringify(request)}`);
    this.#wish(request, fault.prng);
  }

  get idle(): boolean {
    return this.#wishes === 0 && this.#options.roster.lostMembers.length === 0;
  }

  /** Whether a process may still carry out a request. */
  get isAsking(): boolean {
    this.#attempts = this.#attempts.filter(
      ({ node, boot, answered }) => !answered && node.isUp && node.boot === boot,
    );
    return this.#attempts.length > 0;
  }

  /** Removes the nodes that lost their disk one by one. New nodes replace the voters. */
  #repair(): void {
    const { queue, prng, roster, log } = this.#options;
    queue.after(50, () => this.#repair());
    if (this.#wishes > 0) return;
    const lost = roster.lostMembers[0];
    if (lost === undefined) return;
    const { configuration } = log.configuration;
    if (configuration.learners.includes(lost.id)) return this.#wish({ kind: "remove", id: lost.id }, prng);
    const by = configuration.learners.find((id) => !this.#isLost(configuration, id));
    if (by === undefined) return this.#wish({ kind: "add", member: roster.fresh(prng) }, prng);
    this.#wish({ kind: "replace", id: lost.id, by }, prng);
  }

  #isLost(configuration: Configuration, id: NodeId): boolean {
    const member = memberOf(configuration, id);
    return member !== undefined && this.#options.roster.isLost(member);
  }

  /** Draws the next change, based on what some node reports. */
  #draw(prng: Prng): MembershipRequest | undefined {
    const { roster, views, log } = this.#options;
    const asked = prng.pick(roster.members);
    if (asked === undefined) return undefined;
    const believed = prng.chance(0.8) ? log.configuration.configuration : views.of(asked).effective;
    const { voters, learners, members } = believed;
    if (members.length === 0) return undefined;
    const lost = roster.lostMembers[0];
    if (lost !== undefined) return this.#drawRepair(believed, lost.id, prng);
    const dice = prng.real();
    if (dice < 0.05) return this.#drawMove(prng.pick(members).id, believed, prng);
    if (learners.length > 0 && dice < 0.5) {
      const by = prng.pick(learners);
      if (voters.length < VOTERS_MAX && prng.chance(0.55)) return { kind: "promote", id: by };
      return { kind: "replace", id: this.#victim(voters, prng), by };
    }
    if (members.length < MEMBERS_MAX && dice < 0.75) return { kind: "add", member: roster.fresh(prng) };
    return { kind: "remove", id: prng.chance(0.2) ? prng.pick(members).id : this.#victim(voters, prng) };
  }

  /** While a disk is lost, no other node leaves: the quorum may depend on it. */
  #drawRepair({ learners, members }: Configuration, lost: NodeId, prng: Prng): MembershipRequest | undefined {
    const { roster } = this.#options;
    if (learners.includes(lost)) return { kind: "remove", id: lost };
    if (learners.length > 0) return { kind: "replace", id: lost, by: prng.pick(learners) };
    return members.length < MEMBERS_MAX ? { kind: "add", member: roster.fresh(prng) } : undefined;
  }

  #drawMove(id: NodeId, believed: Configuration, prng: Prng): MembershipRequest | undefined {
    const member = memberOf(believed, id);
    if (member === undefined) return undefined;
    const port = prng.between(2, 9);
    return { kind: "move", member: { ...member, peer: `${id}:${port}` } };
  }

  /** Prefers the leader. */
  #victim(voters: readonly NodeId[], prng: Prng): NodeId {
    const leader = this.#leader;
    return leader !== undefined && voters.includes(leader) && prng.chance(0.4) ? leader : prng.pick(voters);
  }

  #wish(request: MembershipRequest, prng: Prng): void {
    const { queue, coverage, note } = this.#options;
    this.#wishes++;
    coverage.count("changes asked for");
    note(`wanted: ${JSON.stringify(request)}`);
    this.#try({ request, prng, sinceMs: queue.now });
  }

  #end(request: MembershipRequest, how: Counted): void {
    const { coverage, note } = this.#options;
    this.#wishes--;
    coverage.count(how);
    const made = how === "changes made" ? MADE[request.kind] : undefined;
    if (made !== undefined) coverage.count(made);
    note(`${how}: ${JSON.stringify(request)}`);
  }

  #try(wish: Wish): void {
    const { queue } = this.#options;
    const { request, prng, sinceMs } = wish;
    if (this.#isFulfilled(request)) return this.#end(request, "changes made");
    if (this.#resting || !this.#isSafe(request) || (!this.#finishing && queue.now - sinceMs > PATIENCE_MS)) {
      return this.#end(request, "changes given up");
    }
    this.#ask(wish, (result) => {
      if (this.#isFinal(request, result)) return this.#end(request, "changes refused");
      if (result?.kind === "changed") return this.#end(request, "changes made");
      queue.after(5 + prng.real() * 100, () => this.#try(wish));
    });
  }

  /** Asks one node. `answer` gets undefined after the timeout. */
  #ask({ request, prng }: Wish, answer: (result: MembershipResult | undefined) => void): void {
    const { queue } = this.#options;
    const node = this.#pick(prng);
    let over = false;
    const end = (result: MembershipResult | undefined): void => {
      if (over) return;
      over = true;
      this.#learn(node, result);
      answer(result);
    };
    queue.after(prng.pick([300, 1_500, 6_000]), () => end(undefined));
    queue.after(prng.real(), () => {
      // The change may no longer be safe.
      if (!node.isUp || !this.#isSafe(request)) return queue.after(1, () => end(undefined));
      const attempt: Attempt = { node, boot: node.boot, answered: false };
      this.#attempts.push(attempt);
      node.request(
        (id) => ({ kind: "membership", id, request }),
        (result) => {
          attempt.answered = true;
          queue.after(prng.real(), () => end(result as MembershipResult));
        },
      );
    });
  }

  #learn(node: SimNode, result: MembershipResult | undefined): void {
    const { coverage } = this.#options;
    this.#leader = undefined;
    if (result?.kind === "redirect") this.#leader = result.leader;
    else if (result?.kind === "changed") this.#leader = node.id;
    else if (result?.kind === "failed") {
      const counted = REFUSED[result.code];
      if (counted !== undefined) coverage.count(counted);
    }
  }

  /** Mostly the node that it was sent to, sometimes any other, even a removed one. */
  #pick(prng: Prng): SimNode {
    const { roster } = this.#options;
    const leader = this.#leader === undefined ? undefined : roster.node(this.#leader);
    if (leader !== undefined && prng.chance(0.85)) return leader;
    return prng.pick(prng.chance(0.8) ? roster.members : roster.nodes);
  }

  /** Whether the change is in effect, whoever caused it. */
  #isFulfilled(request: MembershipRequest): boolean {
    const { index, configuration } = this.#options.log.configuration;
    if (index === 0 || configuration.outgoing.length > 0) return false;
    switch (request.kind) {
      case "add":
        return names(configuration, request.member) || hasRemoved(configuration, request.member);
      case "promote":
        return configuration.voters.includes(request.id);
      case "remove":
        return memberOf(configuration, request.id) === undefined;
      case "replace":
        return memberOf(configuration, request.id) === undefined && configuration.voters.includes(request.by);
      case "move":
        return memberOf(configuration, request.member.id)?.peer === request.member.peer;
    }
  }

  /** A quorum with intact disks must remain. Only a person can know that a disk is gone. */
  #isSafe(request: MembershipRequest): boolean {
    const { roster, log } = this.#options;
    if (request.kind === "add" || request.kind === "move") return true;
    const { configuration } = log.configuration;
    if (
      request.kind !== "remove" &&
      this.#isLost(configuration, request.kind === "replace" ? request.by : request.id)
    ) {
      return false;
    }
    const lost = roster.lostMembers[0];
    if (lost !== undefined) return request.kind !== "promote" && request.id === lost.id;
    if (configuration.outgoing.length > 0 || !isVoter(configuration, request.id)) return true;
    const add = { add: [], move: [], promote: [] };
    return roster.hasWholeQuorum(configurationAfter(configuration, { ...add, remove: [request.id] }));
  }

  /** Whether a retry is useless, because the change contradicts the current configuration. */
  #isFinal(request: MembershipRequest, result: MembershipResult | undefined): boolean {
    if (result?.kind !== "failed" || !FINAL.has(result.code)) return false;
    return !this.#isFulfilled(request);
  }
}

/** Moves are counted elsewhere, because members announce most of them themselves. */
const MADE: Partial<Record<MembershipRequest["kind"], Counted>> = {
  add: "learners added",
  promote: "learners promoted",
  remove: "members removed",
  replace: "members replaced",
};

const REFUSED: Partial<Record<string, Counted>> = {
  NOT_CAUGHT_UP: "promotions refused as behind",
  ALREADY_CHANGING: "changes refused while another was under way",
  WOULD_LOSE_QUORUM: "changes refused for the quorum",
};

const FINAL: ReadonlySet<string> = new Set(["MEMBER_NOT_FOUND", "ID_USED", "INVALID_CHANGE"]);
