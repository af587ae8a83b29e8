/** The program understands every command in the manual, and the manual shows every command for operators. */

import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { COMMANDS, parseCommandLine } from "../../src/cli/index.ts";
import { documents, ROOT } from "../repo/docs/blocks.ts";

const TEXT = documents()
  .filter((file) => /^docs\/(?!internals\/)/.test(file))
  // That page has generated synopses instead of examples, and lists every command by construction.
  .filter((file) => file !== "docs/reference/cli.md")
  .map((file) => readFileSync(`${ROOT}${file}`, "utf8"))
  .join("\n");

/** Command lines of the fenced blocks: whole `sh` blocks, and what follows a prompt elsewhere. */
function commandLines(): readonly string[] {
  const blocks = [...TEXT.matchAll(/^ *```(\w*)\n([\s\S]*?)^ *```$/gm)];
  const lines = blocks.flatMap(([, language, body = ""]) => {
    const joined = body
      .replaceAll(/\\\n/g, " ")
      .split("\n")
      .map((line) => line.trimStart());
    return language === "sh" ? joined : joined.flatMap((line) => /^ *\$ (.*)$/.exec(line)?.[1] ?? []);
  });
  const prose = TEXT.replaceAll(/^ *```[\s\S]*?^ *```$/gm, "");
  const inline = [...prose.matchAll(/`(raftally [^`\n]+)`/g)].map(([, line = ""]) =>
    // A sentence may name a command without its arguments.
    COMMANDS.some(({ name }) => line === `raftally ${name}`) ? `${line} --help` : line,
  );
  return [...new Set([...lines, ...inline].filter((line) => line.startsWith("raftally ")))];
}

/** As a shell would hand it over: without comments, operators, redirections, and what the reader has to fill in. */
function wordsOf(line: string): readonly string[] {
  const whole = line
    .replace(/\$\(\([^)]*\)\)/g, "1")
    .replace(/\$\([^)]*\)|"\$\w+"|(?<=--reason )"[^"]*"/g, "x")
    .replace(/ +(?:#|&&|\|\| |[|>] ).*$/, "")
    .replace("--members …", "")
    .replace(" …", "");
  return whole
    .split(/ +/)
    .slice(1)
    .filter((word) => word !== "");
}

/** Commands for whoever counts. (Those that begin with `local` break a local cluster, for a show.) */
const COUNTING: ReadonlySet<string> = new Set(
  "cluster incr get list set expire confirm release resize delete allocate sum watch top holds history events usage".split(
    " ",
  ),
);

describe("the manual", () => {
  it.each(commandLines())("shows only commands that the CLI's argument parser accepts: `%s`", (line) => {
    expect(parseCommandLine(wordsOf(line), {}).kind).toMatch(/^(?:run|help)$/);
  });

  it("shows every operator command at least once", () => {
    const shown = commandLines().map((line) => wordsOf(line).join(" "));
    const operating = COMMANDS.map(({ name }) => name).filter(
      (name) => !COUNTING.has(name) && !name.startsWith("local "),
    );
    for (const name of operating)
      expect(
        shown.filter((line) => line.startsWith(name)),
        name,
      ).not.toEqual([]);
  });
});
