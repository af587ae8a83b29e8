/** Divides the usage of one period by its events' `label`, or by one of their named labels. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { LABEL_NAME, textCell, visible } from "../../base/index.ts";
import type { CallOptions, RaftallyClient, UsageRow } from "../../client/index.ts";
import { CsvButton } from "../app/csv-button.tsx";
import { ReadStatus } from "../app/read-status.tsx";
import { formatInteger } from "../format.ts";
import { SLOW_POLL_MS, useLimits } from "../limits/use-limits.ts";
import { Field } from "../operations/field.tsx";

/** The newest events suggest the names that the policy does not list. */
const SAMPLED_EVENTS = 100;
const FIRST_ROWS = 10;
/** A customer can have 50,000 keys, whose rows would freeze the page. The CSV has all. */
const ROWS_MAX = 1_001;

interface PartsProps {
  readonly policy: string;
  readonly subject: string;
  readonly period: UsageRow;
  /** The names of the labels that the policy lists. */
  readonly listed: readonly string[];
}

type Grouping = "label" | `labels.${string}`;
type Part = NonNullable<UsageRow["parts"]>[number];

/** Returns all parts, the largest first. */
async function readParts(
  { usage }: RaftallyClient,
  { policy, subject, period: { key, start } }: PartsProps,
  groupBy: Grouping,
  options: CallOptions,
): Promise<readonly Part[]> {
  for await (const row of usage.list({
    policy,
    subject,
    at: start,
    groupBy,
    onWarning: () => undefined,
    ...options,
  }))
    if (row.key === key) return (row.parts ?? []).toSorted((a, b) => Number(b.used - a.used));
  return [];
}

function useNames({ period: { key }, listed }: PartsProps): readonly string[] {
  const [{ data: sampled = [] }] = useLimits(
    key,
    async (client, options) => {
      const { events } = await client.events(key, { ...options, order: "newest", limit: SAMPLED_EVENTS });
      return events.flatMap(({ labels = {} }) => Object.keys(labels));
    },
    null,
  );
  return [...new Set([...listed, ...sampled])];
}

function formatLines(groupBy: Grouping, parts: readonly Part[]): readonly string[] {
  return [`${groupBy},used`, ...parts.map(({ label = "", used }) => `${textCell(label, ",")},${used}`)];
}

export function Parts(props: PartsProps): VNode {
  const { key, measure } = props.period;
  const names = useNames(props);
  // "" selects the events' `label`.
  const [chosen, choose] = useState<string>();
  const name = chosen ?? names[0] ?? "";
  const groupBy: Grouping = LABEL_NAME.test(name) ? `labels.${name}` : "label";
  const id = `${key} ${groupBy}`;
  const [read] = useLimits(id, (client, options) => readParts(client, props, groupBy, options), SLOW_POLL_MS);
  const { data: parts } = read;
  const title = groupBy === "label" ? "label" : name;
  const rest = measure ? "other users" : groupBy === "label" ? "other usage" : `no ${name}`;
  return (
    <div class="subject-parts">
      <h3>{measure ? "Users by first label" : `By ${title}`}</h3>
      {measure === undefined && (
        <Field
          label="Divide by a label's name"
          name={`name-${props.policy}`}
          placeholder="none"
          value={name}
          onInput={({ currentTarget }) => choose(currentTarget.value.trim().toLowerCase())}
        />
      )}
      {names.length > 0 && (
        <div class="one-pager">
          {names.map((one) => (
            <button
              class="button small"
              type="button"
              key={one}
              aria-pressed={one === name}
              onClick={() => choose(one === name ? "" : one)}
            >
              {one}
            </button>
          ))}
        </div>
      )}
      <ReadStatus {...read} />
      {parts && <Ranking key={id} parts={parts} rest={rest} />}
      {parts && (
        <CsvButton
          id={id}
          file={`${key} by ${title}.csv`}
          saved="Saved."
          readLines={async () => formatLines(groupBy, parts)}
        />
      )}
    </div>
  );
}

/** `rest` names the usage without a label. */
function Ranking({ parts, rest }: { readonly parts: readonly Part[]; readonly rest: string }): VNode {
  const [count, setCount] = useState(FIRST_ROWS);
  const hidden = parts.slice(count);
  return (
    <div>
      {parts.slice(0, count).map(({ label, used }) => (
        <div class="subject-label" key={label ?? ""}>
          {label === undefined ? <i>{rest}</i> : <bdi>{visible(label)}</bdi>}
          <strong>{formatInteger(used)}</strong>
          <div class="limits-meter">
            <span style={{ width: `${used > 0n ? (100n * used) / (parts[0]?.used ?? used) : 0}%` }} />
          </div>
        </div>
      ))}
      {hidden.length > 0 && (
        <p class="subject-label faint">
          {formatInteger(hidden.length)} more
          <strong>{formatInteger(hidden.reduce((sum, { used }) => sum + used, 0n))}</strong>
        </p>
      )}
      {hidden.length > 0 && count < ROWS_MAX && (
        <button class="button small" type="button" onClick={() => setCount(ROWS_MAX)}>
          Show more
        </button>
      )}
    </div>
  );
}
