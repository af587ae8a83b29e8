/** The limits view: the policies with their call rates, the most refused subjects, and the usage of one subject. */

import type { VNode } from "preact";
import { Card } from "../app/card.tsx";
import { usePermissions } from "../app/permissions.ts";
import { BlockedCard } from "../limits/blocked.tsx";
import { PlansCard } from "../limits/plans.tsx";
import { PoliciesCard } from "../limits/policies.tsx";
import { RefusedCard } from "../limits/refused.tsx";
import { SubjectCard } from "../limits/subject.tsx";
import { useLimits } from "../limits/use-limits.ts";

export function LimitsPage({ query }: { readonly query: URLSearchParams }): VNode {
  const permissions = usePermissions();
  if (permissions?.seesLimits) {
    const seesAll = permissions.may("read", "") || permissions.may("customers", "");
    return <Limits query={query} seesAll={seesAll} />;
  }
  return (
    <Card name="policies" title="Policies">
      <p class="list-status" role="status">
        {permissions === undefined
          ? "Loading…"
          : "You need a token with the read or the policies permission to see limits."}
      </p>
    </Card>
  );
}

function Limits({ query, seesAll }: { readonly query: URLSearchParams; readonly seesAll: boolean }): VNode {
  const permissions = usePermissions();
  const policy = query.get("policy") || undefined;
  const subject = query.get("subject") ?? undefined;
  const [policies] = useLimits("policies", (client, options) => client.policies.list(options));
  const [activity] = useLimits(`activity ${policy ?? ""}`, (client, options) =>
    client.policies.activity({ ...options, ...(policy !== undefined && { policy }) }),
  );
  // A token for single subjects lists no policy, but can look its subjects up.
  const hasSubjects =
    !seesAll || policy !== undefined || Boolean(policies.data?.length || activity.data?.subjects.length);
  return (
    <>
      {hasSubjects && <SubjectCard policies={policies.data ?? []} policy={policy} subject={subject} />}
      {hasSubjects && <RefusedCard activity={activity} policy={policy} />}
      <BlockedCard
        policies={policies.data?.filter(({ name }) => permissions?.may("customers", `${name}:`)) ?? []}
      />
      <PoliciesCard policies={policies} activity={activity.data} seesAll={seesAll} />
      {hasSubjects && <PlansCard />}
    </>
  );
}
