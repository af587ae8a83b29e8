/** Builds the pages below /docs from the files of the manual and from the OpenAPI document. */

import { ERRORS_PATH } from "../http/problem.ts";
import { type Article, escapeHtml, renderMarkdown } from "./docs-html.ts";
import { renderPage } from "./docs-layout.ts";
import { apiMarkdown, errorsMarkdown } from "./docs-markdown.ts";
import { API_FILE, INDEX_FILE, loadManual, type Manual, readManualFile } from "./manual-files.ts";
import type { OpenApiDocument } from "./openapi-document.ts";

/** Stands for the node's URL in the example commands of a cached page. */
const NODE_URL = "{NODE_URL}";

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
   */
  async read(path: string, base: string): Promise<string | Buffer<ArrayBuffer> | undefined> {
    const [file] = [...this.#manual.paths].find(([, served]) => served === path) ?? [];
    if (file === undefined && path !== ERRORS_PATH) return undefined;
    if (file?.endsWith(".png")) return readManualFile(file);
    const page = this.#pages.get(path) ?? renderPage(path, await this.#article(file), this.#manual.sections);
    this.#pages.set(path, page);
    return page.replaceAll(NODE_URL, () => escapeHtml(base));
  }

  /** @param file - undefined for the error reference, which has no file. */
  async #article(file: string | undefined): Promise<Article> {
    const { paths } = this.#manual;
    if (file === undefined) return renderMarkdown(errorsMarkdown(this.#document), { file: API_FILE, paths });
    const ids = new Set(["main"]);
    if (file === API_FILE) return this.#apiReference(ids);
    const article = renderMarkdown((await readManualFile(file)).toString(), { file, paths, ids });
    if (file !== INDEX_FILE) return article;
    // Releases up to 0.2.0 served the API reference at /docs. The style sheet shows this copy in place of the index when
    // the URL has one of its anchors.
    const html = `<div class="index">${article.html}</div>\n<div class="api-copy">${this.#apiReference(ids).html}</div>`;
    return { ...article, html, contents: [] };
  }

  #apiReference(ids: Set<string>): Article {
    const { title, version } = this.#document.info;
    const markdown = [
      "# HTTP API",
      `This page describes the HTTP API of ${title} ${version}. The same reference is available as an OpenAPI 3.1 ` +
        "document at `/openapi.json`.",
      apiMarkdown(this.#document, NODE_URL),
      "## Errors",
      `[Error codes](${ERRORS_PATH}) gives the cause of each error and what to do about it.`,
    ];
    return renderMarkdown(markdown.join("\n\n"), { file: API_FILE, paths: this.#manual.paths, ids });
  }
}
