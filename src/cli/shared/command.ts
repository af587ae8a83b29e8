/** The declaration of a command, its parsed arguments, and its exit codes. */

import type { NodeOptions } from "../../node/index.ts";
import type { Options, Values } from "./options.ts";
import type { Terminal } from "./terminal.ts";

/** Lets an entry point other than `bin/raftally.js`, such as a test, change the options of a node before it starts. */
export type Adapt = (options: NodeOptions) => NodeOptions;

type Run<P> = (parsed: P, terminal: Terminal, adapt: Adapt | undefined) => Promise<number>;

export interface Example {
  readonly description: string;
  readonly line: string;
}

export interface Command<Name extends string = string> {
  /** The name as the user types it: one word, or two for a subcommand such as `member add`. */
  readonly name: string;
  readonly aliases?: readonly string[];
  /** The one-line description in the list of commands. */
  readonly summary: string;
  readonly about: readonly string[];
  /** The names of the positional arguments, in order. A name in brackets is optional, and a last name with `...` repeats. */
  readonly positionals: readonly string[];
  /**
   * Options whose value may be given without the flag, as in `incr visits 5` for `--by 5`. An extra argument goes to
   * the first of these options that accepts it.
   */
  readonly unflagged?: readonly Name[];
  readonly options: Options;
  /** Overrides the defaults of shared options for this command. Values are written as on the command line. */
  readonly defaults?: Readonly<Partial<Record<Name, string>>>;
  readonly examples: readonly Example[];
  /** The exit codes that the help text lists. */
  readonly exits: readonly ExitName[];
  /**
   * True if the command runs nodes until it is stopped. Such a command gets non-blocking output, so that it keeps
   * running even if nothing reads its stdout or stderr.
   */
  readonly isLongRunning?: true;
  /**
   * Runs the command and returns its exit code. All command declarations are loaded whenever the program starts, so
   * load heavy modules inside this function, with `import()`.
   * @throws {UsageError} if the option values contradict each other.
   */
  readonly run: Run<Parsed>;
}

/** Commands that share their first word. */
export interface CommandGroup {
  readonly name: string;
  readonly summary: string;
  readonly about: readonly string[];
}

export type ExitName =
  | "done"
  | "failed"
  | "refused"
  | "unknown"
  | "limited"
  /** The exit codes of `raftally doctor`. */
  | "healthy"
  | "unhealthy"
  | "unchecked";

/** Declares a command. The type of the values that `run` receives is inferred from `options`. */
export function command<O extends Options>(
  declaration: Omit<Command<NoInfer<keyof O & string>>, "options" | "run"> & {
    readonly options: O;
    readonly run: Run<Parsed<NoInfer<Values<O>>>>;
  },
): Omit<Command, "options"> & { readonly options: O } {
  // The cast is safe: the parser builds the values from `declaration.options`, so they have the type that `run`
  // expects.
  return declaration as unknown as Omit<Command, "options"> & { readonly options: O };
}

/** The parsed arguments of a command with the options `O`, for functions outside the command's declaration. */
export type ParsedBy<O extends Options> = Parsed<Values<O>>;

/** The command line or an environment variable is invalid. The message is a sentence without a full stop. */
export class UsageError extends Error {
  override readonly name: string = "UsageError";
  /** The command whose help the error message points to. */
  readonly command: string | undefined;
  /** The typed line, with the mistake that this error reports corrected. */
  readonly suggestion: readonly string[] | undefined;

  constructor(message: string, command?: string, suggestion?: readonly string[]) {
    super(message);
    this.command = command;
    this.suggestion = suggestion;
  }
}

export type Source = "flag" | "environment" | "default";

/** A parsed command line. `V` is the type of the option values. */
export interface Parsed<V = Readonly<Record<string, unknown>>> {
  readonly command: Command;
  readonly positionals: readonly string[];
  readonly values: V;
  source(name: keyof V & string): Source;
}

export const USUAL_EXITS: readonly ExitName[] = ["done", "failed", "refused"];
/** The exit codes of a command that writes. A write can also end with an unknown outcome, if its response is lost. */
export const WRITE_EXITS: readonly ExitName[] = [...USUAL_EXITS, "unknown"];
/** A longer default for --timeout, for commands that copy the whole state or wait for a node to copy it. */
export const LONG_TIMEOUT_DEFAULTS = { timeout: "10m" } as const;

export const KEY_RULE = "1 to 512 bytes of UTF-8 without control characters";

export const EXIT: Readonly<Record<ExitName, number>> = {
  done: 0,
  failed: 1,
  refused: 2,
  unknown: 3,
  limited: 4,
  healthy: 0,
  unhealthy: 1,
  unchecked: 2,
};

export const EXIT_MEANINGS: Readonly<Record<ExitName, string>> = {
  done: "success",
  failed: "the command failed, or the cluster refused the request",
  refused: "invalid command line, configuration or data directory; nothing was started",
  unknown: "the outcome is unknown because a response was lost; the output explains what to do",
  limited: "the call does not fit the limit; nothing was counted",
  healthy: "no problems were found",
  unhealthy: "problems were found; the output explains how to fix them",
  unchecked:
    "the checks could not run: no node responded, the directory does not exist, or the command line is invalid",
};
