/**
 * Validates a membership change before it is proposed, and works out its effect on fault tolerance.
 *
 * Raft repeats the checks that safety requires (`changeProblem`; rules R1 and R7 in raft/DESIGN.md). Reachability is
 * checked only here, because it affects availability but not safety.
 */

import {
  type Configuration,
  type ConfigurationChange,
  changesVoters,
  configurationAfter,
  leaveJoint,
  type Member,
  majority,
  memberOf,
  type NodeId,
  versionOf,
} from "../../raft/index.ts";
import type {
  FaultTolerance,
  MembershipPlan,
  MembershipRefusal,
  MembershipRequest,
} from "../service/index.ts";

export type ClusterChange =
  MembershipRequest | { readonly kind: "raise"; readonly version: number; readonly databases?: true };

export interface LeaderView {
  /** The current configuration, which may be uncommitted. */
  readonly configuration: Configuration;
  /** Whether the configuration is committed and not joint, so that the next change may start. */
  readonly settled: boolean;
  /** The learners that have caught up and may be promoted. */
  readonly caughtUp: readonly NodeId[];
  /** Whether a member has sent a message recently. Always true for the leader itself. */
  readonly reachable: (id: NodeId) => boolean;
  /** Whether a member has sent a message within about two heartbeats. Always true for the leader itself. */
  readonly responsive: (id: NodeId) => boolean;
  /** Returns a member's match index, and the last index of the leader's log. */
  readonly held: (id: NodeId) => { readonly match: number; readonly last: number };
}

type Judgement =
  /** The current configuration already includes the change. */
  | { readonly kind: "done" }
  | { readonly kind: "change"; readonly change: ConfigurationChange }
  | { readonly kind: "refused"; readonly refusal: MembershipRefusal };

/**
 * Like {@link judge}, but refuses to change the addresses of a running node. The node would announce its real addresses
 * again, and so undo the change.
 */
export function judgeOperatorRequest(view: LeaderView, request: ClusterChange): Judgement {
  const judgement = judge(view, request);
  if (judgement.kind !== "change" || request.kind !== "move") return judgement;
  const { id } = request.member;
  if (!view.reachable(id)) return judgement;
  return {
    kind: "refused",
    refusal: invalid(
      `${id} is running and advertises its own addresses, which would undo this change: restart it with the new addresses (--advertise, --advertise-peer).`,
    ),
  };
}

/** Decides whether a request can be proposed now, and converts it to a Raft configuration change. */
export function judge(view: LeaderView, request: ClusterChange): Judgement {
  const { configuration } = view;
  if (isSatisfied(configuration, request)) return { kind: "done" };
  const change = toConfigurationChange(configuration, request);
  const refusal =
    contradiction(configuration, request) ??
    (view.settled ? undefined : alreadyChanging()) ??
    notCaughtUp(view, change) ??
    lostQuorum(view, change) ??
    notResponsive(view, change);
  return refusal === undefined ? { kind: "change", change } : { kind: "refused", refusal };
}

/** Returns the fault tolerance before and after a request, even if the request would be refused now. */
export function planChange(view: LeaderView, request: MembershipRequest): MembershipPlan {
  const { configuration } = view;
  const judgement = judgeOperatorRequest(view, request);
  const before = tolerance(view, configuration.voters);
  const refusal = judgement.kind === "refused" ? judgement.refusal : undefined;
  const impossible =
    isSatisfied(configuration, request) || contradiction(configuration, request) !== undefined;
  if (impossible || configuration.outgoing.length > 0) return { before, after: before, refusal };
  return { before, after: tolerance(view, votersAfter(configuration, request)), refusal };
}

function votersAfter(configuration: Configuration, request: MembershipRequest): readonly NodeId[] {
  return leaveJoint(configurationAfter(configuration, toConfigurationChange(configuration, request))).voters;
}

/**
 * Whether the configuration already contains the requested change. Such a request succeeds without a new log entry,
 * which makes retries harmless.
 */
export function isSatisfied(configuration: Configuration, request: ClusterChange): boolean {
  const isGone = (id: NodeId): boolean => configuration.removed.some((gone) => gone.id === id);
  switch (request.kind) {
    case "add":
      return memberOf(configuration, request.member.id)?.incarnation === request.member.incarnation;
    case "promote":
      return configuration.voters.includes(request.id);
    case "remove":
      return isGone(request.id);
    case "replace":
      return configuration.voters.includes(request.by) && isGone(request.id);
    case "move": {
      const known = memberOf(configuration, request.member.id);
      return known !== undefined && isSameMember(known, request.member);
    }
    case "raise":
      return versionOf(configuration) >= request.version;
  }
}

export function isSameMember(a: Member, b: Member): boolean {
  return a.id === b.id && a.incarnation === b.incarnation && a.peer === b.peer && a.api === b.api;
}

function toConfigurationChange(configuration: Configuration, request: ClusterChange): ConfigurationChange {
  const none: ConfigurationChange = { add: [], promote: [], remove: [], move: [] };
  switch (request.kind) {
    case "add":
      return { ...none, add: [request.member] };
    case "promote":
      return { ...none, promote: [request.id] };
    case "remove":
      return { ...none, remove: [request.id] };
    case "replace": {
      // If the replacement node `by` is already a voter, only the removal remains to be done.
      const promote = configuration.voters.includes(request.by) ? [] : [request.by];
      return { ...none, promote, remove: [request.id] };
    }
    case "move":
      return { ...none, move: [request.member] };
    case "raise":
      return { ...none, version: request.version, ...(request.databases && { databases: true }) };
  }
}

function tolerance({ reachable }: LeaderView, voters: readonly NodeId[]): FaultTolerance {
  return {
    voters: voters.length,
    mayFail: voters.length - majority(voters.length),
    reachable: voters.filter(reachable).length,
  };
}

/** Returns a refusal if the request is impossible in this configuration. */
function contradiction(configuration: Configuration, request: ClusterChange): MembershipRefusal | undefined {
  switch (request.kind) {
    case "raise":
      return undefined;
    case "add":
      return idUsed(configuration, request.member);
    case "promote":
      return unknownMember(configuration, request.id);
    case "remove":
      return unknownMember(configuration, request.id) ?? lastVoter(configuration, request.id);
    case "replace":
      return (
        unknownMember(configuration, request.id) ??
        unknownMember(configuration, request.by) ??
        notReplaceable(configuration, request)
      );
    case "move": {
      const { id, incarnation } = request.member;
      const unknown = unknownMember(configuration, id);
      if (unknown !== undefined || memberOf(configuration, id)?.incarnation === incarnation) return unknown;
      return invalid(
        `${id} is a member with a different data directory. If it lost its disk, join it under a new id and run "raftally member replace ${id} NEW".`,
      );
    }
  }
}

function idUsed(configuration: Configuration, { id, incarnation }: Member): MembershipRefusal | undefined {
  const used = (detail: string): MembershipRefusal => refusal("ID_USED", detail);
  if (memberOf(configuration, id) !== undefined) {
    return used(
      `${id} is already a member with a different data directory, and an id cannot be reused: start the new node under a new id. If ${id} lost its disk, then run "raftally member replace ${id} NEW".`,
    );
  }
  if (configuration.removed.some((gone) => gone.id === id)) {
    return used(
      `${id} was removed from this cluster, and an id cannot be reused: start the node on an empty data directory under a new id.`,
    );
  }
  const all = [...configuration.members, ...configuration.removed];
  const other = all.find((one) => one.incarnation === incarnation);
  if (other === undefined) return undefined;
  return used(
    `The data directory of ${id} was already used by ${other.id} in this cluster: start ${id} on an empty directory.`,
  );
}

function unknownMember(configuration: Configuration, id: NodeId): MembershipRefusal | undefined {
  if (memberOf(configuration, id) !== undefined) return undefined;
  const wasRemoved = configuration.removed.some((gone) => gone.id === id);
  const names = configuration.members.map((member) => member.id).join(", ");
  const what = wasRemoved ? `${id} was removed from this cluster` : `${id} is not a member of this cluster`;
  return refusal("MEMBER_NOT_FOUND", `${what}; its members are ${names}.`);
}

function lastVoter({ voters }: Configuration, id: NodeId): MembershipRefusal | undefined {
  if (voters.length > 1 || !voters.includes(id)) return undefined;
  return invalid(
    `${id} is the only voter, and a cluster needs one: promote another member first, or stop the node to shut down the cluster.`,
  );
}

function notReplaceable(
  { voters }: Configuration,
  { id, by }: { readonly id: NodeId; readonly by: NodeId },
): MembershipRefusal | undefined {
  if (id === by) return invalid(`${id} cannot replace itself: specify a different node.`);
  if (voters.includes(id)) return undefined;
  return invalid(`${id} is not a voter, so ${by} cannot replace it: remove it instead.`);
}

function alreadyChanging(): MembershipRefusal {
  const detail = "Another membership change is in progress. Nothing was changed; try again in a moment.";
  return { kind: "failed", code: "ALREADY_CHANGING", detail, retryAfterMs: 500 };
}

function notCaughtUp(
  { caughtUp, held }: LeaderView,
  { promote }: ConfigurationChange,
): MembershipRefusal | undefined {
  const id = promote.find((learner) => !caughtUp.includes(learner));
  if (id === undefined) return undefined;
  const { match, last } = held(id);
  const detail = `${id} has ${match} of ${last} log entries and must catch up before it can become a voter. Nothing was changed; "raftally member list" shows its progress.`;
  return { kind: "failed", code: "NOT_CAUGHT_UP", detail, retryAfterMs: 1_000 };
}

/**
 * Refuses to promote a learner that has not responded within about two heartbeats. The learner may have just stopped,
 * and the promotion might then never commit, because the new quorum can depend on that learner.
 */
function notResponsive(
  { responsive }: LeaderView,
  { promote }: ConfigurationChange,
): MembershipRefusal | undefined {
  const id = promote.find((learner) => !responsive(learner));
  if (id === undefined) return undefined;
  const detail = `${id} is not responding, so it cannot become a voter. Nothing was changed; check that ${id} is running and reachable, and try again.`;
  return { kind: "failed", code: "NOT_CAUGHT_UP", detail, retryAfterMs: 1_000 };
}

/** Refuses a change unless a majority of both the old and the new voters is reachable, as joint consensus requires. */
function lostQuorum(view: LeaderView, change: ConfigurationChange): MembershipRefusal | undefined {
  const { configuration, reachable } = view;
  if (!changesVoters(configuration, change)) return undefined;
  const after = configurationAfter(configuration, change).voters;
  for (const [half, when] of [
    [configuration.voters, "During the change,"],
    [after, "After this change,"],
  ] as const) {
    const needed = majority(half.length);
    const present = half.filter(reachable).length;
    if (present >= needed) continue;
    const silent = half.filter((id) => !reachable(id)).join(", ");
    return refusal(
      "WOULD_LOSE_QUORUM",
      `${when} ${needed} of ${half.length} voters must be available, but only ${present} can be reached (not ${silent}). First restart, remove or replace ${silent}.`,
    );
  }
  return undefined;
}

function invalid(detail: string): MembershipRefusal {
  return refusal("INVALID_CHANGE", detail);
}

function refusal(code: MembershipRefusal["code"], detail: string): MembershipRefusal {
  return { kind: "failed", code, detail, retryAfterMs: undefined };
}

/**
 * The refusal for a change that passed validation here but that Raft rejected, because the cluster changed meanwhile.
 */
export function refusedByCore(reason: "changing" | "behind" | "invalid"): MembershipRefusal {
  switch (reason) {
    case "changing":
      return alreadyChanging();
    case "behind": {
      const detail =
        "The learner has fallen behind again and must catch up before it can become a voter. Nothing was changed.";
      return { kind: "failed", code: "NOT_CAUGHT_UP", detail, retryAfterMs: 1_000 };
    }
    case "invalid":
      return invalid('The membership has changed in the meantime; check "raftally member list".');
  }
}
