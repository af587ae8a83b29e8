/** The OpenAPI document describes exactly the routes that exist. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { listResponses, referenceName } from "../../../src/api/reference/docs-view.ts";
import type { MediaTypeObject, OperationObject } from "../../../src/api/reference/openapi-document.ts";
import type { RouteOperation } from "../../../src/api/reference/operation.ts";
import { HEADERS } from "../../../src/api/reference/response-headers.ts";
import { pathTemplate } from "../../../src/api/route.ts";
import { ERRORS } from "../../../src/base/index.ts";
import {
  DOCUMENT,
  eventViolations,
  exactly,
  type GivenAnswer,
  operationFor,
  validatorAt,
  violationsOf,
} from "../kits/contract.ts";
import { type Bench, bodyOf, makeBench, OPERATOR } from "../kits/kit.ts";
import { OPERATIONS } from "../kits/operations-list.ts";
import { needsOperator } from "../kits/requests.ts";

/** With every part that is optional switched on. */
function benchOfAll(): Bench {
  const directory = mkdtempSync(join(tmpdir(), "raftally-page-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  mkdirSync(join(directory, "assets"));
  writeFileSync(join(directory, "index.html"), "<!doctype html><title>Page</title>");
  return makeBench({ page: { directory }, badges: true });
}

const described = OPERATIONS.map(({ method, path }) => `${method} ${path}`);

/** A refusal in any of its forms. */
interface Refused {
  readonly code?: string;
  readonly detail?: string;
  readonly error?: string;
  readonly errors?: { readonly detail?: string };
}

/** Of an operation in the document, with the way to it. */
interface Place {
  readonly name: string;
  readonly steps: readonly string[];
  readonly operation: OperationObject;
}

const PLACES: readonly Place[] = Object.entries(DOCUMENT.paths).flatMap(([path, item]) =>
  Object.entries(item).map(([method, operation]) => ({
    name: `${method.toUpperCase()} ${path}`,
    steps: ["paths", path, method],
    operation,
  })),
);

/** Each media type of a body or an answer, with the way to it. */
const MEDIA = PLACES.flatMap(({ name, steps, operation }) => {
  const found: [string, readonly string[], MediaTypeObject][] = [];
  for (const [type, media] of Object.entries(operation.requestBody?.content ?? {})) {
    found.push([`the request body of ${name} as ${type}`, [...steps, "requestBody", "content", type], media]);
  }
  for (const [status, { content = {} }] of listResponses(DOCUMENT, operation)) {
    const given = operation.responses[status];
    const shared = given !== undefined && "$ref" in given ? referenceName(given) : undefined;
    const there =
      shared === undefined ? [...steps, "responses", status] : ["components", "responses", shared];
    for (const [type, media] of Object.entries(content)) {
      found.push([`the ${status} response of ${name} as ${type}`, [...there, "content", type], media]);
    }
  }
  return found;
});

function referencesIn(value: unknown): string[] {
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([name, inner]) =>
    name === "$ref" && typeof inner === "string" ? [inner] : referencesIn(inner),
  );
}

function at(pointer: string): unknown {
  const steps = pointer.replace(/^#\//, "").split("/");
  return steps.reduce<unknown>(
    (value, step) => (value as Record<string, unknown> | undefined)?.[step],
    DOCUMENT,
  );
}

describe("the route table and the OpenAPI document", () => {
  it("have no duplicate pair of method and path, and no duplicate operation ID", () => {
    expect(new Set(described).size).toBe(described.length);
    const ids = OPERATIONS.map(({ id }) => id);
    expect(new Set(ids).size).toBe(ids.length);
  });

  // A file is given whatever stands behind its name, and one of the other services' forms says nothing but "invalid".
  const asking = OPERATIONS.filter(
    ({ path }) =>
      !/^\/(?:assets|docs|openapi|metrics|counters|limits|subjects|operations)\b/.test(path) && path !== "/",
  );
  it.each(asking.map((operation) => [`${operation.method} ${operation.path}`, operation] as const))(
    "agree on the query parameters of %s: the error for an unknown parameter lists exactly the documented ones",
    async (_, operation) => {
      const bench = benchOfAll();
      const response = await bench.api.request(`${pathWithExamples(operation)}?no-such=1`, {
        method: operation.method,
        headers: {
          "Raftally-Token": "none",
          ...(needsOperator(operation) && { Authorization: `Bearer ${OPERATOR}` }),
        },
      });
      const { code, ...said } = (await bodyOf(response)) as Refused;
      expect(code).toBe(operation.forwardAuth ? "GATEWAY_MISCONFIGURED" : "INVALID_QUERY");
      const sentence = said.detail ?? said.error ?? said.errors?.detail ?? "";
      const known = /known: (.*)$/.exec(sentence)?.[1]?.split(", ") ?? [];
      const described = operation.parameters.filter((parameter) => parameter.in === "query");
      expect(known.sort()).toEqual(described.map(({ name }) => name).sort());
    },
  );

  it("declare exactly the path parameters, such as {key}, that appear in each route's path", () => {
    for (const { path, parameters } of OPERATIONS) {
      const inPath = [...pathTemplate(path).matchAll(/\{([a-z]+)\}/g)].map(([, name]) => name);
      const said = parameters.filter((parameter) => parameter.in === "path").map(({ name }) => name);
      expect([path, said]).toEqual([path, inPath]);
    }
  });
});

/** The path of an operation with the examples of its parameters. */
function pathWithExamples({ path, parameters }: RouteOperation): string {
  return path.replaceAll(/:([a-z]+)(?:\{[^}]*\})?/g, (_, name: string) => {
    const parameter = parameters.find((one) => one.in === "path" && one.name === name);
    return String(parameter?.example);
  });
}

describe("the OpenAPI document", () => {
  it("shows each example error under the HTTP status that belongs to its error code", () => {
    const examples = PLACES.flatMap(({ name, operation }) =>
      listResponses(DOCUMENT, operation).flatMap(([status, { content }]) =>
        Object.values(content?.["application/json"]?.examples ?? {}).map((example) => ({
          name,
          status,
          example,
        })),
      ),
    );
    const timeouts = examples.filter(({ status }) => status === "504");
    expect(timeouts).not.toEqual([]);
    for (const { name, status, example } of examples) {
      const { code } = ("value" in example ? example.value : {}) as { readonly code?: keyof typeof ERRORS };
      if (code !== undefined) expect([name, code, String(ERRORS[code].status)]).toEqual([name, code, status]);
    }
  });

  it("has no dangling reference and no unused component", () => {
    const references = new Set(referencesIn(DOCUMENT));
    for (const reference of references)
      expect([reference, at(reference)]).not.toEqual([reference, undefined]);
    for (const kind of ["responses", "headers", "examples"] as const) {
      const outside = kind === "examples" ? ["MALFORMED_REQUEST"] : [];
      const unused = Object.keys(DOCUMENT.components[kind]).filter(
        (name) => !references.has(`#/components/${kind}/${name}`) && !outside.includes(name),
      );
      expect([kind, unused]).toEqual([kind, []]);
    }
  });

  it.each(MEDIA)("has only schema-valid examples for %s", (_, steps, media) => {
    if (media.schema === undefined) return;
    const validate = validatorAt(...steps, "schema");
    for (const [name, given] of Object.entries(media.examples ?? {})) {
      const example = "$ref" in given ? at(given.$ref) : given;
      const valid = validate((example as { value: unknown }).value);
      expect([name, valid, validate.errors]).toEqual([name, true, null]);
    }
  });

  it("has an example for every JSON request and response body", () => {
    const without = MEDIA.filter(([name, , media]) => {
      const isJson = / application\/(?:problem\+)?json$/.test(name);
      return (
        isJson &&
        media.examples === undefined &&
        media.schema?.$ref !== "#/components/schemas/OpenApiDocument"
      );
    });
    expect(without.map(([name]) => name)).toEqual([]);
  });

  it.each(OPERATIONS.flatMap(({ body }) => (body === undefined ? [] : [[body.name, body] as const])))(
    "has examples of %s that pass request validation",
    (_name, body) => {
      for (const example of Object.values(body.examples)) {
        const result = body.schema.safeParse(example);
        expect([example, result.success]).toEqual([example, true]);
      }
    },
  );

  it("has a non-empty description for every parameter and every response", () => {
    for (const { name, operation } of PLACES) {
      for (const parameter of operation.parameters) expect(parameter.description).toMatch(/\.$/);
      for (const { description } of listResponses(DOCUMENT, operation).map(([, answer]) => answer))
        expect(description).not.toBe("");
      expect([name, operation.summary]).toEqual([name, expect.stringMatching(/^[A-Z].*[^.]$/)]);
    }
  });

  it("has no empty or unclosed code span in a description", () => {
    const broken: string[] = [];
    JSON.stringify(DOCUMENT, (name, value) => {
      if (name === "description" && typeof value === "string" && value.replace(/`[^`]+`/g, "").includes("`"))
        broken.push(value);
      return value;
    });
    expect(broken).toEqual([]);
  });

  it("lists every error code on some route, except MALFORMED_REQUEST", () => {
    const said = new Set<string>(OPERATIONS.flatMap(({ errors }) => errors));
    const missing = Object.keys(ERRORS).filter((code) => !said.has(code));
    expect(missing).toEqual(["MALFORMED_REQUEST"]);
  });

  it("has header examples that match their schemas", () => {
    for (const [name, { example }] of Object.entries(HEADERS)) {
      const validate = validatorAt("components", "headers", name, "schema");
      expect([name, validate(example)]).toEqual([name, true]);
    }
  });

  it("is served at GET /openapi.json, with every path except /docs/", async () => {
    const response = await makeBench().api.request("/openapi.json");
    expect(response.headers.get("content-type")).toBe("application/json");
    const { "/docs/": _, ...paths } = DOCUMENT.paths;
    expect(await response.json()).toEqual(JSON.parse(JSON.stringify({ ...DOCUMENT, paths })));
  });

  it("is served without a path that has a trailing slash, which linters reject, although /docs/ responds", async () => {
    const { api } = makeBench();
    const { paths } = (await (await api.request("/openapi.json")).json()) as typeof DOCUMENT;
    expect(Object.keys(paths).filter((path) => path.endsWith("/"))).toEqual(["/"]);
    expect((await api.request("/docs/")).status).toBe(200);
  });
});

describe("the checker of responses against the OpenAPI document", () => {
  const good: GivenAnswer = {
    method: "GET",
    target: "/v1/counters/a%2Fb?consistency=stale",
    status: 200,
    headers: new Map([
      ["content-type", "application/json"],
      ["x-request-id", "r-1"],
      ["etag", '"1"'],
    ]),
    body: '{"key":"a/b","value":-9223372036854775808,"revision":1,"index":1,"term":1,"ageMs":3}',
  };

  it("accepts a response that matches the document", () => {
    expect(violationsOf(good)).toEqual([]);
    expect(violationsOf({ ...good, method: "HEAD", body: undefined })).toEqual([]);
  });

  it.each<[string, Partial<GivenAnswer>, RegExp]>([
    ["an unlisted status", { status: 202 }, /no answer GET .* 202/],
    ["an extra field", { body: good.body?.replace("{", '{"more":1,') }, /additional properties/],
    ["a missing field", { body: good.body?.replace('"key":"a/b",', "") }, /required property 'key'/],
    [
      "a fraction for an integer",
      { body: good.body?.replace('"revision":1', '"revision":1.5') },
      /must be integer/,
    ],
    ["a text for a number", { body: good.body?.replace("-9223372036854775808", '"5"') }, /must be integer/],
    [
      "an unlisted header",
      { headers: new Map([...good.headers, ["raftally-new", "1"]]) },
      /raftally-new is not described/,
    ],
    [
      "a malformed header value",
      { headers: new Map([...good.headers, ["raftally-age-ms", "soon"]]) },
      /Raftally-Age-Ms: soon/,
    ],
    [
      "no request id",
      { headers: new Map([["content-type", "application/json"]]) },
      /X-Request-Id is missing/,
    ],
    [
      "an unlisted media type",
      { headers: new Map([...good.headers, ["content-type", "text/html"]]) },
      /text\/html is not/,
    ],
    [
      "an error code of another route",
      { status: 404, body: problem("MEMBER_NOT_FOUND", 404), headers: PROBLEM },
      /allowed values/,
    ],
    ["no JSON", { body: "5\n" }, /must be object/],
    ["an unknown route", { target: "/v2" }, /no route is described/],
  ])("reports a violation for a response with %s", (_, change, complaint) => {
    expect(violationsOf({ ...good, ...change }).join("\n")).toMatch(complaint);
  });

  it("accepts a valid server-sent event, and reports one with a missing field or an unknown event name", () => {
    const data = '{"key":"a","value":5,"revision":9,"from":3,"to":9,"deleted":false}';
    expect(eventViolations("/v1/watch?key=a", { event: "change", data })).toEqual([]);
    expect(eventViolations("/v1/watch", { event: "change", data: data.replace('"from":3,', "") })[0]).toMatch(
      /'from'/,
    );
    expect(eventViolations("/v1/watch", { event: "changed", data })[0]).toMatch(/no event changed/);
  });

  it("maps a request's method and URL to its OpenAPI operation, and to none if no route matches", () => {
    expect(operationFor("POST", "/v1/counters/increment/increment?x")?.id).toBe("incrementCounter");
    expect(operationFor("GET", "/v1/cluster/members/n1")).toBeUndefined();
    expect(operationFor("HEAD", "/docs")?.id).toBe("readDocs");
  });

  it("parses JSON integers beyond 2^53 as whole numbers, and leaves fractions and strings unchanged", () => {
    expect(exactly('[9007199254740993,123456789012345678901234567890,1.5,"a"]')).toEqual([
      9007199254740992,
      1.2345678901234568e29,
      1.5,
      "a",
    ]);
  });
});

const PROBLEM = new Map([
  ["content-type", "application/problem+json"],
  ["x-request-id", "r-1"],
]);

function problem(code: string, status: number): string {
  return JSON.stringify({
    type: "/docs/errors#x",
    title: "T",
    status,
    detail: "d",
    instance: "r-1",
    code,
    outcome: "not-applied",
  });
}
