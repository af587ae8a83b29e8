/** Splits a page into sections for the search. Rendering every page instead would take seconds, and much memory. */

import { claimId, headingAnchor } from "./docs-html.ts";

export interface SearchEntry {
  /** The path and the anchor, without the leading slash. */
  readonly id: string;
  readonly page: string;
  /** Empty for the text below the page's title. */
  readonly heading: string;
  readonly text: string;
}

/** Code blocks and code spans, whose content is kept, and the Markdown syntax that is dropped. */
const SYNTAX =
  /^ *```mermaid[^`]*```|^ *```.*\n([\s\S]*?)^ *```|`([^`]+)`|<!--[\s\S]*?-->|\]\([^)]*\)|^[-|: ]+|[[*|]/gm;

function plainText(markdown: string): string {
  return markdown.replace(SYNTAX, "$1$2").replace(/\s+/g, " ").trim();
}

export function splitSections(path: string, markdown: string): readonly SearchEntry[] {
  // Code blocks are matched too, so that a comment in one does not count as a heading.
  const headings = [...markdown.matchAll(/^ *```[\s\S]*?^ *```|^#+ (.*?)(?: \{#(.+)\})?$/gm)].filter(
    (match) => match[1],
  );
  const ids = new Set(["main"]);
  const page = plainText(headings[0]?.[1] ?? "");
  return headings.map(({ 0: line, 1: words = "", 2: givenId, index }, position) => {
    const gitHubId = claimId(headingAnchor(words), ids);
    const text = plainText(markdown.slice(index + line.length, headings[position + 1]?.index));
    if (position === 0) return { id: path.slice(1), page, heading: "", text };
    return { id: `${path.slice(1)}#${givenId ?? gitHubId}`, page, heading: plainText(words), text };
  });
}
