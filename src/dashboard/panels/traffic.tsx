/** The request rate, the latency and the refusals of the whole cluster, as figures. */

import type { ComponentChildren, VNode } from "preact";
import { Card } from "../app/card.tsx";
import { usePermissions } from "../app/permissions.ts";
import { Link } from "../app/router.tsx";
import { useRead } from "../counters/use-read.ts";
import { formatCompact, formatDuration } from "../format.ts";
import { useSeries } from "./use-series.ts";

const WINDOW_SECONDS = 10;
/** Each poll counts as a read, so it is rare enough not to hide an idle cluster. */
const ACTIVITY_POLL_MS = 10_000;

export function TrafficPanel(): VNode {
  const { requests, commitP50, commitP99 } = useSeries(WINDOW_SECONDS);
  const [reads, writes, refused] = (["reads", "writes", "refused"] as const).map((name) =>
    average(requests.map((rates) => rates?.[name] ?? null)),
  );
  const total = reads === undefined || writes === undefined ? undefined : reads + writes;
  return (
    <Card name="traffic" title="Traffic" span={7} actions={<p>Averages of the last {WINDOW_SECONDS} s</p>}>
      <dl class="traffic">
        <Figure name="Requests a second" value={formatCount(total)}>
          <span>{formatCount(writes)} writes,</span> <span>{formatCount(reads)} reads</span>
        </Figure>
        <Figure name="Commit latency" value={formatDuration(average(commitP99))}>
          p99; <span>p50 {formatDuration(average(commitP50))}</span>
        </Figure>
        <Figure name="Refused writes" value={formatCount(refused)}>
          a second
        </Figure>
        {usePermissions()?.seesLimits && <LimitRefusals />}
      </dl>
    </Card>
  );
}

function LimitRefusals(): VNode {
  const [{ data, error }] = useRead({
    id: "activity",
    read: (client, options) => client.policies.activity(options),
    intervalMs: ACTIVITY_POLL_MS,
  });
  const refused = data?.policies.reduce((sum, policy) => sum + policy.refused, 0);
  return (
    <Figure name="Refused by limits" value={formatCount(error === undefined ? refused : undefined)}>
      <Link href="/limits">in the last minute</Link>
    </Figure>
  );
}

interface FigureProps {
  readonly name: string;
  readonly value: string;
  readonly children: ComponentChildren;
}

function Figure({ name, value, children }: FigureProps): VNode {
  return (
    <div>
      <dt class="faint small">{name}</dt>
      <dd class="traffic-value">{value}</dd>
      <dd class="faint small">{children}</dd>
    </div>
  );
}

function average(samples: readonly (number | null)[]): number | undefined {
  const known = samples.filter((sample) => sample !== null);
  return known.length === 0 ? undefined : known.reduce((sum, sample) => sum + sample) / known.length;
}

function formatCount(value: number | undefined): string {
  return value === undefined ? "–" : formatCompact(value);
}
