/**
 * The "What we promised" panel, which shows each guarantee with its evidence. A violated guarantee is shown in red.
 */

import type { VNode } from "preact";
import { compareDigests } from "../../base/index.ts";
import { Card } from "../app/card.tsx";
import { isSameJson } from "../app/same-json.ts";
import { useCluster, useServices } from "../app/services.ts";
import { formatInteger, formatList } from "../format.ts";
import type { ClickTotals } from "../live/writer.ts";
import type { ClusterView, Tone } from "../model/view.ts";

interface Finding {
  readonly tone: Tone;
  readonly figure: string;
  readonly caption: string;
  readonly evidence: string;
}

const NO_DATA: Finding = { tone: "none", figure: "–", caption: "No data yet", evidence: "" };

const MARKS: Readonly<Record<Tone, string>> = {
  good: "kept",
  busy: "at work",
  warn: "check",
  bad: "broken",
  none: "not checked",
};

export function PromisesPanel({ isDemo = false }: { readonly isDemo?: boolean }): VNode {
  const { writer } = useServices();
  return (
    <Card name="promises" title="What we promised">
      <div id="promises" class="promises">
        <Tile title="No count is lost" check={checkLostCounts} />
        <Tile title="All replicas are equal" check={checkReplicas} />
        <Tile title="Each write counts once" check={(view) => checkRetries(view, writer.totals, isDemo)} />
        <Tile title="This page's own clicks" check={() => checkClicks(writer.totals)} />
      </div>
    </Card>
  );
}

interface TileProps {
  readonly title: string;
  readonly check: (view: ClusterView) => Finding;
}

function Tile({ title, check }: TileProps): VNode {
  const { tone, figure, caption, evidence } = useCluster(check, isSameJson);
  return (
    <div class="promise" data-tone={tone}>
      <h3>
        {title}{" "}
        <span class="tag" data-tone={tone}>
          {MARKS[tone]}
        </span>
      </h3>
      <p class="promise-figure">{figure}</p>
      <p class="promise-words">{caption}</p>
      <p class="faint small">{evidence}</p>
    </div>
  );
}

/** Shows no total of acknowledged changes: the page misses some of a killed node, so the total would look like a loss. */
function checkLostCounts({ promises }: ClusterView): Finding {
  const { perNode, lost } = promises;
  if (perNode.length === 0) return NO_DATA;
  const shortfalls = perNode
    .filter(({ settled, applied }) => settled > applied)
    .map(
      ({ id, settled, applied }) =>
        `${id} lacks ${formatInteger(settled - applied)} of the changes that it acknowledged`,
    );
  const summary =
    lost > 0
      ? "The leader has applied fewer changes than the nodes acknowledged"
      : "A change counts as lost if a node has applied its log, and still lacks the change after 3 s";
  return {
    tone: lost > 0 ? "bad" : "good",
    figure: formatInteger(lost),
    caption: lost === 1 ? "acknowledged change was lost" : "acknowledged changes were lost",
    evidence: shortfalls.join(" · ") || summary,
  };
}

function checkReplicas({ nodes }: ClusterView): Finding {
  const digests = compareDigests(nodes);
  const { index, fault, digest } = digests;
  if (fault !== undefined) {
    const evidence = fault.sides.map((side) => `${formatList(side.nodes)}: ${hex(side.digest)}`).join(" · ");
    const caption = `is where replicas first differ`;
    return { tone: "bad", figure: `index ${formatInteger(fault.index)}`, caption, evidence };
  }
  if (index === undefined) {
    const caption =
      nodes.length < 2 ? "There is only one replica" : "No comparison has run on the latest entries";
    const isHidden = nodes.some(
      ({ statusSnapshot }) =>
        statusSnapshot?.status.state === "running" && statusSnapshot.status.digest === undefined,
    );
    const evidence = isHidden ? "Comparing replicas needs a token that may read every counter" : "";
    return { tone: "none", figure: "–", caption, evidence };
  }
  return {
    tone: "good",
    figure: `index ${formatInteger(index)}`,
    caption: `is the last one at which ${formatList(digests.nodes)} were compared: equal`,
    evidence: `Digest of all counters there: ${hex(digest ?? 0)}`,
  };
}

function checkRetries({ promises }: ClusterView, { countedTwice }: ClickTotals, isDemo: boolean): Finding {
  const { replays, unknown, perNode } = promises;
  if (countedTwice > 0) {
    const evidence = "The cluster did not recognise a repeated idempotency key";
    return {
      tone: "bad",
      figure: formatInteger(countedTwice),
      caption: "of this page's clicks counted twice",
      evidence,
    };
  }
  if (perNode.length === 0) return NO_DATA;
  const caption =
    replays === 1
      ? "retry among all clients was recognised and not counted again"
      : "retries from all clients were recognised and not counted again";
  const outcomes =
    unknown === 0
      ? "Every write got an answer"
      : unknown === 1
        ? "1 write ended as unknown: its client may safely retry"
        : `${formatInteger(unknown)} writes ended as unknown: their clients may safely retry`;
  const evidence = isDemo ? `Includes requests that the demo repeats on purpose. ${outcomes}` : outcomes;
  return { tone: "good", figure: formatInteger(replays), caption, evidence };
}

function checkClicks({ sent, counted, refused, retried, unknown, sameRevision }: ClickTotals): Finding {
  if (sent === 0) {
    return {
      tone: "none",
      figure: "0",
      caption: "Click +1, and break something meanwhile",
      evidence: "",
    };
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
  return {
    tone: bad ? "bad" : unknown > 0 ? "warn" : open > 0 && counted === 0 ? "busy" : "good",
    figure: formatInteger(bad ? sameRevision : counted),
    caption,
    evidence,
  };
}

function hex(digest: number): string {
  return digest.toString(16).padStart(13, "0");
}
