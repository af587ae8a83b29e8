/** Keeps the differences between cluster versions in src/state-machine/behavior.ts. */

import { ban, type Rule } from "./rule.ts";

export const formatComparisons: Rule = ban({
  holds: "the state machine's code uses named behavior flags instead of comparing log format numbers",
  where: (path) => /^src\/state-machine\/.*\.ts$/.test(path),
  within: "text",
  patterns: [/format(?: \?\? [\w.]+\))? (?:[<>]=? |[=!]== \d)/gi, / [<>]=? [\w.#]*format\b/gi],
  offenders: {
    "a comparison of the format with a number": {
      "src/state-machine/a.ts": "const isNew = payload.format >= 4;",
    },
    "a comparison of the format with a constant": {
      "src/state-machine/a.ts": "const isOld = format < FIRST;",
    },
    "a test for one exact format": { "src/state-machine/a.ts": "const isOld = (format ?? 1) === 1;" },
    "a comparison with the format on its right side": {
      "src/state-machine/a.ts": "const isNew = 3 < query.format;",
    },
  },
  clean: {
    "src/state-machine/a.ts": "if (format !== OUTCOME_FORMAT) fail(findBehavior(format).sumsHolds);",
    "src/store/a.ts": "const isNew = format >= 4;",
  },
});
