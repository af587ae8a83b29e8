/** The search for a subject, and the page of one subject. */

import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { ChangesCard } from "../changes/changes-card.tsx";
import { useLimits } from "../limits/use-limits.ts";
import { NoticesCard } from "../subjects/notices.tsx";
import { Overview } from "../subjects/overview.tsx";
import { QuotaCard } from "../subjects/quota.tsx";
import { RefusalsCard } from "../subjects/refusals.tsx";
import { SearchCard } from "../subjects/search.tsx";

export function SubjectsPage({ query }: { readonly query: URLSearchParams }): VNode {
  const name = query.get("name");
  if (name) return <SubjectPage key={name} name={name} />;
  return (
    <>
      <SearchCard search={query.get("search") ?? ""} plan={query.get("plan") ?? ""} />
      <NoticesCard />
    </>
  );
}

function SubjectPage({ name }: { readonly name: string }): VNode {
  const [read, refresh] = useLimits(name, (client, options) => client.subjects.get(name, options));
  const [outcome, onDone] = useState<string>();
  const [revision, setRevision] = useState(0);
  useLayoutEffect(() => void (revision > 0 && refresh()), [revision]);
  const callbacks = { onDone, onSettled: () => setRevision((count) => count + 1) };
  return (
    <>
      <Overview name={name} outcome={outcome} {...read} {...callbacks} />
      <RefusalsCard subject={name} limits={read.data?.limits} />
      {read.data?.limits.map(
        (limit) => limit.per && <QuotaCard key={limit.policy} {...{ limit, revision }} {...callbacks} />,
      )}
      <ChangesCard subject={name} revision={revision} />
    </>
  );
}
