import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { z } from "zod";
import { ENDPOINTS_FILE, generatedEndpoints } from "../../scripts/docs/client-endpoints.ts";
import { generatedWire, WIRE_FILE } from "../../scripts/docs/client-wire.ts";
import { periodOptions } from "../../src/api/request/period.ts";
import { query } from "../../src/api/request/query.ts";
import { ROUTES } from "../../src/api/routes/all.ts";

it("src/client/encoding/wire.ts is what `npm run docs` generates from the schemas", () => {
  expect(readFileSync(WIRE_FILE, "utf8")).toBe(generatedWire());
});

it("src/client/encoding/endpoints.ts is what `npm run docs` generates from the routes", () => {
  expect(readFileSync(ENDPOINTS_FILE, "utf8")).toBe(generatedEndpoints());
});

function generateWithParameter(id: string, schema: z.ZodType): string {
  return generatedEndpoints(
    ROUTES.map((route) => (route.id === id ? { ...route, query: query({ added: schema }) } : route)),
  );
}

it("a new parameter of a route enters the table of endpoints with the type of its schema", () => {
  expect(generateWithParameter("readPlan", periodOptions.at)).toContain("{ added: TIME }");
});

it("a parameter of a type that the client cannot send stops the generator", () => {
  expect(() => generateWithParameter("readPlan", z.array(z.string()))).toThrow("added has a known type");
});
