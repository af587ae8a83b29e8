/** Injects faults into a local cluster: kills, pauses and replaces nodes, and cuts the links between them. */

import type { VNode } from "preact";
import { Card } from "../app/card.tsx";
import type { HistoryEntry } from "../chaos/session.ts";
import type { Chaos } from "../chaos/use-chaos.ts";
import { formatTime } from "../format.ts";
import { CutForm } from "./chaos-cut.tsx";
import { ChaosNodes } from "./chaos-nodes.tsx";

export function ChaosPanel({ chaos }: { readonly chaos: Chaos }): VNode {
  const { local, busy, history, perform } = chaos;
  return (
    <Card name="chaos" title="More faults">
      <p class="small faint">
        These buttons break real processes and links on this machine. Only local clusters have them, if they
        were started with <code>--chaos</code>, as <code>npm start</code> does.
      </p>
      <div id="chaos" class="chaos-body">
        <div class="chaos-do">
          <ChaosNodes chaos={chaos} />
          {local !== undefined && (
            <CutForm
              local={local}
              busy={busy.includes("links")}
              onCut={(cut) => perform({ kind: "links", ...cut })}
            />
          )}
        </div>
        <History entries={history} />
      </div>
    </Card>
  );
}

function History({ entries }: { readonly entries: readonly HistoryEntry[] }): VNode {
  return (
    <div class="chaos-by-hand">
      <h3>The same by hand</h3>
      {entries.length === 0 && <p class="faint">Press a button to see the equivalent command here.</p>}
      <ol class="chaos-deeds" aria-label="What was done, newest first">
        {entries.map(({ id, atMs, text, command, next, failed }) => (
          <li key={id} data-failed={failed || undefined}>
            <time class="faint" dateTime={new Date(atMs).toISOString()}>
              {formatTime(atMs)}
            </time>
            <strong class="chaos-told">{text}</strong>
            {command !== "" && <code class="chaos-command">{command}</code>}
            {next !== "" && <span class="chaos-next">{next}</span>}
          </li>
        ))}
      </ol>
    </div>
  );
}
