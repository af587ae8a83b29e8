/** Splits a page into sections for the search. Rendering every page instead would take seconds, and much memory. */

import { listHeadings } from "./docs-html.ts";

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
  const headings = listHeadings(markdown);
  const page = plainText(headings[0]?.words ?? "");
  return headings.map(({ words, givenId, gitHubId, end }, position) => {
    const text = plainText(markdown.slice(end, headings[position + 1]?.start));
    if (position === 0) return { id: path.slice(1), page, heading: "", text };
    return { id: `${path.slice(1)}#${givenId ?? gitHubId}`, page, heading: plainText(words), text };
  });
}
