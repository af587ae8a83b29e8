/** Turns the polled statuses of a cluster into the findings and the summary of `raftally doctor`. Does no I/O. */

import {
  compareDigests,
  countOf,
  DAY_MS,
  isLoopback,
  judgeHealth,
  NO_CONNECTION_REASON,
  type ObservedNode,
  OLD_PEER_ADVICE,
  OLDEST_PEER_RELEASE,
} from "../../base/index.ts";
import type { StatusReport } from "../index.ts";
import { backlogFindings } from "./backlog.ts";
import { backupFindings } from "./backups.ts";
import { cloneFindings } from "./clones.ts";
import { clusterTimeFindings } from "./cluster-time.ts";
import { connectionFindings, sheddingFinding } from "./connections.ts";
import { diskSpaceFinding, type Finding, freePagesFinding, listed, syncFinding } from "./finding.ts";
import { idempotencyFindings } from "./idempotency.ts";
import { lagFindings } from "./lag.ts";
import { absentMembers, configurationFindings, links, quorum, silentUrls } from "./members.ts";
import { memoryFindings } from "./memory.ts";
import { PAUSED_FINDING } from "./pause.ts";
import { bestInformed, type NodePoll, observe, type PolledStatus, type RespondingNode } from "./poll.ts";
import { redisFindings } from "./redis.ts";
import { roundTrips } from "./round-trips.ts";
import { explainSlowNodes } from "./slow-nodes.ts";
import { judgeTokenExpiry } from "./token-expiry.ts";
import { urlFindings } from "./urls.ts";

/**
 * The largest clock offset that `raftally doctor` tolerates without a warning, in ms. A wrong clock affects log
 * timestamps and certificate checks, but counters do not depend on any one node's clock.
 */
const CLOCK_MS_MAX = 2_000;

/**
 * Returns the findings about a cluster, in the order in which the operator should address them.
 * @param urls - the URLs that the user gave.
 */
export function judgeCluster(polls: readonly NodePoll[], urls: readonly string[]): readonly Finding[] {
  const nodes = polls.filter((poll): poll is RespondingNode => poll.status !== undefined);
  if (nodes.length === 0) return [];
  const clusters = foreignNodes(nodes);
  const main = clusters.main;
  const own = nodes.filter(({ status }) => belongsTo(status, main));
  const reference = bestInformed(own.map(({ status }) => status));
  const seen = observe(own, reference?.members ?? []);
  const wrongClocks = clocks(nodes);
  const mixes = versions(own);
  const clones = cloneFindings(own);
  // A clone breaks the links of its original, which is no fault of the network.
  const uncloned = seen.filter(({ id }) => clones.every(({ about }) => about !== id));
  const findings = [
    ...clusters.findings,
    ...(own.some(({ status }) => status.paused !== undefined) ? [PAUSED_FINDING] : []),
    // Versions that cannot link are the cause of the findings about links and readiness.
    ...mixes.filter(({ severity }) => severity === "fault"),
    ...clones,
    ...own.flatMap(alarms),
    ...digests(seen),
    ...(reference === undefined ? [] : quorum(judgeHealth(seen, reference), reference, polls)),
    ...(reference === undefined ? [] : absentMembers(seen, polls, reference)),
    ...urlFindings(own, urls),
    ...(reference === undefined ? [] : silentUrls(polls, urls, reference)),
    ...(reference === undefined ? [] : links(uncloned, reference)),
    ...own.flatMap((node) => lagFindings(node, own)),
    ...own.flatMap((node) => readiness(node, reference?.voters ?? [])),
    ...wrongClocks,
    ...clusterTimeFindings(own, reference?.voters ?? [], wrongClocks),
    ...roundTrips(own, reference?.voters ?? []),
    ...own.flatMap(disks),
    ...own.flatMap(memoryFindings),
    ...own.flatMap(({ status, ports }) => connectionFindings(status.id, ports)),
    ...own.flatMap(({ status, isShedding }) => (isShedding ? sheddingFinding(status.id) : [])),
    ...backlogFindings(own),
    ...backupFindings(own),
    ...own.flatMap(certificates),
    ...judgeTokenExpiry(own.find(({ status }) => status === reference)?.tokenLeftMs),
    ...own.flatMap(redisFindings),
    ...openAccess(own),
    ...mixes.filter(({ severity }) => severity !== "fault"),
    ...own.flatMap(upgrade),
    ...idempotencyFindings(own),
    ...(reference === undefined ? [] : configurationFindings(reference)),
  ];
  return explainSlowNodes(own, findings);
}

/** Summarizes in one sentence which nodes responded and which of them is the leader. */
export function summary(polls: readonly NodePoll[]): string {
  const nodes = polls.flatMap(({ status }) => status ?? []);
  const main = mainCluster(nodes);
  const own = nodes.filter((status) => belongsTo(status, main));
  const leader = own.find(({ role }) => role === "leader");
  const led = leader === undefined ? "nobody leads" : `${leader.id} leads term ${leader.term}`;
  const others = nodes
    .filter((status) => !belongsTo(status, main))
    .map(({ id, clusterId }) => `${id} of "${clusterId}"`);
  const beside = others.length === 0 ? "" : `, as did ${listed(others)}`;
  const names = `${listed(own.map(({ id }) => id).toSorted())} of cluster "${main}"`;
  return `Asked ${countOf(polls.length, "node")}; ${names} answered${beside}, and ${led}.`;
}

function belongsTo(status: PolledStatus, cluster: string): boolean {
  return status.clusterId === cluster || status.clusterId === "";
}

/** Returns the cluster ID that most nodes report. In a tie, the ID that comes first in `nodes` wins. */
function mainCluster(nodes: readonly PolledStatus[]): string {
  const ids = nodes.map(({ clusterId }) => clusterId).filter((id) => id !== "");
  const count = (id: string): number => ids.filter((each) => each === id).length;
  return ids.toSorted((a, b) => count(b) - count(a))[0] ?? "";
}

function foreignNodes(nodes: readonly RespondingNode[]): {
  readonly main: string;
  readonly findings: readonly Finding[];
} {
  const main = mainCluster(nodes.map(({ status }) => status));
  const other = nodes.filter(({ status }) => !belongsTo(status, main));
  const findings = other.map(
    ({ url, status }): Finding => ({
      code: "wrong-cluster",
      severity: "fault",
      about: status.id,
      what: `The node at ${url} (${status.id}) belongs to cluster "${status.clusterId}", but the other nodes belong to "${main}".`,
      todo:
        "Correct the list of URLs of this command and of every client. If the node was meant to join the other cluster, " +
        "start it with an empty data directory and raftally serve --join.",
      section: "Add a node",
    }),
  );
  return { main, findings };
}

function alarms({ status: { id, alarm } }: RespondingNode): readonly Finding[] {
  if (alarm === undefined) return [];
  return [
    {
      code: "digest-differs",
      severity: "fault",
      about: id,
      what: `${id} raises an alarm: ${alarm}`,
      todo:
        "Keep the data directories of all nodes as evidence, take a backup from a node of the majority, and replace the " +
        "node that differs. Do not start it again on its directory.",
      section: "Replace a node",
    },
  ];
}

function digests(seen: readonly ObservedNode[]): readonly Finding[] {
  const { fault } = compareDigests(seen);
  if (fault === undefined) return [];
  const [most, ...others] = fault.sides.map(({ nodes }) => nodes);
  const odd = others.flat();
  return [
    {
      code: "digest-differs",
      severity: "fault",
      about: (most?.length ?? 0) > odd.length ? listed(odd) : "the cluster",
      what: `At index ${fault.index} the nodes have different counters: ${fault.sides.map(({ nodes }) => listed(nodes)).join(" differ from ")}.`,
      todo:
        "Keep the data directories of all nodes as evidence, take a backup from the majority, and replace the node that " +
        "differs.",
      section: "Replace a node",
    },
  ];
}

/**
 * Reports a node that is not running yet, or that fails its readiness checks.
 * @param voters - the cluster's voters. Empty if the cluster has not formed yet.
 */
function readiness({ status, failing, url }: RespondingNode, voters: readonly string[]): readonly Finding[] {
  if (status.state !== "running") {
    // A node also reports `forming` while it reads its log after a restart. If the node is already a voter, it is
    // therefore starting up, not waiting for a new cluster to form.
    const isStarting = status.state === "forming" && voters.includes(status.id);
    return [
      {
        code: "not-in-cluster",
        severity: "warning",
        about: status.id,
        what: `${status.id} at ${url} is not serving yet: it is ${isStarting ? "starting" : status.state}.`,
        todo: isStarting
          ? "Wait, and run the doctor again: the node reads its log and counters first. If this persists, its log says why."
          : status.state === "joining"
            ? `Add it with raftally member add ${url}, or check its log for the reason why it cannot join.`
            : "Start the other initial members. This node's log lists the missing members.",
        section: "Add a node",
      },
    ];
  }
  if (failing.length === 0) return [];
  const lacksConnection = failing.some((check) => check.includes(NO_CONNECTION_REASON));
  return [
    {
      code: "not-ready",
      severity: "warning",
      about: status.id,
      what: `${status.id} is not ready to serve: ${failing.join("; ")}.`,
      todo: lacksConnection
        ? "Check its name resolution, and the firewall and the MTU on its way to the leader's peer address."
        : "Deal with the other findings first: they are usually the cause. Otherwise its log says why.",
      section: lacksConnection ? "A follower cannot reach its leader" : "Check the status",
    },
  ];
}

function clocks(nodes: readonly RespondingNode[]): readonly Finding[] {
  const off = nodes.filter(
    ({ clock }) => clock !== undefined && Math.abs(clock.aheadMs) - clock.marginMs > CLOCK_MS_MAX,
  );
  if (off.length === 0) return [];
  const ahead = off.map(({ clock }) => clock?.aheadMs ?? 0);
  const isHere =
    off.length === nodes.length && nodes.length > 1 && Math.max(...ahead) - Math.min(...ahead) < 2_000;
  const effect =
    off.length > nodes.length / 2
      ? "If the clocks of most voters are wrong, so are the cluster time, periods and expiries."
      : "A single wrong clock does not affect counts or TTLs, but it does affect logs, dates and certificate checks.";
  const todo =
    "Synchronize the clock with NTP (chrony or systemd-timesyncd), and check that the service is running.";
  if (isHere) {
    const what = `The clock of this machine is ${formatOffset(-(ahead[0] ?? 0))} those of all nodes. ${effect}`;
    return [
      {
        code: "clock-off",
        severity: "warning",
        about: "this machine",
        what,
        todo,
        section: "Run the doctor",
      },
    ];
  }
  return off.map(
    ({ status, clock }): Finding => ({
      code: "clock-off",
      severity: "warning",
      about: status.id,
      what: `The clock of ${status.id} is ${formatOffset(clock?.aheadMs ?? 0)} that of this machine. ${effect}`,
      todo,
      section: "Run the doctor",
    }),
  );
}

function formatOffset(aheadMs: number): string {
  const seconds = Math.round(Math.abs(aheadMs) / 1_000);
  const length = seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60).toLocaleString("en")} minutes`;
  return `${length} ${aheadMs > 0 ? "ahead of" : "behind"}`;
}

/**
 * `raftally doctor` warns this many days before a certificate expires, like the Prometheus alert
 * RaftallyCertificateEnds.
 */
const CERTIFICATE_DAYS_MIN = 14;

const REQUIRE_TOKENS =
  "Create API tokens for your applications (raftally token create), then run raftally access require.";

/**
 * Reports that a node accepts requests of other machines without a token. Only one such node is reported, because
 * the access setting applies to the whole cluster.
 */
function openAccess(nodes: readonly RespondingNode[]): readonly Finding[] {
  const exposed = nodes.find(({ status }) => isOpenToOthers(status));
  if (exposed === undefined) return trustedLoopback(nodes);
  return [
    {
      code: "open-access",
      severity: "note",
      about: exposed.status.id,
      what: `Tokens are not required: anyone who can reach ${exposed.status.apiUrl} can read and change every counter.`,
      todo: REQUIRE_TOKENS,
      section: "Run the doctor",
    },
  ];
}

function trustedLoopback(nodes: readonly RespondingNode[]): readonly Finding[] {
  const trusting = nodes.find(
    ({ status }) =>
      status.accessRequired === false && status.anonymousFrom === "loopback" && isProduction(status),
  );
  if (trusting === undefined) return [];
  const { id } = trusting.status;
  return [
    {
      code: "open-access",
      severity: "note",
      about: id,
      what:
        `${id} serves local clients without a token (--anonymous-from loopback). That is unsafe behind a proxy or a sidecar ` +
        "on its machine, whose clients can then read and change every counter.",
      todo: REQUIRE_TOKENS,
      section: "Run the doctor",
    },
  ];
}

/** `raftally cluster` and `raftally dev` have a secret too, but generate their cluster IDs. */
function isProduction(status: StatusReport): boolean {
  const isGenerated = /^(?:local-[\da-f]{16}|dev-[\da-f]{8})$/.test(status.clusterId ?? "");
  return !isGenerated && (status.hasSecret === true || !hasLoopbackUrl(status));
}

function hasLoopbackUrl({ apiUrl = "" }: StatusReport): boolean {
  return URL.canParse(apiUrl) && isLoopback(new URL(apiUrl).hostname);
}

/** With `anywhere`, even a node on a loopback address serves other machines, through a proxy or DNS rebinding. */
export function isOpenToOthers(status: StatusReport): boolean {
  const { accessRequired, anonymousFrom } = status;
  if (accessRequired !== false || anonymousFrom === "loopback") return false;
  return anonymousFrom === "anywhere" || !hasLoopbackUrl(status);
}

function certificates({ status: { id }, certificateMs }: RespondingNode): readonly Finding[] {
  const days = (certificateMs ?? Number.POSITIVE_INFINITY) / DAY_MS;
  if (days >= CERTIFICATE_DAYS_MIN) return [];
  const when =
    days <= 0 ? "has expired" : `expires in ${days < 1 ? "less than a day" : `${Math.floor(days)} days`}`;
  return [
    {
      code: "certificate-ends",
      severity: days <= 0 ? "fault" : "warning",
      about: id,
      what: `The certificate of ${id} for https ${when}. Clients refuse a node whose certificate has expired.`,
      todo: "Renew the --tls-cert and --tls-key files on its machine. The node reloads them without a restart.",
      section: "HTTPS",
    },
  ];
}

function disks({ status, snapshot, diskSpace, statePages }: RespondingNode): readonly Finding[] {
  const fsync = snapshot?.fsync;
  return [
    ...(diskSpace === undefined ? [] : diskSpaceFinding(status.id, diskSpace)),
    ...(statePages === undefined ? [] : freePagesFinding(status.id, statePages)),
    ...(fsync === undefined ? [] : syncFinding(status.id, fsync, "measured by the node during this check")),
  ];
}

function versions(nodes: readonly RespondingNode[]): readonly Finding[] {
  const known = new Map<string, string[]>();
  for (const { status } of nodes)
    known.set(status.version, [...(known.get(status.version) ?? []), status.id]);
  if (known.size < 2) return [];
  const groups = [...known].toSorted().map(([version, ids]) => `${version} on ${listed(ids)}`);
  const order = [...known.keys()].map((one) =>
    one.localeCompare(OLDEST_PEER_RELEASE, "en", { numeric: true }),
  );
  const isSplit = Math.min(...order) < 0 && Math.max(...order) > 0;
  return [
    {
      code: "version-mix",
      severity: isSplit ? "fault" : "warning",
      about: "the cluster",
      what: `The nodes run different versions${isSplit ? ", which cannot link" : ""}: ${groups.join(", ")}.`,
      todo: isSplit
        ? OLD_PEER_ADVICE
        : "Finish the upgrade: restart the other nodes with the newer version, one at a time, and the leader last.",
      section: "Restart and upgrade",
    },
  ];
}

function upgrade({ status: { version, upgradeAwaits } }: RespondingNode): readonly Finding[] {
  if (upgradeAwaits.length === 0) return [];
  const are = upgradeAwaits.length === 1 ? "is down or runs" : "are down or run";
  return [
    {
      code: "upgrade-waits",
      severity: "warning",
      about: "the cluster",
      what: `The features of version ${version} are not enabled yet: ${listed(upgradeAwaits)} ${are} an older version.`,
      todo: "Upgrade and start each of them, or remove it from the cluster.",
      section: "Restart and upgrade",
    },
  ];
}
