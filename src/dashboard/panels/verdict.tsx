/** The bar at the top of the page that summarises the cluster's health. Screen readers announce its changes. */

import type { VNode } from "preact";
import { useEffect } from "preact/hooks";
import { isSameJson } from "../app/same-json.ts";
import { useCluster } from "../app/services.ts";
import { formatList } from "../format.ts";
import type { ClusterView, Tone } from "../model/view.ts";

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

const NOTES_MAX = 5;

export function VerdictPanel(): VNode {
  const { tone, kind, sentence, notes } = useCluster((view) => view.verdict, isSameJson);
  const away = useCluster(awayText);
  // This is not a layout effect, because it must run after the frame has set the default title of the view.
  useEffect(() => {
    document.title = `${TITLES[tone]}${sentence} · Raftally`;
  }, [tone, sentence]);
  return (
    <section id="verdict" aria-labelledby="verdict-heading" tabIndex={-1}>
      <h2 id="verdict-heading" class="sr">
        State of the cluster
      </h2>
      <div class="verdict" data-tone={tone} data-kind={kind}>
        <svg viewBox="0 0 24 24" class="verdict-icon" aria-hidden="true">
          <path d={SHAPES[tone]} />
        </svg>
        <div class="verdict-words">
          <p class="verdict-sentence">{sentence}</p>
          <ul class="verdict-notes">
            {notes.slice(0, NOTES_MAX).map((note) => (
              <li key={noteKey(note)}>{note}</li>
            ))}
          </ul>
        </div>
        <QuorumMeter />
      </div>
      <p class="sr" role="status">
        {away}
      </p>
      <p class="sr" role="status" aria-live="polite">
        {tone === "bad" ? "" : sentence}
      </p>
      <p class="sr" role="alert" aria-live="assertive">
        {tone === "bad" ? sentence : ""}
      </p>
    </section>
  );
}

/**
 * Leaves the numbers out, so that a note keeps its element when an age or a count in its text changes. The pattern
 * matches only digits after a space, so node IDs such as "n2" stay in the key.
 */
function noteKey(note: string): string {
  return note.replace(/(?<=\s)[\d,]+/g, "#");
}

/** Has one segment per voter, filled while the voter is up, and a mark at the majority. */
function QuorumMeter(): VNode {
  const { voters, present } = useCluster(
    ({ health: { leader, quorum } }) => ({
      voters: quorum.voters,
      present: leader === undefined ? quorum.best : quorum.reach(leader),
    }),
    isSameJson,
  );
  const count = voters.length;
  const needed = Math.floor(count / 2) + 1;
  const ordered = voters.toSorted((a, b) => Number(present.includes(b)) - Number(present.includes(a)));
  const label =
    count === 0 ? undefined : `${present.length} of ${count} voters work together; ${needed} are needed`;
  return (
    <div class="quorum" role="img" aria-label={label ?? "No voter is known"} title={label}>
      <div class="quorum-voters">
        {ordered.map((id, index) => (
          <span
            key={id}
            class="quorum-voter"
            data-counts={present.includes(id) || undefined}
            data-last-needed={(index === needed - 1 && count > 1) || undefined}
          >
            {id}
          </span>
        ))}
      </div>
      <p class="quorum-needed">{count < 2 ? "" : `a majority is ${needed} of ${count}`}</p>
    </div>
  );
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
