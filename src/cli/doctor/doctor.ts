/** `raftally doctor`: examines a cluster and a data directory, and reports problems and how to fix them. */

import { connect } from "node:net";
import { countOf } from "../../base/index.ts";
import {
  describeBackupLog,
  describeUrlProblems,
  findLatestBackupLog,
  type NodePoll,
  PAUSED_FINDING,
  runChecks,
  sectionFile,
  sectionPath,
  summary,
} from "../../client/doctor/index.ts";
import { printExact, RaftallyClient } from "../../client/index.ts";
import type { DOCTOR_OPTIONS } from "../lazy-options.ts";
import { EXIT, type ParsedBy, printable, type Terminal, withLocalNodes, wrap } from "../shared/index.ts";
import { PAUSED_REASON, pollCluster } from "../survey/index.ts";
import { type Examined, examineDirectory, NOTHING } from "./examine.ts";

export async function doctor(parsed: ParsedBy<typeof DOCTOR_OPTIONS>, terminal: Terminal): Promise<number> {
  const { data, url, timeout, json, token } = parsed.values;
  const hasData = parsed.source("data") !== "default";
  const hasUrl = parsed.source("url") !== "default" || !hasData;
  const nodes = hasUrl ? await pollCluster(withLocalNodes(url, data), timeout, token) : [];
  const cluster = hasUrl ? await examineCluster(nodes, url, timeout, token) : NOTHING;
  const directory = hasData ? await examineDirectory(data, nodes) : NOTHING;
  const findings = [...cluster.findings, ...directory.findings];
  const unchecked = [...cluster.unchecked, ...directory.unchecked];
  const wrong = findings.filter(({ severity }) => severity !== "note");
  const isInconclusive = unchecked.length > 0 && wrong.length === 0;
  if (json) {
    const shown = findings.map((finding) => ({ ...finding }));
    const seen = [...cluster.seen, ...directory.seen];
    const healthy = wrong.length === 0 && !isInconclusive;
    // `blind` is the released name of the field.
    terminal.out(printExact({ healthy, findings: shown, seen, blind: unchecked }, 2));
  } else {
    print({ findings, seen: [...cluster.seen, ...directory.seen], unchecked }, terminal);
  }
  if (isInconclusive) return EXIT.unchecked;
  return wrong.length > 0 ? EXIT.unhealthy : EXIT.healthy;
}

async function examineCluster(
  nodes: readonly NodePoll[],
  urls: readonly string[],
  timeoutMs: number,
  token: string | undefined,
): Promise<Examined> {
  // A node that is starting or joining may respond meanwhile, but its status would suggest that the others are down.
  if (nodes.some(({ reason }) => reason === PAUSED_REASON)) {
    const seen = ["The other checks need the cluster secret: specify --secret-file."];
    return { ...NOTHING, findings: [PAUSED_FINDING], seen };
  }
  if (nodes.every(({ status }) => status === undefined)) {
    const reasons = nodes.map(({ url, reason = "no answer" }) => `${url}: ${reason}`).join("; ");
    const subject = urls.length === 1 ? "The specified node does not answer" : "No node answers";
    const stuck = await Promise.all(
      nodes.map(async ({ url, timedOut }) =>
        timedOut && (await acceptsConnections(url, timeoutMs)) ? `${url} ${STUCK}` : [],
      ),
    );
    return {
      ...NOTHING,
      unchecked: [`${subject} (${reasons}). Use --data to check its data directory.`, ...stuck.flat()],
    };
  }
  const isHidden = nodes.some(({ status }) => status?.state === "running" && status.digest === undefined);
  const seen = [summary(nodes), ...describeUrlProblems(nodes), ...(isHidden ? [DIGESTS_HIDDEN] : [])];
  if (nodes.some(({ status, hasBackupSchedule }) => status?.role === "leader" && hasBackupSchedule === false))
    seen.push("No backups are scheduled. To schedule them, run raftally backup --every as a service.");
  const backupLog = findLatestBackupLog(nodes);
  if (backupLog !== undefined) seen.push(describeBackupLog(backupLog));
  const running = new Set(nodes.filter(({ status }) => status?.state === "running").map(({ url }) => url));
  const connect =
    token === undefined ? undefined : () => new RaftallyClient({ urls: [...running], token, timeoutMs });
  return { findings: await runChecks(nodes, { urls, connect }), seen, unchecked: [] };
}

const STUCK =
  "accepts connections, but sends no response: the node's front-end thread is stuck, or its process is paused. " +
  "The health events in its log say which. Ask another node, or restart this one.";

function acceptsConnections(url: string, timeout: number): Promise<boolean> {
  const { hostname, port, protocol } = new URL(url);
  const host = hostname.replace(/^\[|\]$/g, "");
  const socket = connect({ host, port: Number(port || (protocol === "https:" ? 443 : 80)), timeout });
  return new Promise<boolean>((resolve) => {
    for (const event of ["connect", "error", "timeout"]) socket.on(event, () => resolve(event === "connect"));
  }).finally(() => socket.destroy());
}

const DIGESTS_HIDDEN = "The state digests were not compared: that needs a token that may read every counter.";

function print({ findings, seen, unchecked }: Examined, terminal: Terminal): void {
  for (const line of seen) for (const part of wrap(printable(line), 0)) terminal.out(part);
  for (const { severity, about, what, todo, command, section } of findings) {
    terminal.out("");
    for (const part of wrap(printable(`${severity.toUpperCase()} (${about}): ${what}`), 0))
      terminal.out(part);
    const [first = "", ...rest] = wrap(printable(`do: ${todo}`), 6);
    for (const part of [`  ${first.trim()}`, ...rest]) terminal.out(part);
    if (command !== undefined) terminal.out(`  run: ${printable(command)}`);
    terminal.out(`  see: ${sectionFile(section)} (${sectionPath(section)} on any node)`);
  }
  for (const line of unchecked) terminal.error(`raftally: ${printable(line)}`);
  if (seen.length === 0) return;
  const count = (severity: string): number => findings.filter((each) => each.severity === severity).length;
  const wrong = (["fault", "warning"] as const)
    .filter((severity) => count(severity) > 0)
    .map((severity) => countOf(count(severity), severity));
  terminal.out("");
  if (wrong.length > 0) terminal.out(`${wrong.join(" and ")}.`);
  else
    terminal.out(
      unchecked.length > 0 ? "No problem was found, but some checks could not run." : "Nothing is wrong.",
    );
}
