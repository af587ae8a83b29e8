/** The API reference and the error reference as Markdown, with `{#id}` after the headings that other pages link to. */

import { ERRORS, type ErrorCode, type ErrorInfo } from "../../base/index.ts";
import { errorAnchor, problemType } from "../http/problem.ts";
import { EXPLANATIONS } from "./docs-errors.ts";
import {
  curlLine,
  type ExampleText,
  formatExamples,
  listErrorCodes,
  listFields,
  listResponses,
  listRoutes,
  openingOf,
  type RouteEntry,
  referenceName,
  schemaDescription,
  schemaLink,
  typeText,
} from "./docs-view.ts";
import type { JsonSchema, OpenApiDocument, ParameterObject } from "./openapi-document.ts";
import { ANY_HEADERS } from "./response-headers.ts";

/** Headings that differ from their OpenAPI tag. The tags stay as they are, because generated clients use their names. */
const CHAPTER_TITLES: Readonly<Record<string, string>> = {
  "Forms of other services": "Compatibility routes",
};

/**
 * The API reference without its title. Both /docs/reference/api and docs/reference/api.md are made from it.
 * @param base - the URL of the node in the example commands.
 */
export function apiMarkdown(document: OpenApiDocument, base: string): string {
  const { tags, components } = document;
  const parts = [openingOf(document)];
  for (const { name, description } of tags) {
    const entries = listRoutes(document, name);
    if (entries.length === 0) continue;
    parts.push(
      `## ${CHAPTER_TITLES[name] ?? name} {#chapter-${name.toLowerCase().replaceAll(" ", "-")}}`,
      description,
      ...entries.flatMap((entry) => operationParts(document, entry, base)),
    );
  }
  parts.push("## Parameters", "Several routes accept the following parameters.");
  parts.push([...sharedParameters(document).values()].map(parameterLine).join("\n"));
  parts.push(`Any response can have the headers ${codeList(ANY_HEADERS)}.`);
  parts.push(
    "## Schemas {#forms}",
    "This section lists the fields of each request and response body. A question mark after a name marks an optional field.",
  );
  for (const [name, schema] of Object.entries(components.schemas)) parts.push(...schemaParts(name, schema));
  return `${parts.filter((part) => part !== "").join("\n\n")}\n`;
}

function operationParts(
  document: OpenApiDocument,
  { method, path, operation }: RouteEntry,
  base: string,
): readonly string[] {
  const parts = [
    `### ${method} ${path} {#${operation.operationId}}`,
    `**${operation.summary}.** ${operation.description}`,
    `\`\`\`sh\n${curlLine(method, operation, base)}\n\`\`\``,
  ];
  const shared = sharedParameters(document);
  const own = operation.parameters.filter((parameter) => !shared.has(JSON.stringify(parameter)));
  const others = operation.parameters.filter((parameter) => !own.includes(parameter));
  const parameters = own.map(parameterLine);
  if (others.length > 0) {
    parameters.push(`- ${codeList(others.map(({ name }) => name))}: see [Parameters](#parameters)`);
  }
  if (parameters.length > 0) parts.push(parameters.join("\n"));
  const media = operation.requestBody?.content["application/json"];
  if (media?.schema?.$ref !== undefined) {
    const optional = operation.requestBody?.required === true ? "" : " (optional)";
    parts.push(
      `Request body${optional}: ${schemaLink(referenceName({ $ref: media.schema.$ref }))}. For example:`,
    );
    parts.push(...formatExamples(document, media).map(jsonBlock));
  }
  for (const [status, { description, headers, content = {} }] of listResponses(document, operation)) {
    const answers = Object.entries(content).filter(([type]) => type !== "application/problem+json");
    if (answers.length === 0 && Object.keys(content).length > 0) continue;
    const types = answers.map(([type, { schema }]) =>
      schema?.$ref === undefined ? `\`${type}\`` : `${schemaLink(referenceName({ $ref: schema.$ref }))}`,
    );
    const first = description.split("\n\n", 1)[0] ?? "";
    const ownHeaders = Object.keys(headers).filter((name) => !ANY_HEADERS.includes(name));
    const headerNote = ownHeaders.length === 0 ? "" : `Headers: ${codeList(ownHeaders)}.`;
    const bodyNote = types.length === 0 ? "" : `Body: ${types.join(" or ")}.`;
    parts.push([`**${status}**`, first, bodyNote, headerNote].filter((part) => part !== "").join(" "));
    for (const [type, answer] of answers) {
      const events = Object.entries(answer["x-events"] ?? {});
      if (events.length > 0) {
        parts.push(
          events
            .map(([event, form]) => `- \`event: ${event}\`: ${schemaLink(referenceName(form))}`)
            .join("\n"),
        );
      }
      const samples = formatExamples(document, answer);
      parts.push(...samples.map(type === "application/json" ? jsonBlock : textBlock));
    }
  }
  const refusals = listErrorCodes(document, operation).map(
    ({ status, code }) => `${status} [\`${code}\`](${problemType(code as ErrorCode)})`,
  );
  parts.push(`Errors: ${refusals.join(", ")}.`);
  return parts;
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

function jsonBlock({ text }: ExampleText): string {
  return `\`\`\`json\n${text}\n\`\`\``;
}

function textBlock({ text }: ExampleText): string {
  return `\`\`\`text\n${text}\n\`\`\``;
}

function schemaParts(name: string, schema: JsonSchema): readonly string[] {
  const fields = fieldLines(schema);
  const body = fields.length > 0 ? fields.join("\n") : `Type: ${typeText(schema)}`;
  return [`### ${name} {#form-${name}}`, schema.description ?? "", body];
}

function fieldLines(schema: JsonSchema): readonly string[] {
  return listFields(schema).flatMap(({ name, required, schema: field }) => {
    const words = schemaDescription(field);
    const line = (type: string): string =>
      `- \`${name}${required ? "" : "?"}\` (${type})${words === "" ? "" : `: ${words}`}`;
    const inner = field.items ?? field;
    const variants = field.items?.oneOf ?? field.items?.anyOf;
    if (variants !== undefined)
      return [
        line("list; each item has one of the following forms"),
        ...variants.map((one) => `  - ${typeText(one)}`),
      ];
    if (listFields(inner).every((one) => schemaDescription(one.schema) === ""))
      return [line(typeText(field))];
    return [
      line(inner === field ? "object" : "list of objects"),
      ...fieldLines(inner).map((nested) => `  ${nested}`),
    ];
  });
}

const OUTCOMES: Readonly<Record<ErrorInfo["outcome"], string>> = {
  "not-applied": "The request had no effect, and never will.",
  unknown: "The request may or may not have taken effect.",
};

/** Returns a sentence that says whether a request may be retried after this error. */
export function retryText({ retry, outcome }: ErrorInfo): string {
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
    jsonBlock({ text: JSON.stringify(components.examples[code]?.value, null, 2) }),
  ]);
  const intro =
    "Error responses use the problem details format of RFC 9457. Programs should check `code`. `detail` describes what " +
    "went wrong with the request, `outcome` shows whether the request may have taken effect, and `type` links to a " +
    "section of this page.";
  return [`# ${info.title} error codes`, intro, ...sections].join("\n\n");
}
