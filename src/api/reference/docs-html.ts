/** Renders the Markdown of the manual as HTML. The result needs no scripts and loads nothing from other sites. */

import bash from "@speed-highlight/core/languages/bash.js";
import markup from "@speed-highlight/core/languages/html.js";
import ini from "@speed-highlight/core/languages/ini.js";
import json from "@speed-highlight/core/languages/json.js";
import ts from "@speed-highlight/core/languages/ts.js";
import yaml from "@speed-highlight/core/languages/yaml.js";
import { type ShjLanguageData, tokenizeWith } from "@speed-highlight/core/tokenize";
import { Marked, Renderer, type TokenizerAndRendererExtension, type Tokens } from "marked";
import { ERRORS_PATH } from "../http/problem.ts";
import { escapeHtml } from "./docs-text.ts";
import { type Manual, resolveLink } from "./manual-files.ts";

interface ContentsEntry {
  readonly id: string;
  readonly text: string;
}

export interface Article {
  /** The first heading, as plain text. */
  readonly title: string;
  /** The anchor of the first heading. */
  readonly id: string;
  /** Everything below the first heading. */
  readonly html: string;
  readonly contents: readonly ContentsEntry[];
}

export interface Source {
  /** The file that relative links start from. */
  readonly file: string;
  readonly paths: Manual["paths"];
  readonly diagrams?: Manual["diagrams"];
}

/** Every heading gets the id that GitHub would give it. A heading that ends with `{#id}` also gets that id. */
export function renderMarkdown(markdown: string, source: Source): Article {
  const [, title = "", text = markdown] = /^# (.*)\r?\n([\s\S]*)$/.exec(markdown) ?? [];
  const contents: ContentsEntry[] = [];
  // The layout uses the id `main`.
  const ids = new Set(["main"]);
  const id = claimId(headingAnchor(title), ids);
  const html = createRenderer(source, ids, contents).parse(text, { async: false });
  return { title: title.replaceAll("`", ""), id, html, contents };
}

/** Markdown features that are switched off, so that HTML, bare URLs and `~` appear as plain text. */
const off = (): undefined => undefined;
const DISABLED_SYNTAX = { html: off, tag: off, url: off, autolink: off, del: off };

/** Comments are the only HTML that pages may contain. They are dropped. */
const HTML_COMMENTS: TokenizerAndRendererExtension[] = [
  dropComment("blockComment", "block", /^ {0,3}<!--[\s\S]*?-->[ \t]*\n?/),
  dropComment("comment", "inline", /^<!--[\s\S]*?-->/),
];

function dropComment(
  name: string,
  level: "block" | "inline",
  pattern: RegExp,
): TokenizerAndRendererExtension {
  return {
    name,
    level,
    tokenizer(text) {
      const raw = pattern.exec(text)?.[0];
      return raw === undefined ? undefined : { type: name, raw };
    },
    renderer: () => "",
  };
}

/** @param contents - receives the headings that belong in the table of contents. */
function createRenderer(source: Source, ids: Set<string>, contents: ContentsEntry[]): Marked {
  const marked = new Marked({ tokenizer: DISABLED_SYNTAX, extensions: HTML_COMMENTS });
  return marked.use({
    renderer: {
      text(token) {
        return "tokens" in token && token.tokens
          ? this.parser.parseInline(token.tokens)
          : escapeHtml(token.text);
      },
      heading({ depth, text }) {
        const [, words = text, givenId] = /^(.*) \{#(.+)\}$/.exec(text) ?? [];
        const gitHubId = claimId(headingAnchor(words), ids);
        const id = givenId ?? gitHubId;
        // The table of contents lists second-level headings, and headings that name a route, such as `GET /v1/sum`.
        if (depth === 2 || /^[A-Z]+ \//.test(words)) contents.push({ id, text: words.replaceAll("`", "") });
        const alias = id === gitHubId ? "" : ` id="${escapeHtml(gitHubId)}"`;
        const html = marked.parseInline(words, { async: false });
        return `<h${depth} id="${escapeHtml(id)}"><a href="#${escapeHtml(id)}"${alias}>${html}</a></h${depth}>\n`;
      },
      table(token) {
        // A table that scrolls sideways must be reachable with the keyboard. Screen readers announce an empty header.
        const table = Renderer.prototype.table
          .call(this, token)
          .replace(/<th(?: [^>]*)?><\/th>/g, "<td></td>");
        return `<div class="wide" tabindex="0">${table}</div>\n`;
      },
      code: (token) => codeHtml(token, source),
      link({ href, tokens }) {
        return linkHtml(this.parser.parseInline(tokens), href, source);
      },
      image: (token) => imageHtml(token, source),
    },
  });
}

/** The library's grammars do not match its own type under `exactOptionalPropertyTypes`, so `highlight` casts them. */
const GRAMMARS: Readonly<Record<string, unknown>> = {
  sh: bash,
  html: markup,
  ini,
  json,
  jsonl: json,
  js: ts,
  ts,
  yaml,
};

/** A Mermaid block that `npm run docs` has not rendered yet appears as its source. */
function codeHtml({ text, lang = "" }: Tokens.Code, { diagrams }: Source): string {
  const diagram = lang === "mermaid" ? diagrams?.get(text) : undefined;
  if (diagram !== undefined) return `<div class="wide diagram" tabindex="0">${diagram}</div>\n`;
  const isTranscript = text.startsWith("$ ");
  // In a transcript, the odd parts are the commands with their continuation lines, and the even parts are the output.
  const parts = isTranscript ? text.split(/^\$ ((?:.*[\\|]\n)*.*)/m) : [text];
  // Output has no language, and is often JSON.
  const language = lang || (text.startsWith("{") ? "json" : "");
  const html = parts.map((part, index) =>
    index % 2 === 0 ? highlight(part, isTranscript ? "" : language) : `$ <kbd>${highlight(part, "sh")}</kbd>`,
  );
  return `<div class="code"><pre><code>${html.join("")}</code></pre></div>\n`;
}

function highlight(code: string, language: string): string {
  let html = "";
  tokenizeWith(code, (GRAMMARS[language] ?? []) as ShjLanguageData, (text, type) => {
    // The shell's grammar takes the digits in a URL for numbers.
    const isPlain =
      type === undefined || type === "oper" || text === "" || (type === "num" && language === "sh");
    html += isPlain ? escapeHtml(text) : `<span class="${type}">${escapeHtml(text)}</span>`;
  });
  return html;
}

export interface Heading {
  readonly words: string;
  /** The id in `{#id}`, if the heading ends with one. */
  readonly givenId: string | undefined;
  readonly gitHubId: string;
  /** The offsets at which the heading's line starts and ends. */
  readonly start: number;
  readonly end: number;
}

/** Returns the headings of a page, including its title, with the ids that `renderMarkdown` gives them. */
export function listHeadings(markdown: string): readonly Heading[] {
  const ids = new Set(["main"]);
  // Code blocks are matched too, so that a comment in one does not count as a heading.
  return [...markdown.matchAll(/^ *```[\s\S]*?^ *```|^#+ (.*?)(?: \{#(.+)\})?$/gm)]
    .filter((match) => match[1])
    .map(({ 0: line, 1: words = "", 2: givenId, index }) => ({
      words,
      givenId,
      gitHubId: claimId(headingAnchor(words), ids),
      start: index,
      end: index + line.length,
    }));
}

/** Numbers a repeated id as GitHub does: `logs`, `logs-1`, `logs-2`. */
export function claimId(wanted: string, ids: Set<string>): string {
  let id = wanted;
  for (let number = 1; ids.has(id); number += 1) id = `${wanted}-${number}`;
  ids.add(id);
  return id;
}

/**
 * Only a target that this node serves becomes an HTML link. Any other target is shown as text: a file by its path in the
 * repository, and another site by its URL.
 * @param words - the link's text, as HTML.
 */
function linkHtml(words: string, href: string, { file: from, paths }: Source): string {
  if (href.startsWith("#") || href.startsWith(ERRORS_PATH))
    return `<a href="${escapeHtml(href)}">${words}</a>`;
  const { file, anchor } = resolveLink(from, href);
  const path = paths.get(file);
  if (path !== undefined) return `<a href="${escapeHtml(path + anchor)}">${words}</a>`;
  const target = escapeHtml(/^[a-z]+:/i.test(href) ? href : file);
  const isFileName = `/${target}`.endsWith(`/${words.replace(/<\/?code>/g, "")}`);
  return isFileName ? `<code>${target}</code>` : `${words} (<code>${target}</code>)`;
}

function imageHtml({ href, text }: Tokens.Image, source: Source): string {
  const path = source.paths.get(resolveLink(source.file, href).file);
  if (path === undefined) return linkHtml(escapeHtml(text), href, source);
  return `<img src="${escapeHtml(path)}" alt="${escapeHtml(text)}">`;
}

/** Returns the anchor that GitHub gives a heading, so that links in the Markdown files also work on these pages. */
export function headingAnchor(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, "")
    .replaceAll(" ", "-");
}
