/** Parses EVAL, EVALSHA, their read-only forms, and SCRIPT. Built-in scripts (scripts.ts) take precedence over Lua. */

import {
  arityError,
  CommandError,
  type CommandInput,
  type Plan,
  parseInt64,
  type ScriptPlan,
  unknownSubcommand,
} from "./plan.ts";
import { REDIS_ERRORS } from "./redis-errors.ts";
import { array, bulk, integer, OK } from "./replies.ts";
import { isBuiltIn, planBuiltIn } from "./scripts.ts";
import type { Session } from "./session.ts";

const SCRIPT_BYTES_MAX = 65_536;
const SHA1 = /^[0-9a-f]{40}$/;
const NOT_IN_MULTI = "ERR only the built-in scripts can be used inside MULTI; send this script outside it";

type Planner = (input: CommandInput, session: Session) => Plan;

/** `EVAL script numkeys [key ...] [arg ...]` */
export function evalText(isReadOnly: boolean): Planner {
  return (input, session) => {
    const [text = ""] = input.args;
    return planCall({ sha: hashScript(text, session), text, isReadOnly }, input, session);
  };
}

/** `EVALSHA sha1 numkeys [key ...] [arg ...]` */
export function evalHash(isReadOnly: boolean): Planner {
  return (input, session) => {
    const sha = (input.args[0] ?? "").toLowerCase();
    if (sha.length !== 40) throw new CommandError(REDIS_ERRORS.noScript, "script");
    return planCall({ sha, text: undefined, isReadOnly }, input, session);
  };
}

function hashScript(text: string, { scripts }: Session): string {
  if (text.length > SCRIPT_BYTES_MAX)
    throw new CommandError(`ERR a script may have at most ${SCRIPT_BYTES_MAX} bytes`, "script");
  return scripts.texts.hash(text);
}

function planCall(
  { sha, text, isReadOnly }: Pick<ScriptPlan, "text"> & { sha: string; isReadOnly: boolean },
  input: CommandInput,
  session: Session,
): Plan {
  const count = Number(parseInt64(input.args[1]));
  if (count > input.args.length - 2) throw new CommandError(REDIS_ERRORS.tooManyKeys);
  if (count < 0) throw new CommandError(REDIS_ERRORS.negativeKeys);
  if (isBuiltIn(sha)) {
    const plan = planBuiltIn(sha, input.args.slice(1), { ...input, runner: session.runner });
    if (isReadOnly && !onlyReads(plan)) throw new CommandError(REDIS_ERRORS.callWrites, "script");
    return plan;
  }
  if (session.isInTransaction) throw new CommandError(NOT_IN_MULTI, "script");
  if (!SHA1.test(sha)) throw new CommandError(REDIS_ERRORS.noScript, "script");
  const keys = input.args.slice(2, 2 + count);
  const args = input.args.slice(2 + count);
  const call = isReadOnly ? { sha, keys, args, isReadOnly } : { sha, keys, args };
  return { kind: "script", call, text, protocol: input.protocol, database: input.database };
}

function onlyReads(plan: Plan): boolean {
  return (
    typeof plan === "object" && plan.kind === "count" && plan.operations.every(({ kind }) => kind === "read")
  );
}

/** `SCRIPT LOAD | EXISTS | FLUSH | KILL` */
export function script({ args: [what = "", ...rest] }: CommandInput, session: Session): Plan {
  const word = what.toLowerCase();
  switch (word) {
    case "load":
      if (rest.length !== 1) throw arityError(`script|${word}`);
      return load(rest[0] ?? "", session);
    case "exists":
      if (rest.length === 0) throw arityError(`script|${word}`);
      return exists(rest, session);
    case "flush":
      if (rest.length > 1 || !/^a?sync$/i.test(rest[0] ?? "sync"))
        throw new CommandError(REDIS_ERRORS.flushOption);
      return { kind: "ask", ask: () => session.scripts.flush().then(() => OK) };
    case "kill":
      if (rest.length > 0) throw arityError(`script|${word}`);
      // A script that exceeds its budget is stopped without this command.
      throw new CommandError(REDIS_ERRORS.notBusy, "script");
    default:
      throw unknownSubcommand("SCRIPT", what);
  }
}

function load(text: string, session: Session): Plan {
  const sha = hashScript(text, session);
  if (isBuiltIn(sha)) return bulk(sha);
  if (session.isInTransaction) throw new CommandError(NOT_IN_MULTI, "script");
  return ifPermitted(session, () => session.scripts.load(sha, text));
}

function ifPermitted({ runner }: Session, ask: () => Promise<string>): Plan {
  return { kind: "ask", ask: () => runner.authorizer.permitScripts().then(ask) };
}

function exists(args: readonly string[], session: Session): Plan {
  const hashes = args.map((sha) => sha.toLowerCase());
  const others = new Set(hashes.filter((sha) => SHA1.test(sha) && !isBuiltIn(sha)));
  const reply = (found?: ReadonlyMap<string, string>): string =>
    array(hashes.map((sha) => integer(isBuiltIn(sha) || found?.has(sha) ? 1 : 0)));
  // Only the built-in scripts exist for a transaction.
  if (others.size === 0 || session.isInTransaction) return reply();
  return ifPermitted(session, async () => reply(await session.scripts.texts.find(others)));
}
