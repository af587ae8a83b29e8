/** Divides the routes and the schemas of the API reference into pages by feature. */

import type { Tag } from "../route.ts";
import { listRoutes, type RouteEntry, schemaLink } from "./docs-view.ts";
import type { OpenApiDocument } from "./openapi-document.ts";

/** The first page, which lists all routes, and has the conventions, the shared parameters and the errors. */
export const API_FILE = "docs/reference/api.md";

/**
 * The tags are too coarse to be the pages, and cannot be divided, because generated clients use their names. So a page
 * can also take routes by their path.
 */
export interface FeaturePage {
  readonly file: string;
  readonly title: string;
  /** The list of routes on the first page that includes this page's routes. */
  readonly readers?: "clients" | "operators";
  /** The page has a chapter for each of these tags, with all the routes that no page takes by their path. */
  readonly tags?: readonly Tag[];
  /** If a path matches on several pages, the last page gets the route. */
  readonly paths?: RegExp;
  readonly introduction?: string;
}

export const FEATURE_PAGES: readonly FeaturePage[] = [
  {
    file: "docs/reference/api-counters.md",
    title: "HTTP API: writing counters",
    readers: "clients",
    tags: ["Counting"],
  },
  {
    file: "docs/reference/api-reading.md",
    title: "HTTP API: reading counters",
    readers: "clients",
    tags: ["Reading", "Watching"],
  },
  {
    file: "docs/reference/api-holds.md",
    title: "HTTP API: holds",
    readers: "clients",
    paths: /^\/v1\/counters\/.*\/(?:confirm|release|resize|holds)$/,
    introduction:
      "A hold is a temporary increment, which the cluster undoes unless you confirm it. " +
      "[An increment](#post-v1counterskeyincrement) with `hold` creates one.",
  },
  {
    file: "docs/reference/api-limits.md",
    title: "HTTP API: limit checks",
    readers: "clients",
    tags: ["Limiting"],
  },
  {
    file: "docs/reference/api-policies.md",
    title: "HTTP API: policies and overrides",
    readers: "clients",
    paths: /^\/v1\/(?:policies(?!.*\/gate$)|changes)/,
    introduction:
      "A policy is a named rate limit or quota, which [a check](#post-v1limit) applies to a subject. An override gives one " +
      "subject another limit.",
  },
  {
    file: "docs/reference/api-plans.md",
    title: "HTTP API: plans and subjects",
    readers: "clients",
    paths: /^\/v1\/(?:plans|subjects)\b/,
    introduction:
      "A plan is a named set of limits for several policies. A subject is the customer, key or address that a limit applies to.",
  },
  {
    file: "docs/reference/api-usage.md",
    title: "HTTP API: usage",
    readers: "clients",
    tags: ["Metering"],
  },
  {
    file: "docs/reference/api-budgets.md",
    title: "HTTP API: budgets",
    readers: "clients",
    paths: /^\/v1\/policies\/.*\/budgets\b/,
    introduction:
      "A budget caps a part of a subject's usage, such as that of one project. [Checks](#post-v1limit) and " +
      "[usage events](#post-v1usage) name their parts in `labels`.",
  },
  {
    file: "docs/reference/api-grants.md",
    title: "HTTP API: grants and overage",
    readers: "clients",
    paths: /^\/v1\/policies\/.*\/(?:grants|write-off|rebill)\b/,
    introduction:
      "A grant gives a subject credit beyond its quota. Usage that neither the quota nor a grant covers is overage.",
  },
  {
    file: "docs/reference/api-webhooks.md",
    title: "HTTP API: notices and webhooks",
    readers: "clients",
    paths: /^\/v1\/(?:notices|webhooks)\b/,
    introduction: "An application can poll for notices, or register a URL to which the leader posts them.",
  },
  {
    file: "docs/reference/api-batches.md",
    title: "HTTP API: batches and sessions",
    readers: "clients",
    paths: /^\/v1\/(?:batch|calls|subject-calls|sessions)\b/,
    introduction:
      "One request can carry many writes. A batch applies all of them or none, whereas each call of a list has its own result.",
  },
  {
    file: "docs/reference/api-cluster.md",
    title: "HTTP API: cluster and health",
    readers: "operators",
    tags: ["Cluster", "Health and metrics"],
  },
  {
    file: "docs/reference/api-backups.md",
    title: "HTTP API: snapshots and log archive",
    readers: "operators",
    paths: /^\/v1\/backup\b/,
    introduction: "[`raftally backup`](../operations/backups.md) uses these routes.",
  },
  {
    file: "docs/reference/api-access.md",
    title: "HTTP API: tokens and permissions",
    readers: "operators",
    tags: ["Access"],
  },
  {
    file: "docs/reference/api-other.md",
    title: "Compatibility and page routes",
    tags: ["Forms of other services", "Pages"],
  },
];

export interface Chapter {
  /** Absent for the routes that the page takes by their path. */
  readonly tag?: OpenApiDocument["tags"][number];
  readonly routes: readonly RouteEntry[];
}

export function listChapters(document: OpenApiDocument, page: FeaturePage): readonly Chapter[] {
  const findPage = ({ path }: RouteEntry): FeaturePage | undefined =>
    FEATURE_PAGES.findLast(({ paths }) => paths?.test(path));
  const byPath = document.tags
    .flatMap(({ name }) => listRoutes(document, name))
    .filter((route) => findPage(route) === page);
  const byTag = document.tags
    .filter(({ name }) => page.tags?.some((tag) => tag === name))
    .map((tag) => ({ tag, routes: listRoutes(document, tag.name).filter((route) => !findPage(route)) }));
  return byPath.length === 0 ? byTag : [{ routes: byPath }, ...byTag];
}

/**
 * Returns the file of each schema: the first page whose routes name it, or else the page of a schema that contains it.
 * @param routeTexts - the Markdown of each page's routes, by file.
 */
export function placeSchemas(
  { components: { schemas } }: OpenApiDocument,
  routeTexts: ReadonlyMap<string, string>,
): ReadonlyMap<string, string> {
  const names = Object.keys(schemas);
  // Every route can respond with a problem document.
  const files = new Map([["Problem", API_FILE]]);
  for (const [file, text] of routeTexts) {
    for (const name of names) {
      if (text.includes(schemaLink(name)) || text.includes(`\`${name}\``)) files.getOrInsert(name, file);
    }
  }
  // The loop also reaches the schemas that it adds.
  for (const [outer, file] of files) {
    const json = JSON.stringify(schemas[outer]);
    for (const name of names) {
      if (json.includes(`"#/components/schemas/${name}"`)) files.getOrInsert(name, file);
    }
  }
  return new Map(names.map((name) => [name, files.get(name) ?? API_FILE]));
}
