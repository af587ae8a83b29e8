import type { VNode } from "preact";
import { countOf, visible } from "../../base/index.ts";
import { type Finding, sectionPath } from "../../client/doctor/index.ts";
import { Card } from "../app/card.tsx";
import { ManualLink } from "../app/manual-link.tsx";
import type { Polled } from "../app/use-poll.ts";
import { formatList, formatTime } from "../format.ts";
import type { Tone } from "../model/view.ts";
import type { Examination } from "./examine.ts";
import { PollStatus } from "./poll-status.tsx";

const SEVERITIES = {
  fault: { label: "Fault", tone: "bad" },
  warning: { label: "Warning", tone: "warn" },
  note: { label: "Note", tone: "none" },
} as const;

export function FindingsCard({ examination }: { readonly examination: Polled<Examination> }): VNode {
  const { data: value, atMs, isReading, reload } = examination;
  const actions = (
    <>
      {value !== undefined && <p>Checked at {formatTime(atMs)}</p>}
      <button
        class="button small"
        type="button"
        aria-disabled={isReading ? "true" : undefined}
        onClick={isReading ? undefined : reload}
      >
        {isReading ? "Checking…" : "Check again"}
      </button>
    </>
  );
  return (
    <Card name="doctor" title="Doctor" span={7} actions={actions}>
      <PollStatus polled={examination} />
      {value !== undefined && <Report examination={value} />}
      <p class="faint small ops-footnote">
        Only <code>raftally doctor</code> can compare the nodes' clocks with your own, check whether their
        advertised URLs work, and check (with <code>--data</code>) a data directory.
      </p>
    </Card>
  );
}

export function summarize(findings: readonly Finding[]): { readonly text: string; readonly tone: Tone } {
  const count = (severity: Finding["severity"]): readonly string[] => {
    const { length } = findings.filter((finding) => finding.severity === severity);
    return length === 0 ? [] : [countOf(length, severity)];
  };
  const problems = [...count("fault"), ...count("warning")];
  if (problems.length === 0)
    return { text: ["No problems found", ...count("note")].join(", "), tone: "good" };
  return { text: formatList(problems), tone: count("fault").length > 0 ? "bad" : "warn" };
}

function Report({ examination }: { readonly examination: Examination }): VNode {
  const { summary, findings, unexamined, polls, isComplete } = examination;
  const { text, tone } = summarize(findings);
  const unmeasured = polls.flatMap(({ status, diskSpace }) =>
    status?.state === "running" && diskSpace === undefined ? status.id : [],
  );
  return (
    <>
      <div class="ops-result" data-tone={tone}>
        <p role="status">{text}</p>
        <p class="small">{summary}</p>
      </div>
      {unexamined.length > 0 && (
        <p>
          The page could not examine {formatList(unexamined)}, although the other nodes report no outage. Run{" "}
          <code>raftally doctor</code> for a full check.
        </p>
      )}
      {unmeasured.length > 0 && (
        <p>
          Disk space and certificates were not checked on {formatList(unmeasured)}, because the page could not
          read <code>/metrics</code>.
        </p>
      )}
      {!isComplete && <p>Sign in with the operator token for the full checks of webhooks and API tokens.</p>}
      {findings.length > 0 && (
        <ul class="ops-findings">
          {findings.map((finding, index) => (
            <FindingItem key={`${index} ${finding.code}`} finding={finding} />
          ))}
        </ul>
      )}
    </>
  );
}

function FindingItem({ finding }: { readonly finding: Finding }): VNode {
  const { code, severity, about, what, todo, command, section } = finding;
  const { label, tone } = SEVERITIES[severity];
  return (
    <li data-tone={tone}>
      <p class="ops-finding-head">
        <span class="tag" data-tone={tone}>
          {label}
        </span>
        <strong>{about}</strong>
        <code class="faint">{code}</code>
      </p>
      <p>{visible(what)}</p>
      <p>
        <strong>What to do:</strong> {visible(todo)} {command && <code>{visible(command)}</code>}{" "}
        <ManualLink path={sectionPath(section)} target="_blank">
          Manual: {section}
        </ManualLink>
      </p>
    </li>
  );
}
