/**
 * Changes the view without loading the page again. An address, such as `/counters`, starts at the page's folder, which
 * may be a sub-path of a proxy. Every view is directly in that folder, so a dot before an address makes it a relative URL.
 */

import type { ComponentProps, VNode } from "preact";
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { parseRoute, type Route } from "./route.ts";

/** With `replace`, the browser's history gets no new entry, and the page does not scroll. */
export function navigate(address: string, { replace = false }: { readonly replace?: boolean } = {}): void {
  if (replace) history.replaceState(null, "", `.${address}`);
  else {
    history.pushState(null, "", `.${address}`);
    scrollTo(0, 0);
  }
  dispatchEvent(new PopStateEvent("popstate"));
}

export function currentAddress(): string {
  return location.pathname.slice(location.pathname.lastIndexOf("/")) + location.search;
}

export function useRoute(): Route {
  const [address, setAddress] = useState(currentAddress);
  useLayoutEffect(() => {
    const follow = (): void => setAddress(currentAddress());
    addEventListener("popstate", follow);
    return () => removeEventListener("popstate", follow);
  }, []);
  return useMemo(() => parseRoute(address), [address]);
}

type LinkProps = Pick<ComponentProps<"a">, "children" | "class" | "title" | "aria-current" | "aria-label"> & {
  readonly href: string;
};

/** A link to another view. A click with a modifier key opens a new tab as usual. */
export function Link({ href, ...rest }: LinkProps): VNode {
  const onClick = (event: MouseEvent): void => {
    if (event.button !== 0 || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    navigate(href);
  };
  return <a href={`.${href}`} onClick={onClick} {...rest} />;
}
