/** Injects faults into a local cluster: kills, pauses and replaces nodes, and cuts the links between them. */

import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Card } from "../app/card.tsx";
import { useAccess, useCluster } from "../app/services.ts";
import { useShortcuts } from "../app/shortcuts.tsx";
import { type ChaosSession, type ChaosView, chaosSession, type HistoryEntry } from "../chaos/session.ts";
import { formatTime } from "../format.ts";
import { ActionButton } from "./action-button.tsx";
import { CutForm } from "./chaos-cut.tsx";
import { ChaosNodes } from "./chaos-nodes.tsx";
import { focusCard } from "./focus-card.ts";

const POLL_MS = 1_000;

/** The panel needs a cluster that was started with `--chaos` and, if tokens are required, an operator token. */
export function ChaosPanel(): VNode | null {
  const { control } = useAccess();
  return control === undefined ? null : <ChaosCard session={chaosSession(control)} />;
}

function ChaosCard({ session }: { readonly session: ChaosSession }): VNode {
  const { local, problem, busy, history } = usePolling(session);
  const leader = useCluster((view) => view.leader?.id);
  const body = useRef<HTMLDivElement>(null);
  useShortcuts([
    { key: "b", description: "go to the buttons that break the cluster", run: () => focusCard(body.current) },
  ]);
  return (
    <Card name="chaos" title="Break it">
      <div id="chaos" class="chaos" ref={body}>
        <p class="chaos-banner" role="note">
          These buttons break real processes and links on this machine. Only local clusters have them, if they
          were started with <code>--chaos</code>, as <code>npm start</code> does. Keep counting meanwhile: no
          count gets lost.
        </p>
        <div class="chaos-body">
          <div class="chaos-do">
            <div class="chaos-first">
              <ActionButton
                kind="danger"
                disabled={leader === undefined || busy.includes("leader")}
                onPress={() => void session.perform({ kind: "killLeader" })}
              >
                {leader === undefined ? "Kill the leader" : `Kill the leader (${leader})`}
              </ActionButton>
              <p class="chaos-problem" role="status">
                {problem}
              </p>
            </div>
            {local !== undefined && (
              <>
                <ChaosNodes
                  local={local}
                  leader={leader}
                  busy={busy}
                  onAction={(id, verb) => void session.perform({ kind: "node", id, verb })}
                />
                <CutForm
                  local={local}
                  busy={busy.includes("links")}
                  onCut={(cut) => void session.perform({ kind: "links", ...cut })}
                />
              </>
            )}
          </div>
          <History entries={history} />
        </div>
      </div>
    </Card>
  );
}

/** Polls the control server while the page is visible. */
function usePolling(session: ChaosSession): ChaosView {
  const [view, setView] = useState(session.view);
  useLayoutEffect(() => session.subscribe(setView), [session]);
  useLayoutEffect(() => {
    const timer = setInterval(() => {
      if (document.visibilityState === "visible") void session.refresh();
    }, POLL_MS);
    void session.refresh();
    return () => clearInterval(timer);
  }, [session]);
  return view;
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
