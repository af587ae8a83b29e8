/** From the command line to an exit code. */

import { suggest } from "../base/index.ts";
import type { NodeOptions } from "../node/index.ts";
import type { Command, CommandGroup, CommandName } from "./commands.ts";
import { EXIT } from "./commands.ts";
import { withCredentials } from "./credentials.ts";
import { commandHelp, generalHelp, groupHelp } from "./help.ts";
import { OPTIONS } from "./options.ts";
import { StartRefusal, shellWord, type Terminal } from "./output.ts";
import { type Environment, lineMeant, type Parsed, parseCommandLine, UsageError } from "./parse.ts";
import { redact, redactErrors } from "./redact.ts";
import { bare } from "./values.ts";
import { version } from "./version.ts";

/** What an entry point other than `bin/raftally.js` makes of the options of a node, before it starts. */
export type Adapt = (options: NodeOptions) => NodeOptions;

type Runner = (parsed: Parsed, terminal: Terminal, adapt: Adapt | undefined) => Promise<number>;

/** Loaded when needed: a question to a cluster must not wait for the modules of a node. */
const RUNNERS: Readonly<Record<CommandName, () => Promise<Runner>>> = {
  cluster: async () => (await import("./local/cluster.ts")).cluster,
  "rolling-restart": async () => (await import("./local/ask.ts")).rollingRestart,
  serve: async () => (await import("./serve.ts")).serve,
  incr: async () => (await import("./ask.ts")).incr,
  get: async () => (await import("./ask.ts")).get,
  list: async () => (await import("./ask.ts")).list,
  set: async () => (await import("./ask.ts")).set,
  expire: async () => (await import("./ask.ts")).expire,
  confirm: async () => (await import("./ask.ts")).confirm,
  release: async () => (await import("./ask.ts")).release,
  delete: async () => {
    const [{ remove }, { removeMany }] = await Promise.all([import("./ask.ts"), import("./delete-many.ts")]);
    return (parsed, terminal) => (parsed.positionals.length > 0 ? remove : removeMany)(parsed, terminal);
  },
  allocate: async () => (await import("./ask.ts")).allocate,
  sum: async () => (await import("./ask.ts")).sum,
  watch: async () => (await import("./watch.ts")).watch,
  top: async () => (await import("./top.ts")).top,
  doctor: async () => (await import("./doctor.ts")).doctor,
  status: async () => (await import("./status.ts")).status,
  health: async () => (await import("./ask.ts")).health,
  "token create": async () => (await import("./access.ts")).tokenCreate,
  "token list": async () => (await import("./access.ts")).tokenList,
  "token revoke": async () => (await import("./access.ts")).tokenRevoke,
  "token operator": async () => (await import("./access.ts")).tokenOperator,
  "access require": async () => (await import("./access.ts")).accessRequire,
  "access open": async () => (await import("./access.ts")).accessOpen,
  "member list": async () => (await import("./member.ts")).memberList,
  "member add": async () => (await import("./member.ts")).memberAdd,
  "member promote": async () => (await import("./member.ts")).memberPromote,
  "member remove": async () => (await import("./member.ts")).memberRemove,
  "member replace": async () => (await import("./member.ts")).memberReplace,
  "member transfer": async () => (await import("./member.ts")).memberTransfer,
  "local status": async () => (await import("./local/ask.ts")).localStatus,
  "local kill": async () => (await import("./local/ask.ts")).localAction("kill"),
  "local pause": async () => (await import("./local/ask.ts")).localAction("pause"),
  "local resume": async () => (await import("./local/ask.ts")).localAction("resume"),
  "local restart": async () => (await import("./local/ask.ts")).localAction("restart"),
  "local start": async () => (await import("./local/ask.ts")).localAction("start"),
  "local wipe": async () => (await import("./local/ask.ts")).localAction("wipe"),
  "local cut": async () => (await import("./local/ask.ts")).localCut,
  "local heal": async () => (await import("./local/ask.ts")).localHeal,
  import: async () => (await import("./import/import.ts")).importCounters,
  export: async () => (await import("./export.ts")).exportCounters,
  backup: async () => {
    const [{ backup }, { backupOften }] = await Promise.all([import("./backup.ts"), import("./backups.ts")]);
    const isOften = ({ values: { every, keep, handOn } }: Parsed): boolean =>
      [every, keep, handOn].some((value) => value !== undefined);
    return (parsed, terminal) => (isOften(parsed) ? backupOften : backup)(parsed, terminal);
  },
  restore: async () => (await import("./restore.ts")).restore,
  recover: async () => (await import("./restore.ts")).recover,
  "skip-entry": async () => (await import("./skip-entry.ts")).skipEntry,
};

/** Commands that run until they are told to stop. */
const LASTING: ReadonlySet<CommandName> = new Set(["cluster", "serve"]);

/**
 * Runs one command line to its end.
 * @param argv what follows the name of the program.
 * @param adapt what `serve` passes the options of its node through.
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
      return EXIT.refused;
    }
    if (!(error instanceof UsageError)) throw error;
    // Messages and suggestions cut and quote the arguments, so they are built again from arguments without credentials.
    const redacted = Object.fromEntries(variables.map(([name, text]) => [name, redact(text)]));
    const shown = findUsageError(argv.map(redact), { ...environment, ...redacted }) ?? error;
    terminal.error(`raftally: ${shown.message}`);
    const help = shown.command === undefined ? ["--help"] : [shown.command, "--help"];
    const line = lineMeant(shown, environment)?.map(shellWord) ?? help;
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
  const terminal = (LASTING.has(parsed.command.name) ? given.lasting?.() : undefined) ?? given;
  const warnings = [...strayVariables(environment), emptyVariables(parsed, environment) ?? []].flat();
  for (const warning of warnings) terminal.error(`raftally: warning: ${warning}`);
  if (!LASTING.has(parsed.command.name)) await trust(parsed.values.tlsCa);
  const run = await RUNNERS[parsed.command.name]();
  return await run(withCredentials(parsed), terminal, adapt);
}

/** @throws {StartRefusal} (rejects) */
async function trust(file: string | undefined): Promise<void> {
  if (file === undefined) return;
  const { readAuthorities } = await import("./certificate.ts");
  const { trustOnly } = await import("../service/index.ts");
  trustOnly(await readAuthorities(file));
}

function versionText(): string {
  return `raftally ${version()} (Node.js ${process.versions.node})`;
}

function helpText(about: Command | CommandGroup | undefined): string {
  if (about === undefined) return generalHelp();
  return "options" in about ? commandHelp(about) : groupHelp(about);
}

/* Variables of the environment that may not do what was meant. */

/** Set by a launcher with `--chaos` for the page of its nodes, and by bin/raftally.js. */
const FROM_LAUNCHER: readonly string[] = ["RAFTALLY_CONTROL_URL", "RAFTALLY_CONTROL_TOKEN", "RAFTALLY_HUP"];

/** Warns of unknown RAFTALLY_ variables, which are probably typing errors. Ignores those that Kubernetes sets. */
export function strayVariables(environment: Environment): readonly string[] {
  const known = [...Object.values(OPTIONS).flatMap((option) => option.env ?? []), ...FROM_LAUNCHER];
  const strays: string[] = [];
  for (const name of Object.keys(environment)) {
    if (!name.startsWith("RAFTALLY_") || known.includes(name)) continue;
    if (/_(?:SERVICE_(?:HOST|PORT.*)|PORT_[0-9]+_(?:TCP|UDP).*)$/.test(name)) continue;
    const meant = suggest(name, known);
    strays.push(`the variable ${name} means nothing here${meant === undefined ? "" : `; ${meant} does`}`);
  }
  return strays;
}

/**
 * The variables that this command would heed if they were not empty, in a sentence. Compose files pass on what is not
 * set as empty; in a shell it is mostly a slip.
 */
export function emptyVariables({ command, source }: Parsed, environment: Environment): string | undefined {
  const found = command.options.flatMap((name) => {
    const { env, flag, fallbackText } = OPTIONS[name];
    const text = env === undefined ? undefined : environment[env];
    if (text === undefined || bare(text) !== "" || source(name) === "flag") return [];
    const fallback = command.defaults?.[name] ?? fallbackText;
    return fallback === undefined ? `${env}` : `${env} (--${flag} is ${fallback})`;
  });
  return found.length === 0 ? undefined : `empty variables count as not set: ${found.join(", ")}`;
}
