import { readFileSync } from "node:fs";
import { expect, it } from "vitest";

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8");

it("the Python package's pyproject.toml has the same version as package.json", () => {
  const { version } = JSON.parse(read("package.json")) as { version: string };
  expect(/^version = "(.*)"$/m.exec(read("clients/python/pyproject.toml"))?.[1]).toBe(version);
});
