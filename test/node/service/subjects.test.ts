import * as fc from "fast-check";
import { expect, it } from "vitest";
import { escapeSubject, isShortened, unescapeSubject } from "../../../src/node/service/index.ts";
import { keyProblem, SUBJECT_BYTES_MAX } from "../../../src/state-machine/index.ts";
import { ownSeed } from "../../support/cases.ts";

const PARTS = [
  ":",
  "%",
  "%3A",
  "u",
  "D800",
  "\0",
  "\u0085",
  "\ud800",
  "\udc00",
  "é",
  "a".repeat(130),
  `~${"0".repeat(64)}`,
];
const subjects = fc.array(fc.constantFrom(...PARTS), { maxLength: 8 }).map((parts) => parts.join(""));
const RUNS = { seed: ownSeed(1), numRuns: 2_000 };

it("escapes any rate-limit subject into a valid key segment without colons, which unescapes to the original unless it was cut for length", async () => {
  await fc.assert(
    fc.property(subjects, (subject) => {
      const segment = escapeSubject(subject);
      expect(segment).not.toContain(":");
      expect(keyProblem(`p:${segment}`)).toBeUndefined();
      expect(Buffer.byteLength(segment)).toBeLessThanOrEqual(SUBJECT_BYTES_MAX);
      if (isShortened(segment)) expect(escapeSubject(unescapeSubject(segment))).not.toBe(segment);
      else expect(unescapeSubject(segment)).toBe(subject);
    }),
    RUNS,
  );
});
