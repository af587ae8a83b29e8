import type { VNode } from "preact";
import { formatTimeSpan, visible } from "../../base/index.ts";
import { Card } from "../app/card.tsx";
import { counterAddress } from "../app/route.ts";
import { Link } from "../app/router.tsx";
import { formatCompact, formatInteger } from "../format.ts";
import type { BusyKey } from "./busiest-meter.ts";
import { type Busiest, WATCHED_PREFIXES_MAX } from "./list-feed.ts";
import type { Scope } from "./list-query.ts";

interface BusiestProps {
  /** Undefined if nothing is watched. */
  readonly busiest: Busiest | undefined;
  readonly scope: Scope;
  readonly search: string;
}

export function BusiestKeys({ busiest, scope, search }: BusiestProps): VNode {
  const { keys = [], windowMs = 0, isOverloaded = false } = busiest ?? {};
  const prefixes = scope.prefixes.length;
  const isSampled = isOverloaded || prefixes > 1;
  const fastest = Math.max(...keys.map(({ up, down }) => up + down), Number.MIN_VALUE);
  const tag = isSampled && (
    <span class="tag" data-tone="warn">
      sampled
    </span>
  );
  return (
    <Card name="busiest" title="Busiest keys" span={5} actions={tag}>
      {keys.length === 0 ? (
        <p class="list-status">{describeEmpty(busiest, isSampled)}</p>
      ) : (
        <table class="key-table" aria-labelledby="busiest-heading">
          <thead>
            <tr>
              <th scope="col">Key</th>
              <th scope="col" class="number">
                Value
              </th>
              <th scope="col" class="number">
                Per second
              </th>
            </tr>
          </thead>
          <tbody>
            {keys.map((busy) => (
              <tr key={busy.key}>
                <th scope="row">
                  <Link href={counterAddress(busy.key)}>{visible(busy.key)}</Link>
                  <span
                    class="busiest-bar"
                    style={{ width: `${(100 * (busy.up + busy.down)) / fastest}%` }}
                  />
                </th>
                <td class="number faint">{formatInteger(busy.value)}</td>
                <td class="number value">{formatRate(busy)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {busiest !== undefined && (
        <p class="faint small">
          {search === "" ? "Counters" : "The counters of this search"}, ranked by how much their values
          changed in the last {formatTimeSpan(windowMs)}.
          {isOverloaded && " There are too many changes to follow them all."}
          {prefixes > 1 && " The prefixes that you may read are watched in turn."}
          {prefixes > WATCHED_PREFIXES_MAX && ` Only the first ${WATCHED_PREFIXES_MAX} are included.`}
          {isSampled &&
            " Rates are estimates, and keys may be missing. Search for a prefix to narrow the watch."}
        </p>
      )}
    </Card>
  );
}

function describeEmpty(busiest: Busiest | undefined, isSampled: boolean): string {
  if (busiest === undefined) return "There are no keys to watch.";
  if (busiest.state === "measuring") return "Measuring…";
  if (busiest.state === "disconnected") return "Waiting for a node to report changes…";
  return isSampled ? "No change was seen." : "No counter is changing.";
}

/** A counter that moved both ways gets "±" and the total of both. A rate needs two different values. */
function formatRate({ up, down }: BusyKey): string {
  const rate = up + down;
  if (rate === 0) return "written";
  const sign = down === 0 ? "+" : up === 0 ? "−" : "±";
  if (rate < 10) return sign + rate.toFixed(rate < 0.1 ? 2 : 1);
  return sign + (rate < 1_000_000 ? formatInteger(rate) : formatCompact(rate));
}
