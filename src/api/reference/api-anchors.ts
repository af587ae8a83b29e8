/** Leads links to the page of the API reference that has their anchor, so that no text needs to know that page. */

import { posix } from "node:path";
import { API_FILE } from "./api-pages.ts";
import { claimId, listHeadings } from "./docs-html.ts";
import { escapeHtml } from "./docs-text.ts";
import type { Manual } from "./manual-files.ts";

/** The Markdown of each page, by file. */
type Pages = ReadonlyMap<string, string>;

interface Target {
  readonly file: string;
  /** The heading's anchor on GitHub, which a node serves too. */
  readonly anchor: string;
  readonly words: string;
}

/**
 * Returns the heading that each anchor would name if the reference were one page. A repeated anchor gets a number, so
 * `access` is the chapter, and `access-1` is the schema.
 */
function findTargets(pages: Pages): ReadonlyMap<string, Target> {
  const targets = new Map<string, Target>();
  const ids = new Set<string>();
  for (const [file, markdown] of pages) {
    for (const { words, givenId, gitHubId } of listHeadings(markdown).slice(1)) {
      const target = { file, anchor: gitHubId, words };
      targets.set(claimId(gitHubId, ids), target);
      if (givenId !== undefined) targets.set(givenId, target);
    }
  }
  return targets;
}

/** Rewrites each link of the form `#anchor` with the file and the GitHub anchor of its heading. */
export function linkPages(pages: Pages): Pages {
  const targets = findTargets(pages);
  const link = (from: string, markdown: string): string =>
    markdown.replace(/\]\(#([^)]+)\)/g, (unchanged, id: string) => {
      const target = targets.get(id);
      if (target === undefined) return unchanged;
      return `](${target.file === from ? "" : posix.basename(target.file)}#${target.anchor})`;
    });
  return new Map(pages.entries().map(([file, markdown]) => [file, link(file, markdown)]));
}

/**
 * Bookmarks link to routes and schemas as anchors of the first page. A browser sends no anchor to the server, so that page
 * has a hidden link for each one. Its script follows the link, and without scripts the browser shows it.
 */
export function forwardingHtml(pages: Pages, paths: Manual["paths"]): string {
  const links = [...findTargets(pages)]
    .filter(([, { file }]) => file !== API_FILE)
    .map(([id, { file, anchor, words }]) => {
      const href = escapeHtml(`${paths.get(file)}#${anchor}`);
      return `<a id="${escapeHtml(id)}" href="${href}">Continue to ${escapeHtml(words)}</a>`;
    });
  return `<p class="forward">\n${links.join("\n")}\n</p>\n`;
}
