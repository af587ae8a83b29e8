import type { VNode } from "preact";
import { visible } from "../../base/index.ts";
import type { LimitActivity } from "../../client/index.ts";
import { Card } from "../app/card.tsx";
import { limitsAddress } from "../app/route.ts";
import { Link } from "../app/router.tsx";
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
      {error !== undefined && (
        <p class="ops-problem" role="alert">
          {error}
        </p>
      )}
      {data === undefined && error === undefined && <p class="faint">Loading…</p>}
      {data?.subjects.length === 0 && <p class="list-status">No subject has been refused.</p>}
      {subjects.length > 0 && (
        <table class="ops-table" aria-labelledby="refused-heading">
          <thead>
            <tr>
              {["Subject", "Policy", "Refused", "Exceeded"].map((name) => (
                <th key={name} scope="col">
                  {name}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {subjects.map((row, at) => (
              // Two shortened subjects can have the same beginning.
              <tr key={`${row.policy}:${row.shortened ? at : `:${row.subject}`}`}>
                <th scope="row">
                  <SubjectName {...row} />
                </th>
                <td data-label="Policy">{row.policy ?? "rule in the request"}</td>
                <td data-label="Refused">{formatInteger(row.refused)}</td>
                <td data-label="Exceeded">{formatInteger(row.exceeded)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {subjects.some(({ shortened }) => shortened) && (
        <p class="faint small">
          The nodes keep only the beginning of a long subject. To see its usage, look up the whole subject.
        </p>
      )}
    </Card>
  );
}

function SubjectName({ policy, subject, shortened }: LimitActivity["subjects"][number]): VNode {
  const name = <bdi>{formatSubject(subject)}</bdi>;
  if (policy !== undefined && !shortened && !UNADDRESSABLE.test(subject))
    return <Link href={limitsAddress(policy, subject)}>{name}</Link>;
  return (
    <>
      {name} {shortened && <span class="tag">shortened</span>}
      {subject === "" && <span class="tag">empty</span>}
    </>
  );
}
