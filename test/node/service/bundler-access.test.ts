import { expect, it } from "vitest";
import { ACCESS_CHANGED } from "../../../src/node/decide/refusals.ts";
import { Bundler } from "../../../src/node/service/bundler.ts";

it("puts consecutive writes into separate batches, in order, if they were authorized under different versions of the access rules", async () => {
  const bundles: unknown[] = [];
  const bundler = new Bundler(({ accessVersion, commands }, onResult) => {
    bundles.push([accessVersion, commands]);
    onResult(ACCESS_CHANGED);
  });
  const command = { operation: { kind: "add", key: "a", by: 1n } } as const;
  await Promise.all([1, 1, 2, undefined, undefined, 1].map((version) => bundler.write(command, version)));
  expect(bundles).toEqual([
    [1, 2],
    [2, 1],
    [undefined, 2],
    [1, 1],
  ]);
});
