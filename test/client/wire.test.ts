import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { generatedWire, WIRE_FILE } from "../../scripts/docs/client-wire.ts";

it("src/client/encoding/wire.ts is what `npm run docs` generates from the schemas", () => {
  expect(readFileSync(WIRE_FILE, "utf8")).toBe(generatedWire());
});
