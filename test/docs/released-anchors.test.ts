/** Links to the pages of release 0.2.0 keep their anchors. If you rename such a heading, add `<a id="OLD"></a>` below it. */

import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { GUIDES } from "../../src/api/reference/guides.ts";
import { anchorsOf } from "../tidy/documents.ts";
import { ROOT } from "./blocks.ts";

const RELEASED = JSON.parse(readFileSync(`${ROOT}test/docs/released-anchors.json`, "utf8")) as Record<
  string,
  string[]
>;

it.each(GUIDES)("$file has the anchors of /docs/$name", ({ name, file }) => {
  const anchors = anchorsOf(readFileSync(`${ROOT}docs/${file}`, "utf8"));
  expect(RELEASED[`/docs/${name}`]?.filter((anchor) => !anchors.includes(anchor))).toEqual([]);
});
