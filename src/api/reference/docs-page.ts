/** Builds the pages below /docs from the files of the manual and from the OpenAPI document. */

import { ERRORS_PATH } from "../http/problem.ts";
import { type Article, escapeHtml, renderMarkdown } from "./docs-html.ts";
import { renderPage } from "./docs-layout.ts";
import { apiMarkdown, errorsMarkdown, movedSection } from "./docs-markdown.ts";
import { type SearchEntry, splitSections } from "./docs-search.ts";
import {
  API_FILE,
  INDEX_FILE,
  loadManual,
  type Manual,
  OTHER_API_FILE,
  readManualFile,
} from "./manual-files.ts";
import type { OpenApiDocument } from "./openapi-document.ts";

/** Stands for the node's URL in the example commands of a cached page. It is one word, so that highlighting keeps it whole. */
const NODE_URL = "URL_OF_THIS_NODE";

/** Renders each page once, because the thread that renders it also serves clients. */
export class ManualPages {
  readonly #document: OpenApiDocument;
  readonly #manual: Manual = loadManual();
  readonly #pages: Map<string, string> = new Map();

  constructor(document: OpenApiDocument) {
    this.#document = document;
  }

  /**
   * Returns the HTML of a page or the bytes of an image, or undefined if the manual has no such path.
   * @param base - the URL of the node in the example commands of the API reference.
   * @param requested - the path of the request. Links are relative to it, so that they work under a proxy's sub-path.
   */
  async read(
    path: string,
    base: string,
    requested = path,
  ): Promise<string | Buffer<ArrayBuffer> | undefined> {
    const [file] = [...this.#manual.paths].find(([, served]) => served === path) ?? [];
    if (file === undefined && path !== ERRORS_PATH) return undefined;
    if (file?.endsWith(".png")) return readManualFile(file);
    const page =
      this.#pages.get(path) ??
      renderPage(
        path,
        await (file === INDEX_FILE ? this.#index() : this.#article(file)),
        this.#manual.sections,
      );
    this.#pages.set(path, page);
    return page
      .replace(/ (href|src)="\//g, ` $1="${"../".repeat(requested.split("/").length - 2) || "./"}`)
      .replaceAll(NODE_URL, () => `<span class="node-url">${escapeHtml(base)}</span>`);
  }

  /** Returns every section of every page. */
  async searchEntries(): Promise<readonly SearchEntry[]> {
    const entries: SearchEntry[] = [];
    for (const [file, path] of [...this.#manual.paths, [undefined, ERRORS_PATH] as const]) {
      if (file?.endsWith(".png")) continue;
      entries.push(...splitSections(path, (await this.#markdown(file)).replaceAll(NODE_URL, "")));
    }
    return entries;
  }

  /** @param file - undefined for the error reference, which has no file. */
  async #article(file: string | undefined, ids = new Set(["main"])): Promise<Article> {
    return renderMarkdown(await this.#markdown(file), { ...this.#manual, file: file ?? API_FILE, ids });
  }

  /**
   * Releases up to 0.2.0 served the API reference at /docs. The style sheet shows a copy of it in place of the index when
   * the URL has one of its anchors.
   */
  async #index(): Promise<Article> {
    const ids = new Set(["main"]);
    const index = await this.#article(INDEX_FILE, ids);
    const { main, other } = apiMarkdown(this.#document, NODE_URL);
    const markdown = `# HTTP API\n\n${main}\n\n## For scripts written for other counter services\n\n${other}`;
    const copy = renderMarkdown(markdown, { ...this.#manual, file: API_FILE, ids });
    return {
      ...index,
      html: `<div class="index">${index.html}</div>\n<div class="api-copy">${copy.html}</div>`,
      contents: [],
    };
  }

  async #markdown(file: string | undefined): Promise<string> {
    if (file === undefined) return errorsMarkdown(this.#document);
    if (file !== API_FILE && file !== OTHER_API_FILE) return readManualFile(file).toString();
    const { main, other } = apiMarkdown(this.#document, NODE_URL);
    if (file === OTHER_API_FILE) return `# Compatibility and page routes\n\n${other}`;
    const { title, version } = this.#document.info;
    return [
      "# HTTP API",
      `This page describes the HTTP API of ${title} ${version}. The same reference is available as an OpenAPI 3.1 ` +
        "document at `/openapi.json`.",
      main,
      "## Errors",
      `[Error codes](${ERRORS_PATH}) gives the status and the cause of each error, and what to do about it.`,
      movedSection(other),
    ].join("\n\n");
  }
}
