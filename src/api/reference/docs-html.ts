/** Renders Markdown as the HTML pages below /docs. The pages need no scripts and load nothing from other sites. */

import { readFileSync } from "node:fs";
import { Marked, Renderer } from "marked";
import { ERRORS_PATH } from "../problem.ts";
import { GUIDES } from "./guides.ts";

const ENTITIES: Readonly<Record<string, string>> = {
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
  '"': "&quot;",
  "'": "&#39;",
};

/** Escapes text for use between tags and in attribute values. */
export function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/g, (character) => ENTITIES[character] ?? character);
}

/** The links in the header of every page. */
const NAVIGATION: readonly (readonly [string, string])[] = [
  ["/docs", "API"],
  [ERRORS_PATH, "Errors"],
  ...GUIDES.map(({ name, title }) => [`/docs/${name}`, title] as const),
  ["/openapi.json", "openapi.json"],
  ["/", "Dashboard"],
];

/** An entry in a page's table of contents. */
type ContentsEntry = readonly [id: string, text: string];

/**
 * Renders a whole page. The first heading becomes the title. A heading that ends with `{#id}` gets that id, and any other
 * heading gets the id that GitHub would give it.
 * @param path - where the page is served.
 */
export function renderPage(path: string, markdown: string): string {
  const [, title = "", text = ""] = /^# (.*)\n([\s\S]*)$/.exec(markdown) ?? [];
  const contents: ContentsEntry[] = [];
  const main = createRenderer(contents).parse(text, { async: false });
  const navigation = NAVIGATION.map(([href, text]) => {
    const current = href === path ? ' aria-current="page"' : "";
    return `<li><a href="${href}"${current}>${text}</a></li>`;
  });
  const links = contents.map(([id, text]) => `<li><a href="#${escapeHtml(id)}">${escapeHtml(text)}</a></li>`);
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>${escapeHtml(title)}</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="/docs/style.css">
</head>
<body>
<a class="skip" href="#main">To the text</a>
<header>
<nav aria-label="Pages"><ul>${navigation.join("")}</ul></nav>
</header>
<nav class="contents" aria-label="On this page"><ul>
${links.join("\n")}
</ul></nav>
<main id="main" tabindex="-1">
<h1>${escapeHtml(title)}</h1>
${main}
</main>
</body>
</html>
`;
}

/** Markdown features that are switched off, so that HTML, bare URLs and `~` appear as plain text. */
const off = (): undefined => undefined;
const DISABLED_SYNTAX = { html: off, tag: off, url: off, autolink: off, del: off };

/** @param contents - receives the headings that belong in the table of contents. */
function createRenderer(contents: ContentsEntry[]): Marked {
  const marked = new Marked({ tokenizer: DISABLED_SYNTAX });
  return marked.use({
    renderer: {
      text(token) {
        return "tokens" in token && token.tokens
          ? this.parser.parseInline(token.tokens)
          : escapeHtml(token.text);
      },
      heading({ depth, text }) {
        const [, words = text, givenId] = /^(.*) \{#(.+)\}$/.exec(text) ?? [];
        const id = givenId ?? headingAnchor(words);
        // The table of contents lists second-level headings, and headings that name a route, such as `GET /v1/sum`.
        if (depth === 2 || /^[A-Z]+ \//.test(words)) contents.push([id, words.replaceAll("`", "")]);
        const html = marked.parseInline(words, { async: false });
        return `<h${depth} id="${escapeHtml(id)}"><a href="#${escapeHtml(id)}">${html}</a></h${depth}>\n`;
      },
      table(token) {
        return `<div class="wide">${Renderer.prototype.table.call(this, token)}</div>\n`;
      },
      link({ href, tokens }) {
        return linkHtml(this.parser.parseInline(tokens), escapeHtml(href));
      },
      image: ({ href, text }) => linkHtml(escapeHtml(text), escapeHtml(href)),
    },
  });
}

/**
 * Renders a Markdown link. Only a target that this node serves becomes an HTML link. Any other target is shown as text:
 * a file by its path in the repository, and another site by its URL. Both arguments must already be HTML-escaped.
 */
function linkHtml(words: string, target: string): string {
  const [, name, anchor = ""] = /^([\w-]+)\.md(#.*)?$/.exec(target) ?? [];
  if (name === "api") return `<a href="/docs">${words}</a>`;
  if (GUIDES.some((guide) => guide.name === name)) return `<a href="/docs/${name}${anchor}">${words}</a>`;
  if (target.startsWith("#") || target.startsWith(ERRORS_PATH)) return `<a href="${target}">${words}</a>`;
  const file = target.replace(/^\.\.\//, "");
  return words === file ? `<code>${file}</code>` : `${words} (<code>${file}</code>)`;
}

/** The docs folder is next to `src` in a clone, and next to `dist` in the package. */
const DOCUMENTS = new URL("../../../docs/", import.meta.url);

/** Renders a file of docs/, for readers without a copy of the repository. */
export function guidePage(name: string, file: string): string {
  return renderPage(`/docs/${name}`, readFileSync(new URL(file, DOCUMENTS), "utf8"));
}

/** Returns the anchor that GitHub gives a heading, so that links in the Markdown files also work on these pages. */
export function headingAnchor(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, "")
    .replaceAll(" ", "-");
}
