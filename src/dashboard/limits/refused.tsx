import type { VNode } from "preact";
import { visible } from "../../base/index.ts";
import type { FoundSubjects, LimitActivity } from "../../client/index.ts";
import { Card } from "../app/card.tsx";
import { ReadStatus } from "../app/read-status.tsx";
import { subjectAddress } from "../app/route.ts";
import { Link } from "../app/router.tsx";
import { Table } from "../app/table.tsx";
import type { Read } from "../counters/use-read.ts";
import { formatInteger, formatSubject } from "../format.ts";

/** The subjects that cannot be a segment of a URL: dot segments, and text with a lone surrogate. */
const UNADDRESSABLE = /^\.{0,2}$|\p{Cs}/u;

interface RefusedProps {
  readonly activity: Read<LimitActivity>;
  /** The only policy whose subjects are listed. */
  readonly policy: string | undefined;
}

export function RefusedCard({ activity: { data, error }, policy }: RefusedProps): VNode {
  const subjects = data?.subjects ?? [];
  const scope = (
    <p>
      In the last 5 minutes
      {policy !== undefined && (
        <>
          , for {visible(policy)}. <Link href="/limits">Show all policies</Link>
        </>
      )}
    </p>
  );
  return (
    <Card name="refused" title="Most refused subjects" span={7} actions={scope}>
      <ReadStatus data={data} error={error} />
      {data?.subjects.length === 0 && (
        <p class="list-status">
          No refusals in the last 5 minutes. For earlier ones, <Link href="/subjects">find the subject</Link>.
        </p>
      )}
      <Table
        label="Most refused subjects"
        rows={subjects}
        columns={{
          Subject: (row) => <SubjectName key={row.subject} {...row} isKey={row.policy === undefined} />,
          Policy: (row) => row.policy ?? "rule in the request",
          Refused: ({ refused, refusedByBudget }) =>
            formatInteger(refused) +
            (refusedByBudget ? ` (${formatInteger(refusedByBudget)} by budgets)` : ""),
          Exceeded: (row) => formatInteger(row.exceeded),
        }}
      />
      {subjects.some(({ shortened }) => shortened) && (
        <p class="faint small">
          The nodes keep only the beginning of a long subject. To see its usage, look up the whole subject.
        </p>
      )}
    </Card>
  );
}

/** Whether a request can name the listed subject. */
export function isAddressable(row: {
  readonly subject: string;
  readonly shortened?: boolean | undefined;
}): boolean {
  return !row.shortened && !UNADDRESSABLE.test(row.subject);
}

type NameProps = FoundSubjects["subjects"][number] & { readonly isKey?: boolean };

export function SubjectName({ subject, shortened, isKey }: NameProps): VNode {
  const name = <bdi>{formatSubject(subject)}</bdi>;
  if (!isKey && isAddressable({ subject, shortened }))
    return <Link href={subjectAddress(subject)}>{name}</Link>;
  return (
    <>
      {name} {shortened && <span class="tag">shortened</span>}
      {subject === "" && <span class="tag">empty</span>}
    </>
  );
}
