import { type OutputChunk, rolldown } from "rolldown";
import { expect, it } from "vitest";
import config from "../../rolldown.config.ts";

it("the bundled client does not use import.meta, which browser bundles lack", async () => {
  const build = await rolldown(config);
  const { output } = await build.generate(config.output);
  await build.close();
  const chunks = new Map(
    output
      .filter((file): file is OutputChunk => file.type === "chunk")
      .map((chunk) => [chunk.fileName, chunk]),
  );
  const client = new Set(["client/index.js"]);
  for (const name of client) for (const next of chunks.get(name)?.imports ?? []) client.add(next);
  const knowing = [...chunks.values()].filter(({ code }) => code.includes("import.meta"));
  expect(knowing.map(({ fileName }) => fileName).filter((name) => client.has(name))).toEqual([]);
  // Others find their files by it.
  expect(knowing.length).toBeGreaterThan(3);
  expect([...chunks.values()].filter(({ code }) => code.includes("__placeOf"))).toEqual([]);
});
