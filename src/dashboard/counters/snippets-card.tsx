import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Card } from "../app/card.tsx";
import { useAccess, useCluster } from "../app/services.ts";
import { homeUrl } from "../home-url.ts";
import type { ClusterView } from "../model/view.ts";
import {
  curlSnippet,
  type RedisNode,
  redisSnippet,
  type Snippet,
  type SnippetRequest,
  typeScriptSnippet,
} from "./snippets.ts";

const LABELS = { read: "Read", history: "Read the periods", add: "Add 1" } as const;
const COPIED_MS = 2_000;

interface SnippetsProps {
  /** The requests that the token may make. The first is shown until the user chooses another. */
  readonly requests: readonly SnippetRequest[];
  readonly isWide: boolean;
}

export function Snippets({ requests, isWide }: SnippetsProps): VNode | null {
  const [kind, setKind] = useState<SnippetRequest["kind"]>();
  const redis = useCluster(findRedisNode, (a, b) => JSON.stringify(a) === JSON.stringify(b));
  const hasToken = useAccess().state === "signedIn";
  const request = requests.find((one) => one.kind === kind) ?? requests[0];
  if (request === undefined) return null;
  const target = { url: homeUrl(), hasToken, redis };
  const choices = requests.map((one) => (
    <button
      key={one.kind}
      class="button small"
      type="button"
      aria-pressed={one === request}
      onClick={() => setKind(one.kind)}
    >
      {LABELS[one.kind]}
    </button>
  ));
  return (
    <Card
      name="one-code"
      title="Code samples"
      {...(!isWide && { span: 7 })}
      actions={<div class="one-pager">{choices}</div>}
    >
      <Code tool="curl" snippet={curlSnippet(request, target)} />
      <Code tool="TypeScript" snippet={typeScriptSnippet(request, target)} />
      <Code tool="redis-cli" snippet={redisSnippet(request, target)} />
      {hasToken && (
        <p class="small faint">
          Set <code>RAFTALLY_TOKEN</code> to your token first.
        </p>
      )}
    </Card>
  );
}

/** Prefers the node that served the page. */
function findRedisNode({ nodes }: ClusterView): RedisNode | undefined {
  const open = nodes.filter(({ report }) => report?.redisAddress !== undefined);
  const status = (open.find(({ servedPage }) => servedPage) ?? open[0])?.report;
  if (status?.redisAddress === undefined || !URL.canParse(status.apiUrl)) return undefined;
  const { redisAddress, apiUrl, configuration } = status;
  return { redisAddress, apiUrl, hasDatabases: configuration.databases === true };
}

export function Code({
  tool,
  snippet: { code, note },
}: {
  readonly tool: string;
  readonly snippet: Snippet;
}): VNode {
  const element = useRef<HTMLPreElement>(null);
  const [feedback, setFeedback] = useState("");
  useLayoutEffect(() => {
    const timer = feedback === "" ? undefined : setTimeout(() => setFeedback(""), COPIED_MS);
    return () => clearTimeout(timer);
  }, [feedback]);
  const copy = async (text: string): Promise<void> => {
    try {
      await navigator.clipboard.writeText(text);
      setFeedback("Copied");
    } catch {
      // The Clipboard API is missing on plain http, except on localhost.
      if (element.current !== null) getSelection()?.selectAllChildren(element.current);
      setFeedback(document.execCommand("copy") ? "Copied" : "Copy the selected text");
    }
  };
  return (
    <div class="one-code" data-tool={tool}>
      <h3>{tool}</h3>
      <span class="small faint" role="status">
        {feedback}
      </span>
      {code !== undefined && (
        <>
          <button
            class="button quiet small"
            type="button"
            aria-label={`Copy the ${tool} code`}
            onClick={() => void copy(code)}
          >
            Copy
          </button>
          <pre ref={element}>
            <code>{code}</code>
          </pre>
        </>
      )}
      {note !== undefined && <p class="small faint">{note}</p>}
    </div>
  );
}
