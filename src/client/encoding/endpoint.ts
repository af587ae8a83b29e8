/** Builds the request of a management call from its row in the generated table `endpoints.ts`. */

import type { HttpRequest } from "../connection/transport.ts";
import { PERIOD } from "../counters/period.ts";
import { Refused } from "../errors.ts";
import { checkText, formatCount, formatQuery, formatTime, int64, optionalInt64 } from "./checks.ts";
import { printExact } from "./json.ts";
import type { Readers } from "./readers.ts";
import { BOOLEAN, CHECKED_LATER, EXPIRY, type FieldType } from "./shape.ts";

/** The type of a query parameter or a field of a body. Without `encode`, the value is sent as it is. */
interface SentType extends FieldType {
  readonly encode?: (value: never, name: string) => unknown;
}

type SentFields<Field extends string> = { readonly [Name in Field]?: SentType };

export interface Endpoint<Result, Field extends string = never>
  extends Pick<HttpRequest, "method" | "isSlow" | "shareable"> {
  /** A segment that begins with `:` stands for a name. */
  readonly path: string;
  /** Determines how the request is retried. */
  readonly kind: "read" | "write" | "change" | "step";
  readonly query?: SentFields<Field>;
  readonly body?: SentFields<Field>;
  readonly result: Readers<Result>;
}

export interface RequestValues {
  /** The names in the path, in their order. */
  readonly names?: readonly string[];
  /** The values of the endpoint's query parameters, unless they are options. */
  readonly query?: { readonly dryRun?: boolean; readonly [name: string]: unknown };
  /** The values of the endpoint's body fields, unless they are options. */
  readonly body?: object;
  /** The start of the body: the fields that the table leaves to the method. */
  readonly encoded?: object;
  readonly cursor?: string | undefined;
  readonly headers?: HttpRequest["headers"];
}

type Declare = <Result, Field extends string = never>(
  route: `${HttpRequest["method"]} /${string}`,
  result: Readers<Result>,
  rest?: Pick<Endpoint<Result, Field>, "query" | "body" | "isSlow" | "shareable">,
) => Endpoint<Result, Field>;

function declaring(kind: Endpoint<object>["kind"]): Declare {
  return (route, result, rest) => {
    const [method, path] = route.split(" ") as [HttpRequest["method"], string];
    return { kind, method, path, result, ...rest };
  };
}

export const read: Declare = declaring("read");
/** A request that takes an idempotency token. */
export const write: Declare = declaring("write");
/** A request that changes the cluster's membership or settings, and takes no idempotency token. */
export const change: Declare = declaring("change");
/** A request that does one part of a long task, and is safe to repeat. */
export const step: Declare = declaring("step");

/** A query parameter that is sent only if it is true. */
export const FLAG: SentType = { ...BOOLEAN, encode: (value) => (value === true ? "true" : undefined) };
/** A query parameter that is sent only if it is false. */
export const OPT_OUT: SentType = { ...BOOLEAN, encode: (value) => (value === false ? "false" : undefined) };
/** A field of a body that is sent only if it is true. */
export const BODY_FLAG: SentType = { ...BOOLEAN, encode: (value) => value || undefined };
export const COUNT: SentType = { ...CHECKED_LATER, encode: (value, name) => formatCount(name, value) };
export const AMOUNT: SentType = { ...CHECKED_LATER, encode: (value, name) => int64(name, value) };
export const QUERY_AMOUNT: SentType = {
  ...CHECKED_LATER,
  encode: (value, name) => optionalInt64(name, value)?.toString(),
};
export const TIME: SentType = PERIOD.at;
export const EXPIRY_TIME: SentType = { ...EXPIRY, encode: (value) => formatTime(value) };
/** A query parameter that is repeated for each item. */
export const STRINGS: SentType = {
  expected: "a string or an array",
  accepts: (value) => typeof value === "string" || Array.isArray(value),
};
export const RATE_LIMIT: SentType = {
  expected: "an object such as { requests: 100, seconds: 10 }",
  accepts: (value) => typeof value === "object" && value !== null,
  encode: (value?: object) => value && { ...value },
};

/** How messages refer to a name in a path, by the segment before that name. */
const NAMES: Readonly<Record<string, string>> = {
  policies: "the name of a policy",
  subjects: "the subject",
  grants: "the ID of a grant",
  budgets: "the name of a budget",
  plans: "the name of a plan",
  webhooks: "the name of a webhook",
};

/** Returns the types of an endpoint's fields, for the `Shape` of a method that takes them as options. */
export function sentFields<Field extends string>({
  query,
  body,
}: Endpoint<object, Field>): Readonly<Record<Field, FieldType>> {
  return { ...query, ...body } as Record<Field, FieldType>;
}

/** @throws {Refused} INVALID_KEY, INVALID_QUERY, INVALID_BODY. */
export function buildRequest(
  { path, query, body, kind: _kind, result: _result, ...request }: Endpoint<object, string>,
  options: object,
  values: RequestValues,
): HttpRequest {
  const { names = [], encoded, cursor, headers = {} } = values;
  const fields = (encoded ?? body) && { ...encoded, ...encodeValues(body, values.body ?? options) };
  return {
    ...request,
    path: formatPath(path, names) + formatParameters(query, values.query ?? options, cursor),
    headers,
    ...(fields && { body: printExact(fields) }),
  };
}

/** @throws {Refused} INVALID_KEY, INVALID_QUERY. */
export function checkName(collection: string, name: string): void {
  const label = NAMES[collection] ?? "the name";
  checkText(label, name);
  // `fetch` resolves dot segments, so deleting the override of ".." would address the policy.
  if (name !== "" && name !== "." && name !== "..") return;
  throw new Refused("INVALID_KEY", `${label} cannot be empty, "." or "..", because it is part of a URL`, []);
}

function formatPath(pattern: string, names: readonly string[]): string {
  let position = 0;
  return pattern.replace(/(\w+)\/:\w+/g, (_, collection: string) => {
    const name = names[position++] as string;
    checkName(collection, name);
    return `${collection}/${encodeURIComponent(name)}`;
  });
}

function formatParameters(types: SentFields<string> = {}, given: object, cursor: string | undefined): string {
  const entries = Object.entries(encodeValues(types, given)) as [string, string | undefined][];
  const single = entries.filter(([name]) => types[name] !== STRINGS);
  const query = new URLSearchParams(formatQuery({ ...Object.fromEntries(single), cursor }));
  for (const [name, items = []] of entries)
    if (types[name] === STRINGS) for (const item of [items].flat()) query.append(name, item);
  return `?${query}`.replace(/\?$/, "");
}

function encodeValues(types: SentFields<string> = {}, given: object): Record<string, unknown> {
  const values: Record<string, unknown> = {};
  for (const [name, type] of Object.entries(types)) {
    const value = given[name as never];
    values[name] = type?.encode ? type.encode(value, name) : value;
  }
  return values;
}
