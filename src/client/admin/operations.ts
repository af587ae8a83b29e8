import { NODE_ID } from "../../base/index.ts";
import type { Api } from "../connection/api.ts";
import type { Caller } from "../connection/call.ts";
import { CHANGES, checkVariant } from "../encoding/arguments.ts";
import type { CallLimits } from "../encoding/checks.ts";
import {
  decodeBackup,
  decodeMembership,
  decodeMembershipDone,
  decodeMembershipPlan,
} from "../encoding/decode.ts";
import type { Endpoint, RequestValues } from "../encoding/endpoint.ts";
import * as endpoints from "../encoding/endpoints.ts";
import { OutcomeUnknown, Refused } from "../errors.ts";
import type {
  BackupDownload,
  CallOptions,
  Membership,
  MembershipChange,
  MembershipDone,
  MembershipPlan,
} from "../types.ts";

/**
 * The default timeout for a backup, ms. It is long because the node first takes a snapshot, which is slow with many
 * counters, and every retry would start another snapshot.
 */
const BACKUP_MS = 120_000;

const MEMBER_ENDPOINTS = {
  promote: endpoints.promoteMember,
  remove: endpoints.removeMember,
  replace: endpoints.replaceMember,
  move: endpoints.moveMember,
};

export function listMembers(api: Api, options: CallOptions): Promise<Membership> {
  return api.call(endpoints.listMembers, options, { query: { from: "leader" }, decode: decodeMembership });
}

export function planChange(
  api: Api,
  change: MembershipChange,
  options: CallOptions,
): Promise<MembershipPlan> {
  const { endpoint, ...values } = describeChange(change);
  return api.call(endpoint, options, { ...values, query: { dryRun: true }, decode: decodeMembershipPlan });
}

/**
 * Changes the membership. If the response is lost, reads the member list to find out whether the change was applied.
 */
export async function makeChange(
  api: Api,
  change: MembershipChange,
  options: CallOptions,
): Promise<MembershipDone> {
  const { endpoint, ...values } = describeChange(change);
  try {
    return await api.call(endpoint, options, { ...values, decode: decodeMembershipDone });
  } catch (error) {
    if (!(error instanceof OutcomeUnknown)) throw error;
    const now = await listMembers(api, options).catch(() => undefined);
    if (now === undefined || !isApplied(change, now)) throw error;
    const idsWithRole = (role: string): readonly string[] =>
      now.members.filter((member) => member.role === role).map(({ id }) => id);
    return { index: undefined, voters: idsWithRole("voter"), learners: idsWithRole("learner") };
  }
}

export async function transfer(
  api: Api,
  to: string | undefined,
  options: CallOptions,
): Promise<{ readonly id: string; readonly url: string }> {
  // Without a target, send the current leader's ID as `from`, so that a retry does not transfer leadership a second
  // time.
  const from = to === undefined ? (await listMembers(api, options)).leader?.id : undefined;
  const body = to !== undefined ? { to: checkedId(to) } : from !== undefined ? { from } : {};
  try {
    return (await api.call(endpoints.transferLeadership, options, { body })).leader;
  } catch (error) {
    if (!(error instanceof OutcomeUnknown)) throw error;
    const now = await listMembers(api, options).catch(() => undefined);
    const leader = now?.leader;
    const isDone = to === undefined ? from !== undefined && leader?.id !== from : leader?.id === to;
    if (leader === undefined || !isDone) throw error;
    return leader;
  }
}

export function openBackup(caller: Caller, limits: CallLimits): Promise<BackupDownload> {
  const timeoutMs = limits.timeoutMs ?? BACKUP_MS;
  return caller.run({
    request: { method: "GET", path: "/v1/backup", headers: { accept: "*/*" }, streamed: true },
    effect: { kind: "none" },
    decode: decodeBackup,
    signal: limits.signal,
    timeoutMs,
    attemptTimeoutMs: timeoutMs,
  });
}

function describeChange(
  change: MembershipChange,
): RequestValues & { readonly endpoint: Endpoint<object, string> } {
  checkVariant(CHANGES, change, "kind", change?.kind);
  if (change.kind === "add") {
    const { id, incarnation, peer, api } = change.member;
    return { endpoint: endpoints.addMember, body: { id, incarnation, peer, api } };
  }
  return { endpoint: MEMBER_ENDPOINTS[change.kind], names: [checkedId(change.id)], body: change };
}

function checkedId(id: string): string {
  if (typeof id === "string" && NODE_ID.test(id)) return id;
  const detail = `${JSON.stringify(id)} is not a valid node id, which has 1 to 32 characters (a-z, 0-9 and -) without a leading or trailing -`;
  throw new Refused("MEMBER_NOT_FOUND", detail, []);
}

/** Whether the member list reflects `change`, with no change still in progress. An unknown role may belong to a change. */
function isApplied(change: MembershipChange, { members }: Membership): boolean {
  if (members.some(({ role }) => role !== "voter" && role !== "learner")) return false;
  const find = (id: string): Membership["members"][number] | undefined =>
    members.find((member) => member.id === id);
  switch (change.kind) {
    case "add":
      return find(change.member.id)?.incarnation === change.member.incarnation;
    case "promote":
      return find(change.id)?.role === "voter";
    case "remove":
      return find(change.id) === undefined;
    case "replace":
      return find(change.id) === undefined && find(change.by)?.role === "voter";
    case "move": {
      const found = find(change.id);
      if (found === undefined) return false;
      const { peer = found.peer, api = found.api } = change;
      return found.peer === peer && found.api === api.replace(/\/+$/, "");
    }
  }
}
