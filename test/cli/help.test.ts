import { describe, expect, it } from "vitest";
import { COMMANDS, GROUPS, parseCommandLine } from "../../src/cli/index.ts";
import { raftally } from "./terminal.ts";

describe("the CLI's help", () => {
  it("lists every top-level command and command group with its summary", async () => {
    const { out, exitCode } = await raftally(["--help"]);
    const single = COMMANDS.filter(({ name }) => !name.includes(" "));
    for (const { name, summary } of [...single, ...GROUPS]) {
      expect(out).toMatch(new RegExp(`^ {2}${name} +${summary}$`, "m"));
    }
    expect(exitCode).toBe(0);
  });

  it.each(GROUPS.map(({ name }) => name))(
    "lists the subcommands of `raftally %s`, identically for --help, for the help command, and if no subcommand is given",
    async (group) => {
      const { out, exitCode } = await raftally([group, "--help"]);
      for (const { name, summary } of COMMANDS.filter((command) => command.name.startsWith(`${group} `))) {
        expect(out).toMatch(new RegExp(`^ {2}${name} +${summary}$`, "m"));
      }
      expect(exitCode).toBe(0);
      expect((await raftally([group])).out).toBe(out);
      expect((await raftally(["help", group])).out).toBe(out);
    },
  );

  it.each(COMMANDS.map((command) => [command.name, command] as const))(
    "for `raftally %s` shows each option with its default and environment variable, within 92 columns",
    async (name, command) => {
      const { out } = await raftally([...name.split(" "), "--help"]);
      const flat = out.replaceAll(/\s+/g, " ");
      for (const [option, { flag, placeholder, help, env, fallbackText }] of Object.entries(
        command.options,
      )) {
        expect(flat).toContain(`--${flag}${placeholder === undefined ? "" : ` ${placeholder}`} `);
        expect(flat).toContain(help);
        if (env !== undefined) expect(flat).toContain(env);
        const shown = command.defaults?.[option] ?? fallbackText;
        if (shown !== undefined) expect(flat).toContain(`(default ${shown}`);
      }
      const prose = out.split("Examples:")[0] ?? "";
      expect(prose.split("\n").filter((line) => line.length > 92)).toEqual([]);
      expect(out).toContain("Exit codes:");
      expect((await raftally(["help", ...name.split(" ")])).out).toBe(out);
    },
  );

  it.each(COMMANDS.flatMap(({ examples }) => examples.map(({ line }) => line)))(
    "has only examples that the argument parser accepts: `%s`",
    (example) => {
      const environment: Record<string, string> = {};
      // help-recipes.slow.test.ts runs the shell code around such a command.
      const commands = /^\{ (.+) 2>&1/.exec(example)?.[1] ?? example;
      const lines = commands.replaceAll("\\\n", "").split("\n");
      for (const line of lines) {
        const [program, ...argv] = line.split(/ +/);
        if (program === "export") {
          const [name = "", ...value] = (argv[0] ?? "").split("=");
          environment[name] = value.join("=");
        } else {
          expect(program).toBe("raftally");
          expect(parseCommandLine(argv, environment).kind).toBe("run");
        }
      }
    },
  );

  it("says what each command does before it gives the details", async () => {
    for (const { name, summary } of COMMANDS) {
      const [, first = ""] = (await raftally([...name.split(" "), "--help"])).out.split("\n\n");
      expect(first.toLowerCase()).toBe(`${summary.toLowerCase()}.`);
    }
  });

  it("prints a command's usage for `help COMMAND`", async () => {
    expect((await raftally(["help", "incr"])).out).toContain("Usage: raftally incr KEY [N] [options]");
  });

  it("is suggested in the error for the unknown option --bye, along with the similar option --by", async () => {
    const { error, exitCode } = await raftally(["incr", "--bye", "3"]);
    expect(error).toBeMessage(
      "unknown option, without a correction",
      "--bye",
      "--by",
      "try: raftally incr --help",
    );
    expect(exitCode).toBe(2);
  });
});
