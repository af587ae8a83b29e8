import { NODE_ID } from "../../base/index.ts";
import type { Caller } from "../connection/call.ts";
import type { HttpRequest } from "../connection/transport.ts";
import { CHANGES, checkVariant } from "../encoding/arguments.ts";
import type { CallLimits } from "../encoding/checks.ts";
import {
  decodeBackup,
  decodeLeader,
  decodeMembership,
  decodeMembershipDone,
  decodeMembershipPlan,
} from "../encoding/decode.ts";
import { printExact } from "../encoding/json.ts";
import { OutcomeUnknown, Refused } from "../errors.ts";
import type {
  BackupDownload,
  Membership,
  MembershipChange,
  MembershipDone,
  MembershipPlan,
} from "../types.ts";

const MEMBERS = "/v1/cluster/members";
const ACCEPT = { accept: "application/json" };
/**
 * The timeout of one attempt to change the cluster, in ms. It exceeds the server's write timeout (5 s by default),
 * because a retry that came sooner would only interfere with the first attempt.
 */
export const CHANGE_ATTEMPT_MS = 8_000;
/**
 * The default timeout for a backup, ms. It is long because the node first takes a snapshot, which is slow with many
 * counters, and every retry would start another snapshot.
 */
const BACKUP_MS = 120_000;

export function listMembers(caller: Caller, limits: CallLimits): Promise<Membership> {
  const request: HttpRequest = { method: "GET", path: `${MEMBERS}?from=leader`, headers: ACCEPT };
  return caller.run({ ...limits, request, effect: { kind: "none" }, decode: decodeMembership });
}

export function planChange(
  caller: Caller,
  change: MembershipChange,
  limits: CallLimits,
): Promise<MembershipPlan> {
  const request = changeRequest(change, "?dryRun=true");
  return caller.run({ ...limits, request, effect: { kind: "none" }, decode: decodeMembershipPlan });
}

/**
 * Changes the membership. If the response is lost, reads the member list to find out whether the change was applied.
 */
export async function makeChange(
  caller: Caller,
  change: MembershipChange,
  limits: CallLimits,
): Promise<MembershipDone> {
  const effect = { kind: "change" } as const;
  const attemptTimeoutMs = CHANGE_ATTEMPT_MS;
  const request = changeRequest(change, "");
  try {
    return await caller.run({ ...limits, request, effect, attemptTimeoutMs, decode: decodeMembershipDone });
  } catch (error) {
    if (!(error instanceof OutcomeUnknown)) throw error;
    const now = await listMembers(caller, limits).catch(() => undefined);
    if (now === undefined || !isApplied(change, now)) throw error;
    const idsWithRole = (role: string): readonly string[] =>
      now.members.filter((member) => member.role === role).map(({ id }) => id);
    return { index: undefined, voters: idsWithRole("voter"), learners: idsWithRole("learner") };
  }
}

export async function transfer(
  caller: Caller,
  to: string | undefined,
  limits: CallLimits,
): Promise<{ readonly id: string; readonly url: string }> {
  // Without a target, send the current leader's ID as `from`, so that a retry does not transfer leadership a second
  // time.
  const from = to === undefined ? (await listMembers(caller, limits)).leader?.id : undefined;
  const body = to !== undefined ? { to: checkedId(to) } : from !== undefined ? { from } : {};
  const request: HttpRequest = post("/v1/cluster/transfer", body);
  const effect = { kind: "change" } as const;
  const attemptTimeoutMs = CHANGE_ATTEMPT_MS;
  try {
    return await caller.run({ ...limits, request, effect, attemptTimeoutMs, decode: decodeLeader });
  } catch (error) {
    if (!(error instanceof OutcomeUnknown)) throw error;
    const now = await listMembers(caller, limits).catch(() => undefined);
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

function changeRequest(change: MembershipChange, query: string): HttpRequest {
  checkVariant(CHANGES, change, "kind", change?.kind);
  switch (change.kind) {
    case "add": {
      const { id, incarnation, peer, api } = change.member;
      return post(MEMBERS + query, { id, incarnation, peer, api });
    }
    case "promote":
      return { method: "POST", path: `${memberPath(change.id)}/promote${query}`, headers: ACCEPT };
    case "remove":
      return { method: "DELETE", path: memberPath(change.id) + query, headers: ACCEPT };
    case "replace":
      return post(`${memberPath(change.id)}/replace${query}`, { by: change.by });
    case "move": {
      const { peer, api } = change;
      return { ...post(memberPath(change.id) + query, { peer, api }), method: "PATCH" };
    }
  }
}

function post(path: string, body: Readonly<Record<string, string | undefined>>): HttpRequest {
  const headers = { ...ACCEPT, "content-type": "application/json" };
  return { method: "POST", path, headers, body: printExact(body) };
}

function memberPath(id: string): string {
  return `${MEMBERS}/${checkedId(id)}`;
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
