/** Parses the command line and the environment. A flag overrides a variable, and a variable overrides the default. */

import { parseArgs } from "node:util";
import { defined, suggest, visible } from "../base/index.ts";
import {
  FORMAT_FLAGS,
  findCommandHint,
  findFlagAlias,
  translateAlias,
  translateHostFlags,
} from "./aliases.ts";
import { type Command, type CommandGroup, type Parsed, type Source, UsageError } from "./command.ts";
import { COMMANDS, GROUPS, OPTIONS } from "./commands.ts";
import { type Option, type Options, SHARED } from "./options.ts";
import { describeInvalid, readValue, unwrap } from "./values.ts";

/** What a command line asks for. */
type Request =
  | { readonly kind: "run"; readonly parsed: Parsed }
  /** `about` is undefined for the general help of the program. */
  | { readonly kind: "help"; readonly about: Command | CommandGroup | undefined }
  | { readonly kind: "version" };

export type Environment = Readonly<Record<string, string | undefined>>;

/** The options that every command accepts. */
const GLOBAL_OPTIONS: Options = { help: SHARED.help, version: SHARED.version };

/**
 * @param argv - the arguments after the program name.
 * @throws {UsageError} for the first mistake that is found.
 */
export function parseCommandLine(argv: readonly string[], environment: Environment): Request {
  refuseHost(argv, environment);
  const leading = leadingFlags(argv);
  const words = argv.slice(leading.length);
  const [first, ...others] = words;
  if (argv.length === 0 || isHelp(first)) return { kind: "help", about: undefined };
  if (first === "help") return { kind: "help", about: findCommand(others)?.found };
  if (first !== undefined && VERSION.includes(first)) return { kind: "version" };
  const named = findCommand(words);
  if (named === undefined)
    throw new UsageError(`the first argument must be a command, but it is ${first ?? argv[0]}`);
  if (named.kind === "group") return { kind: "help", about: named.found };
  const { found: command, rest } = named;
  const line = readLine(command, [...leading, ...rest]);
  if (line.flags.has("help")) return { kind: "help", about: command };
  if (line.flags.has("version")) return { kind: "version" };
  return { kind: "run", parsed: evaluate(command, assignPositionals(command, line), environment) };
}

/**
 * Throws a usage error that suggests --url if the user typed `-h HOST`, as in redis-cli, and the command line would be
 * valid with --url instead. In all other cases, `-h` shows the help.
 */
function refuseHost(argv: readonly string[], environment: Environment): void {
  const withUrl = translateHostFlags(argv);
  if (withUrl === undefined) return;
  const refusal = new UsageError("-h shows help; use --url to specify a node", undefined, withUrl);
  if (suggestedLine(refusal, environment) !== undefined) throw refusal;
}

/**
 * Applies the correction that `refusal` suggests, and then the corrections of any further usage errors, until the
 * command line is valid.
 * @returns the corrected line, or undefined if the corrections do not lead to a valid line.
 */
export function suggestedLine(refusal: UsageError, environment: Environment): readonly string[] | undefined {
  let line = refusal.suggestion;
  for (let corrections = 1; line !== undefined && corrections <= CORRECTIONS_MAX; corrections++) {
    try {
      parseCommandLine(line, environment);
      return line;
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      line = error.suggestion;
    }
  }
  return undefined;
}

const CORRECTIONS_MAX = 8;

const VERSION: readonly string[] = ["--version", "-v", "-V", "-version", "version"];

function isHelp(word: string | undefined): boolean {
  return word !== undefined && ["--help", "-h", "-help", "-?", "/?"].includes(word);
}

/**
 * Returns the options that precede the command name, as in `raftally --json get KEY`. Stops at a flag that is unknown,
 * or that takes a value in some commands but not in others.
 */
function leadingFlags(argv: readonly string[]): readonly string[] {
  let end = 0;
  for (;;) {
    const [, flag, value] = /^--([a-z-]+)(=.*)?$/s.exec(argv[end] ?? "") ?? [];
    const called = OPTIONS.filter((each) => each.flag === flag);
    const [option] = called;
    const isClear = called.every(
      (each) => (each.placeholder === undefined) === (option?.placeholder === undefined),
    );
    if (option === undefined || !isClear || flag === "help" || flag === "version") break;
    end += option.placeholder === undefined || value !== undefined ? 1 : 2;
  }
  return argv.slice(0, end);
}

type Named =
  | { readonly kind: "command"; readonly found: Command; readonly rest: readonly string[] }
  /** The line names a group without a command, or asks for the help of the group. */
  | { readonly kind: "group"; readonly found: CommandGroup };

/**
 * Finds the command or group that the first words name. Returns undefined if there are no words, or if the first is a
 * flag.
 */
function findCommand(words: readonly string[]): Named | undefined {
  const [first, second, ...rest] = words;
  if (first === undefined || first.startsWith("-")) return undefined;
  const group = GROUPS.find(({ name }) => name === normalizeWord(first));
  if (group !== undefined) return findInGroup(group, second, rest);
  const found = findByName(first);
  if (found !== undefined) return { kind: "command", found, rest: words.slice(1) };
  const hint = findCommandHint(first);
  if (hint !== undefined) throw new UsageError(`unknown command ${first}: ${hint}`);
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
  throw new UsageError(
    `unknown command ${first}${didYouMean(commandName(suggestion))}`,
    undefined,
    suggestion,
  );
}

/** Returns the command name at the start of a line: one word, or two for a command of a group. */
function commandName(line: readonly string[] | undefined): string | undefined {
  return line?.slice(0, GROUPS.some(({ name }) => name === line[0]) ? 2 : 1).join(" ");
}

function findInGroup(group: CommandGroup, word: string | undefined, rest: readonly string[]): Named {
  if (word === undefined || word === "help" || isHelp(word)) return { kind: "group", found: group };
  const found = findByName(`${group.name} ${word}`);
  if (found !== undefined) return { kind: "command", found, rest };
  const prefix = `${group.name} `;
  const words = COMMANDS.flatMap(({ name }) => (name.startsWith(prefix) ? name.slice(prefix.length) : []));
  if (word.startsWith("-")) {
    throw new UsageError(
      `raftally ${group.name} needs one of these commands: ${words.join(", ")}`,
      group.name,
    );
  }
  const near = suggest(normalizeWord(word), words);
  const suggestion = near === undefined ? undefined : [group.name, near, ...rest];
  const hint = didYouMean(near === undefined ? undefined : prefix + near);
  throw new UsageError(`unknown command ${group.name} ${word}${hint}`, group.name, suggestion);
}

/** Finds a command by its name or an alias. As in redis-cli, the match is case-insensitive. */
function findByName(words: string): Command | undefined {
  const called = normalizeWord(words);
  return COMMANDS.find(({ name, aliases = [] }) => name === called || aliases.includes(called));
}

function normalizeWord(text: string): string {
  return withoutReturn(text).toLowerCase();
}

/** Removes the carriage return that a script with Windows line endings leaves on the last word of each line. */
function withoutReturn(word: string): string {
  return word.replace(/\r$/, "");
}

/** The arguments of a command, split into flags and positional arguments. */
interface Line {
  /** The unsplit arguments, from which corrections are built. */
  readonly args: readonly string[];
  readonly flags: Map<string, { readonly text: string; readonly at: number }>;
  readonly positionals: readonly string[];
}

function readLine(command: Command, argv: readonly string[]): Line {
  const options = Object.entries({ ...command.options, ...GLOBAL_OPTIONS });
  const byFlag = new Map(options.map(([name, option]) => [option.flag, { name, option }]));
  const shapes = options.map(
    ([, { flag, placeholder }]) =>
      [flag, { type: placeholder === undefined ? "boolean" : "string" }] as const,
  );
  const args = withTwoDashes(argv, byFlag);
  // Strict mode is off because the errors of parseArgs suggest no corrections. The tokens are validated below.
  const { tokens } = parseArgs({
    args: args.map(hideSign),
    options: { ...Object.fromEntries(shapes), help: { type: "boolean", short: "h" } },
    strict: false,
    allowPositionals: true,
    tokens: true,
  });
  const flags: Line["flags"] = new Map();
  const positionals: string[] = [];
  for (const token of tokens) {
    if (token.kind === "positional") positionals.push(withoutReturn(showSign(token.value)));
    if (token.kind !== "option") continue;
    const found = byFlag.get(withoutReturn(token.name));
    if (found === undefined) throw unknownFlag(command, args, token, [...byFlag.keys()]);
    const { name, option } = found;
    const before = flags.get(name);
    if (before !== undefined && option.isList !== true) {
      throw new UsageError(`${token.rawName} was specified twice`, command.name);
    }
    const text = flagText(command, option, showSign(token.value), token.inlineValue === true);
    flags.set(name, { text: before === undefined ? text : `${before.text},${text}`, at: token.index });
  }
  return { args, flags, positionals };
}

/**
 * Normalises known flags to two dashes. Users may type one dash, as for Go programs, or paste a long dash that a word
 * processor has substituted for `--`.
 */
function withTwoDashes(argv: readonly string[], byFlag: ReadonlyMap<string, unknown>): readonly string[] {
  const end = argv.indexOf("--");
  return argv.map((word, at) => {
    const [, flag = "", rest = ""] =
      /^(?:-|[\u2010-\u2015\u2212]{1,2})([a-z][a-z-]+)(=.*)?$/s.exec(word) ?? [];
    return byFlag.has(flag) && (end < 0 || at < end) ? `--${flag}${rest}` : word;
  });
}

/**
 * Returns true if the option has a fixed set of choices and `value` is one of them. This distinguishes a value that
 * starts with a dash, as in `--order -value`, from a flag.
 */
function isWord(option: Option<unknown>, value: string): boolean {
  return option.read(value).ok && !option.read("-").ok;
}

/**
 * Prefixes a negative number with NUL, because parseArgs would read it as short options. A real argument never contains
 * NUL.
 */
function hideSign(word: string): string {
  return /^-[0-9]+\r?$/.test(word) ? `\0${word}` : word;
}

function showSign<T extends string | undefined>(word: T): T {
  return (word?.startsWith("\0") === true ? word.slice(1) : word) as T;
}

/**
 * Returns the text of an option's value. A word that looks like the next flag is rejected, but a negative number is
 * accepted.
 */
function flagText(
  command: Command,
  option: Option<unknown>,
  value: string | undefined,
  inline: boolean,
): string {
  if (option.placeholder === undefined) return value ?? "true";
  if (value === undefined || (!inline && /^-(?![0-9])/.test(value) && !isWord(option, value))) {
    throw new UsageError(
      `--${option.flag} needs a value: --${option.flag} ${option.placeholder}`,
      command.name,
    );
  }
  return value;
}

interface FlagToken {
  readonly index: number;
  readonly name: string;
  readonly rawName: string;
  readonly value?: string | undefined;
  readonly inlineValue?: boolean | undefined;
}

function unknownFlag(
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
    (word) => word.replace(/^\[|\]$/g, "").toLowerCase() === name,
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

/**
 * Checks the number of positional arguments. An extra argument becomes the value of an option that may be given without
 * its flag (`Command.unflagged`), if such an option accepts it.
 */
function assignPositionals(command: Command, { args, flags, positionals: given }: Line): Line {
  const { name, positionals } = command;
  const line = (words: readonly string[]): readonly string[] => [...name.split(" "), ...words];
  const missing = positionals[given.length];
  if (missing !== undefined && !missing.startsWith("[")) {
    // Suggest `set visits 5` for `set visits=5`.
    const pair = /^(.+)=([^=]+)$/s.exec(given.at(-1) ?? "")?.slice(1);
    const suggestion =
      pair === undefined ? undefined : line(args.flatMap((word) => (word === given.at(-1) ? pair : word)));
    throw new UsageError(`raftally ${name} needs ${article(missing)} ${missing}`, name, suggestion);
  }
  const all = new Map(flags);
  for (const extra of given.slice(positionals.length)) {
    const option = findUnflaggedOption(command, extra);
    const before = option === undefined ? undefined : all.get(option);
    if (option === undefined || (before !== undefined && command.options[option]?.isList !== true)) {
      throw extraArgumentError(command, { args, flags: all, positionals }, extra);
    }
    const text = before === undefined ? extra : `${before.text},${extra}`;
    all.set(option, { text, at: args.indexOf(extra) });
  }
  return { args, flags: all, positionals: given.slice(0, positionals.length) };
}

/**
 * Returns the first option that accepts `word` as its value, among the command's options that may be given without a
 * flag.
 */
function findUnflaggedOption(command: Command, word: string): string | undefined {
  return command.unflagged?.find((name) => {
    // Any text is a valid glob, so treat a word as --match only if it contains a wildcard.
    if (name === "match") return /[*?[]/.test(word);
    return readValue(getOption(command, name).read, word).ok;
  });
}

function getOption({ options }: Command, name: string): Option<unknown> {
  return defined(options[name], "an unflagged option is one of the options of its command");
}

function extraArgumentError(command: Command, { args, flags }: Line, extra: string): UsageError {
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

/** Returns "a" or "an" for a placeholder. U is left out of the vowels because of "a URL". */
function article(word: string): string {
  return /^[AEIO]/.test(word) ? "an" : "a";
}

function evaluate(command: Command, { args, flags, positionals }: Line, environment: Environment): Parsed {
  const sources = new Map<string, Source>();
  const resolveValue = (name: string, option: Option<unknown>): unknown => {
    const flag = flags.get(name);
    const variable = option.env === undefined ? "" : (environment[option.env] ?? "");
    const given = flag?.text ?? (unwrap(variable) === "" ? undefined : variable);
    if (given === undefined) return defaultValue(option, command.defaults?.[name]);
    sources.set(name, flag === undefined ? "environment" : "flag");
    const read = readValue(option.read, given);
    if (read.ok) return read.value;
    const called = flag === undefined ? `${option.env}` : `--${option.flag}`;
    const suggestion =
      flag === undefined || read.suggestion === undefined
        ? undefined
        : corrected(args, flag.at, read.suggestion);
    const line = suggestion === undefined ? undefined : [...command.name.split(" "), ...suggestion];
    throw new UsageError(describeInvalid(called, given, read), command.name, line);
  };
  const values = Object.fromEntries(
    Object.entries(command.options).map(([name, option]) => [name, resolveValue(name, option)]),
  );
  return { command, positionals, values, source: (name) => sources.get(name) ?? "default" };
}

/** Returns the arguments with the value of the flag at index `at` replaced. */
function corrected(args: readonly string[], at: number, value: string): readonly string[] {
  const [, flag] = /^(--[a-z-]+)=/.exec(args[at] ?? "") ?? [];
  return flag === undefined ? args.with(at + 1, value) : args.with(at, `${flag}=${value}`);
}

/**
 * Returns the value of an option that was not given.
 * @param own - the command's override of the option's default, as text.
 */
function defaultValue<T>(option: Option<T>, own: string | undefined): T {
  const read = own === undefined ? undefined : option.read(own);
  return read?.ok === true ? read.value : option.fallback;
}
