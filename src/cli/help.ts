/** Builds the help texts from the command declarations. */

import { COMMANDS, GROUPS, SECTIONS } from "./commands.ts";
import {
  type Command,
  type CommandGroup,
  EXIT,
  EXIT_MEANINGS,
  type Example,
  type Option,
  SHARED,
  wrap,
} from "./shared/index.ts";

export function generalHelp(): string {
  const toRow = (command: Command) =>
    GROUPS.find(({ name }) => command.name.startsWith(`${name} `)) ?? command;
  return `${[
    "raftally: a replicated counter service that does not lose counts.",
    "",
    "Usage: raftally COMMAND [options]",
    ...Object.entries(SECTIONS).flatMap(([heading, commands]) => [
      "",
      `${heading}:`,
      ...list([...new Set(commands.map(toRow))]),
    ]),
    "",
    ...wrap("To get started, run a local cluster in one terminal and use it from another:", 0),
    "",
    "  raftally cluster",
    "  raftally incr visits",
    "  raftally list",
    "",
    ...wrap(
      "Run raftally COMMAND --help for the options and examples of a command. Flags take precedence over " +
        "RAFTALLY_* environment variables.",
      0,
    ),
  ].join("\n")}\n`;
}

export function groupHelp({ name: group, about }: CommandGroup): string {
  const commands = COMMANDS.filter(({ name }) => name.startsWith(`${group} `));
  return `${[
    `Usage: raftally ${group} COMMAND [options]`,
    ...about.flatMap((paragraph) => ["", ...wrap(paragraph, 0)]),
    "",
    "Commands:",
    ...list(commands),
    "",
    ...wrap(`Run raftally ${group} COMMAND --help for the options and examples of a command.`, 0),
  ].join("\n")}\n`;
}

function list(rows: readonly { readonly name: string; readonly summary: string }[]): string[] {
  const widest = Math.max(...rows.map(({ name }) => name.length));
  return rows.map(({ name, summary }) => `  ${name.padEnd(widest)}  ${summary}`);
}

export function commandHelp(command: Command): string {
  const rows = Object.entries({ ...command.options, help: SHARED.help }).map(
    ([name, option]) => [formatFlag(option), describeOption(option, command.defaults?.[name])] as const,
  );
  const column = Math.max(...rows.map(([left]) => left.length)) + 4;
  return `${[
    `Usage: ${["raftally", command.name, ...command.positionals, ...unflagged(command), "[options]"].join(" ")}`,
    ...[toSentence(command.summary), ...command.about].flatMap((paragraph) => ["", ...wrap(paragraph, 0)]),
    "",
    ...formatAliases(command),
    "Options:",
    ...rows.flatMap(([left, right]) => twoColumns(`  ${left}`, right, column)),
    "",
    "Examples:",
    ...command.examples.flatMap(formatExample),
    "",
    "Exit codes:",
    ...command.exits.flatMap((name) => twoColumns(`  ${EXIT[name]}`, EXIT_MEANINGS[name], 5)),
  ].join("\n")}\n`;
}

function toSentence(summary: string): string {
  return `${summary.charAt(0).toUpperCase()}${summary.slice(1)}.`;
}

/** Returns the placeholder for an option that may be given without its flag, such as the `[N]` in `incr KEY [N]`. */
function unflagged({ options, unflagged: [name] = [] }: Command): readonly string[] {
  return name === undefined ? [] : [`[${options[name]?.placeholder}]`];
}

function formatAliases({ aliases = [] }: Command): readonly string[] {
  return aliases.length === 0 ? [] : [`Aliases: ${aliases.join(", ")}`, ""];
}

function formatFlag({ flag, placeholder }: Option<unknown>): string {
  return placeholder === undefined ? `--${flag}` : `--${flag} ${placeholder}`;
}

function describeOption({ help, fallbackText, env }: Option<unknown>, own: string | undefined): string {
  const shown = own ?? fallbackText;
  const notes = [shown === undefined ? [] : [`default ${shown}`], env ?? []].flat();
  return notes.length === 0 ? help : `${help} (${notes.join("; ")})`;
}

function formatExample({ description: does, line }: Example): string[] {
  return [`  # ${does}`, ...line.split("\n").map((part) => `  ${part}`)];
}

/** Lays out `left` and `right` side by side. `right` is wrapped, and each of its lines is indented to `column`. */
function twoColumns(left: string, right: string, column: number): string[] {
  const lines = wrap(right, column);
  return lines.map((line, at) => (at === 0 ? left.padEnd(column) + line.slice(column) : line));
}
