/** The pages /docs and /docs/errors. */

import { ERRORS_PATH } from "../problem.ts";
import { renderPage } from "./docs-html.ts";
import { apiMarkdown, errorsMarkdown } from "./docs-markdown.ts";
import type { OpenApiDocument } from "./openapi-document.ts";

/** @param base - the URL of the node in the example commands. */
export function apiPage(document: OpenApiDocument, base: string): string {
  const { title, version, summary } = document.info;
  return renderPage(
    "/docs",
    `# ${title} ${version}: the API\n\n**${summary}.**\n\n${apiMarkdown(document, base)}`,
  );
}

export function errorsPage(document: OpenApiDocument): string {
  return renderPage(ERRORS_PATH, errorsMarkdown(document));
}
