import type { VNode } from "preact";
import { formatBytes, formatTimeSpan, type HealthPart } from "../../base/index.ts";
import { Card } from "../app/card.tsx";
import { NodeDot } from "../app/node-dot.tsx";
import { isSameJson } from "../app/same-json.ts";
import { useCluster } from "../app/services.ts";
import { formatDuration, formatInteger, formatRole } from "../format.ts";
import { listSlowNodes } from "../model/notes.ts";
import { isStarting, SNAPSHOT_INTERVAL_MS, type ViewedNode } from "../model/view.ts";

/** A clock skew below this many ms is not shown. */
const CLOCK_SKEW_MIN_MS = 2_000;

interface NodeColumn {
  readonly title: string;
  readonly hint?: string;
  readonly number?: true;
  readonly text: (node: ViewedNode) => string;
}

/** Shows a value only while the node responds, because a stale value would be misleading. */
function whileFresh(text: (node: ViewedNode) => string): (node: ViewedNode) => string {
  return (node) => (node.fresh ? text(node) : "–");
}

const COLUMNS: readonly NodeColumn[] = [
  { title: "Role", text: describeRole },
  {
    title: "Term",
    hint: "the number of the latest election that it knows of",
    number: true,
    text: whileFresh(statusNumber("term")),
  },
  {
    title: "Committed",
    hint: "the last log entry that it knows to be on a majority",
    number: true,
    text: statusNumber("commit"),
  },
  {
    title: "Applied",
    hint: "the last entry whose increments are in its counters",
    number: true,
    text: statusNumber("applied"),
  },
  { title: "Lag", number: true, text: ({ lag }) => (lag === undefined ? "–" : formatInteger(lag)) },
  {
    title: "Last contact",
    hint: "time since it heard from a leader",
    number: true,
    text: whileFresh(describeContact),
  },
  {
    title: "Answered",
    hint: "when it last answered this page",
    number: true,
    text: ({ ageMs }) =>
      ageMs === undefined ? "never" : ageMs < 1_500 ? "now" : `${formatTimeSpan(ageMs)} ago`,
  },
  { title: "fsync p99", number: true, text: whileFresh(({ fsyncWorstMs }) => formatDuration(fsyncWorstMs)) },
  {
    title: "Memory",
    number: true,
    text: whileFresh(({ statusSnapshot }) => formatBytes(statusSnapshot?.memoryBytes ?? 0)),
  },
  {
    title: "Up for",
    number: true,
    text: whileFresh(({ statusSnapshot }) => formatTimeSpan(statusSnapshot?.status.uptimeMs ?? 0)),
  },
  { title: "Version", text: ({ statusSnapshot }) => statusSnapshot?.status.version ?? "–" },
];

/** The text for a failed readiness check, by the check's name. */
const FAILURES: Readonly<Record<string, string>> = {
  started: "starting",
  leader: "no leader",
  applied: "behind",
  catchup: "cannot catch up",
  disk: "disk stalled",
  state: "data differs",
  serving: "shutting down",
};

/** The slow parts replace the check `health`, and are shown even if the node is ready or does not respond. */
const SLOW_PARTS: Readonly<Record<HealthPart, string>> = {
  log: "slow log",
  flush: "slow flushes",
  apply: "slow applies",
  frontEnd: "front end stuck",
};

function statusNumber(field: "term" | "commit" | "applied"): NodeColumn["text"] {
  return ({ statusSnapshot: { status } = {} }) =>
    !status || isStarting(status) ? "–" : formatInteger(status[field]);
}

/** The election timer measures the last contact only while a leader is known, and only in whole ticks. */
function describeContact({ report, statusSnapshot }: ViewedNode): string {
  if (report?.role === "leader") return "leads";
  if (report?.leader === undefined) return "no leader";
  const ms = statusSnapshot?.election?.elapsedMs;
  return ms !== undefined && ms < SNAPSHOT_INTERVAL_MS ? "now" : formatDuration(ms);
}

function describeRole({ fresh, statusSnapshot, membership }: ViewedNode): string {
  if (!fresh) return "no answer";
  if (isStarting(statusSnapshot?.status)) return "starting";
  if (statusSnapshot?.status.state !== "running") return statusSnapshot?.status.state ?? "–";
  const role = formatRole(statusSnapshot.status.role);
  return membership === "joining" || membership === "leaving" ? `${role}, ${membership}` : role;
}

export function NodesPanel(): VNode {
  return (
    <Card name="nodes" title="Nodes">
      <div id="nodes">
        <div class="scroll nodes-box" tabIndex={0} role="group" aria-labelledby="nodes-heading">
          <table class="nodes">
            <caption class="sr">The nodes of the cluster</caption>
            <thead>
              <tr>
                <th scope="col">Node</th>
                {COLUMNS.map(({ title, hint, number }) => (
                  <th key={title} scope="col" class={number && "number"} title={hint}>
                    {title}
                  </th>
                ))}
                <th scope="col">Checks</th>
              </tr>
            </thead>
            <NodeRows />
          </table>
        </div>
        <div class="trips-box">
          <h3 id="trips-heading">Round trips</h3>
          <div class="scroll" tabIndex={0} role="group" aria-labelledby="trips-heading">
            <RoundTrips />
          </div>
        </div>
      </div>
    </Card>
  );
}

function NodeRows(): VNode {
  const rows = useCluster(({ nodes }) => nodes.map((node) => buildRow(node, nodes)), isSameJson);
  return (
    <tbody>
      {rows.map(({ id, fresh, leads, cells, checks }) => (
        <tr key={id} data-quiet={!fresh || undefined} data-leads={leads || undefined}>
          <th scope="row">
            <NodeDot id={id} />
            {id}
          </th>
          {COLUMNS.map(({ title, number }, index) => (
            <td key={title} class={number && "number"}>
              {cells[index]}
            </td>
          ))}
          <td>
            <a
              href={checks.href}
              target="_blank"
              rel="noreferrer"
              data-failed={checks.failed || undefined}
              aria-label={`Checks of ${id}: ${checks.text}`}
            >
              {checks.text}
            </a>
          </td>
        </tr>
      ))}
    </tbody>
  );
}

interface NodeRow extends Pick<ViewedNode, "id" | "fresh" | "leads"> {
  /** The text of each of {@link COLUMNS}. */
  readonly cells: readonly string[];
  readonly checks: { readonly href: string; readonly text: string; readonly failed: boolean };
}

function buildRow(node: ViewedNode, nodes: readonly ViewedNode[]): NodeRow {
  const { id, fresh, leads, statusSnapshot } = node;
  const slow = listSlowNodes(nodes).flatMap((one) =>
    one.id === id ? one.parts.map(({ part }) => SLOW_PARTS[part]) : [],
  );
  const failed = (statusSnapshot?.checks ?? []).filter(({ ok }) => !ok);
  const reasons = [
    ...slow,
    ...failed.flatMap(({ name }) => (name === "health" ? [] : (FAILURES[name] ?? name))),
  ];
  const state = failed.length === 0 ? ["ready", ...slow].join(", ") : `not ready: ${reasons.join(", ")}`;
  // Any URL other than the advertised one may lead to another node, so the link then names the node.
  const isDirect = node.route === "advertised" || node.route === "none";
  const checks = {
    href: isDirect ? `${node.url}/readyz?verbose` : `./readyz?verbose&node=${id}`,
    text: fresh
      ? state + describeClockSkew(statusSnapshot?.status.clockAheadMs)
      : slow.join(", ") || "ask it",
    failed: slow.length > 0 || (fresh && failed.length > 0),
  };
  return { id, fresh, leads, cells: COLUMNS.map(({ text }) => text(node)), checks };
}

/** Describes a node's clock skew. Skew does not affect the counts, but the operator should know about it. */
function describeClockSkew(aheadMs: number = 0): string {
  if (Math.abs(aheadMs) < CLOCK_SKEW_MIN_MS) return "";
  return `, clock ${formatTimeSpan(Math.abs(aheadMs))} ${aheadMs > 0 ? "ahead" : "behind"}`;
}

/** Each cell has the round-trip time from the row's node to the column's node. */
function RoundTrips(): VNode {
  const rows = useCluster(
    ({ nodes }) =>
      nodes.map((from) => ({ id: from.id, trips: nodes.map(({ id }) => ({ to: id, ...trip(from, id) })) })),
    isSameJson,
  );
  return (
    <table class="trips">
      <caption class="sr">Round trips between nodes, as the node of the row measures them</caption>
      <thead>
        <tr>
          <td />
          {rows.map(({ id }) => (
            <th key={id} scope="col">
              {id}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map(({ id, trips }) => (
          <tr key={id}>
            <th scope="row">{id}</th>
            {trips.map(({ to, text, state }) => (
              <td key={to} data-state={state}>
                {text}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function trip(from: ViewedNode, to: string): { readonly text: string; readonly state: string } {
  if (from.id === to) return { text: "·", state: "self" };
  if (!from.fresh) return { text: "–", state: "unknown" };
  const peer = from.statusSnapshot?.status.peers.find(({ id }) => id === to);
  if (peer === undefined) return { text: "–", state: "unknown" };
  if (!peer.reachable) return { text: "no link", state: "cut" };
  if (peer.roundTripMs === undefined) return { text: "linked", state: "near" };
  return { text: formatDuration(peer.roundTripMs), state: peer.roundTripMs > 50 ? "far" : "near" };
}
