/**
 * Checks answers against the OpenAPI document. The route must list the status, the headers must be documented, and the
 * body must match its schema without extra fields. Every answer to an API test is checked, see `holdToContract`.
 */

import { appendFileSync } from "node:fs";
import { Ajv2020, type ValidateFunction } from "ajv/dist/2020.js";
import ajvFormats from "ajv-formats";
import { onTestFinished } from "vitest";
import { targetOf } from "../../../src/api/http/call.ts";
import { pathOf } from "../../../src/api/http/target.ts";
import type { Api } from "../../../src/api/index.ts";
import { referenceName } from "../../../src/api/reference/docs-view.ts";
import { openApiDocument } from "../../../src/api/reference/openapi.ts";
import type {
  MediaTypeObject,
  OpenApiDocument,
  ResponseObject,
} from "../../../src/api/reference/openapi-document.ts";
import type { RouteOperation } from "../../../src/api/reference/operation.ts";
import { NumberToken, parseJson } from "../../../src/api/request/json.ts";
import { pathTemplate } from "../../../src/api/route.ts";
import { ROUTES } from "../../../src/api/routes/all.ts";
import { OPERATIONS } from "./operations-list.ts";

/** An answer as the client receives it. */
export interface GivenAnswer {
  readonly method: string;
  /** The path and query as sent. */
  readonly target: string;
  readonly status: number;
  /** Header names are in lower case. */
  readonly headers: ReadonlyMap<string, string>;
  /** Undefined if the body is not checked: for streams and for answers to HEAD. */
  readonly body: string | undefined;
}

/** Headers of HTTP, caching and browser security, which have the same meaning on every route. */
const USUAL =
  /^(?:content-type|content-length|content-encoding|cache-control|vary|date|connection|keep-alive|transfer-encoding|access-control-.*|content-security-policy|referrer-policy|cross-origin-.*|x-content-type-options|x-accel-buffering|expires|last-modified)$/;

export const DOCUMENT: OpenApiDocument = openApiDocument("0.0.0", ROUTES);

type Json = Record<string, unknown>;

/**
 * The published schemas allow unknown fields, so that clients with an older document keep working. Here an undocumented
 * field is an error.
 */
function closed(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(closed);
  if (typeof value !== "object" || value === null) return value;
  const copy = Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, closed(inner)]));
  const isObjectSchema = copy["type"] === "object" && typeof copy["properties"] === "object";
  return isObjectSchema && !("additionalProperties" in copy)
    ? { ...copy, additionalProperties: false }
    : copy;
}

const ajv = new Ajv2020({ strict: false, allErrors: true, validateFormats: true });
ajvFormats.default(ajv);
ajv.addSchema({ ...(closed(DOCUMENT) as Json), $id: "raftally" });

const validators = new Map<string, ValidateFunction>();

/** The validator for the schema at this path in the document. */
export function validatorAt(...steps: readonly string[]): ValidateFunction {
  const pointer =
    referredTo(steps) ?? steps.map((step) => step.replaceAll("~", "~0").replaceAll("/", "~1")).join("/");
  const found = validators.get(pointer) ?? ajv.compile({ $ref: `raftally#/${encodeURI(pointer)}` });
  validators.set(pointer, found);
  return found;
}

/** Many answers only refer to the same schema, and compiling it takes much longer than using it. */
function referredTo(steps: readonly string[]): string | undefined {
  const schema = steps.reduce<unknown>((outer, step) => (outer as Json | undefined)?.[step], DOCUMENT) as
    | Json
    | undefined;
  const reference = schema?.["$ref"];
  return typeof reference === "string" && Object.keys(schema ?? {}).length === 1
    ? reference.slice("#/".length)
    : undefined;
}

/**
 * Parses JSON exactly, and then converts the numbers to the type that Ajv expects. By then every integer has been
 * checked to be one.
 */
export function exactly(text: string): unknown {
  return plainNumbers(parseJson(text));
}

function plainNumbers(value: unknown): unknown {
  if (typeof value === "bigint") return Number(value);
  if (value instanceof NumberToken) {
    // Sums may exceed 64 bits. Numbers with a fraction or an exponent stay as they are.
    return /^-?[0-9]+$/.test(value.source) ? Math.trunc(Number(value.source)) : Number(value.source);
  }
  if (Array.isArray(value)) return value.map(plainNumbers);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, plainNumbers(inner)]));
}

/** The operation that serves a request. If several match, the one with the fewest parameters. */
export function operationFor(method: string, target: string): RouteOperation | undefined {
  const given = pathOf(target).split("/");
  const asked = method === "HEAD" ? "GET" : method;
  const fitting = OPERATIONS.filter(
    (operation) => (operation.method === asked || operation.forwardAuth) && fits(operation.path, given),
  );
  return fitting.sort((a, b) => a.path.split(":").length - b.path.split(":").length)[0];
}

function fits(path: string, given: readonly string[]): boolean {
  const wanted = path.split("/");
  return wanted.length === given.length && wanted.every((part, at) => fitsPart(part, given[at] ?? ""));
}

/** `:key.svg` matches a key with this extension. */
function fitsPart(part: string, given: string): boolean {
  if (!part.startsWith(":")) return part === given;
  const ending = /^:[a-z]+(?:\{.*\})?(.*)$/.exec(part)?.[1] ?? "";
  return given.length > ending.length && given.endsWith(ending);
}

/** The answers that this process has received, as route and status, and also each media type and header. */
export const SEEN: Set<string> = new Set();

/** The file in which all processes record their answers, for contract-report.ts. */
const SEEN_FILE = process.env["RAFTALLY_CONTRACT_SEEN"];

function see(line: string): void {
  if (SEEN.has(line)) return;
  SEEN.add(line);
  if (SEEN_FILE !== undefined) appendFileSync(SEEN_FILE, `${line}\n`);
}

const NONE: readonly string[] = [];

/** The violations of an answer, one sentence each. */
export function violationsOf(answer: GivenAnswer): readonly string[] {
  const { method, target, status } = answer;
  // A forwarded answer comes from the leader. A real leader's answer has been checked already, and a fake one need not
  // conform.
  if (answer.headers.has("raftally-forwarded-by")) return NONE;
  const found = problemsOf(answer);
  return found.map(
    (problem) => `${method} ${target} → ${status}: ${problem}\n  ${answer.body?.slice(0, 500)}`,
  );
}

function problemsOf(answer: GivenAnswer): readonly string[] {
  const { method, target, status } = answer;
  const operation = operationFor(method, target);
  if (method === "OPTIONS" && operation === undefined) return preflightProblems(answer);
  if (operation === undefined) return outsideProblems(answer);
  const path = pathTemplate(operation.path);
  const given = DOCUMENT.paths[path]?.[operation.method.toLowerCase()]?.responses[String(status)];
  const isShared = given !== undefined && "$ref" in given;
  const response = isShared ? DOCUMENT.components.responses[referenceName(given)] : given;
  const name = `${operation.method} ${path} ${status}`;
  if (response === undefined) return [`the document has no answer ${name}`];
  see(name);
  const type = answer.headers.get("content-type")?.split(";", 1)[0];
  if (type !== undefined) see(`${name} ${type}`);
  for (const header of answer.headers.keys()) see(`${name} with ${header}`);
  const where = isShared
    ? ["components", "responses", referenceName(given)]
    : ["paths", path, operation.method.toLowerCase(), "responses", String(status)];
  return [...headerProblems(answer, response), ...bodyProblems(answer, response, where)];
}

/**
 * Checks an answer to OPTIONS, which the introduction of the document describes: 204 if the browser may send the
 * request, otherwise a refusal.
 */
function preflightProblems({ status, headers, body }: GivenAnswer): readonly string[] {
  if (status === 204) {
    const needed = [
      "access-control-allow-methods",
      "access-control-allow-headers",
      "access-control-allow-origin",
    ];
    return needed.filter((name) => !headers.has(name)).map((name) => `${name} is missing`);
  }
  if (![403, 404, 405, 429].includes(status)) return ["OPTIONS is not answered like this"];
  return body === undefined ? NONE : schemaProblems(body, ["components", "schemas", "Problem"]);
}

/**
 * Checks an answer to a request that matches no route. It must be a complete refusal, or the redirect of a manual's or
 * dashboard's page with a trailing slash.
 */
function outsideProblems(answer: GivenAnswer): readonly string[] {
  if (answer.status === 302 && /^\/(?!v1\/)[^?]+\/(?:\?|$)/.test(answer.target)) return NONE;
  if (![400, 403, 404, 405, 408, 413, 417, 429, 431].includes(answer.status))
    return ["no route is described"];
  if (answer.body === undefined) return NONE;
  return schemaProblems(answer.body, ["components", "schemas", "Problem"]);
}

function headerProblems({ headers }: GivenAnswer, response: ResponseObject): readonly string[] {
  const said = new Map(Object.keys(response.headers).map((name) => [name.toLowerCase(), name]));
  const problems: string[] = [];
  for (const [name, value] of headers) {
    if (USUAL.test(name)) continue;
    const known = said.get(name);
    if (known === undefined) problems.push(`the header ${name} is not described`);
    else problems.push(...headerValueProblems(known, value));
  }
  if (!headers.has("x-request-id")) problems.push("X-Request-Id is missing");
  return problems;
}

function headerValueProblems(name: string, value: string): readonly string[] {
  const validate = validatorAt("components", "headers", name, "schema");
  const isWhole = DOCUMENT.components.headers[name]?.schema.type === "integer";
  return validate(isWhole ? exactly(value) : value)
    ? NONE
    : [`${name}: ${value} ${ajv.errorsText(validate.errors)}`];
}

function bodyProblems(
  { method, headers, body }: GivenAnswer,
  response: ResponseObject,
  where: readonly string[],
): readonly string[] {
  const given = headers.get("content-type");
  if (response.content === undefined) return body ? ["no body is described"] : NONE;
  const type = given?.split(";", 1)[0]?.trim() ?? "";
  const media: MediaTypeObject | undefined = response.content[type];
  if (media === undefined)
    return method === "HEAD" && given === undefined ? NONE : [`a ${type} is not described`];
  if (body === undefined || media.schema === undefined) return NONE;
  const at = [...where, "content", type, "schema"];
  if (type.endsWith("json")) return schemaProblems(body, at);
  const validate = validatorAt(...at);
  return validate(body) ? NONE : [ajv.errorsText(validate.errors)];
}

function schemaProblems(body: string, at: readonly string[]): readonly string[] {
  const validate = validatorAt(...at);
  try {
    return validate(exactly(body)) ? NONE : [ajv.errorsText(validate.errors)];
  } catch (error) {
    return [`the body is not JSON: ${String(error)}`];
  }
}

/** The violations of a stream's event. @param target the path and query of the request. */
export function eventViolations(
  target: string,
  { event, data }: { readonly event: string; readonly data: string },
): readonly string[] {
  const path = pathOf(target);
  const response = DOCUMENT.paths[path]?.["get"]?.responses["200"];
  const content = response === undefined || "$ref" in response ? undefined : response.content;
  const stream = content?.["text/event-stream"];
  // This stream comes from a test server and not from the API.
  if (stream === undefined) return NONE;
  const form = stream["x-events"]?.[event];
  if (form === undefined) return [`${path} has no event ${event} in the document`];
  const problems = schemaProblems(data, ["components", "schemas", referenceName(form)]);
  return problems.map((problem) => `${path}, event ${event}: ${problem}\n  ${data.slice(0, 500)}`);
}

/** The violations of a problem document that the application did not write: the refusal of a malformed request. */
export function problemViolations(body: string): readonly string[] {
  return schemaProblems(body, ["components", "schemas", "Problem"]);
}

/** The media types to check. Streams may be endless, and pages are compressed. */
const READ = ["application/json", "application/problem+json", "text/plain", "text/css"];

/** From now on, checks every answer of `api`. A violation fails the running test. */
export function holdToContract(api: Api): void {
  const violations: string[] = [];
  onTestFinished(() => {
    if (violations.length > 0)
      throw new Error(`answers that are not as described:\n${violations.join("\n")}`);
  });
  const fetch = api.fetch;
  api.fetch = async (request, env, context) => {
    const response = await fetch(request, env, context);
    const type = response.headers.get("content-type")?.split(";", 1)[0] ?? "";
    const isStream = response.headers.has("x-accel-buffering");
    const isText =
      !isStream &&
      READ.includes(type) &&
      request.method !== "HEAD" &&
      !response.headers.has("content-encoding");
    const body = isText ? await response.text() : undefined;
    const headers = new Map(response.headers);
    const incoming =
      typeof env === "object" && env !== null ? (env as Parameters<typeof targetOf>[1]) : undefined;
    const target = targetOf(request, incoming);
    violations.push(
      ...violationsOf({ method: request.method, target, status: response.status, headers, body }),
    );
    if (body === undefined) return response;
    const { status } = response;
    // Create the answer from text again, so that the server can still use its fast path for text.
    return new Response(body === "" ? null : body, { status, headers: Object.fromEntries(headers) });
  };
}
