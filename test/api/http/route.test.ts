/** The validation and documentation that are derived from a route declaration, and the error messages of a schema. */

import { Hono } from "hono";
import { describe, expect, it } from "vitest";
import { z } from "zod";
import type { ApiEnv } from "../../../src/api/http/call.ts";
import { helpText } from "../../../src/api/pages/help.ts";
import { openApiDocument } from "../../../src/api/reference/openapi.ts";
import { jsonBody } from "../../../src/api/request/body.ts";
import { KEY } from "../../../src/api/request/parameters.ts";
import { query, wholeNumber } from "../../../src/api/request/query.ts";
import { mount, type RouteServices, route } from "../../../src/api/route.ts";
import { jsonContent } from "../../../src/api/routes/content.ts";
import { CallerTurns } from "../../../src/node/service/index.ts";
import { expectRefusal, makeBench, message, OPERATOR } from "../kits/kit.ts";

const JSON_TYPE = { "Content-Type": "application/json" };

describe("a route that is declared with schemas", () => {
  const echo = route({
    shed: "never",
    method: "POST",
    path: "/v1/counters/:key/echo",
    permission: "count",
    id: "echo",
    tag: "Counting",
    summary: "Echo the request",
    description: "Changes nothing.",
    param: KEY,
    query: query({ times: wholeNumber(1, 9).default(1).meta({ description: "How often." }) }),
    body: jsonBody({
      name: "EchoBody",
      schema: z.strictObject({ text: z.string() }),
      missing: "a body is needed",
      examples: {},
    }),
    responses: { 200: { description: "The echo.", content: jsonContent(z.array(z.string()), {}) } },
    curl: { target: "/v1/counters/a/echo" },
    handle: ({ param, query: { times }, body }) => Response.json([param, body.text.repeat(times)]),
  });

  it("passes the decoded key, query and body to its handler, and refuses an out-of-range parameter, an unknown field or no body", async () => {
    const app = new Hono<ApiEnv>().post(
      echo.path,
      mount(echo, { turns: new CallerTurns(() => undefined) } as RouteServices).handler,
    );
    app.onError((error) => Response.json(error.message));
    const send = async (times: string, body: string): Promise<unknown> =>
      (
        await app.request(`/v1/counters/a%2Fb/echo?times=${times}`, {
          method: "POST",
          headers: JSON_TYPE,
          body,
        })
      ).json();
    expect(await send("2", '{"text":"x"}')).toEqual(["a/b", "xx"]);
    expect(await send("0", '{"text":"x"}')).toBeMessage("not a whole number", "times", "1", "9", '"0"');
    expect(await send("2", '{"txet":"x"}')).toBeMessage("unknown field", '"txet"', "text");
    expect(await send("2", "")).toBe("a body is needed");
  });

  it("appears in the OpenAPI document with its parameters, body and statuses, and in the help text", () => {
    const { paths, components } = openApiDocument("0", [echo]);
    const operation = paths["/v1/counters/{key}/echo"]?.["post"];
    expect(operation?.parameters).toMatchObject([
      { name: "key", in: "path" },
      { name: "times", required: false, schema: { type: "integer", minimum: 1, maximum: 9, default: 1 } },
    ]);
    expect(Object.keys(operation?.responses ?? {})).toEqual(
      expect.arrayContaining(["200", "307", "401", "403", "415"]),
    );
    expect(components.schemas["EchoBody"]).toMatchObject({ required: ["text"] });
    expect(helpText([echo], "")).toMatch(/POST \/v1\/counters\/\{key\}\/echo +Echo the request/);
  });
});

describe("a request that sets invalid permissions", () => {
  const known = "read, increment, limit, count, write, customers, policies, operate";
  it.each([
    [
      "a new token with a misspelt permission",
      "POST",
      "/v1/tokens",
      '{"name":"shop","may":{"raed":[""]}}',
      message("unknown nested field", '"raed"', "may", known),
    ],
    [
      "anonymous access with a misspelt permission",
      "PUT",
      "/v1/access",
      '{"anyone":{"raed":[""]}}',
      message("unknown nested field", '"raed"', "anyone", known),
    ],
    [
      "a key prefix that is a string instead of a list",
      "PUT",
      "/v1/access",
      '{"anyone":{"read":"a"}}',
      message("string as array", "anyone.read", '"a"'),
    ],
    [
      "access settings without the anonymous permissions",
      "PUT",
      "/v1/access",
      "{}",
      message("missing field", "anyone"),
    ],
    [
      'the word "all" as the anonymous permissions',
      "PUT",
      "/v1/access",
      '{"anyone":"all"}',
      message("invalid anyone", '"all"'),
    ],
  ])("gets INVALID_BODY with an explanation for %s", async (_, method, path, body, detail) => {
    const headers = { ...JSON_TYPE, Authorization: `Bearer ${OPERATOR}` };
    const response = await makeBench().api.request(path, { method, headers, body });
    expect(await expectRefusal(response, "INVALID_BODY")).toMatchObject({ detail });
  });
});
