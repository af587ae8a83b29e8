import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { preload } from "../../../src/api/metrics/preload.ts";

/** Writes the files of a package, and returns the path of a module beside them. */
function writePackage(files: Readonly<Record<string, string>>): string {
  const folder = mkdtempSync(join(tmpdir(), "raftally-preload-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const [name, code] of Object.entries(files)) writeFileSync(join(folder, name), code);
  return join(folder, "user.js");
}

it("loads each file after those that it requires, and lets the event loop turn in between", async () => {
  const note = (name: string): string =>
    `require("./log.js").push("${name}"); setImmediate(() => require("./log.js").push("turn"));`;
  const from = writePackage({
    "log.js": "module.exports = [];",
    "a.js": `require("./b.js"); require('./c'); require("node:fs"); ${note("a")}`,
    "b.js": `require("./c.js"); ${note("b")}`,
    "c.js": note("c"),
  });
  await preload("./a.js", from);
  expect(createRequire(from)("./log.js")).toEqual(["c", "turn", "b", "turn", "a"]);
});

it("ends despite a cycle and a missing file, and leaves errors to the real import", async () => {
  const from = writePackage({
    "a.js": '// require("./missing.js")\nexports.b = require("./b.js");',
    "b.js": 'exports.load = () => require("./a.js");',
    "broken.js": "throw new RangeError();",
  });
  await preload("./a.js", from);
  await preload("./broken.js", from);
  const load = createRequire(from);
  expect(load("./a.js").b.load()).toBe(load("./a.js"));
  expect(() => load("./broken.js")).toThrow(RangeError);
});
