/** Crawls the manual that a node serves, and checks every link, image and anchor. */

import { globSync } from "node:fs";
import { ROOT } from "./blocks.ts";

/** The paths of all pages: one for each Markdown file in docs/, and the pages from other folders. */
export function manualPages(): readonly string[] {
  const files = globSync("docs/**/*.md", { cwd: ROOT }).sort();
  return [
    ...files.map((file) => `/${file.replace(/(?:\/README)?\.md$/, "")}`),
    ...["readme", "changelog", "contributing"].map((name) => `/docs/project/${name}`),
    ...["kubernetes", "load-balancer"].map((name) => `/docs/examples/${name}`),
  ];
}

export function idsOf(html: string): string[] {
  return [...html.matchAll(/\sid="([^"]*)"/g)].map(([, id = ""]) => id);
}

interface Link {
  readonly from: string;
  readonly to: string;
}

interface Fetched {
  readonly status: number;
  readonly ids: ReadonlySet<string>;
}

/** Returns one line for each broken link. The crawl starts from every page. */
export async function findManualProblems(
  get: (path: string) => Promise<Response>,
): Promise<readonly string[]> {
  const links: Link[] = [
    ...manualPages().map((to) => ({ from: "the repository", to })),
    ...["/docs/", "/docs/minisearch.js", "/docs/search.json"].map((to) => ({ from: "a browser", to })),
  ];
  const fetched = new Map<string, Fetched>();
  const visit = async (path: string): Promise<Fetched> => {
    const response = await get(path);
    const body = await response.text();
    const isPage = path.startsWith("/docs") && response.headers.get("content-type")?.startsWith("text/html");
    const html = isPage ? body : "";
    for (const [, to = ""] of html.matchAll(/\s(?:href|src)="([^"]*)"/g)) {
      const { pathname, hash } = new URL(to, `http://node${path}`);
      if (to !== "data:,") links.push({ from: path, to: pathname + hash });
    }
    return { status: response.status, ids: new Set(idsOf(html)) };
  };
  const problems = new Set<string>();
  // The loop also reaches the links that `visit` appends.
  for (const { from, to } of links) {
    const [path = "", anchor] = to.split("#");
    const target = fetched.get(path) ?? (await visit(path));
    fetched.set(path, target);
    if (target.status !== 200) problems.add(`${from} links to ${to}: status ${target.status}`);
    else if (anchor !== undefined && !target.ids.has(anchor))
      problems.add(`${from} links to ${to}: no such anchor`);
  }
  return [...problems];
}
