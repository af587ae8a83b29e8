/** The API reference and the error reference as Markdown, with `{#id}` after the headings that other pages link to. */

import { posix } from "node:path";
import { ERRORS, type ErrorCode, type ErrorInfo } from "../../base/index.ts";
import { errorAnchor, problemType } from "../http/problem.ts";
import { linkPages } from "./api-anchors.ts";
import {
  API_FILE,
  type Chapter,
  FEATURE_PAGES,
  type FeaturePage,
  listChapters,
  placeSchemas,
} from "./api-pages.ts";
import { EXPLANATIONS } from "./docs-errors.ts";
import { schemaSections } from "./docs-schemas.ts";
import {
  curlLine,
  formatExamples,
  listErrorCodes,
  listResponses,
  type RouteEntry,
  referenceName,
  schemaLink,
  typeText,
} from "./docs-view.ts";
import type { OpenApiDocument, ParameterObject, ResponseObject } from "./openapi-document.ts";
import { CHANGE_ERRORS } from "./operation.ts";
import { ANY_HEADERS } from "./response-headers.ts";

/** Headings that differ from their OpenAPI tag. The tags stay as they are, because generated clients use their names. */
const CHAPTER_TITLES: Readonly<Record<string, string>> = {
  "Forms of other services": "Compatibility routes",
};

const PAGE_DEFAULTS: readonly string[] = [
  "**200** Body: `text/html`.",
  "Errors: [*general*](#error-groups).",
];

/** A route names a group in place of its errors if the route can respond with all of them. */
const ERROR_GROUPS: Readonly<Record<string, readonly ErrorCode[]>> = {
  general: ["INVALID_QUERY", "TOO_MANY_REQUESTS", "INTERNAL"],
  access: ["TOKEN_REQUIRED", "NOT_ALLOWED"],
  body: ["INVALID_JSON", "INVALID_BODY", "BODY_TOO_LARGE", "UNSUPPORTED_MEDIA_TYPE"],
  read: ["NO_LEADER", "OVERLOADED", "SHUTTING_DOWN", "STATE_DIVERGED", "READ_TIMEOUT"],
  write: CHANGE_ERRORS,
  retry: ["IDEMPOTENCY_KEY_REUSED", "IDEMPOTENCY_CAPACITY", "SESSION_EXPIRED"],
};

/**
 * Returns the pages of the API reference by file, for both /docs and docs/reference.
 * @param base - the URL of the node in the example commands.
 * @param errors - the text of the first page's last section.
 */
export function apiMarkdown(
  document: OpenApiDocument,
  base: string,
  errors: string,
): ReadonlyMap<string, string> {
  const routeTexts = new Map(FEATURE_PAGES.map((page) => [page.file, routesText(document, page, base)]));
  const schemaFiles = placeSchemas(document, routeTexts);
  const schemasText = (file: string): string => {
    const schemas = Object.entries(document.components.schemas).filter(
      ([name]) => schemaFiles.get(name) === file,
    );
    return joinParts([
      `## Schemas${file === API_FILE ? " {#forms}" : ""}`,
      "A question mark after a name marks an optional field. `int64` is a signed 64-bit integer, and `uint` is an integer of at least 0.",
      ...schemaSections(schemas).values(),
    ]);
  };
  return linkPages(
    new Map([
      [API_FILE, firstPage(document, schemasText(API_FILE), errors)],
      ...routeTexts.entries().map(([file, text]) => [file, joinParts([text, schemasText(file)])] as const),
    ]),
  );
}

function firstPage(document: OpenApiDocument, schemas: string, errors: string): string {
  return joinParts([
    "# HTTP API",
    `This page lists the routes of ${document.info.title}'s HTTP API, and describes what they have in common. Every node also ` +
      "serves the reference as an OpenAPI 3.1 document at `/openapi.json`.",
    "## Routes",
    ...["clients", "operators"].flatMap((readers) => [
      `### For ${readers}`,
      ...FEATURE_PAGES.filter((page) => page.readers === readers).map((page) => routeList(document, page)),
    ]),
    "### Other routes",
    "[Compatibility and page routes](api-other.md) describes the routes for scripts written for other counter services, and the routes of the dashboard and this manual.",
    "## Conventions",
    document.info.description,
    "## Parameters",
    "Several routes accept the following parameters.",
    [...sharedParameters(document).values()].map(parameterLine).join("\n"),
    `Any response can have the headers ${codeList(ANY_HEADERS)}.`,
    schemas,
    "## Error groups",
    "A route that names a group can respond with each error of the group.",
    Object.entries(ERROR_GROUPS)
      .map(([name, codes]) => `- *${name}*: ${codes.map(errorLink).join(", ")}`)
      .join("\n"),
    "## Errors",
    errors,
  ]);
}

function routeList(document: OpenApiDocument, page: FeaturePage): string {
  const items = listChapters(document, page)
    .flatMap(({ routes }) => routes)
    .map(({ method, path, operation: { operationId, summary, "x-needs": needs } }) => {
      const note = needs === undefined ? "" : ` (requires \`${needs}\`)`;
      return `- [\`${method} ${path}\`](#${operationId}): ${summary}${note}`;
    });
  const topic = page.title.replace(/^.*: (.)/, (_, initial: string) => initial.toUpperCase());
  return `**[${topic}](${posix.basename(page.file)})**\n\n${items.join("\n")}`;
}

/** Returns a feature's page without its schemas. */
function routesText(document: OpenApiDocument, page: FeaturePage, base: string): string {
  return joinParts([
    `# ${page.title}`,
    page.introduction ?? "",
    "The [conventions](#conventions), [shared parameters](#parameters) and [errors](#errors) of the HTTP API apply to these routes.",
    ...listChapters(document, page).flatMap((chapter) => chapterParts(document, chapter, base)),
  ]);
}

function chapterParts(document: OpenApiDocument, { tag, routes }: Chapter, base: string): readonly string[] {
  const parts = routes.flatMap((entry) => operationParts(document, entry, base));
  if (tag === undefined) return ["## Routes", ...parts];
  const { name, description } = tag;
  const opening = [
    `## ${CHAPTER_TITLES[name] ?? name} {#chapter-${name.toLowerCase().replaceAll(" ", "-")}}`,
    description,
  ];
  if (name !== "Pages") return [...opening, ...parts];
  return [
    ...opening,
    "A route that names no response or no errors has these:",
    ...PAGE_DEFAULTS,
    ...parts.filter((part) => !PAGE_DEFAULTS.includes(part)),
  ];
}

function joinParts(parts: readonly string[]): string {
  return parts.filter((part) => part !== "").join("\n\n");
}

function operationParts(
  document: OpenApiDocument,
  { method, path, operation }: RouteEntry,
  base: string,
): readonly string[] {
  const curl = curlLine(method, operation, base);
  const parts = [
    `### ${method} ${path} {#${operation.operationId}}`,
    `**${operation.summary}.** ${operation.description}`.trimEnd(),
    codeBlock("sh", [curl]),
  ];
  const shared = sharedParameters(document);
  const own = operation.parameters.filter((parameter) => !shared.has(JSON.stringify(parameter)));
  const others = operation.parameters.filter((parameter) => !own.includes(parameter));
  parts.push(own.map(parameterLine).join("\n"));
  if (others.length > 0)
    parts.push(`[Parameters](#parameters): ${codeList(others.map(({ name }) => name))}.`);
  const media = operation.requestBody?.content["application/json"];
  if (media?.schema !== undefined) {
    const optional = operation.requestBody?.required === true ? "" : " (optional)";
    const examples = formatExamples(document, media).filter((text) => !curl.includes(text));
    parts.push(`Request body${optional}: ${typeText(media.schema)}.`, codeBlock("jsonl", examples));
  }
  const responses = listResponses(document, operation);
  for (const [status, { description, headers, content = {} }] of responses) {
    if (/^`[A-Z_]+`: /.test(description)) continue;
    const answers = Object.entries(content).filter(([type]) => type !== "application/problem+json");
    const types = answers.map(([type, { schema }]) =>
      schema?.$ref === undefined ? `\`${type}\`` : typeText(schema),
    );
    // The description of Idempotency-Key covers Idempotency-Replayed.
    const ownHeaders = Object.keys(headers).filter(
      (name) => ![...ANY_HEADERS, "Idempotency-Replayed"].includes(name),
    );
    const headerNote = ownHeaders.length === 0 ? "" : ` Headers: ${codeList(ownHeaders)}.`;
    const bodyNote = types.length === 0 ? "" : ` Body: ${types.join(" or ")}.`;
    // A description such as "The policy." only repeats the summary and the body's type.
    const [summary = ""] = description.split("\n\n", 1);
    const isObvious = status === "200" && bodyNote !== "" && summary.split(" ").length <= 5;
    parts.push(`**${status}**${isObvious ? "" : ` ${summary}`}${bodyNote}${headerNote}`);
    for (const [type, answer] of answers) {
      const events = Object.entries(answer["x-events"] ?? {});
      parts.push(
        events.map(([event, form]) => `- \`event: ${event}\`: ${schemaLink(referenceName(form))}`).join("\n"),
      );
      // The conventions describe a bare value, and an empty list shows nothing.
      const examples = formatExamples(document, answer).filter((text) => !/^(?:\d+|\[\])$/.test(text));
      parts.push(codeBlock(type === "application/json" ? "jsonl" : "text", examples));
    }
  }
  return [...parts, errorsLine(responses)];
}

/** Names the groups and the remaining errors of a route, and the format of a route that imitates another service. */
function errorsLine(responses: readonly (readonly [status: string, ResponseObject])[]): string {
  const errors = responses.flatMap(([status, response]) =>
    listErrorCodes(response).map((code) => ({
      code,
      status,
      isUsual: status === String(ERRORS[code].status),
    })),
  );
  const groups = Object.entries(ERROR_GROUPS).filter(([, codes]) =>
    codes.every((code) => errors.some((error) => error.code === code && error.isUsual)),
  );
  const items = errors
    .filter(({ code }) => !groups.some(([, codes]) => codes.includes(code)))
    .map(({ code, status, isUsual }) => errorLink(code) + (isUsual ? "" : ` (status ${status})`));
  items.push(...groups.map(([name]) => `[*${name}*](#error-groups)`));
  const formats = responses.flatMap(([status, response]) => {
    const schema = response.content?.["application/json"]?.schema;
    return schema === undefined || listErrorCodes(response).length === 0 ? [] : [{ status, schema }];
  });
  const format =
    formats[0] &&
    ` Status ${formats.map(({ status }) => status).join(", ")}: the body is ${typeText(formats[0].schema)}.`;
  return `Errors: ${items.join(", ")}.${format ?? ""}`;
}

function errorLink(code: ErrorCode): string {
  return `[\`${code}\`](${problemType(code)})`;
}

/** Returns the parameters that several routes take, keyed by their JSON. The reference describes them only once. */
function sharedParameters({ paths }: OpenApiDocument): ReadonlyMap<string, ParameterObject> {
  const seen = new Set<string>();
  const shared = new Map<string, ParameterObject>();
  for (const { parameters } of Object.values(paths).flatMap((item) => Object.values(item))) {
    for (const parameter of parameters) {
      const text = JSON.stringify(parameter);
      if (seen.has(text)) shared.set(text, parameter);
      seen.add(text);
    }
  }
  return shared;
}

function parameterLine({ name, in: location, required, schema, description }: ParameterObject): string {
  return `- \`${name}\` (${location}${required ? ", required" : ""}; ${typeText(schema)}): ${description}`;
}

function codeList(names: readonly string[]): string {
  return names.map((name) => `\`${name}\``).join(", ");
}

function codeBlock(language: string, lines: readonly string[]): string {
  return lines.length === 0 ? "" : `\`\`\`${language}\n${lines.join("\n")}\n\`\`\``;
}

const OUTCOMES: Readonly<Record<ErrorInfo["outcome"], string>> = {
  "not-applied": "The request had no effect, and never will.",
  unknown: "The request may or may not have taken effect.",
};

/** Returns a sentence that says whether a request may be retried after this error. */
function retryText({ retry, outcome }: ErrorInfo): string {
  if (!retry && outcome === "unknown") return "Only with the same idempotency key.";
  if (!retry) return "No. An immediate retry gets the same error.";
  if (outcome === "unknown") return "Yes, with the same idempotency key.";
  return "Yes.";
}

/** The page /docs/errors. The `type` of every problem document links to one of its headings. */
export function errorsMarkdown({ info, components }: OpenApiDocument): string {
  const sections = (Object.entries(ERRORS) as [ErrorCode, ErrorInfo][]).flatMap(([code, error]) => [
    `## \`${code}\` {#${errorAnchor(code)}}`,
    `**${error.title}**`,
    EXPLANATIONS[code].when,
    [
      `- **Status:** ${error.status}`,
      `- **Outcome:** \`${error.outcome}\`. ${OUTCOMES[error.outcome]}`,
      `- **Retry?** ${retryText(error)}`,
      `- **What to do:** ${EXPLANATIONS[code].todo}`,
    ].join("\n"),
    codeBlock("json", [JSON.stringify(components.examples[code]?.value, null, 2)]),
  ]);
  const intro =
    "Error responses use the problem details format of RFC 9457. Programs should check `code`. `detail` describes what " +
    "went wrong with the request, `outcome` shows whether the request may have taken effect, and `type` links to a " +
    "section of this page.";
  return [`# ${info.title} error codes`, intro, ...sections].join("\n\n");
}
