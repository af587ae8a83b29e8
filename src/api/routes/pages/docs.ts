/** The routes of the OpenAPI document and the manual. */

import { readFileSync } from "node:fs";
import { promisify } from "node:util";
import { gunzip } from "node:zlib";
import type { Call } from "../../http/call.ts";
import { ERRORS_PATH, ProblemError } from "../../http/problem.ts";
import { pathOf } from "../../http/target.ts";
import { acceptsEncoding, acceptsHtml } from "../../pages/page.ts";
import { DOCS_STYLE } from "../../reference/docs-style.ts";
import { completePage, MANUAL_HEADERS } from "../../reference/docs-text.ts";
import {
  DOCUMENT_PATH,
  ManualThread,
  MISSING_PATH,
  type Rendered,
  SEARCH_PATH,
} from "../../reference/manual-thread.ts";
import { ANY_QUERY } from "../../request/query.ts";
import { perNode, type RouteDeclaration, type RouteServices, route } from "../../route.ts";
import { HTML, TEXT } from "../content.ts";
import { requestBaseUrl } from "../respond.ts";

const manual = perNode(({ service }) => new ManualThread(service.version));

/** Only the compressed form is kept, because nearly every client accepts it. */
async function readSearchIndex(node: RouteServices, call: Call): Promise<Response> {
  const compressed = await readManual(SEARCH_PATH, node, call);
  const headers = { Vary: "Accept-Encoding" };
  return acceptsEncoding(call.header("accept-encoding"), "gzip")
    ? new Response(compressed, { headers: { ...headers, "Content-Encoding": "gzip" } })
    : new Response(await promisify(gunzip)(compressed), { headers });
}

async function readManual(path: string, node: RouteServices, call: Call): Promise<Rendered> {
  const content = await manual(node).read(path);
  if (typeof content === "string")
    return completePage(content, requestBaseUrl(call, "127.0.0.1:4000"), pathOf(call.target));
  if (content !== undefined) return content;
  throw new ProblemError(
    "ROUTE_NOT_FOUND",
    `the manual has no page ${path.slice(0, 200)}; /docs lists the pages`,
  );
}

/** Returns undefined unless a browser has asked for a page of the manual. Other clients get the usual error. */
export async function respondToMissingPage(node: RouteServices, call: Call): Promise<Response | undefined> {
  if (!pathOf(call.target).startsWith("/docs/") || !acceptsHtml(call.header("accept"))) return undefined;
  const headers = { ...MANUAL_HEADERS, "X-Request-Id": call.requestId() };
  return new Response(await readManual(MISSING_PATH, node, call), { status: 404, headers });
}

type Page = Pick<RouteDeclaration, "path" | "id" | "summary"> &
  Partial<Pick<RouteDeclaration, "description" | "help" | "responses" | "param" | "errors" | "curl">> & {
    /** The Content-Type; HTML by default. */
    readonly type?: string;
    /** By default, the route serves the part of the manual that has the request's path. */
    render?(node: RouteServices, call: Call): Promise<Rendered | Response>;
  };

function page({
  type,
  render = (node, call) => readManual(pathOf(call.target), node, call),
  ...declaration
}: Page): RouteDeclaration {
  return route({
    method: "GET",
    permission: "nothing",
    shed: "never",
    tag: "Pages",
    description: "",
    help: false,
    // Chat and mail programs add parameters such as utm_source to links.
    query: ANY_QUERY,
    responses: { 200: { description: "The page.", content: { "text/html": { schema: HTML } } } },
    curl: { target: declaration.path },
    ...declaration,
    async handle({ call }, node) {
      const headers = {
        ...MANUAL_HEADERS,
        ...(type && { "Content-Type": type }),
        "X-Request-Id": call.requestId(),
      };
      const content = await render(node, call).catch(async (error: unknown) => {
        const isMissing = error instanceof ProblemError && error.code === "ROUTE_NOT_FOUND";
        const missing = isMissing ? await respondToMissingPage(node, call) : undefined;
        if (missing === undefined) throw error;
        return missing;
      });
      if (!(content instanceof Response)) return new Response(content, { headers });
      return new Response(content.body, {
        status: content.status,
        headers: { ...headers, ...Object.fromEntries(content.headers) },
      });
    },
  });
}

const SEGMENTS: Readonly<Record<string, string>> = {
  section: "A folder in `docs`.",
  folder: "A folder in the section.",
  page: "The page's file name without `.md`.",
  name: "The image's file name.",
};

/**
 * Declares a path with parameters. The parameters are not parsed, because the whole path is looked up in the list of
 * the manual's files.
 */
function pathPattern(path: string, example: string): Pick<Page, "path" | "param" | "errors" | "curl"> {
  const parameters = path.split("/").flatMap((segment, index) => {
    if (!segment.startsWith(":")) return [];
    const name = segment.slice(1);
    const given = { example: example.split("/")[index] ?? "", description: SEGMENTS[name] ?? "" };
    return [{ name, in: "path", required: true, schema: TEXT, ...given } as const];
  });
  return {
    path,
    param: { parameters, parse: () => undefined },
    errors: ["ROUTE_NOT_FOUND"],
    curl: { target: example },
  };
}

/** A second path of the page that the navigation lists at `current`. */
function aliasPage(path: string, current: string, id: string, summary: string): RouteDeclaration {
  const description = `Returns the same page as \`${current}\`.`;
  return page({ path, id, summary, description, render: (node, call) => readManual(current, node, call) });
}

function script(path: string, id: string, summary: string, render: () => Promise<string>): RouteDeclaration {
  const responses = { 200: { description: "The script.", content: { "text/javascript": { schema: TEXT } } } };
  return page({ path, id, summary, responses, type: "text/javascript; charset=utf-8", render });
}

/** The router takes the first match, so the fixed paths come before those with parameters. */
export const DOCS_ROUTES = [
  page({
    path: DOCUMENT_PATH,
    id: "readDocument",
    summary: "Get this API as an OpenAPI 3.1 document",
    description: "The document is generated from the schemas that validate requests.",
    responses: {
      200: { description: "The document.", content: { "application/json": { schema: "OpenApiDocument" } } },
    },
    type: "application/json",
  }),
  page({
    path: "/docs",
    id: "readDocs",
    summary: "Show the index of the manual",
    help: { request: "GET  /docs, /openapi.json", text: "the manual, and the API as an OpenAPI document" },
  }),
  page({
    path: ERRORS_PATH,
    id: "readErrors",
    summary: "Show the cause of each error and what to do about it",
  }),
  aliasPage("/docs/operations", "/docs", "readRunbooks", "Show the index, which lists the operations pages"),
  aliasPage("/docs/", "/docs", "readDocsFolder", "Show the index of the manual"),
  aliasPage("/docs/machines", "/docs/operations/install", "readMachines", "Show the installation guide"),
  aliasPage("/docs/security", "/docs/reference/security", "readSecurity", "Show the security reference"),
  aliasPage("/docs/metrics", "/docs/reference/metrics", "readMetricsGuide", "Show the metrics reference"),
  page({
    path: "/docs/style.css",
    id: "readDocsStyle",
    summary: "Get the style sheet of the manual",
    description: "",
    responses: { 200: { description: "The style sheet.", content: { "text/css": { schema: TEXT } } } },
    type: "text/css; charset=utf-8",
    render: async () => DOCS_STYLE,
  }),
  script("/docs/script.js", "readDocsScript", "Get the script of the manual", async () => {
    const source = readFileSync(new URL("../../reference/docs-script.js", import.meta.url), "utf8");
    return source.replace('import("minisearch")', 'import("./minisearch.js")');
  }),
  script("/docs/minisearch.js", "readSearchLibrary", "Get the search library", async () =>
    readFileSync(new URL(import.meta.resolve("minisearch")), "utf8"),
  ),
  page({
    path: SEARCH_PATH,
    id: "readSearchIndex",
    summary: "Get the text that the search covers",
    responses: {
      200: {
        description: "The sections of all pages.",
        content: { "application/json": { examples: { empty: [] } } },
      },
    },
    type: "application/json",
    render: readSearchIndex,
  }),
  page({
    ...pathPattern("/docs/images/:name", "/docs/images/dashboard-light.png"),
    id: "readDocsImage",
    summary: "Get an image that the manual uses",
    description: "All images are PNG files.",
    responses: { 200: { description: "The image.", content: { "image/png": {} } } },
    curl: { options: "-O", target: "/docs/images/dashboard-light.png" },
    type: "image/png",
  }),
  page({
    ...pathPattern("/docs/:section/:page", "/docs/how-to/rate-limits"),
    id: "readDocsPage",
    summary: "Show a page in a section of the manual",
  }),
  page({
    ...pathPattern("/docs/:section/:folder/:page", "/docs/internals/testing/simulator"),
    id: "readDocsNestedPage",
    summary: "Show a page in a subfolder of a section",
  }),
];
