import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { readCorpus } from "../tool/case.ts";
import { storyOf } from "../tool/failure.ts";
import { tryCase } from "../tool/trial.ts";

const MINUTES = 300_000;
const CORPUS = readCorpus(join(import.meta.dirname, "../corpus"));

describe("the saved simulator cases that once found a bug", () => {
  it("include at least five cases, each with a description of its bug", () => {
    expect(CORPUS.length).toBeGreaterThan(4);
    for (const { name, case: one } of CORPUS) expect(one.showed, name).toBeDefined();
  });

  it.each(CORPUS)(
    "violate no invariant when replayed on the current code: $name",
    { timeout: MINUTES },
    ({ case: one }) => {
      const { broken, result } = tryCase(one);
      if (broken !== undefined) throw new Error(storyOf(one));
      expect(result).toBeDefined();
    },
  );
});
