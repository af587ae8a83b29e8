/** The API reference and the error reference as Markdown, with `{#id}` after the headings that other pages link to. */

import { ERRORS, type ErrorCode, type ErrorInfo } from "../../base/index.ts";
import { errorAnchor, problemType } from "../http/problem.ts";
import { EXPLANATIONS } from "./docs-errors.ts";
import { headingAnchor } from "./docs-html.ts";
import { schemaSections } from "./docs-schemas.ts";
import {
  curlLine,
  formatExamples,
  listErrorCodes,
  listResponses,
  listRoutes,
  openingOf,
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

/** The tags of the routes that are on the second page of the reference. */
const OTHER_TAGS: readonly string[] = ["Forms of other services", "Pages"];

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
 * The two pages of the API reference without their titles, for both /docs and the files in docs/reference.
 * @param base - the URL of the node in the example commands.
 */
export function apiMarkdown(
  document: OpenApiDocument,
  base: string,
): { readonly main: string; readonly other: string } {
  const chapters = (isOther: boolean): readonly string[] =>
    document.tags
      .filter(({ name }) => OTHER_TAGS.includes(name) === isOther)
      .flatMap(({ name, description }) => [
        `## ${CHAPTER_TITLES[name] ?? name} {#chapter-${name.toLowerCase().replaceAll(" ", "-")}}`,
        description,
        ...(name === "Pages"
          ? ["A route that names no response or no errors has these:", ...PAGE_DEFAULTS]
          : []),
        ...listRoutes(document, name)
          .flatMap((entry) => operationParts(document, entry, base))
          .filter((part) => name !== "Pages" || !PAGE_DEFAULTS.includes(part)),
      ]);
  const mainRoutes = joinParts(chapters(false));
  const otherRoutes = joinParts(chapters(true));
  const schemas = Object.entries(document.components.schemas);
  const isOther = (name: string): boolean =>
    otherRoutes.includes(schemaLink(name)) && !mainRoutes.includes(schemaLink(name));
  const sections = [
    ...schemaSections(schemas.sort(([one], [other]) => Number(isOther(one)) - Number(isOther(other)))),
  ];
  const main = joinParts([
    openingOf(document),
    mainRoutes,
    "## Other routes",
    "[Compatibility and page routes](api-other.md) describes the routes for scripts written for other counter services, and the routes of the dashboard and this manual.",
    "## Parameters",
    "Several routes accept the following parameters.",
    [...sharedParameters(document).values()].map(parameterLine).join("\n"),
    `Any response can have the headers ${codeList(ANY_HEADERS)}.`,
    "## Schemas {#forms}",
    "A question mark after a name marks an optional field. `int64` is a signed 64-bit integer, and `uint` is an integer of at least 0.",
    ...sections.filter(([name]) => !isOther(name)).map(([, text]) => text),
    "## Error groups",
    "A route that names a group can respond with each error of the group.",
    Object.entries(ERROR_GROUPS)
      .map(([name, codes]) => `- *${name}*: ${codes.map(errorLink).join(", ")}`)
      .join("\n"),
  ]);
  const other = joinParts([
    "The conventions, shared parameters and errors of the [HTTP API](api.md) also apply to these routes.",
    otherRoutes,
    "## Schemas of these routes",
    ...sections.filter(([name]) => isOther(name)).map(([, text]) => text),
  ]);
  const linked = other.replace(/\]\(#([^)]+)\)/g, (link, id: string) =>
    other.includes(`{#${id}}`) ? link : `](api.md#${headingAnchor(id.replace(/^form-/, ""))})`,
  );
  return { main, other: linked };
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
