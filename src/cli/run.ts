/** Parses a command line, runs the command, and prints usage errors. */

import { suggest } from "../base/index.ts";
import { trustOnly } from "../node/service/index.ts";
import { OPTIONS } from "./commands.ts";
import { commandHelp, generalHelp, groupHelp } from "./help.ts";
import { type Environment, findEmptyCredential, parseCommandLine, suggestedLine } from "./parse.ts";
import { redact, redactArguments, redactErrors, redactFlags } from "./redact.ts";
import {
  type Adapt,
  type Command,
  type CommandGroup,
  EXIT,
  type Parsed,
  readAuthorities,
  StartRefusal,
  shellWord,
  type Terminal,
  UsageError,
  unwrap,
  version,
  withCredentials,
} from "./shared/index.ts";

/**
 * @param argv - the arguments after the program name.
 * @param adapt - lets the caller change the options of the node that `serve` starts.
 * @returns the exit code.
 */
export async function runCommandLine(
  argv: readonly string[],
  environment: Environment,
  output: Terminal,
  adapt?: Adapt,
): Promise<number> {
  const variables = Object.entries(environment).flatMap(([name, text = ""]) =>
    name.startsWith("RAFTALLY_") ? [[name, text] as const] : [],
  );
  const terminal = redactErrors(output, [...argv, ...variables.map(([, text]) => text)]);
  try {
    const request = parseCommandLine(argv, environment);
    if (request.kind === "run") return await runCommand(request.parsed, environment, { terminal, adapt });
    terminal.out(request.kind === "help" ? helpText(request.about).trimEnd() : versionText());
    return EXIT.done;
  } catch (error) {
    if (error instanceof StartRefusal) {
      terminal.error(`raftally: ${error.message}`);
      return error.exitCode ?? EXIT.refused;
    }
    if (!(error instanceof UsageError)) throw error;
    // Passwords are masked by searching the output for their exact text, which fails if an error message truncates or
    // requotes an argument. So mask the arguments first, parse them again, and print the resulting error instead.
    const redacted = Object.fromEntries(variables.map(([name, text]) => [name, redact(text)]));
    const shown =
      findEmptyCredential(argv, error.command) ??
      findUsageError(redactArguments(argv), { ...environment, ...redacted }) ??
      error;
    terminal.error(`raftally: ${shown.message}`);
    const help = shown.command === undefined ? ["--help"] : [shown.command, "--help"];
    const suggested = suggestedLine(shown, environment);
    const line = suggested === undefined ? help : redactFlags(suggested).map(shellWord);
    terminal.error(`  try: raftally ${line.join(" ")}`);
    return EXIT.refused;
  }
}

function findUsageError(argv: readonly string[], environment: Environment): UsageError | undefined {
  try {
    parseCommandLine(argv, environment);
    return undefined;
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    return error;
  }
}

async function runCommand(
  parsed: Parsed,
  environment: Environment,
  { terminal: given, adapt }: { readonly terminal: Terminal; readonly adapt: Adapt | undefined },
): Promise<number> {
  const {
    command,
    values: { tlsCa },
  } = parsed;
  const terminal = (command.isLongRunning ? given.nonBlocking?.() : undefined) ?? given;
  const warnings = [...strayVariables(environment), emptyVariables(parsed, environment) ?? []].flat();
  for (const warning of warnings) terminal.error(`raftally: warning: ${warning}`);
  // A node loads the file itself, and `restore` and `recover` only print its name.
  const isClient = !command.isLongRunning && !("tlsCert" in command.options);
  if (isClient && typeof tlsCa === "string") trustOnly(await readAuthorities(tlsCa));
  return await command.run(withCredentials(parsed), terminal, adapt);
}

function versionText(): string {
  return `raftally ${version()} (Node.js ${process.versions.node})`;
}

function helpText(about: Command | CommandGroup | undefined): string {
  if (about === undefined) return generalHelp();
  return "options" in about ? commandHelp(about) : groupHelp(about);
}

/** Internal variables: `raftally cluster --chaos` sets the first two, and cli/shared/signals.ts the last. */
const FROM_LAUNCHER: readonly string[] = ["RAFTALLY_CONTROL_URL", "RAFTALLY_CONTROL_TOKEN", "RAFTALLY_HUP"];

/** Warns of unknown RAFTALLY_ variables, except the service variables that Kubernetes sets. */
export function strayVariables(environment: Environment): readonly string[] {
  const known = [...OPTIONS.flatMap((option) => option.env ?? []), ...FROM_LAUNCHER];
  const strays: string[] = [];
  for (const name of Object.keys(environment)) {
    if (!name.startsWith("RAFTALLY_") || known.includes(name)) continue;
    if (/_(?:SERVICE_(?:HOST|PORT.*)|PORT_[0-9]+_(?:TCP|UDP).*)$/.test(name)) continue;
    const meant = suggest(name, known);
    strays.push(
      `unknown variable ${name} is ignored${meant === undefined ? "" : `; did you mean ${meant}?`}`,
    );
  }
  return strays;
}

/**
 * Returns a warning if environment variables of this command are set but empty. Empty variables count as unset, because
 * Docker Compose passes unset variables on as empty strings. They still get a warning, because in a shell an empty
 * variable is usually a mistake.
 */
export function emptyVariables({ command, source }: Parsed, environment: Environment): string | undefined {
  const found = Object.entries(command.options).flatMap(([name, { env, flag, fallbackText }]) => {
    const text = env === undefined ? undefined : environment[env];
    if (text === undefined || unwrap(text) !== "" || source(name) === "flag") return [];
    const fallback = command.defaults?.[name] ?? fallbackText;
    return fallback === undefined ? `${env}` : `${env} (--${flag} is ${fallback})`;
  });
  return found.length === 0 ? undefined : `empty variables are treated as unset: ${found.join(", ")}`;
}
