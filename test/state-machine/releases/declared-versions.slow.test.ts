/** The upgrade gate keeps an operation from older nodes only if the operation declares a `version`. */

import { expect, it } from "vitest";
import * as current from "../../../src/state-machine/entries/operations/all.ts";
import { importLatestRelease } from "../../support/latest-release.ts";

function listDefinitions(program: typeof current): ReturnType<typeof current.definitionOf>[] {
  return program.OPERATION_KINDS.map((kind) => program.definitionOf({ kind } as current.Operation));
}

it("every operation with a tag that the latest release cannot decode declares a version", async (context) => {
  const released = await importLatestRelease<typeof current>(context, [
    "src/state-machine/entries/operations/all.ts",
  ]);
  const known = new Set(listDefinitions(released).flatMap(({ tags }) => tags));
  const ungated = listDefinitions(current).flatMap(({ tags, version }) =>
    version === undefined ? tags : [],
  );
  expect(ungated.filter((tag) => !known.has(tag))).toEqual([]);
});
