/** The routes of the OpenAPI document and the reference pages. Their code is loaded on first use, so that a node starts sooner. */

import type { Call } from "../call.ts";
import { ERRORS_PATH } from "../problem.ts";
import { GUIDES } from "../reference/guides.ts";
import { perNode, type RouteDeclaration, type RouteServices, route } from "../route.ts";
import { HTML, TEXT } from "./content.ts";
import { requestBaseUrl } from "./respond.ts";

const POLICY =
  "default-src 'none'; style-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const document = perNode(async ({ service, routes }) => {
  const { openApiDocument } = await import("../reference/openapi.ts");
  return openApiDocument(service.version, routes);
});

type Page = Pick<RouteDeclaration, "path" | "id" | "summary"> &
  Partial<Pick<RouteDeclaration, "description" | "help" | "responses">> & {
    /** The Content-Type; HTML by default. */
    readonly type?: string;
    render(node: RouteServices, call: Call): Promise<string>;
  };

function page({ type = "text/html; charset=utf-8", render, ...declaration }: Page): RouteDeclaration {
  return route({
    method: "GET",
    permission: "nothing",
    tag: "Pages",
    description: "The page works offline.",
    help: false,
    responses: { 200: { description: "The page.", content: { "text/html": { schema: HTML } } } },
    curl: { target: declaration.path },
    ...declaration,
    async handle({ call }, node) {
      const headers = {
        "Content-Type": type,
        // The content can change when the node is upgraded.
        "Cache-Control": "no-cache",
        "Content-Security-Policy": POLICY,
        "X-Content-Type-Options": "nosniff",
        "X-Request-Id": call.requestId(),
      };
      return new Response(await render(node, call), { headers });
    },
  });
}

export const DOCS_ROUTES = [
  page({
    path: "/openapi.json",
    id: "readDocument",
    summary: "This API as an OpenAPI 3.1 document",
    description: "Generated from the schemas that validate requests.",
    responses: {
      200: { description: "The document.", content: { "application/json": { schema: "OpenApiDocument" } } },
    },
    type: "application/json",
    render: async (node) => JSON.stringify(await document(node)),
  }),
  page({
    path: "/docs",
    id: "readDocs",
    summary: "This API as a page",
    help: {
      request: "GET  /docs, /openapi.json",
      text: "all of this with every parameter, answer and error",
    },
    async render(node, call) {
      const { apiPage } = await import("../reference/docs-page.ts");
      return apiPage(await document(node), requestBaseUrl(call, "127.0.0.1:4000"));
    },
  }),
  page({
    path: ERRORS_PATH,
    id: "readErrors",
    summary: "Every error: what it means and what to do",
    render: async (node) => (await import("../reference/docs-page.ts")).errorsPage(await document(node)),
  }),
  ...GUIDES.map(({ name, file, id, summary, help }) =>
    page({
      path: `/docs/${name}`,
      id,
      summary,
      help,
      render: async () => (await import("../reference/docs-html.ts")).guidePage(name, file),
    }),
  ),
  page({
    path: "/docs/style.css",
    id: "readDocsStyle",
    summary: "The style sheet of these pages",
    description: "The style sheet of the pages.",
    responses: { 200: { description: "The style sheet.", content: { "text/css": { schema: TEXT } } } },
    type: "text/css; charset=utf-8",
    render: async () => (await import("../reference/docs-style.ts")).DOCS_STYLE,
  }),
];
