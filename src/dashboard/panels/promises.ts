/**
 * The "What we promised" panel, which shows each guarantee with its evidence. A violated guarantee is shown in red.
 */

import { compareDigests } from "../../base/index.ts";
import { h, setAttribute, setText } from "../dom.ts";
import { formatInteger, formatList } from "../format.ts";
import type { Writer } from "../live/writer.ts";
import type { Promises } from "../model/promises.ts";
import type { ClusterView, Tone } from "../model/view.ts";
import type { ClusterStore } from "../store.ts";

interface Tile {
  readonly element: HTMLElement;
  show(
    tone: Tone,
    parts: { readonly figure: string; readonly caption: string; readonly evidence: string },
  ): void;
}

const MARKS: Readonly<Record<Tone, string>> = {
  good: "kept",
  busy: "at work",
  warn: "check",
  bad: "broken",
  none: "not yet",
};

export function mountPromises(root: HTMLElement, store: ClusterStore, writer: Writer): () => void {
  const lost = tile("No count is lost");
  const same = tile("All replicas are equal");
  const once = tile("Each write counts once");
  const own = tile("This page's own clicks");
  root.append(h("div", { class: "promises" }, lost.element, same.element, once.element, own.element));
  return store.subscribe((view) => {
    const { promises } = view;
    showLost(lost, promises, view);
    showSame(same, view);
    showOnce(once, promises);
    showOwn(own, writer);
  });
}

function tile(title: string): Tile {
  const mark = h("span", { class: "tag" });
  const figure = h("p", { class: "promise-figure" });
  const caption = h("p", { class: "promise-words" });
  const evidence = h("p", { class: "faint small" });
  const element = h("div", { class: "promise" }, h("h3", {}, title, " ", mark), figure, caption, evidence);
  return {
    element,
    show: (tone, parts) => {
      setAttribute(element, "data-tone", tone);
      setAttribute(mark, "data-tone", tone);
      setText(mark, MARKS[tone]);
      setText(figure, parts.figure);
      setText(caption, parts.caption);
      setText(evidence, parts.evidence);
    },
  };
}

function showLost(tile: Tile, { perNode, acknowledged, lost }: Promises, { nodes }: ClusterView): void {
  if (perNode.length === 0) return tile.show("none", { figure: "–", caption: "No data yet", evidence: "" });
  const wrong = perNode.filter(({ settled, applied }) => settled > applied);
  const evidence = (
    wrong.length > 0 ? wrong : perNode.filter((totals) => nodes.some(({ id }) => id === totals.id))
  )
    .map(
      ({ id, settled, applied }) =>
        `${id}: ${formatInteger(settled)} ${settled > applied ? ">" : "≤"} ${formatInteger(applied)}`,
    )
    .join(" · ");
  const caption =
    lost > 0 ? `acknowledged changes were not applied` : `acknowledged, and all of them applied: 0 lost`;
  tile.show(lost > 0 ? "bad" : "good", {
    figure: formatInteger(lost > 0 ? lost : acknowledged),
    caption,
    evidence: `Acknowledged more than 3 s ago ≤ applied, since each node started – ${evidence}`,
  });
}

function showSame(tile: Tile, { nodes }: ClusterView): void {
  const digests = compareDigests(nodes);
  const { index, fault, digest } = digests;
  if (fault !== undefined) {
    const evidence = fault.sides.map((side) => `${formatList(side.nodes)}: ${hex(side.digest)}`).join(" · ");
    const caption = `is where replicas first differ`;
    return tile.show("bad", { figure: `index ${formatInteger(fault.index)}`, caption, evidence });
  }
  if (index === undefined) {
    const caption = nodes.length < 2 ? "There is only one replica" : "Nothing to compare yet";
    const isHidden = nodes.some(
      ({ statusSnapshot }) =>
        statusSnapshot?.status.state === "running" && statusSnapshot.status.digest === undefined,
    );
    const evidence = isHidden ? "Comparing replicas needs a token that may read every counter" : "";
    return tile.show("none", { figure: "–", caption, evidence });
  }
  tile.show("good", {
    figure: `index ${formatInteger(index)}`,
    caption: `is the last one at which ${formatList(digests.nodes)} were compared: equal`,
    evidence: `Digest of all counters there: ${hex(digest ?? 0)}`,
  });
}

function showOnce(tile: Tile, { replays, unknown, perNode }: Promises): void {
  if (perNode.length === 0) return tile.show("none", { figure: "–", caption: "No data yet", evidence: "" });
  const caption =
    replays === 1
      ? "retry was recognised and not counted again"
      : "retries were recognised and not counted again";
  const evidence =
    unknown === 0
      ? "Every write got an answer"
      : unknown === 1
        ? "1 write ended as unknown: its client may safely retry"
        : `${formatInteger(unknown)} writes ended as unknown: their clients may safely retry`;
  tile.show("good", { figure: formatInteger(replays), caption, evidence });
}

function showOwn(tile: Tile, writer: Writer): void {
  const { sent, counted, refused, retried, unknown, sameRevision } = writer.totals;
  if (sent === 0) {
    return tile.show("none", {
      figure: "0",
      caption: "Click +1, and break something meanwhile",
      evidence: "",
    });
  }
  const open = sent - counted - refused - unknown;
  const bad = sameRevision > 0;
  const caption = bad
    ? "answers share a revision with another answer"
    : `of ${formatInteger(sent)} ${sent === 1 ? "click" : "clicks"} counted, each with its own revision`;
  const evidence = [
    ...(open > 0 ? [`${formatInteger(open)} under way`] : []),
    `${formatInteger(retried)} retried`,
    ...(refused > 0 ? [`${formatInteger(refused)} refused`] : []),
    ...(unknown > 0 ? [`${formatInteger(unknown)} unknown`] : []),
  ].join(" · ");
  tile.show(bad ? "bad" : unknown > 0 ? "warn" : open > 0 && counted === 0 ? "busy" : "good", {
    figure: formatInteger(bad ? sameRevision : counted),
    caption,
    evidence,
  });
}

/** Formats a 52-bit digest. */
function hex(digest: number): string {
  return digest.toString(16).padStart(13, "0");
}
