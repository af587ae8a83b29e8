import type { VNode } from "preact";
import type { LimitActivity, Policy } from "../../client/index.ts";
import { Card } from "../app/card.tsx";
import { ManualLink } from "../app/manual-link.tsx";
import { ReadStatus } from "../app/read-status.tsx";
import { limitsAddress } from "../app/route.ts";
import { Link } from "../app/router.tsx";
import { useAccess } from "../app/services.ts";
import { curlCommand } from "../counters/snippets.ts";
import { Code } from "../counters/snippets-card.tsx";
import type { Read } from "../counters/use-read.ts";
import { formatInteger, formatList, formatPercentages } from "../format.ts";
import { homeUrl } from "../home-url.ts";
import { measureWords } from "./measures.ts";

const OUTCOMES = [
  ["Allowed", "allowed"],
  ["Refused", "refused"],
  ["Exceeded", "exceeded"],
] as const;

interface PoliciesProps {
  readonly policies: Read<readonly Policy[]>;
  readonly activity: LimitActivity | undefined;
  /** Whether the page has the permission to see every policy. */
  readonly seesAll: boolean;
}

export function PoliciesCard({ policies: { data, error }, activity, seesAll }: PoliciesProps): VNode {
  const hasInlineRules = activity?.policies.some(({ policy }) => policy === undefined) === true;
  const hasRows = data !== undefined && (data.length > 0 || hasInlineRules);
  return (
    <Card name="policies" title="Policies" actions={hasRows && <p>Calls in the last minute</p>}>
      <ReadStatus data={data} error={error} />
      {data?.length === 0 && (seesAll ? <FirstPolicy /> : <p>There is no policy that your token may see.</p>)}
      {hasRows && (
        <table class="ops-table" aria-labelledby="policies-heading">
          <thead>
            <tr>
              {["Policy", "Limit", "Overrides", ...OUTCOMES.map(([label]) => label)].map((name) => (
                <th key={name} scope="col">
                  {name}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {[...data, ...(hasInlineRules ? [undefined] : [])].map((policy) => (
              <PolicyRow key={policy?.name ?? ""} policy={policy} activity={activity} />
            ))}
          </tbody>
        </table>
      )}
      {activity !== undefined && activity.missing.length > 0 && (
        <p class="notice" role="status">
          The calls that {formatList(activity.missing)} handled are missing from this view.
        </p>
      )}
      {hasRows && (
        <p class="faint small">Exceeded calls were allowed only because their limit is not enforced.</p>
      )}
    </Card>
  );
}

/** @param policy - undefined for the row of all rules in requests. */
function PolicyRow({
  policy,
  activity,
}: Pick<PoliciesProps, "activity"> & { readonly policy: Policy | undefined }): VNode {
  const counts = activity?.policies.find((one) => one.policy === policy?.name);
  return (
    <tr>
      <th scope="row">
        {policy === undefined ? (
          "Rules in requests"
        ) : (
          <Link href={limitsAddress(policy.name)}>{policy.name}</Link>
        )}{" "}
        {policy?.enforce === false && (
          <span class="tag" data-tone="warn">
            not enforced
          </span>
        )}
      </th>
      <td data-label="Limit">{policy === undefined ? "–" : describeRule(policy)}</td>
      <td data-label="Overrides">{policy === undefined ? "–" : formatInteger(policy.overrides)}</td>
      {OUTCOMES.map(([label, outcome]) => (
        <td key={label} data-label={label} class={counts?.[outcome] ? `limits-${outcome}` : "faint"}>
          {activity === undefined ? "–" : formatInteger(counts?.[outcome] ?? 0)}
        </td>
      ))}
    </tr>
  );
}

/** `enforce` and `overrides` have their own places in the row. */
function describeRule({ name, overrides, enforce, expires, subjectMode, measure, ...rule }: Policy): string {
  const {
    max,
    window,
    per,
    algorithm,
    zone,
    anchor,
    lateEvents,
    subjects,
    notifyAt,
    blockFor,
    labels,
    ...others
  } = rule;
  const parts = [
    `${measureWords(measure).format(max)} ${(window ?? per) ? `per ${window ?? per}` : "at once"}`,
    algorithm === "fixed" || algorithm === "sliding"
      ? window && `${algorithm} window`
      : algorithm !== "concurrent" && algorithm,
    ...Object.entries(others).map(
      ([field, value]) => `${field} ${typeof value === "bigint" ? formatInteger(value) : value}`,
    ),
    blockFor && `blocks for ${blockFor}`,
    subjects && "by IP address",
    subjectMode === "text" && per === undefined && "subjects as text",
    anchor && `from ${anchor}`,
    zone,
    lateEvents && `late events for ${lateEvents}`,
    notifyAt && `notices at ${formatPercentages(notifyAt)}`,
    labels && `labels ${formatList(labels)}`,
  ];
  return parts.filter(Boolean).join(", ");
}

function FirstPolicy(): VNode {
  const curl = curlCommand(useAccess().state === "signedIn");
  const url = homeUrl();
  const put = `${curl} -L -X PUT --json '{"max":100,"window":"1m","algorithm":"sliding"}' ${url}/v1/policies/api`;
  const check = `${curl} -L --json '{"policy":"api","subject":"acme"}' ${url}/v1/limit`;
  return (
    <>
      <p>
        There are no policies yet. A policy is a named{" "}
        <ManualLink path="/docs/how-to/rate-limits">rate limit</ManualLink> or{" "}
        <ManualLink path="/docs/how-to/quotas">quota</ManualLink> that applies to each subject separately,
        such as each customer or IP address. Create a policy, and then check each call against it:
      </p>
      <Code tool="curl" snippet={{ code: `${put}\n${check}` }} />
    </>
  );
}
