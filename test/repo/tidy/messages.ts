/** Keeps the wording of messages out of assertions, so that rewording a message changes one snapshot. */

import { parseSync, Visitor } from "rolldown/utils";
import { type Rule, violation } from "./rule.ts";
import { isScript, type SourceFile, type Tree } from "./tree.ts";

/** A test quotes a message if both have this many consecutive words. */
const WORDS = 5;

/** Files whose texts cannot be reworded. */
const FROZEN = [
  // The state machine stores these texts with remembered responses.
  /^src\/state-machine\//,
  // Redis clients match these texts.
  /^src\/redis\/(?:redis-errors|scripting\/driver)\.ts$/,
  // `doctor` parses this text of released nodes.
  /^src\/client\/doctor\/lag\.ts$/,
];

const TITLED = /^(?:it|test|describe)\b/;

interface Phrase {
  readonly offset: number;
  readonly text: string;
}

/** Every run of {@link WORDS} lower-case words in the file's strings and regular expressions, except in test titles. */
function findPhrases({ path, text }: SourceFile): Phrase[] {
  const literals: Phrase[] = [];
  const titles = new Set<number>();
  const add = ({ start, end }: { start: number; end: number }): void => {
    if (!titles.has(start)) literals.push({ offset: start, text: text.slice(start, end) });
  };
  new Visitor({
    CallExpression({ callee, arguments: [first] }) {
      if (first !== undefined && TITLED.test(text.slice(callee.start, callee.end))) titles.add(first.start);
    },
    Literal: add,
    TemplateElement: add,
  }).visit(parseSync(path, text).program);
  const pattern = new RegExp(`(?<![\\w'-])(?=((?:[A-Za-z]?[a-z]+[,:;.]? ){${WORDS - 1}}[a-z]+)\\b)`, "g");
  return literals.flatMap(({ offset, text }) =>
    [...text.replaceAll("\\", "").matchAll(pattern)].map(([, words = ""]) => ({ offset, text: words })),
  );
}

function checkMessages(tree: Tree): ReturnType<Rule["check"]> {
  const scripts = tree.files.filter(({ path }) => isScript(path));
  const sources = scripts.filter(({ path }) => path.startsWith("src/"));
  const isFrozen = ({ path }: SourceFile): boolean => FROZEN.some((pattern) => pattern.test(path));
  const phrases = (files: readonly SourceFile[]): Set<string> =>
    new Set(files.flatMap(findPhrases).map(({ text }) => text));
  const messages = phrases(sources);
  for (const frozen of phrases(sources.filter(isFrozen))) messages.delete(frozen);
  return scripts
    .filter(({ path }) => /^test\/.*\.test\.ts$/.test(path))
    .flatMap((file) => {
      const quoted = findPhrases(file).filter(({ text }) => messages.has(text));
      return [...new Map(quoted.reverse().map(({ offset, text }) => [offset, text]))]
        .reverse()
        .map(([offset, text]) => violation(file, offset, `quotes "${text}"`));
    });
}

const SOURCE = { "src/api/steps/read.ts": "fail(`the page is larger than the limit`);" };

export const messages: Rule = {
  holds: "tests assert codes and values, and leave the wording of messages to snapshots",
  check: checkMessages,
  offenders: {
    "an assertion that quotes a message in a string": {
      "test/api/read.test.ts": 'expect(text).toBe("it is larger than the limit");',
      ...SOURCE,
    },
    "an assertion that quotes a message in a regular expression": {
      "test/api/read.test.ts": "expect(text).toMatch(/is larger than the limit$/);",
      ...SOURCE,
    },
  },
  clean: {
    ...SOURCE,
    "src/state-machine/add.ts": 'refuse("would be above the maximum");',
    "test/api/read.test.ts": `it("refuses a page that is larger than the limit", () => {
      expect(text).toContain("the limit");
      expect(detail).toBe("would be above the maximum");
    });`,
  },
};
