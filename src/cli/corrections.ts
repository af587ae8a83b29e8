/** Builds the usage errors for mistyped command lines, each with the line that the user probably meant. */

import { suggest, visible } from "../base/index.ts";
import { FORMAT_FLAGS, findCommandHint, findFlagAlias, translateAlias } from "./aliases.ts";
import { COMMANDS, findByName, GROUPS, getOption, normalizeWord } from "./commands.ts";
import {
  type Command,
  type CommandGroup,
  describeInvalid,
  readValue,
  SHARED,
  UsageError,
} from "./shared/index.ts";

export function unknownCommand(words: readonly string[]): UsageError {
  const [first = ""] = words;
  const hint = findCommandHint(first);
  if (hint !== undefined) return new UsageError(`unknown command ${first}: ${hint}`);
  const names = [
    ...COMMANDS.flatMap(({ name, aliases = [] }) => [name, ...aliases]),
    ...GROUPS.map(({ name }) => name),
  ];
  const word = suggest(
    normalizeWord(first),
    names.filter((name) => !name.includes(" ")),
  );
  const near = word === undefined ? undefined : (findByName(word)?.name ?? word);
  const suggestion = translateAlias(words) ?? (near === undefined ? undefined : [near, ...words.slice(1)]);
  return new UsageError(
    `unknown command ${first}${didYouMean(commandName(suggestion))}`,
    undefined,
    suggestion,
  );
}

/** Returns the command name at the start of a line: one word, or two for a command of a group. */
function commandName(line: readonly string[] | undefined): string | undefined {
  return line?.slice(0, GROUPS.some(({ name }) => name === line[0]) ? 2 : 1).join(" ");
}

export function unknownSubcommand(group: CommandGroup, word: string, rest: readonly string[]): UsageError {
  const prefix = `${group.name} `;
  const words = COMMANDS.flatMap(({ name }) => (name.startsWith(prefix) ? name.slice(prefix.length) : []));
  if (word.startsWith("-")) {
    return new UsageError(
      `raftally ${group.name} needs one of these commands: ${words.join(", ")}`,
      group.name,
    );
  }
  const near = suggest(normalizeWord(word), words);
  const suggestion = near === undefined ? undefined : [group.name, near, ...rest];
  const hint = didYouMean(near === undefined ? undefined : prefix + near);
  return new UsageError(`unknown command ${group.name} ${word}${hint}`, group.name, suggestion);
}

interface FlagToken {
  readonly index: number;
  readonly name: string;
  readonly rawName: string;
  readonly value?: string | undefined;
  readonly inlineValue?: boolean | undefined;
}

export function unknownFlag(
  command: Command,
  args: readonly string[],
  token: FlagToken,
  known: readonly string[],
): UsageError {
  const { index, name, rawName, value, inlineValue } = token;
  const instead = (words: readonly string[], length: number): readonly string[] => [
    ...command.name.split(" "),
    ...args.toSpliced(index, length, ...words),
  ];
  const message = `raftally ${command.name} has no option ${rawName}`;
  const given = inlineValue === true ? value : args[index + 1];
  if (FORMAT_FLAGS.includes(name) && known.includes("json") && given === "json") {
    const suggestion = instead(["--json"], inlineValue === true ? 1 : 2);
    return new UsageError(`${message}${didYouMean("--json")}`, command.name, suggestion);
  }
  const position = command.positionals.findIndex(
    (word) => word.replace(/^\[|\]$|\.{3}$/g, "").toLowerCase() === name,
  );
  if (position >= 0 && given !== undefined) {
    // A positional argument was given as a flag, as in `--key visits`. Suggest the bare value: before the other
    // arguments if it is the command's first positional, and after them otherwise.
    const rest = args.toSpliced(index, inlineValue === true ? 1 : 2);
    const words = position === 0 ? [given, ...rest] : [...rest, given];
    const hint = `: ${command.positionals[position]} is specified without a flag`;
    return new UsageError(message + hint, command.name, [...command.name.split(" "), ...words]);
  }
  const owner = COMMANDS.find(({ options }) => Object.values(options).some(({ flag }) => flag === name));
  const near = findFlagAlias(name, known) ?? (owner === undefined ? suggest(name, known) : undefined);
  if (near === undefined) {
    if (owner === undefined) return new UsageError(message, command.name);
    // The flag belongs to another command (`owner`), as --prefix in `get --prefix a:` belongs to `list`. Suggest that
    // command only if both commands are reads, because a mistyped option must never lead to a suggested write.
    const bothRead = [command, owner].every(({ options }) => "consistency" in options);
    const line = bothRead ? [owner.name, ...args] : undefined;
    return new UsageError(`${message}; it belongs to raftally ${owner.name}`, command.name, line);
  }
  const suggestion = instead([`--${near}${inlineValue === true ? `=${value}` : ""}`], 1);
  return new UsageError(`${message}${didYouMean(`--${near}`)}`, command.name, suggestion);
}

function didYouMean(suggestion: string | undefined): string {
  return suggestion === undefined ? "" : `; did you mean ${suggestion}?`;
}

export function missingArgument(
  { name }: Command,
  args: readonly string[],
  last: string | undefined,
  missing: string,
): UsageError {
  // Suggest `set visits 5` for `set visits=5`.
  const pair = /^(.+)=([^=]+)$/s.exec(last ?? "")?.slice(1);
  const suggestion = pair && [...name.split(" "), ...args.flatMap((word) => (word === last ? pair : word))];
  return new UsageError(`raftally ${name} needs ${article(missing)} ${missing}`, name, suggestion);
}

/** Returns "a" or "an" for a placeholder. U is left out of the vowels because of "a URL". */
function article(word: string): string {
  return /^[AEIO]/.test(word) ? "an" : "a";
}

export function extraArgument(
  command: Command,
  args: readonly string[],
  flags: ReadonlyMap<string, unknown>,
  extra: string,
): UsageError {
  const { name, positionals, unflagged: [further] = [] } = command;
  const suggestion = correctExtraArgument(command, args, extra);
  const line = suggestion === undefined ? undefined : [...name.split(" "), ...suggestion];
  const words = positionals.map((word) => word.replace(/^\[|\]$/g, ""));
  if (further !== undefined) {
    const { placeholder = "", read } = getOption(command, further);
    const parsed = readValue<unknown>(read, extra);
    if (!parsed.ok && !flags.has(further)) {
      return new UsageError(
        describeInvalid(`the ${placeholder} of raftally ${name}`, extra, parsed),
        name,
        line,
      );
    }
    words.push(placeholder);
  }
  const takes = words.length === 0 ? "takes no arguments" : `takes one ${words.join(" and one ")}`;
  return new UsageError(`unexpected argument "${visible(extra)}": raftally ${name} ${takes}`, name, line);
}

/** Suggests a correction of the arguments that makes the extra argument valid. Returns undefined if there is none. */
function correctExtraArgument(
  command: Command,
  args: readonly string[],
  extra: string,
): readonly string[] | undefined {
  const { options, unflagged = [] } = command;
  // Suggest `set visits 5` for `set visits = 5`.
  if (args.includes("=")) return args.filter((word) => word !== "=");
  const at = args.indexOf(extra);
  if ("data" in options && /^[~./]/.test(extra)) return args.toSpliced(at, 0, "--data");
  if ("url" in options && SHARED.url.read(extra).ok) return args.toSpliced(at, 0, "--url");
  for (const option of unflagged) {
    const read = readValue(getOption(command, option).read, extra);
    if (!read.ok && read.suggestion !== undefined) return args.with(at, read.suggestion);
  }
  return undefined;
}

/** Returns the arguments with the value of the flag at index `at` replaced. */
export function corrected(args: readonly string[], at: number, value: string): readonly string[] {
  const [, flag] = /^(--[a-z-]+)=/.exec(args[at] ?? "") ?? [];
  return flag === undefined ? args.with(at + 1, value) : args.with(at, `${flag}=${value}`);
}
