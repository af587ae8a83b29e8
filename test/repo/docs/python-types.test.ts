import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { generatedPython } from "../../../scripts/docs/python-types.ts";

it("the Python client's checked-in types and error codes equal those that `npm run docs` generates", () => {
  for (const [path, text] of generatedPython()) expect(readFileSync(path, "utf8"), path).toBe(text);
});
