/** Executes the commands that one script calls, on a scratch view. */

import { needsOfListed, refusalText, unmet } from "../../access/index.ts";
import { commandProblem, type ScratchView } from "../../counter/index.ts";
import { SCRIPT_KEYS_MAX } from "../../service/index.ts";
import { COMMANDS, type CommandRow, findCommand } from "../commands.ts";
import { NOAUTH } from "../identity.ts";
import { CommandError, type OperationPlan, shown } from "../plan.ts";
import { array, bulk, bytesOf, error, simple } from "../replies.ts";
import type { Session } from "../session.ts";
import { findDataType, ONLY_INTEGERS } from "../unsupported.ts";
import type { ScriptFailure, ScriptRequest } from "./job.ts";

/** The number of failures after which a job reports no more. */
export const FAILURES_MAX = 100;
const ERROR_CHARACTERS_MAX = 200;

/** The commands on counters. Their plans do not use the session. */
const ON_COUNTERS: ReadonlySet<CommandRow> = new Set(
  [...COMMANDS.counting, ...COMMANDS.keys].filter(({ keys }) => keys[0] > 0),
);
const NO_SESSION = undefined as unknown as Session;

/** The state that the scripts of one job share. */
export interface JobContext {
  readonly view: ScratchView;
  readonly time: number;
  readonly request: ScriptRequest;
  readonly failures: ScriptFailure[];
}

/** Executes a command, and returns its RESP2 reply. */
export function callCommand(job: JobContext, request: readonly string[], isReadOnly: boolean): string {
  let reply: string;
  try {
    reply = execute(job, request, isReadOnly);
  } catch (refusal) {
    if (!(refusal instanceof CommandError)) throw refusal;
    reply = error(refusal.message);
  }
  if (reply[0] === "-" && job.failures.length < FAILURES_MAX) {
    const name = shown(request[0] ?? "").toLowerCase();
    job.failures.push({ kind: "command", name, error: reply.slice(1, -2).slice(0, ERROR_CHARACTERS_MAX) });
  }
  return reply;
}

function execute(job: JobContext, request: readonly string[], isReadOnly: boolean): string {
  const command = findScriptCommand(request);
  const args = request.slice(1);
  const { view, time } = job;
  if (command.name === "time")
    return array([bulk(`${Math.floor(time / 1_000)}`), bulk(`${(time % 1_000) * 1_000}`)]);
  if (command.name === "ping" && args.length === 0) return simple("PONG");
  if (command.name === "ping" && args.length > 1)
    throw new CommandError("ERR wrong number of arguments for 'ping' command");
  if (command.name === "ping" || command.name === "echo") return bulk(args[0] ?? "");
  if (!ON_COUNTERS.has(command)) throw new CommandError("ERR This Redis command is not allowed from script");
  if (isReadOnly && command.flags.includes("write"))
    throw new CommandError("ERR Write commands are not allowed from read-only scripts.");
  const input = { args, protocol: 2, database: job.request.database } as const;
  const plan = command.plan(input, NO_SESSION) as OperationPlan;
  checkPlan(plan, job.request.caller);
  // The scheduler refuses a job with this many keys, so there is no use in collecting more.
  if (view.missing.size > SCRIPT_KEYS_MAX) throw new CommandError("ERR too many keys");
  const outcomes = plan.operations.map((operation) => view.perform(operation));
  return plan.reply(outcomes, time);
}

/** Looks a command up, with the errors that Redis gives inside a script. */
function findScriptCommand(request: readonly string[]): CommandRow {
  if (request.length === 0)
    throw new CommandError("ERR Please specify at least one argument for this redis lib call");
  try {
    return findCommand(request);
  } catch (refusal) {
    if (!(refusal instanceof CommandError)) throw refusal;
    if (refusal.message.startsWith("ERR wrong number"))
      throw new CommandError("ERR Wrong number of args calling Redis command from script");
    if (!refusal.message.startsWith("ERR unknown command")) throw refusal;
    const type = findDataType(request[0]?.toLowerCase() ?? "");
    const reason = type === undefined ? "" : `: ${ONLY_INTEGERS}, not ${type}.`;
    throw new CommandError(`ERR Unknown Redis command called from script${reason}`);
  }
}

/** @throws {CommandError} if the caller lacks a permission, or the command cannot run inside a script. */
function checkPlan({ operations, idempotency }: OperationPlan, caller: ScriptRequest["caller"]): void {
  const missing = caller && unmet(caller.permissions, operations.flatMap(needsOfListed));
  if (caller !== undefined && missing !== undefined) {
    if (caller.token === undefined) throw new CommandError(NOAUTH);
    throw new CommandError(`NOPERM ${bytesOf(refusalText(caller, missing).slice(0, ERROR_CHARACTERS_MAX))}`);
  }
  if (idempotency !== undefined) throw new CommandError("ERR IDMP is not allowed from script");
  for (const operation of operations) {
    const problem = commandProblem({ operation });
    if (problem !== undefined) throw new CommandError(`ERR ${problem}`);
  }
}
