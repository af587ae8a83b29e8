/** Keeps the differences between cluster versions in src/state-machine/behavior.ts. */

import { ban, type Rule } from "./rule.ts";

export const formatComparisons: Rule = ban({
  holds: "the state machine asks for a named rule instead of comparing payload formats",
  where: (path) => /^src\/state-machine\/.*\.ts$/.test(path),
  within: "text",
  patterns: [/format(?: \?\? [\w.]+\))? (?:[<>]=? |[=!]== \d)/gi, / [<>]=? [\w.#]*format\b/gi],
  offenders: {
    "a number": { "src/state-machine/a.ts": "const isNew = payload.format >= 4;" },
    "a constant": { "src/state-machine/a.ts": "const isOld = format < FIRST;" },
    "one format": { "src/state-machine/a.ts": "const isOld = (format ?? 1) === 1;" },
    "the reverse order": { "src/state-machine/a.ts": "const isNew = 3 < query.format;" },
  },
  clean: {
    "src/state-machine/a.ts": "if (format !== OUTCOME_FORMAT) fail(findBehavior(format).sumsHolds);",
    "src/store/a.ts": "const isNew = format >= 4;",
  },
});
