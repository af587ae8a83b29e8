import { defined } from "../../base/index.ts";
import { ERRORS_PATH } from "../http/problem.ts";
import type {
  ExampleObject,
  JsonSchema,
  MediaTypeObject,
  OpenApiDocument,
  OperationObject,
  Reference,
  ResponseObject,
} from "./openapi-document.ts";

export interface RouteEntry {
  readonly method: string;
  readonly path: string;
  readonly operation: OperationObject;
}

/** Returns every operation with the given tag, in the document's order. Each tag is one chapter of the reference. */
export function listRoutes(document: OpenApiDocument, tag: string): readonly RouteEntry[] {
  return Object.entries(document.paths).flatMap(([path, item]) =>
    Object.entries(item)
      .filter(([, operation]) => operation.tags.includes(tag))
      .map(([method, operation]) => ({ method: method.toUpperCase(), path, operation })),
  );
}

/**
 * The reference starts with one table of routes for each audience. Each entry gives a table's heading and the tags of
 * its routes.
 */
const READERS: readonly (readonly [reader: string, tags: readonly string[]])[] = [
  ["For clients", ["Counting", "Limiting", "Metering", "Reading", "Watching"]],
  ["For operators", ["Cluster", "Access", "Health and metrics", "Pages"]],
  ["For scripts written for other counter services", ["Forms of other services"]],
];

/** The start of the reference, as Markdown: the tables of routes, and the conventions that apply to all of them. */
export function openingOf(document: OpenApiDocument): string {
  const tables = READERS.map(([reader, tags]) => {
    const rows = tags
      .flatMap((tag) => listRoutes(document, tag))
      .map(
        (entry) =>
          `| [\`${entry.method} ${entry.path}\`](#${entry.operation.operationId}) | ${summaryOf(entry)} |`,
      );
    return `### ${reader}\n\n| request | what it does |\n|---|---|\n${rows.join("\n")}`;
  });
  return ["## Routes", ...tables, "## Conventions", document.info.description].join("\n\n");
}

function summaryOf({ operation }: RouteEntry): string {
  const needs = operation["x-needs"];
  return needs === undefined ? operation.summary : `${operation.summary} (requires \`${needs}\`)`;
}

interface Field {
  readonly name: string;
  readonly required: boolean;
  readonly schema: JsonSchema;
}

export function listFields(schema: JsonSchema): readonly Field[] {
  return Object.entries(schema.properties ?? {}).map(([name, field]) => ({
    name,
    required: schema.required?.includes(name) === true,
    schema: field,
  }));
}

/** Returns the last segment of a reference, such as `Counter` for `#/components/schemas/Counter`. */
export function referenceName({ $ref }: Reference): string {
  return $ref.slice($ref.lastIndexOf("/") + 1);
}

export function schemaLink(name: string): string {
  return `[${name}](#form-${name})`;
}

/** Describes a schema's type in words, as Markdown. */
export function typeText(schema: JsonSchema): string {
  if (schema.$ref !== undefined) return schemaLink(referenceName({ $ref: schema.$ref }));
  if (schema.const !== undefined) return JSON.stringify(schema.const);
  if (schema.enum?.includes("INTERNAL")) return `[error code](${ERRORS_PATH})`;
  if (schema.enum !== undefined) return schema.enum.map((value) => JSON.stringify(value)).join(" or ");
  const choice = schema.oneOf ?? schema.anyOf;
  if (choice !== undefined) return choice.map((one) => typeText(one)).join(" or ");
  if (schema.type === "array") {
    return schema.items === undefined ? "list" : `list of ${typeText(schema.items)}`;
  }
  if (schema.type === "object" && schema.properties !== undefined) {
    const fields = listFields(schema).map(
      ({ name, required, schema: field }) => `${name}${required ? "" : "?"}: ${typeText(field)}`,
    );
    return `{ ${fields.join(", ")} }`;
  }
  const type = schema.format === "int64" ? "64-bit integer" : (schema.type ?? "any");
  return [type, ...describeLimits(schema)].join(", ");
}

function describeLimits({ minimum, maximum, default: initial }: JsonSchema): readonly string[] {
  const safe = maximum !== undefined && maximum < Number.MAX_SAFE_INTEGER;
  const range =
    minimum !== undefined && safe
      ? `${minimum} to ${maximum}`
      : minimum === undefined || minimum <= -Number.MAX_SAFE_INTEGER
        ? undefined
        : `at least ${minimum}`;
  return [range, initial === undefined ? undefined : `default ${String(initial)}`].filter(
    (part) => part !== undefined,
  );
}

/** Returns the description of a schema, or of its items if it is an array without a description. */
export function schemaDescription(schema: JsonSchema): string {
  return schema.description ?? schema.items?.description ?? "";
}

export interface ExampleText {
  readonly text: string;
}

/** Formats the examples of a request or response body. Text examples are only trimmed. */
export function formatExamples(document: OpenApiDocument, media: MediaTypeObject): readonly ExampleText[] {
  return Object.values(media.examples ?? {}).map((given) => {
    const { value } = "$ref" in given ? exampleAt(document, given) : given;
    return { text: typeof value === "string" ? value.trimEnd() : jsonLines(value) };
  });
}

function exampleAt(document: OpenApiDocument, reference: Reference): ExampleObject {
  return document.components.examples[referenceName(reference)] ?? { value: undefined };
}

const WIDTH = 100;

/** Formats JSON on one line if it fits, and indented otherwise. */
function jsonLines(value: unknown): string {
  const line = JSON.stringify(value);
  return line.length <= WIDTH ? line : JSON.stringify(value, null, 2);
}

export function listResponses(
  { components }: OpenApiDocument,
  { responses }: OperationObject,
): readonly (readonly [status: string, ResponseObject])[] {
  return Object.entries(responses).map(([status, given]) => {
    const found = "$ref" in given ? components.responses[referenceName(given)] : given;
    return [status, defined(found, "document: a referenced response exists")] as const;
  });
}

export function listErrorCodes(
  document: OpenApiDocument,
  operation: OperationObject,
): readonly { status: string; code: string }[] {
  return listResponses(document, operation).flatMap(([status, { content }]) =>
    Object.keys(content?.["application/problem+json"]?.examples ?? {}).map((code) => ({ status, code })),
  );
}

/**
 * Returns an example curl command for the operation.
 * @param base - the URL of a node.
 */
export function curlLine(method: string, operation: OperationObject, base: string): string {
  const { options, target } = operation["x-curl"];
  const url = /[?&*]/.test(target) ? `'${base}${target}'` : `${base}${target}`;
  const follow = method === "GET" ? "" : "-L ";
  return `curl ${follow}${options === "" ? "" : `${options} `}${url}`;
}
