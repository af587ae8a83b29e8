import { readFileSync } from "node:fs";
import { join } from "node:path";
import { rolldown } from "rolldown";
import { expect, it, onTestFinished } from "vitest";
import client from "../../rolldown.client.config.ts";
import server from "../../rolldown.config.ts";
import { ROOT } from "../support/build-once.ts";
import { PAGE } from "../support/bundle.ts";

it.each(["preact", "uplot", "rolldown", "vite"])("the build writes the MIT license of %s", (name) => {
  const sections = readFileSync(join(PAGE, "THIRD-PARTY-LICENSES.md"), "utf8").split(/^## /m);
  const section = sections.find((text) => text.startsWith(`${name} `));
  expect(section).toMatch(/Copyright \(c\).*Permission is hereby granted.*SOFTWARE\.\s*$/s);
});

// Only the dashboard's build collects licenses. Code that another build starts to bundle needs its notice too.
it.each([
  ["the server", server, ["\0rolldown/runtime.js"]],
  ["raftally-client", client, []],
])("%s bundles no third-party code without a license notice", async (_name, config, licensed) => {
  const build = await rolldown(config);
  onTestFinished(() => build.close());
  for (const options of [config.output].flat()) {
    const { output } = await build.generate(options);
    const modules = output.flatMap((file) => (file.type === "chunk" ? file.moduleIds : []));
    expect(modules.filter((id) => !id.startsWith(join(ROOT, "src")))).toEqual(licensed);
  }
});
