import type { VNode } from "preact";
import { Card } from "../app/card.tsx";
import { ManualLink } from "../app/manual-link.tsx";
import { ReadStatus } from "../app/read-status.tsx";
import { Link } from "../app/router.tsx";
import { Table } from "../app/table.tsx";
import { formatInteger } from "../format.ts";
import { SLOW_POLL_MS, useLimits } from "./use-limits.ts";

function describeLimit(limit: object): string {
  return Object.entries(limit)
    .map(([field, value]) => `${field} ${typeof value === "bigint" ? formatInteger(value) : value}`)
    .join(", ");
}

export function PlansCard(): VNode {
  const [read] = useLimits("plans", (client, options) => client.plans.list(options), SLOW_POLL_MS);
  return (
    <Card name="plans" title="Plans">
      <ReadStatus {...read} />
      {read.data?.length === 0 && (
        <p class="faint">
          There are no <ManualLink path="/docs/how-to/paid-api">plans</ManualLink> that you may see.
        </p>
      )}
      <Table
        label="Plans"
        rows={read.data ?? []}
        columns={{
          Plan: ({ name }) => <Link href={`/subjects?${new URLSearchParams({ plan: name })}`}>{name}</Link>,
          Subjects: ({ subjects }) => formatInteger(subjects),
          Limits: ({ limits }) =>
            Object.entries(limits)
              .map(([policy, limit]) => `${policy}: ${describeLimit(limit)}`)
              .join("; "),
        }}
      />
    </Card>
  );
}
