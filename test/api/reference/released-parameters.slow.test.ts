/** Generated clients take positional arguments in the order of the OpenAPI document, so new parameters must come last. */

import { join } from "node:path";
import { expect, it } from "vitest";
import type { OpenApiDocument } from "../../../src/api/reference/openapi-document.ts";
import { requires } from "../../support/capability.ts";
import { checkOutRelease, LATEST_RELEASE } from "../../support/released.ts";
import { DOCUMENT } from "../kits/contract.ts";

async function loadDocument(commit: string): Promise<OpenApiDocument> {
  const folder = join(checkOutRelease(commit), "src/api");
  const { openApiDocument } = await import(join(folder, "reference/openapi.ts"));
  const { ROUTES } = await import(join(folder, "routes/all.ts"));
  return openApiDocument("0", ROUTES);
}

/** By method and path. */
function listParameters({ paths }: OpenApiDocument): Map<string, string[]> {
  return new Map(
    Object.entries(paths).flatMap(([path, item]) =>
      Object.entries(item).map(
        ([method, { parameters }]) =>
          [`${method.toUpperCase()} ${path}`, parameters.map((one) => `${one.in} ${one.name}`)] as const,
      ),
    ),
  );
}

it("each route's OpenAPI parameters are still in the order of the latest release", async (context) => {
  requires(context, "history");
  const released = listParameters(await loadDocument(LATEST_RELEASE.commit));
  const current = listParameters(DOCUMENT);
  expect(released.has("POST /v1/counters/{key}/increment")).toBe(true);
  const moved = [...released].filter(
    ([route, names]) => current.has(route) && names.some((name, at) => current.get(route)?.[at] !== name),
  );
  expect(moved.map(([route]) => route)).toEqual([]);
});
