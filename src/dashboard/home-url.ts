/** The base URL of the node that served the page, including a proxy's sub-path, without a trailing slash. */
export function homeUrl(): string {
  return location.origin + location.pathname.slice(0, location.pathname.lastIndexOf("/"));
}
