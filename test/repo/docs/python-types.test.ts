import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { generatedPython } from "../../../scripts/docs/python-types.ts";

it("has the Python types and error codes that `npm run docs` generates", () => {
  for (const [path, text] of generatedPython()) expect(readFileSync(path, "utf8"), path).toBe(text);
});
