import { defined, type ErrorCode } from "../../base/index.ts";
import { ERRORS_PATH } from "../http/problem.ts";
import { withoutAbsentNull } from "./null-fields.ts";
import type {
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

/** Returns every operation with the given tag, in the document's order. */
export function listRoutes(document: OpenApiDocument, tag: string): readonly RouteEntry[] {
  return Object.entries(document.paths).flatMap(([path, item]) =>
    Object.entries(item)
      .filter(([, operation]) => operation.tags.includes(tag))
      .map(([method, operation]) => ({ method: method.toUpperCase(), path, operation })),
  );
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
    schema: withoutAbsentNull(field),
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
  if (schema.enum !== undefined)
    return schema.enum
      .map((value) => JSON.stringify(value))
      .join(", ")
      .replace(/, (?=[^,]*$)/, " or ");
  const choice = schema.oneOf ?? schema.anyOf;
  if (choice !== undefined) return choice.map((one) => typeText(one)).join(" or ");
  if (schema.type === "array") {
    return schema.items === undefined ? "list" : `list of ${typeText(schema.items)}`;
  }
  if (schema.type === "object" && schema.properties !== undefined) {
    const fields = listFields(schema).map(({ name, required, schema: field }) => ({
      label: `${name}${required ? "" : "?"}`,
      type: typeText(field),
    }));
    const parts = fields.map(({ label, type }, index) =>
      type === fields[index + 1]?.type ? `${label},` : `${label}: ${type};`,
    );
    return `{${parts.join(" ").slice(0, -1)}}`;
  }
  if (typeof schema.additionalProperties === "object")
    return `map of ${typeText(schema.additionalProperties)}`;
  const type = schema.format === "int64" ? "int64" : [schema.type ?? "any"].flat().join(" or ");
  return [type, ...describeLimits(schema)].join(", ").replace("integer, at least 0", "uint");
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

/** Returns the examples of a request or response body. JSON is on one line, and text is only trimmed. */
export function formatExamples({ components }: OpenApiDocument, media: MediaTypeObject): readonly string[] {
  return Object.values(media.examples ?? {}).map((given) => {
    const value = ("$ref" in given ? components.examples[referenceName(given)] : given)?.value;
    return typeof value === "string" ? value.trimEnd() : JSON.stringify(value);
  });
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

/** Returns the errors that the description of a response lists, whichever format their body has. */
export function listErrorCodes({ description }: ResponseObject): readonly ErrorCode[] {
  return [...description.matchAll(/^`([A-Z_]+)`: /gm)].map(([, code]) => code as ErrorCode);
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
