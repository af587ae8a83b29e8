import type { VNode } from "preact";
import { useEffect, useLayoutEffect, useRef } from "preact/hooks";
import { KEY_BYTES_MAX, visible } from "../../base/index.ts";
import { escapeGlob } from "../../client/index.ts";
import { counterAddress } from "../app/route.ts";
import { Link, navigate } from "../app/router.tsx";
import { useShortcuts } from "../app/shortcuts.tsx";
import { isGlob, type ListQuery, listAddress } from "./list-query.ts";

/** The search starts when the user has not typed for this many ms. */
const TYPING_MS = 200;

export function SearchField({ query }: { readonly query: ListQuery }): VNode {
  const field = useRef<HTMLInputElement>(null);
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  const latest = useRef(query);
  latest.current = query;
  /** The address that typing last led to. Further typing replaces it, so that a search is one step in the history. */
  const typedAddress = useRef<string>(undefined);
  useShortcuts([{ key: "/", description: "search counters", run: () => focusAndSelect(field.current) }]);
  useLayoutEffect(() => {
    if (listAddress(query) === typedAddress.current || field.current === null) return;
    typedAddress.current = undefined;
    if (field.current.value.trim() !== query.search) field.current.value = query.search;
  }, [query]);
  useEffect(() => () => clearTimeout(timer.current), []);
  const search = (): void => {
    clearTimeout(timer.current);
    const text = field.current?.value.trim();
    if (text === undefined || text === latest.current.search) return;
    const replace = typedAddress.current !== undefined;
    typedAddress.current = listAddress({ search: text, order: latest.current.order });
    navigate(typedAddress.current, { replace });
  };
  const onInput = (): void => {
    clearTimeout(timer.current);
    timer.current = setTimeout(search, TYPING_MS);
  };
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    search();
    typedAddress.current = undefined;
  };
  return (
    <search>
      <form onSubmit={onSubmit}>
        <input
          ref={field}
          class="field"
          type="search"
          placeholder="Search by prefix or glob"
          aria-label="Search counters"
          aria-describedby="list-hint"
          aria-keyshortcuts="/"
          spellcheck={false}
          autocomplete="off"
          autocapitalize="off"
          onInput={onInput}
          // Leaving the field searches at once. Otherwise a quick click on an order would restore the old search.
          onChange={search}
        />
      </form>
    </search>
  );
}

function focusAndSelect(field: HTMLInputElement | null): void {
  field?.focus();
  field?.select();
}

interface HintProps {
  readonly query: ListQuery;
  /** Whether to link to the counter whose key is the search text, which need not exist. */
  readonly offersKey: boolean;
}

export function SearchHint({ query: { search, order }, offersKey }: HintProps): VNode {
  return (
    <p class="list-hint faint small" id="list-hint">
      {search === "" && (
        <span>
          Try <code>items:</code> or <code>*:2026-1[0-2]-??</code>. To create a counter, type its key.
        </span>
      )}
      {offersKey && isKey(search) && (
        <Link href={counterAddress(search)}>Open or create “{visible(search)}”</Link>
      )}
      {search !== "" && !isGlob(search) && (
        <Link href={listAddress({ search: `*${escapeGlob(search)}*`, order })}>
          Match anywhere in the key
        </Link>
      )}
      {isGlob(search) && (
        <span>
          A glob matches the whole key: <code>*</code> any text, <code>?</code> one character,{" "}
          <code>[a-z]</code> a range.{order === "tree" && " Matches are shown as a list."}
        </span>
      )}
    </p>
  );
}

function isKey(text: string): boolean {
  return !/^\.{0,2}$|\p{Cc}/u.test(text) && new TextEncoder().encode(text).length <= KEY_BYTES_MAX;
}
