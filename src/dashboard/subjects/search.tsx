import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Card } from "../app/card.tsx";
import { ReadStatus } from "../app/read-status.tsx";
import { subjectAddress } from "../app/route.ts";
import { Link, navigate } from "../app/router.tsx";
import { SubjectName } from "../limits/refused.tsx";
import { useLimits } from "../limits/use-limits.ts";
import { Field } from "../operations/field.tsx";

/** A search is a scan, so it waits for a pause in the typing. */
const PAUSE_MS = 250;

export function SearchCard({ search }: { readonly search: string }): VNode {
  const root = useRef<HTMLElement>(null);
  const [typed, setTyped] = useState(search);
  useLayoutEffect(() => root.current?.querySelector("input")?.focus(), []);
  useLayoutEffect(() => setTyped(search), [search]);
  useLayoutEffect(() => {
    const show = (): void =>
      navigate(`/subjects?${new URLSearchParams({ search: typed })}`, { replace: true });
    const timer = typed === search ? undefined : setTimeout(show, PAUSE_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  const name = search.trim();
  const [found] = useLimits(name, (client, options) => client.subjects.search(name, options), null);
  const { subjects, more } = found.data ?? {};
  return (
    <Card name="search" title="Find a subject">
      <search ref={root}>
        <Field
          label="Any part of its name"
          name="search"
          value={typed}
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
      </search>
      <ReadStatus {...found} />
      <ul class="subject-list mono">
        {subjects?.map((one, at) => (
          <li key={at}>
            <SubjectName {...one} />
          </li>
        ))}
      </ul>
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
