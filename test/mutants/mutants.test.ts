import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { describe, expect, it } from "vitest";
import {
  CATALOGUE,
  EQUIVALENTS,
  isDeclared,
  MUTANTS,
  type Mutant,
  parseCatalogue,
  plant,
  sourcesOf,
  testOf,
} from "./catalogue.ts";
import { isDataMutant, isSeedOfEveryRun, isTestOfEveryRun } from "./data-mutants.ts";
import { KILLING_SEEDS } from "./seeds.ts";

const ROOT = new URL("../../", import.meta.url);

function textOf(path: string): string {
  return readFileSync(new URL(path, ROOT), "utf8");
}

/** Everything under a folder that is written in TypeScript, as one text. */
function codeUnder(folder: string): string {
  const names = readdirSync(new URL(`${folder}/`, ROOT), { recursive: true, encoding: "utf8" });
  return names
    .filter((name) => name.endsWith(".ts"))
    .map((name) => textOf(`${folder}/${name}`))
    .join("\n");
}

const SOURCES = sourcesOf(fileURLToPath(ROOT));

const planted = new Map<Mutant, ReturnType<typeof plant>>();

/** The changed files. Planting them all takes a while, so each is planted once. */
function filesWith(mutant: Mutant): ReturnType<typeof plant> {
  const files = planted.get(mutant) ?? plant(mutant, SOURCES);
  planted.set(mutant, files);
  return files;
}

describe("each mutant", () => {
  it.each(CATALOGUE.map((mutant) => [mutant.name, mutant] as const))(
    "%s has a diff that still applies to the sources and changes them",
    (_name, mutant) => {
      const files = filesWith(mutant);
      expect(files.size).toBeGreaterThan(0);
      for (const [path, text] of files) expect(text).not.toBe(SOURCES.get(path));
    },
  );

  it("has a unique name and a unique diff", () => {
    const names = CATALOGUE.map(({ name }) => name);
    expect(new Set(names).size).toBe(names.length);
    const changes = CATALOGUE.map((mutant) => JSON.stringify([...filesWith(mutant)]));
    expect(new Set(changes).size).toBe(changes.length);
  });
});

describe("the catalogue of mutants", () => {
  it("has at least 45 mutants, each with a test or a simulator check that kills it", () => {
    expect(MUTANTS.length).toBeGreaterThanOrEqual(45);
    const without = MUTANTS.filter(({ simulator, tests }) => simulator.length + tests.length === 0);
    expect(without.map(({ name }) => name)).toEqual([]);
  });

  it("names only tests that exist as the tests that must catch a mutant", () => {
    const missing = MUTANTS.flatMap(({ tests }) => tests).filter((declared) => {
      const { file, title } = testOf(declared);
      return title === "" || !titlesIn(withStories(file)).some((known) => mayBe(known, title));
    });
    expect(missing).toEqual([]);
  });

  it("names only simulator checks and assertions that exist as the checks that must catch a mutant", () => {
    const checkers = codeUnder("test/sim") + textOf("test/state-machine/model/credit-invariants.ts");
    const assertions = codeUnder("src") + checkers + textOf("test/state-machine/kits/contracts.ts");
    const missing = MUTANTS.flatMap(({ simulator }) => simulator).filter((declared) => {
      if (declared === "hang") return false;
      const rule = /^(?:assert|error): (.*)$/.exec(declared)?.[1];
      return !(rule === undefined ? checkers : assertions).includes(`"${rule ?? declared}`);
    });
    expect(missing).toEqual([]);
  });

  it("names a test or a seed of plain .ci/run for each mutant of Raft and the store that risks data", () => {
    const unguarded = MUTANTS.filter((mutant) => isDataMutant(mutant, filesWith(mutant)))
      .filter(({ tests }) => !tests.some(isTestOfEveryRun))
      .filter(({ name, simulator }) => simulator.length === 0 || !isSeedOfEveryRun(KILLING_SEEDS[name]));
    expect(unguarded.map(({ name }) => name)).toEqual([]);
  });

  it("gives a written proof for each equivalent mutant", () => {
    for (const { proof } of EQUIVALENTS) expect(proof?.length).toBeGreaterThan(80);
  });
});

/** The text of a test file, and of the `-stories.ts` files that it imports from its folder. */
function withStories(file: string): string {
  const text = textOf(file);
  const imports = [...text.matchAll(/from "\.\/([\w-]+-stories\.ts)"/g)];
  return text + imports.map(([, name = ""]) => textOf(file.replace(/[^/]+$/, name))).join("\n");
}

/** What stands between the quotes behind `it(` or `story(`, or behind the table of an `it.each`. */
function titlesIn(text: string): readonly string[] {
  const quoted = "\\(\\s*(?:\"([^\"\\n]*)|'([^'\\n]*)|`([^`\\n]*))";
  return [...text.matchAll(new RegExp(`(?:\\bit(?:\\.concurrent)?|[sS]tory|\\))${quoted}`, "g"))].map(
    ([, double, single, template]) => double ?? single ?? template ?? "",
  );
}

/** Whether a title in the code may be what was declared; what stands behind a `%s` is known only when it runs. */
function mayBe(known: string, declared: string): boolean {
  const fixed = /^(.*?)%[a-z]/.exec(known)?.[1];
  return (
    isDeclared(known, declared) || (fixed !== undefined && fixed.length > 6 && declared.startsWith(fixed))
  );
}

describe("a section of the mutant catalogue", () => {
  const section = `# Subject

## two-is-three

A number is
one too high

- simulator: I8
- test/raft/log.test.ts > counts
- slow

\`\`\`diff
 const one = add(1, 0);
-const two = add(1, 1);
+const two = add(1, 2);
\`\`\`
`;
  const sources = new Map([
    ["src/a.ts", "const one = add(1, 0);\nconst two = add(1, 1);\nconst three = 3;\n"],
    ["src/b.ts", "const one = add(1, 0);\nconst two = 2;\n"],
  ]);
  const read = (text: string): Mutant => {
    const [mutant] = parseCatalogue(text);
    if (mutant === undefined) throw new Error("the text has a section");
    return mutant;
  };

  it("is parsed into the mutant's name, description, killing tests and diff", () => {
    const mutant = read(section);
    expect(mutant).toMatchObject({ name: "two-is-three", stands: "A number is one too high", slow: true });
    expect(mutant).toMatchObject({
      simulator: ["I8"],
      tests: ["test/raft/log.test.ts > counts"],
      proof: undefined,
    });
    expect([...plant(mutant, sources)]).toEqual([
      ["src/a.ts", "const one = add(1, 0);\nconst two = add(1, 2);\nconst three = 3;\n"],
    ]);
  });

  it("is a data mutant if it changes Raft or the store, unless it gives a reason why it risks no data", () => {
    const isData = (text: string, path: string): boolean => isDataMutant(read(text), new Map([[path, ""]]));
    expect(isData(section, "src/raft/a.ts")).toBe(true);
    expect(isData(section, "src/store/a.ts")).toBe(true);
    expect(isData(section, "src/api/a.ts")).toBe(false);
    expect(isData(section.replace("- slow", "- risks no data: it only reads"), "src/store/a.ts")).toBe(false);
    expect(() => read(section.replace("- slow", "- risks no data: "))).toThrow("risks no data");
  });

  it("still applies after its code was moved to another file and reformatted", () => {
    const moved = new Map([
      ["src/c.ts", "{\n  const one = add(1, 0);\n  const two = add(\n    1,\n    1,\n  );\n}\n"],
    ]);
    expect([...plant(read(section), moved)]).toEqual([
      ["src/c.ts", "{\n  const one = add(1, 0);\nconst two = add(1, 2);\n}\n"],
    ]);
  });

  it("fails to apply if its code is missing from the sources, or occurs twice", () => {
    expect(() => plant(read(section), new Map([["src/b.ts", "const two = 2;"]]))).toThrow(
      "does not stand in the sources",
    );
    const twice = new Map([...sources, ["src/c.ts", sources.get("src/a.ts") ?? ""]]);
    expect(() => plant(read(section), twice)).toThrow("in several places (src/a.ts, src/c.ts)");
  });

  it.each([
    ["no description of the bug", section.replace("A number is\none too high\n", ""), "what it stands for"],
    ["a diff that changes nothing", section.replace(/^-const.*\n^\+const.*\n/m, ""), "changes nothing"],
    ["no diff block", section.slice(0, section.indexOf("```")), "plants nothing"],
    [
      "a diff line with an unknown prefix",
      section.replace(" const one", "~const one"),
      "neither space, - nor +",
    ],
    [
      "a list item that is neither a test nor a simulator check",
      section.replace("- slow", "- somebody"),
      "nothing that is known: - somebody",
    ],
  ])("fails to parse, with an error that names the defect, if it has %s", (_what, broken, message) => {
    expect(broken).not.toBe(section);
    expect(() => parseCatalogue(broken)).toThrow(message);
  });
});
