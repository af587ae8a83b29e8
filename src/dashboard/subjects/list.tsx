/** The subjects that match a search, each with its plan and usage. */

import type { VNode } from "preact";
import type {
  CallOptions,
  FoundSubjects,
  RaftallyClient,
  Subject,
  SubjectLimit,
} from "../../client/index.ts";
import { Table } from "../app/table.tsx";
import { isBlocked, isBudgetSpent, sumOverage } from "../limits/read-usage.ts";
import { SubjectName } from "../limits/refused.tsx";
import { summarizeUsage, UsageBar } from "../limits/usage.tsx";

/** As many as a search returns. */
const ROWS_MAX = 20;
/** A search within a plan reads at most this many names. */
const NAMES_MAX = 20_000;

type Limit = SubjectLimit & { readonly isUsedUp: boolean };
/** Without `limits`, the plan is unknown too. */
type Row = FoundSubjects["subjects"][number] & Pick<Subject, "plan"> & { readonly limits?: readonly Limit[] };

async function searchPlan(
  client: RaftallyClient,
  text: string,
  plan: string,
  options: CallOptions,
): Promise<FoundSubjects> {
  const subjects: Row[] = [];
  let names = 0;
  for await (const one of client.plans.subjects(plan, options)) {
    const matches = one.subject.toLowerCase().includes(text.toLowerCase());
    if (++names > NAMES_MAX || (matches && subjects.length === ROWS_MAX)) return { subjects, more: true };
    if (matches) subjects.push(one);
  }
  return { subjects, more: false };
}

/** @param plan - "" for all subjects. */
export async function findSubjects(
  client: RaftallyClient,
  { text, plan }: { readonly text: string; readonly plan: string },
  options: CallOptions,
): Promise<{ readonly subjects: readonly Row[]; readonly more: boolean }> {
  const { subjects, more } = await (plan
    ? searchPlan(client, text, plan, options)
    : client.subjects.search(text, options));
  const readRow = async (subject: string): Promise<Row> => {
    const { limits, ...row } = await client.subjects.get(subject, options);
    const mark = async (limit: SubjectLimit) => ({
      ...limit,
      isUsedUp: await isUsedUp(client, limit, options),
    });
    return { ...row, limits: await Promise.all(limits.map(mark)) };
  };
  // Some names cannot be part of a URL.
  const addDetails = (one: Row) => (one.shortened ? one : readRow(one.subject).catch(() => one));
  return { subjects: await Promise.all(subjects.map(addDetails)), more };
}

/** A limit of 0 without usage belongs to a feature that the subject does not have, unless the subject has had credit. */
async function isUsedUp(client: RaftallyClient, limit: SubjectLimit, options: CallOptions): Promise<boolean> {
  const { policy, subject, per, remaining, enforce, used, held = 0n } = limit;
  if (isBudgetSpent(limit)) return true;
  if (!enforce || remaining > 0n) return false;
  if (used + held > 0n) return true;
  return per !== undefined && (await client.grants.list(policy, subject, options)).length > 0;
}

export function SubjectList({ subjects }: { readonly subjects: readonly Row[] }): VNode {
  const isShown = (limit: Limit): boolean =>
    limit.used !== 0n ||
    sumOverage(limit) > 0n ||
    limit.held !== undefined ||
    limit.grants.length > 0 ||
    limit.isUsedUp ||
    isBlocked(limit);
  return (
    <Table
      label="Subjects"
      rows={subjects}
      columns={{
        Subject: (row) => (
          <span class="mono">
            <SubjectName {...row} />
          </span>
        ),
        Plan: ({ limits, plan = limits ? "–" : "?" }) => plan,
        Usage: ({ limits }) => (
          <div class="subject-usage">
            {limits?.filter(isShown).map((limit) => (
              <div key={limit.policy}>
                {limit.policy}: {summarizeUsage(limit).join(", ")}
                {limit.quotaRemaining !== undefined
                  ? " in the budget"
                  : !sumOverage(limit) && !!limit.maxOverage && " including overage"}
                <UsageBar {...limit} />
              </div>
            ))}
            {limits?.some(isShown) === false && <span class="faint">none</span>}
          </div>
        ),
        Status: ({ limits }) => (limits ? <Status limits={limits} /> : "?"),
      }}
    />
  );
}

function Status({ limits }: { readonly limits: readonly Limit[] }): VNode {
  const listNames = (some: readonly Limit[]): string => some.map(({ policy }) => policy).join(", ");
  const blocking = listNames(limits.filter(isBlocked));
  const usedUp = listNames(limits.filter((limit) => limit.isUsedUp && !isBlocked(limit)));
  if (blocking === "" && usedUp === "") return <>–</>;
  return (
    <div class="one-pager">
      {blocking && (
        <span class="tag" data-tone="bad">
          blocked by {blocking}
        </span>
      )}
      {usedUp && (
        <span class="tag" data-tone="warn">
          {usedUp} used up
        </span>
      )}
    </div>
  );
}
