/** The table of nodes, and the round-trip times between them. */

import { h, setAttribute, setCssVariables, setText, updateKeyedChildren } from "../dom.ts";
import { formatBytes, formatDuration, formatInteger, formatTimeSpan, nodeHue } from "../format.ts";
import type { ClusterView, ViewedNode } from "../model/view.ts";
import type { ClusterStore } from "../store.ts";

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
    number: true,
    text: whileFresh(({ statusSnapshot }) => formatInteger(statusSnapshot?.status.term ?? 0)),
  },
  {
    title: "Committed",
    hint: "the last log entry that it knows to be on a majority",
    number: true,
    text: ({ statusSnapshot }) =>
      statusSnapshot === undefined ? "–" : formatInteger(statusSnapshot.status.commit),
  },
  {
    title: "Applied",
    hint: "the last entry whose increments are in its counters",
    number: true,
    text: ({ statusSnapshot }) =>
      statusSnapshot === undefined ? "–" : formatInteger(statusSnapshot.status.applied),
  },
  { title: "Lag", number: true, text: ({ lag }) => (lag === undefined ? "–" : formatInteger(lag)) },
  {
    title: "Last contact",
    hint: "time since it heard from a leader",
    number: true,
    text: whileFresh(({ statusSnapshot }) =>
      statusSnapshot?.status.role === "leader"
        ? "leads"
        : formatDuration(statusSnapshot?.election?.elapsedMs),
    ),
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

const ROLES: Readonly<Record<string, string>> = {
  leader: "leader",
  follower: "follower",
  candidate: "candidate",
  preCandidate: "asks for votes",
  learner: "learner",
};

function describeRole({ fresh, statusSnapshot, membership }: ViewedNode): string {
  if (!fresh) return "no answer";
  if (statusSnapshot?.status.state !== "running") return statusSnapshot?.status.state ?? "–";
  if (membership === "joining" || membership === "leaving")
    return `${ROLES[statusSnapshot.status.role]}, ${membership}`;
  return ROLES[statusSnapshot.status.role] ?? statusSnapshot.status.role;
}

export function mountNodes(root: HTMLElement, store: ClusterStore): () => void {
  const body = h("tbody");
  const heads = COLUMNS.map(({ title, hint, number }) =>
    h("th", { scope: "col", class: number === true ? "number" : "", title: hint }, title),
  );
  const table = h(
    "table",
    { class: "nodes" },
    h("caption", { class: "sr" }, "The nodes of the cluster"),
    h(
      "thead",
      {},
      h("tr", {}, h("th", { scope: "col" }, "Node"), ...heads, h("th", { scope: "col" }, "Checks")),
    ),
    body,
  );
  const matrix = h("table", { class: "trips" });
  const matrixTitle = h("h3", { id: "trips-heading" }, "Round trips");
  root.append(
    h("div", { class: "scroll", tabindex: 0, role: "group", "aria-labelledby": "nodes-heading" }, table),
    h(
      "div",
      { class: "trips-box" },
      matrixTitle,
      h("div", { class: "scroll", tabindex: 0, role: "group", "aria-labelledby": "trips-heading" }, matrix),
    ),
  );
  return store.subscribe((view) => {
    updateKeyedChildren(body, view.nodes, { key: ({ id }) => id, make: makeRow, update: showRow });
    showMatrix(matrix, view);
  });
}

function makeRow({ id }: ViewedNode): HTMLTableRowElement {
  const dot = h("span", { class: "dot" });
  setCssVariables(dot, { "--hue": `var(--node-${nodeHue(id)})` });
  const cells = COLUMNS.map(({ number }) => h("td", { class: number === true ? "number" : "" }));
  const checks = h("td", {}, h("a", { target: "_blank", rel: "noreferrer" }));
  return h("tr", {}, h("th", { scope: "row" }, dot, h("span", {}, id)), ...cells, checks);
}

function showRow(row: HTMLTableRowElement, node: ViewedNode): void {
  setAttribute(row, "data-quiet", !node.fresh);
  setAttribute(row, "data-leads", node.leads);
  COLUMNS.forEach(({ text }, index) => {
    const cell = row.cells[index + 1];
    if (cell !== undefined) setText(cell, text(node));
  });
  const link = row.querySelector("a");
  if (link === null) return;
  const failed = (node.statusSnapshot?.checks ?? []).filter(({ ok }) => !ok).map(({ name }) => name);
  // Any URL other than the advertised one may lead to another node, so the link then names the node.
  const isDirect = node.route === "advertised" || node.route === "none";
  setAttribute(link, "href", isDirect ? `${node.url}/readyz?verbose` : `/readyz?verbose&node=${node.id}`);
  setAttribute(link, "data-failed", node.fresh && failed.length > 0);
  const state = failed.length === 0 ? "ready" : `not ready: ${failed.join(", ")}`;
  const label = state + describeClockSkew(node.statusSnapshot?.status.clockAheadMs);
  setText(link, node.fresh ? label : "ask it");
  setAttribute(link, "aria-label", `Checks of ${node.id}: ${node.fresh ? label : "ask it"}`);
}

/** Describes a node's clock skew. Skew does not affect the counts, but the operator should know about it. */
function describeClockSkew(aheadMs: number = 0): string {
  if (Math.abs(aheadMs) < CLOCK_SKEW_MIN_MS) return "";
  return `, clock ${formatTimeSpan(Math.abs(aheadMs))} ${aheadMs > 0 ? "ahead" : "behind"}`;
}

/** Updates the matrix of round-trip times. Each cell has the time from the row's node to the column's node. */
function showMatrix(matrix: HTMLTableElement, { nodes }: ClusterView): void {
  const ids = nodes.map(({ id }) => id);
  const shape = ids.join(" ");
  if (matrix.dataset["shape"] !== shape) {
    matrix.dataset["shape"] = shape;
    matrix.replaceChildren(
      h("caption", { class: "sr" }, "Round trips between nodes, as the node of the row measures them"),
      h("thead", {}, h("tr", {}, h("td"), ...ids.map((id) => h("th", { scope: "col" }, id)))),
      h(
        "tbody",
        {},
        ...ids.map((id) => h("tr", {}, h("th", { scope: "row" }, id), ...ids.map(() => h("td")))),
      ),
    );
  }
  nodes.forEach((from, row) => {
    const cells = matrix.tBodies[0]?.rows[row]?.cells;
    nodes.forEach((to, column) => {
      const cell = cells?.[column + 1];
      if (cell === undefined) return;
      const { text, state } = trip(from, to.id);
      setText(cell, text);
      setAttribute(cell, "data-state", state);
    });
  });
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
