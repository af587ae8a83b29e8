import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Card } from "../app/card.tsx";
import { ReadStatus } from "../app/read-status.tsx";
import { subjectAddress } from "../app/route.ts";
import { Link, navigate } from "../app/router.tsx";
import { SLOW_POLL_MS, useLimits } from "../limits/use-limits.ts";
import { Field, Select } from "../operations/field.tsx";
import { findSubjects, SubjectList } from "./list.tsx";

/** A search is a scan, so it waits for a pause in the typing. */
const PAUSE_MS = 250;

export function SearchCard({ search, plan }: { readonly search: string; readonly plan: string }): VNode {
  const root = useRef<HTMLElement>(null);
  const [typed, setTyped] = useState(search);
  useLayoutEffect(() => root.current?.querySelector("input")?.focus(), []);
  useLayoutEffect(() => setTyped(search), [search]);
  const show = (chosen: string): void =>
    navigate(`/subjects?${new URLSearchParams({ search: typed, ...(chosen && { plan: chosen }) })}`, {
      replace: true,
    });
  useLayoutEffect(() => {
    const timer = typed === search ? undefined : setTimeout(() => show(plan), PAUSE_MS);
    return () => clearTimeout(timer);
  }, [typed, plan]);
  const name = search.trim();
  const [found] = useLimits(
    `${plan}:${name}`,
    (client, options) => findSubjects(client, { text: name, plan }, options),
    SLOW_POLL_MS,
  );
  const [plans] = useLimits("plans", (client, options) => client.plans.list(options), null);
  const planNames = new Set(["", ...(plans.data ?? []).map((one) => one.name), plan]);
  const { subjects, more } = found.data ?? {};
  return (
    <Card name="search" title="Find a subject">
      <search ref={root} class="subject-search">
        <Field
          label="Any part of its name"
          name="search"
          value={typed}
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
        {planNames.size > 1 && (
          <Select
            label="Plan"
            name="plan"
            initial={plan}
            options={[...planNames].map((one) => [one, one || "any"])}
            onInput={(event) => show(event.currentTarget.value)}
          />
        )}
      </search>
      <ReadStatus {...found} />
      <SubjectList subjects={subjects ?? []} />
      <p class="faint small" role="status">
        {more
          ? "More subjects may match. Type more of the name, from its beginning. "
          : subjects?.length === 0 && "No subject was found. "}
        {name !== "" && !subjects?.some(({ subject }) => subject === name) && (
          <Link href={subjectAddress(name)}>Open the name as typed</Link>
        )}
      </p>
    </Card>
  );
}
