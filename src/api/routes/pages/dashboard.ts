/** The routes of the dashboard. `GET /` serves the dashboard to browsers, and plain-text help to other clients. */

import { defined } from "../../../base/index.ts";
import { ProblemError } from "../../http/problem.ts";
import { pathOf } from "../../http/target.ts";
import { isLocalRequest } from "../../pages/control.ts";
import { helpText } from "../../pages/help.ts";
import { acceptsHtml, assetResponse, contentSecurityPolicy, loadDashboard } from "../../pages/page.ts";
import { ANY_QUERY } from "../../request/query.ts";
import {
  type ParsedRequest,
  perNode,
  type RouteDeclaration,
  type RouteServices,
  route,
} from "../../route.ts";
import { HTML, jsonContent, TEXT, textContent } from "../content.ts";
import { requestBaseUrl, uncached } from "../respond.ts";

const dashboard = perNode(({ page }) => (page === undefined ? undefined : loadDashboard(page)));

const home = route({
  method: "GET",
  path: "/",
  permission: "nothing",
  shed: "never",
  id: "home",
  tag: "Pages",
  summary: "Show the dashboard, or a list of routes in plain text",
  description:
    "A client that accepts `text/html` gets the dashboard, if it is built. Other clients get a list of the routes.",
  help: false,
  query: ANY_QUERY,
  responses: {
    200: {
      description: "The dashboard or the list of routes.",
      headers: ["ETag"],
      content: {
        ...textContent("Raftally: counters that do not lose a count.\n"),
        "text/html": { schema: HTML },
      },
    },
    304: { description: "The dashboard has not changed.", headers: ["ETag"] },
  },
  curl: { target: "/" },
  async handle(request, node) {
    const { call } = request;
    const page = acceptsHtml(call.header("accept")) ? await pageResponse(request, node) : undefined;
    if (page !== undefined) return page;
    return uncached(
      call,
      helpText(node.routes, requestBaseUrl(call, "localhost")),
      "text/plain; charset=utf-8",
    );
  },
});

/** Returns the page, which is the same for all views, or undefined if the dashboard was not built. */
async function pageResponse(
  { context, call }: Pick<ParsedRequest<unknown, unknown, unknown, unknown>, "context" | "call">,
  node: RouteServices,
): Promise<Response | undefined> {
  const index = dashboard(node)?.index;
  if (index === undefined) return undefined;
  const control = isLocalRequest(context) ? node.page?.control : undefined;
  return assetResponse(call, index, {
    "Cache-Control": "no-cache",
    "Content-Security-Policy": contentSecurityPolicy(await node.service.status(), control),
    "Referrer-Policy": "no-referrer",
    "Cross-Origin-Opener-Policy": "same-origin",
    Vary: "Accept, Accept-Encoding",
  });
}

function viewRoute(path: string, id: string, summary: string): RouteDeclaration {
  return route({
    method: "GET",
    path,
    permission: "nothing",
    shed: "never",
    id,
    tag: "Pages",
    summary,
    description: "Returns the same HTML as `/`.",
    help: false,
    query: ANY_QUERY,
    responses: {
      200: { description: "The dashboard.", headers: ["ETag"], content: { "text/html": { schema: HTML } } },
      304: { description: "The dashboard has not changed.", headers: ["ETag"] },
    },
    errors: ["ROUTE_NOT_FOUND"],
    curl: { target: path },
    enabled: (node) => dashboard(node) !== undefined,
    handle: async (request, node) =>
      defined(await pageResponse(request, node), "dashboard: the page is built"),
  });
}

const readAsset = route({
  method: "GET",
  path: "/assets/:name",
  permission: "nothing",
  shed: "never",
  id: "readAsset",
  tag: "Pages",
  summary: "Get a script, style sheet or image that the dashboard uses",
  description: "The file name contains a hash of the content, so clients can cache the file indefinitely.",
  help: false,
  param: {
    parameters: [
      {
        name: "name",
        in: "path",
        required: true,
        schema: TEXT,
        example: "index-4f2a.js",
        description: "The file name that the dashboard requests.",
      },
    ],
    parse: (call) => pathOf(call.target).slice("/assets/".length),
  },
  query: ANY_QUERY,
  responses: {
    200: {
      description: "The file.",
      headers: ["ETag"],
      content: {
        "text/javascript": { schema: TEXT },
        "text/css": { schema: TEXT },
        "image/svg+xml": { schema: TEXT },
      },
    },
    304: { description: "The file has not changed.", headers: ["ETag"] },
  },
  errors: ["ROUTE_NOT_FOUND"],
  curl: { target: "/assets/index-4f2a.js" },
  enabled: (node) => dashboard(node) !== undefined,
  handle({ call, param: name }, node) {
    const asset = dashboard(node)?.assets.get(name);
    if (asset === undefined) {
      const detail = "there is no such file; reload the page if the node was upgraded";
      throw new ProblemError("ROUTE_NOT_FOUND", detail);
    }
    return assetResponse(call, asset, {
      "Cache-Control": "public, max-age=31536000, immutable",
      Vary: "Accept-Encoding",
    });
  },
});

const readControl = route({
  method: "GET",
  path: "/v1/control",
  permission: "operate",
  allowsAnonymous: true,
  shed: "never",
  skipsConfirmation: true,
  id: "readControl",
  tag: "Pages",
  summary: "Read the settings of the dashboard's operator controls",
  description:
    "The dashboard uses this route internally. The response contains `local` only on a local cluster that " +
    "was started with `--chaos`.",
  help: false,
  responses: {
    200: {
      description: "The settings.",
      content: jsonContent("Control", { alone: { beyondLoopback: false } }),
    },
  },
  curl: { target: "/v1/control" },
  handle({ context, call }, { page }) {
    // The token of the control server is only for pages on this machine.
    const local = isLocalRequest(context) ? page?.control : undefined;
    return uncached(call, JSON.stringify({ beyondLoopback: page?.beyondLoopback ?? false, local }));
  },
});

export const DASHBOARD_ROUTES = [
  home,
  viewRoute("/counters", "countersView", "Show the dashboard's counters view"),
  viewRoute("/limits", "limitsView", "Show the dashboard's limits view"),
  viewRoute("/subjects", "subjectsView", "Show the dashboard's subjects view"),
  viewRoute("/operations", "operationsView", "Show the dashboard's operations view"),
  readAsset,
  readControl,
];
