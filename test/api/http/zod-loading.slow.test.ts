/** Loading zod slows down the start, so the main thread and the published client may import only types from the schemas. */

import { execFileSync } from "node:child_process";
import { expect, it } from "vitest";

/** Imports the folder in a new process, and returns whether that loaded zod. */
function loadsZod(folder: string): boolean {
  const entry = new URL(`../../../src/${folder}/index.ts`, import.meta.url).href;
  const script = `
    import { registerHooks } from "node:module";
    registerHooks({ resolve(name, context, next) { if (name === "zod") console.log(name); return next(name, context); } });
    await import(${JSON.stringify(entry)});`;
  return (
    execFileSync(process.execPath, ["--input-type=module", "--eval", script], { encoding: "utf8" }) !== ""
  );
}

it("importing the schemas loads the zod library, but importing the node or the client does not", () => {
  expect(["node/schemas", "node", "client"].filter(loadsZod)).toEqual(["node/schemas"]);
}, 60_000);
