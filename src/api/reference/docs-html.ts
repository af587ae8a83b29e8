/** The HTML of the pages below /docs: the frame around each, and Markdown as HTML, such as the runbooks of docs/. */

import { readFileSync } from "node:fs";
import { ERRORS_PATH } from "../problem.ts";
import { GUIDES } from "./guides.ts";

const ENTITIES: Readonly<Record<string, string>> = {
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
  '"': "&quot;",
  "'": "&#39;",
};

/** Text as it may stand between tags and in attributes. */
export function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/g, (character) => ENTITIES[character] ?? character);
}

/** What the links of all pages lead to. */
const PLACES: readonly (readonly [string, string])[] = [
  ["/docs", "API"],
  [ERRORS_PATH, "Errors"],
  ...GUIDES.map(({ name, title }) => [`/docs/${name}`, title] as const),
  ["/openapi.json", "openapi.json"],
  ["/", "Dashboard"],
];

interface PageFrame {
  readonly title: string;
  readonly path: string;
  /** What the page is about, below its title. */
  readonly intro: string;
  /** Links within the page: id and text. */
  readonly contents: readonly (readonly [string, string])[];
  readonly main: string;
}

/** A whole page. */
export function frame({ title, path, intro, contents, main }: PageFrame): string {
  const places = PLACES.map(([href, text]) => {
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
<nav aria-label="Pages"><ul>${places.join("")}</ul></nav>
</header>
<nav class="contents" aria-label="On this page"><ul>
${links.join("\n")}
</ul></nav>
<main id="main" tabindex="-1">
<h1>${escapeHtml(title)}</h1>
${intro}
${main}
</main>
</body>
</html>
`;
}

/** Where the documents are: beside `src` in a clone, beside `dist` in the package. */
const DOCUMENTS = new URL("../../../docs/", import.meta.url);

/** GET /docs/NAME: a runbook, for readers without a copy of the repository. */
export function guidePage(name: string): string {
  const [title = "", ...blocks] = blocksOf(readFileSync(new URL(`${name}.md`, DOCUMENTS), "utf8"));
  const sections = blocks.filter((block) => block.startsWith("## ")).map((block) => block.slice(3));
  return frame({
    title: title.slice(2),
    path: `/docs/${name}`,
    intro: "",
    contents: sections.map((heading) => [headingAnchor(heading), heading.replaceAll("`", "")] as const),
    main: blocks.map(blockHtml).join("\n"),
  });
}

/** What Markdown of this project uses of it, as HTML. */
export function markdownHtml(markdown: string): string {
  return blocksOf(markdown).map(blockHtml).join("\n");
}

/** Paragraphs, lists, tables and headings stand between empty lines; code has a fence, and may have empty lines in it. */
function blocksOf(markdown: string): readonly string[] {
  return markdown.match(/^```[\s\S]*?^```$|^#.*$|^(?:(?!```|#).+\n?)+/gm) ?? [];
}

function blockHtml(block: string): string {
  const text = block.trimEnd();
  const heading = /^(#+) (.*)$/.exec(text);
  if (heading !== null) {
    const [, { length: level } = "", words = ""] = heading;
    const id = escapeHtml(headingAnchor(words));
    return `<h${level} id="${id}"><a href="#${id}">${inline(words)}</a></h${level}>`;
  }
  if (text.startsWith("```")) {
    return `<pre><code>${escapeHtml(text.split("\n").slice(1, -1).join("\n"))}</code></pre>`;
  }
  if (text.startsWith("|")) return tableHtml(text.split("\n"));
  const items = text.split(/^(?:[-*]|\d+\.) /m);
  if (items.shift() !== "") return `<p>${inline(text)}</p>`;
  const list = /^\d/.test(text) ? "ol" : "ul";
  return `<${list}>${items.map((item) => `<li>${inline(item)}</li>`).join("\n")}</${list}>`;
}

/** The second line of a table only separates its head. */
function tableHtml([head = "", _line, ...rows]: readonly string[]): string {
  const row = (line: string, tag: string): string => {
    const cells = line.slice(1, -1).split(/(?<!\\)\|/);
    return `<tr>${cells.map((cell) => `<${tag}>${inline(cell.trim().replaceAll("\\|", "|"))}</${tag}>`).join("")}</tr>`;
  };
  const body = rows.map((line) => row(line, "td")).join("\n");
  return `<div class="wide"><table><thead>${row(head, "th")}</thead><tbody>\n${body}\n</tbody></table></div>`;
}

/** One line of Markdown, with links, emphasis and code. */
export function inline(text: string): string {
  const codes: string[] = [];
  const rest = text.replace(/`([^`]+)`/g, (_all, code: string) => `\uE000${codes.push(code) - 1}\uE000`);
  return escapeHtml(rest)
    .replace(/\[([^\]]+)\]\(([^)]+)\)/g, (_all, words: string, target: string) => linkHtml(words, target))
    .replace(/\*\*([^*]+)\*\*/g, "<strong>$1</strong>")
    .replace(/\*([^*]+)\*/g, "<em>$1</em>")
    .replace(
      /\uE000(\d+)\uE000/g,
      (_all, at: string) => `<code>${escapeHtml(codes[Number(at)] ?? "")}</code>`,
    );
}

/** What is no page of the node is named: a file by its place in the repository and in the package, another site by its URL. */
function linkHtml(words: string, target: string): string {
  const [, name, anchor = ""] = /^([\w-]+)\.md(#.*)?$/.exec(target) ?? [];
  if (name === "api") return `<a href="/docs">${words}</a>`;
  if (GUIDES.some((guide) => guide.name === name)) return `<a href="/docs/${name}${anchor}">${words}</a>`;
  if (target.startsWith("#")) return `<a href="${target}">${words}</a>`;
  const place = target.replace(/^\.\.\//, "");
  return words === place ? `<code>${place}</code>` : `${words} (<code>${place}</code>)`;
}

/** As GitHub makes it, so that the links of the documents hold here too. */
export function headingAnchor(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, "")
    .replaceAll(" ", "-");
}
