/** The bar at the top of the page that summarises the cluster's health. Screen readers announce its changes. */

import { h, setAttribute, setText, svg, updateKeyedChildren } from "../dom.ts";
import { formatList } from "../format.ts";
import type { ClusterView, Tone } from "../model/view.ts";
import type { ClusterStore } from "../store.ts";

/** An icon for each severity, so that colour is never the only distinction. The SVG paths use a 24 by 24 grid. */
const SHAPES: Readonly<Record<Tone, string>> = {
  good: "M5 12.5 10 17.5 19.5 7",
  busy: "M12 3.5a8.5 8.5 0 1 1-8.5 8.5",
  warn: "M12 6v7.5M12 17.5v.5",
  bad: "M7 7l10 10M17 7 7 17",
  none: "M6 12h.5M12 12h.5M18 12h.5",
};

const TITLES: Readonly<Record<Tone, string>> = {
  good: "",
  busy: "… ",
  warn: "! ",
  bad: "✕ ",
  none: "",
};

export function mountVerdict(root: HTMLElement, store: ClusterStore): () => void {
  const path = svg("path", { d: SHAPES.none });
  const icon = svg("svg", { viewBox: "0 0 24 24", class: "verdict-icon", "aria-hidden": "true" }, path);
  const sentence = h("p", { class: "verdict-sentence" });
  const notes = h("ul", { class: "verdict-notes" });
  const voters = h("div", { class: "quorum-voters" });
  const needed = h("p", { class: "quorum-needed" });
  const meter = h("div", { class: "quorum", role: "img" }, voters, needed);
  const away = h("p", { class: "sr", role: "status" });
  const polite = h("p", { class: "sr", role: "status", "aria-live": "polite" });
  const urgent = h("p", { class: "sr", role: "alert", "aria-live": "assertive" });
  const bar = h(
    "div",
    { class: "verdict" },
    icon,
    h("div", { class: "verdict-words" }, sentence, notes),
    meter,
  );
  root.append(bar, away, polite, urgent);
  return store.subscribe((view) => {
    const { verdict } = view;
    setAttribute(bar, "data-tone", verdict.tone);
    setAttribute(bar, "data-kind", verdict.kind);
    setAttribute(path, "d", SHAPES[verdict.tone]);
    setText(sentence, verdict.sentence);
    updateKeyedChildren(notes, verdict.notes.slice(0, 5), {
      // Leave numbers out of the key, so that a note keeps its DOM element when an age or a count in its text changes.
      // The pattern matches only digits after a space, so node IDs such as "n2" stay in the key.
      key: (note) => note.replace(/(?<=\s)[\d,]+/g, "#"),
      make: () => h("li"),
      update: setText,
    });
    setText(verdict.tone === "bad" ? urgent : polite, verdict.sentence);
    setText(verdict.tone === "bad" ? polite : urgent, "");
    showMeter({ meter, voters, needed }, view);
    setText(away, awayText(view));
    const title = `${TITLES[verdict.tone]}${verdict.sentence} · Raftally`;
    if (document.title !== title) document.title = title;
  });
}

/**
 * Updates the quorum meter. It has one segment per voter, filled while the voter is up, and a mark at the majority.
 */
function showMeter(
  { meter, voters, needed: caption }: Readonly<Record<"meter" | "voters" | "needed", HTMLElement>>,
  { health: { leader, quorum } }: ClusterView,
): void {
  const present = leader === undefined ? quorum.best : quorum.reach(leader);
  const count = quorum.voters.length;
  const needed = Math.floor(count / 2) + 1;
  const ordered = [...quorum.voters].sort(
    (a, b) => Number(present.includes(b)) - Number(present.includes(a)),
  );
  updateKeyedChildren(voters, ordered, {
    key: (id) => id,
    make: (id) => h("span", { class: "quorum-voter" }, id),
    update: (element, id) => {
      setAttribute(element, "data-counts", present.includes(id));
      setAttribute(element, "data-last-needed", ordered.indexOf(id) === needed - 1 && count > 1);
    },
  });
  const label = `${present.length} of ${count} voters work together; ${needed} are needed`;
  setAttribute(meter, "aria-label", count === 0 ? "No voter is known" : label);
  setAttribute(meter, "title", count === 0 ? undefined : label);
  setText(caption, count < 2 ? "" : `${needed} needed`);
}

/**
 * The text that screen readers announce when the node that served the page goes down. Unlike the visible note, it omits
 * the elapsed time, because a changing text would be announced again every second.
 */
function awayText({ home, nodes }: ClusterView): string {
  const others = nodes.filter(({ fresh, servedPage }) => fresh && !servedPage).map(({ id }) => id);
  if (home.id === undefined || home.responds || others.length === 0) return "";
  return `${home.id}, which served this page, does not answer any more. The page continues with ${formatList(others)}.`;
}
