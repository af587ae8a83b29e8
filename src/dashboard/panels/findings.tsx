/** The doctor's most serious findings. The operations view has all of them, with advice. */

import type { VNode } from "preact";
import { visible } from "../../base/index.ts";
import { Card } from "../app/card.tsx";
import { usePermissions } from "../app/permissions.ts";
import { Link } from "../app/router.tsx";
import { formatList } from "../format.ts";
import { useExamination } from "../operations/examine.ts";
import { summarize } from "../operations/findings.tsx";
import { PollStatus } from "../operations/poll-status.tsx";

const LISTED_MAX = 3;

export function FindingsPanel(): VNode {
  const { isOperator = false, managesTokens = false } = usePermissions() ?? {};
  const link = isOperator && (
    <Link class="small" href="/operations">
      All findings and advice
    </Link>
  );
  return (
    <Card name="findings" title="Findings" span={5} actions={link}>
      {isOperator ? (
        <Findings managesTokens={managesTokens} />
      ) : (
        <p class="faint">
          The doctor's findings need a token with the <code>operate</code> permission.
        </p>
      )}
    </Card>
  );
}

function Findings({ managesTokens }: { readonly managesTokens: boolean }): VNode {
  const examination = useExamination(managesTokens);
  if (examination.data === undefined) return <PollStatus polled={examination} />;
  const { findings, unexamined } = examination.data;
  const { text, tone } = summarize(findings);
  const problems = ["fault", "warning"].flatMap((kind) =>
    findings.filter(({ severity }) => severity === kind),
  );
  return (
    <>
      <PollStatus polled={examination} />
      <div class="ops-result findings" data-tone={tone}>
        <p>{text}</p>
        {problems.slice(0, LISTED_MAX).map(({ code, about, what }, index) => (
          <p key={`${index} ${code}`} class="small" title={visible(what)}>
            {!what.startsWith(about) && `${about}: `}
            {visible(what)}
          </p>
        ))}
        {unexamined.length > 0 && <p class="small">The page could not examine {formatList(unexamined)}.</p>}
      </div>
    </>
  );
}
