export type Route =
  | { readonly view: "cluster" }
  | { readonly view: "counters"; readonly query: URLSearchParams }
  | { readonly view: "counter"; readonly key: string; readonly query: URLSearchParams }
  | { readonly view: "operations" }
  | { readonly view: "limits" | "subjects"; readonly query: URLSearchParams };

export function parseRoute(address: string): Route {
  const { pathname, searchParams: query } = new URL(address, "http://localhost");
  if (pathname === "/operations") return { view: "operations" };
  if (pathname === "/limits") return { view: "limits", query };
  if (pathname === "/subjects") return { view: "subjects", query };
  if (pathname !== "/counters") return { view: "cluster" };
  const key = query.get("key");
  return key === null ? { view: "counters", query } : { view: "counter", key, query };
}

/** The key is a query parameter, because browsers and proxies rewrite slashes and dots in a path. */
export function counterAddress(key: string, parameters: Readonly<Record<string, string>> = {}): string {
  return `/counters?${new URLSearchParams({ key, ...parameters })}`;
}

export function limitsAddress(policy: string, subject?: string): string {
  return `/limits?${new URLSearchParams({ policy, ...(subject !== undefined && { subject }) })}`;
}

export function subjectAddress(name: string): string {
  return `/subjects?${new URLSearchParams({ name })}`;
}
