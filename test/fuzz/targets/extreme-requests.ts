/**
 * Draws well-formed requests with extreme values. The HTTP requests follow the OpenAPI document and the Redis commands follow the
 * command table, so a new route, field or command is covered without a change here.
 */

import { openApiDocument } from "../../../src/api/reference/openapi.ts";
import { pathTemplate } from "../../../src/api/route.ts";
import { ROUTES as DECLARATIONS } from "../../../src/api/routes/all.ts";
import type { Prng } from "../../../src/base/index.ts";
import { COMMANDS, type CommandRow } from "../../../src/redis/commands.ts";
import { SCRIPT_HASHES } from "../../../src/redis/scripts.ts";
import { OPERATIONS } from "../../api/kits/operations-list.ts";

export interface HttpRequest {
  readonly method: string;
  /** The route's path with its parameters' names. */
  readonly route: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string;
}

/** A request, or Redis commands that are sent together. */
export type Step = HttpRequest | readonly (readonly string[])[];

const EDGES = [2n ** 31n, 2n ** 32n, 2n ** 53n, 2n ** 63n, 4n * 10n ** 12n, 4n * 10n ** 15n];
const INTEGERS = [
  ...[0n, 1n, -1n, 2n, 10n, 60n, 2n ** 64n],
  ...EDGES.flatMap((edge) => [edge - 1n, edge, edge + 1n, 1n - edge, -edge, -edge - 1n]),
];
const KEYS = ["a", "b", "k".repeat(497), "k".repeat(512), "é".repeat(256), `\ufeff${"k".repeat(40)}`];
const BAD_KEYS = ["", "k".repeat(513), "a\nb", "\u0001", "a\u0000"];
const TIMES = [
  ...["0s", "1ms", "1h", "36525d", "36526d", `${2n ** 53n}ms`, "-1s", "keep", "never"],
  ...["1970-01-01T00:00:00Z", "1969-12-31T23:59:59Z", "9999-12-31T23:59:59-23:59", "0000-01-01T00:00:00Z"],
];
const PERIOD_TIMES = [
  ...["1970-01-01T00:00:00Z", "2024-02-29T23:59:59+14:00", "2026-01-31T09:30:00Z", "2026-01-31"],
  ...["9998-12-31T23:59:59Z", "9999-12-31T23:59:59-23:59", "1969-12-31T23:59:59Z"],
];
const ZONES = ["UTC", "Pacific/Kiritimati", "Etc/GMT+12", "America/Argentina/ComodRivadavia", "+14:00", "x"];

function integer(prng: Prng): bigint {
  // Small values come more often, so that requests with several fields are accepted too.
  return prng.chance(0.4) ? BigInt(prng.between(-1, 3)) : prng.pick(INTEGERS);
}

function key(prng: Prng): string {
  return prng.pick(prng.chance(0.05) ? BAD_KEYS : KEYS.slice(0, prng.chance(0.6) ? 2 : KEYS.length));
}

export function drawStep(prng: Prng): Step {
  if (prng.chance(0.5)) return drawHttp(prng, prng.chance(0.6) ? COUNTING : ROUTES, () => prng.chance(0.3));
  const commands = Array.from({ length: prng.between(1, 3) }, () => drawCommand(prng));
  return prng.chance(0.2) ? [["WATCH", "a"], ["MULTI"], ...commands, ["EXEC"]] : commands;
}

/* HTTP */

interface Schema {
  readonly $ref?: string;
  readonly type?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly oneOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly required?: readonly string[];
}

interface Described {
  readonly parameters?: readonly { name: string; in: string; required?: boolean; schema: Schema }[];
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema: Schema }>> };
}

const DOCUMENT = openApiDocument("0", DECLARATIONS) as unknown as {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Described>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
};

/** Without the streams and the files, which have no arguments that reach the log. */
const ROUTES = OPERATIONS.filter(
  ({ method, path, tag }) =>
    tag !== "Pages" && !(method === "GET" && /watch|cluster\/events|backup/.test(path)),
);
const COUNTING = ROUTES.filter(({ tag }) => tag === "Counting");
const LIMITING = ROUTES.filter(({ tag, path }) => tag === "Limiting" || /usage$|:grant$/.test(path));
const SHARABLE = ROUTES.filter(
  ({ method, path }) => method === "POST" && /(limit|usage|increment)$/.test(path),
);

/** Whether an object has an optional field. */
type FieldChoice = (name: string) => boolean;

/** Most fields of the limiter exclude each other, so random sets of them would all be refused. */
const LIMITER_FIELDS = [
  ["policy", "subject", "cost"],
  ["policy", "subject", "at", "max", "per", "zone"],
  ["key", "max", "window", "algorithm", "cost"],
  ["key", "max", "per", "at", "expires", "cost"],
  ["max", "enforce"],
  ["policy", "subject", "event", "by", "max", "per", "lateEvents"],
  ["key", "max", "per", "event", "hold"],
  ["policy", "subject", "event", "at", "ifClosed", "max", "per", "adopt"],
  ["max", "per", "anchor", "newPeriod"],
  ["policy", "subject", "event", "label", "max", "per", "notifyAt", "plan", "next"],
  ["policy", "subject", "cost", "by", "event", "hold", "labels", "max", "per"],
];

/** A limit check, or a request for a policy or a subject. */
export function drawLimiterStep(prng: Prng): Step {
  const fields = prng.pick(LIMITER_FIELDS);
  const writes = LIMITING.filter(({ method }) => /PUT|PATCH|POST/.test(method));
  // Few random checks are valid, so they get their own share of the steps.
  const routes = prng.pick([LIMITING, writes, writes.filter(({ path }) => /(limit|usage)$/.test(path))]);
  return drawHttp(prng, routes, (name) => prng.chance(fields.includes(name) ? 0.9 : 0.05));
}

function drawHttp(prng: Prng, routes: typeof ROUTES, has: FieldChoice): HttpRequest {
  const { method, path: route } = prng.pick(routes);
  if (route === "/v1/calls") return share(drawHttp(prng, SHARABLE, has));
  const { parameters = [], requestBody } = DOCUMENT.paths[pathTemplate(route)]?.[method.toLowerCase()] ?? {};
  let path = route;
  const query = new URLSearchParams();
  const headers: Record<string, string> = {};
  for (const { name, in: place, required, schema } of parameters) {
    if (required !== true && !prng.chance(0.2)) continue;
    const value =
      place === "header" ? header(prng, name) : String(JSON.parse(quoted(json(prng, schema, name, has))));
    if (place === "path") path = path.replace(`:${name}`, encodeURIComponent(value));
    else if (place === "query") query.set(name, value);
    else headers[name] = value;
  }
  const request = { method, route, path: query.size === 0 ? path : `${path}?${query}`, headers };
  const schema = requestBody?.content["application/json"]?.schema;
  if (schema === undefined) return request;
  return {
    ...request,
    headers: { ...headers, "Content-Type": "application/json" },
    body: json(prng, schema, "", has),
  };
}

function share({ path, body }: HttpRequest): HttpRequest {
  const call = `{"path":${JSON.stringify(path)},"body":${body}}`;
  const headers = { "Content-Type": "application/json" };
  return { method: "POST", route: "/v1/calls", path: "/v1/calls", headers, body: `{"calls":[${call}]}` };
}

function quoted(text: string): string {
  return text.startsWith('"') ? text : JSON.stringify(text);
}

function header(prng: Prng, name: string): string {
  if (name === "Raftally-Session")
    return `id=${prng.chance(0.7) ? 1 : integer(prng)}, seq=${integer(prng)}, first=${integer(prng)}`;
  if (name.startsWith("If-")) return prng.chance(0.3) ? "*" : `"${integer(prng)}"`;
  return prng.pick(["k", "l", "k".repeat(255), "k".repeat(256)]);
}

/** JSON text, because `JSON.stringify` cannot write 64-bit integers. */
function json(prng: Prng, schema: Schema, field: string, has: FieldChoice): string {
  const target = DOCUMENT.components.schemas[schema.$ref?.split("/").at(-1) ?? ""];
  const choices = target === undefined ? (schema.oneOf ?? schema.anyOf) : [target];
  if (choices !== undefined) return json(prng, prng.pick(choices), field, has);
  if (schema.const !== undefined) return JSON.stringify(schema.const);
  if (schema.enum !== undefined) return JSON.stringify(prng.pick(schema.enum));
  switch (schema.type) {
    case "object":
      return object(prng, schema, has);
    case "array":
      return `[${Array.from({ length: prng.between(1, 2) }, () => json(prng, schema.items ?? {}, field, has))}]`;
    case "integer":
    case "number":
      return String(integer(prng));
    case "null":
      return "null";
    case "boolean":
      return String(prng.chance(0.7));
    default:
      return JSON.stringify(text(prng, field));
  }
}

function object(
  prng: Prng,
  { properties = {}, required = [], additionalProperties }: Schema,
  has: FieldChoice,
): string {
  const fields = Object.entries(properties).filter(([name]) => required.includes(name) || has(name));
  if (typeof additionalProperties === "object")
    fields.push([prng.chance(0.5) ? "p" : key(prng), additionalProperties]);
  return `{${fields.map(([name, schema]) => `${JSON.stringify(name)}:${json(prng, schema, name, has)}`)}}`;
}

function text(prng: Prng, field: string): string {
  if (/^(expires|hold|next|window|lateEvents)$/.test(field))
    return prng.chance(0.3) ? "1h" : prng.pick(TIMES);
  if (/^(anchor|at|from)$/.test(field)) return prng.pick(PERIOD_TIMES);
  if (field === "policy" || field === "plan")
    return prng.pick(["p", "p", "p", "p".repeat(64), "p".repeat(65)]);
  if (field === "labels") return "p";
  if (field === "budget") return prng.chance(0.5) ? "total" : `p=${key(prng)}`;
  if (field === "zone") return prng.pick(ZONES);
  return prng.chance(0.15) ? String(integer(prng)) : key(prng);
}

/* Redis */

/** These commands change how the connection replies, and never reach the log. */
const STATEFUL = /^(multi|exec|discard|quit|reset|p?(un)?subscribe)$/;
const ROWS = Object.values(COMMANDS)
  .flat()
  .filter(({ name }) => !STATEFUL.test(name));
const WRITING = ROWS.filter(({ flags, name }) => flags.includes("write") || name === "evalsha");
const EXPIRIES = ["EX", "PX", "EXAT", "PXAT"];
const VALUED = [...EXPIRIES, "BYINT", "LBOUND", "UBOUND", "COUNT"];
const CONDITIONS = ["NX", "XX", "GT", "LT"];
const OPTIONS: Readonly<Record<string, readonly string[]>> = {
  increx: [...EXPIRIES, "BYINT", "LBOUND", "UBOUND", "SATURATE", "ENX", "PERSIST", "IDMP"],
  set: [...EXPIRIES, "NX", "XX", "GET", "KEEPTTL"],
  getex: [...EXPIRIES, "PERSIST"],
  scan: ["COUNT"],
  ...Object.fromEntries(["expire", "pexpire", "expireat", "pexpireat"].map((name) => [name, CONDITIONS])),
};

function drawCommand(prng: Prng): readonly string[] {
  const number = (): string => String(integer(prng));
  const name = (): string => Buffer.from(key(prng)).toString("latin1");
  if (prng.chance(0.3)) {
    const keys = Array.from({ length: prng.between(1, 2) }, name);
    return ["evalsha", prng.pick(SCRIPT_HASHES), String(keys.length), ...keys, number(), number(), number()];
  }
  const row = prng.pick(prng.chance(0.7) ? WRITING : ROWS);
  const repeats = row.keys[1] < 0 ? prng.between(0, 2) * row.keys[2] : 0;
  const command = [row.name];
  for (let at = 1; at < Math.abs(row.arity) + repeats; at++) command.push(isKey(row, at) ? name() : number());
  for (const option of OPTIONS[row.name] ?? []) {
    if (!prng.chance(0.2)) continue;
    command.push(option, ...(VALUED.includes(option) ? [number()] : []));
    if (option === "IDMP") command.push(name(), number());
  }
  return command;
}

function isKey({ keys: [first, last, step] }: CommandRow, at: number): boolean {
  return step > 0 && at >= first && (last < 0 || at <= last) && (at - first) % step === 0;
}
