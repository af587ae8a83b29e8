import { ERRORS_PATH } from "../http/problem.ts";
import type { Article } from "./docs-html.ts";
import { escapeHtml } from "./docs-text.ts";
import type { Section } from "./manual-files.ts";

const HEADER_LINKS: readonly (readonly [path: string, text: string])[] = [
  ["/docs/reference/api", "API"],
  [ERRORS_PATH, "Errors"],
  ["/openapi.json", "openapi.json"],
  ["/", "Dashboard"],
];

const LOGO =
  '<svg viewBox="0 0 28 24" aria-hidden="true"><path d="M5 4v16M11 4v16M17 4v16M23 4v16"></path><path d="M1.5 18.5 26.5 5.5"></path></svg>';

/** @param path - the page's path in the navigation. */
export function renderPage(path: string, article: Article, sections: readonly Section[]): string {
  const title = escapeHtml(article.title);
  const header = HEADER_LINKS.map(([href, text]) => `<li>${navigationLink(href, text, path)}</li>`);
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>${title.includes("Raftally") ? title : `${title} - Raftally`}</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="/docs/style.css">
<script type="module" blocking="render" src="/docs/script.js"></script>
</head>
<body>
<a class="skip" href="#main">Skip to content</a>
<header>
<a class="brand" href="/docs">${LOGO}Raftally manual</a>
<nav aria-label="Site"><ul><li class="menu"><a href="#manual-menu">Menu</a></li>${header.join("")}</ul></nav>
<button class="find" type="button" aria-keyshortcuts="/" hidden="">Search</button>
<button class="theme" type="button" aria-label="Switch between light and dark" hidden="">◐</button>
</header>
<main id="main" tabindex="-1">
<h1 id="${escapeHtml(article.id)}">${title}</h1>
${article.html}
</main>
<nav id="manual-menu" aria-label="Manual" tabindex="-1">
${menuHtml(path, article, sections)}
</nav>
<dialog aria-label="Search" closedby="any">
<div><input type="search" aria-label="Search the manual" placeholder="Search the manual" maxlength="100"><button type="button">Close</button></div>
<p role="status"></p>
<ol></ol>
</dialog>
</body>
</html>
`;
}

/** Lists every page by section. The current page's section is open, and its headings are listed below the page. */
function menuHtml(path: string, { contents }: Article, sections: readonly Section[]): string {
  const links = contents.map(
    ({ id, text }) => `<li><a href="#${escapeHtml(id)}">${escapeHtml(text)}</a></li>`,
  );
  const headings = links.length === 0 ? "" : `<ul class="headings">\n${links.join("\n")}\n</ul>`;
  const current = sections.find(({ pages }) => pages.some((page) => page.path === path));
  const groups = sections.map((section) => {
    const items = section.pages.map(
      (page) =>
        `<li>${navigationLink(page.path, page.title, path)}${page.path === path ? headings : ""}</li>`,
    );
    return groupHtml(section.title, `<ul>\n${items.join("\n")}\n</ul>`, section === current);
  });
  if (current === undefined && headings !== "") groups.push(groupHtml("On this page", headings, true));
  return groups.join("\n");
}

function groupHtml(title: string, list: string, isOpen: boolean): string {
  return `<details${isOpen ? ' open=""' : ""}><summary>${escapeHtml(title)}</summary>${list}</details>`;
}

function navigationLink(href: string, text: string, currentPath: string): string {
  const current = href === currentPath ? ' aria-current="page"' : "";
  return `<a href="${escapeHtml(href)}"${current}>${escapeHtml(text.replaceAll("`", ""))}</a>`;
}
