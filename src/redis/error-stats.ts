/** Counts the error replies of one thread for `INFO`, and reports those that show an incompatible client to the node. */

import type { NodeService, RedisRefusal } from "../node/service/index.ts";
import type { Fault } from "./error-tracker.ts";
import { parseErrorCode, parseScriptError, REDIS_ERRORS } from "./redis-errors.ts";
import { refusalLabel } from "./unsupported.ts";

/** As in Redis, further error codes are not listed, because a script can invent them. */
const CODES_MAX = 128;
/** Refusals are sent to the main thread at most once in this many ms. */
const REPORT_MS = 250;
const CLIENT_CHARACTERS_MAX = 80;

/** The errors that every command can get before it runs. */
const UNAVAILABLE = ["NOAUTH", "CLUSTERDOWN", "OVERLOADED", "TOOMANYREQUESTS"];
/** The errors of commands that Redis counts as rejected instead of failed, because they never began to run. */
const REJECTED: ReadonlySet<string> = new Set([...UNAVAILABLE, "NOPERM"]);
/** The errors that say nothing about the script: clients handle them, or every other command gets them too. */
const NOT_THE_SCRIPT: ReadonlySet<string> = new Set([
  ...UNAVAILABLE,
  "NOSCRIPT",
  "NOTBUSY",
  "UNKNOWNOUTCOME",
]);
const SCRIPT_COMMAND = /^(?:eval(?:sha)?(?:_ro)?|script)$/;

export interface ErrorCounts {
  readonly total: number;
  readonly byCode: ReadonlyMap<string, number>;
  readonly byCommand: ReadonlyMap<string, { readonly rejected: number; readonly failed: number }>;
}

type Cause = Pick<RedisRefusal, "kind" | "command">;

export class ErrorStats implements ErrorCounts {
  total = 0;
  readonly byCode: Map<string, number> = new Map();
  readonly byCommand: Map<string, { rejected: number; failed: number }> = new Map();
  readonly #service: Pick<NodeService, "countRedisRefusals">;
  /** The refusals that the node does not know of yet, by kind and command. */
  readonly #unreported: Map<string, RedisRefusal> = new Map();
  #timer: NodeJS.Timeout | undefined;

  constructor(service: Pick<NodeService, "countRedisRefusals">) {
    this.#service = service;
  }

  /**
   * @param command - the name in the table of commands, "unknown", or "" if the request was refused unread.
   * @param client - names the client; undefined if it has not authenticated, and so is not an application.
   */
  countReply(command: string, message: string, fault: Fault | undefined, client: string | undefined): void {
    this.total++;
    const code = parseErrorCode(message);
    const kind = fault?.kind ?? (SCRIPT_COMMAND.test(command) ? parseScriptError(message) : undefined);
    if (this.byCode.has(code) || this.byCode.size < CODES_MAX)
      this.byCode.set(code, (this.byCode.get(code) ?? 0) + 1);
    const calls = this.byCommand.getOrInsert(command, { rejected: 0, failed: 0 });
    calls[REJECTED.has(code) || kind === "arity" ? "rejected" : "failed"]++;
    if (client !== undefined) this.#countRefusal(findCause(command, message, fault), client);
  }

  /** Counts the error of a command inside a script, which the script may have caught. @param name - in any case. */
  countInScript(name: string, message: string, client: string): void {
    const command = name.toLowerCase();
    const kind = parseScriptError(message);
    if (kind === "forbidden") this.#countRefusal({ kind: "failed_script", command: "redis.call" }, client);
    else if (kind === "unknownCommand") this.#countRefusal(unsupported(command), client);
    else if (kind === "notInteger") this.#countRefusal({ kind: "non_integer_value", command }, client);
  }

  #countRefusal(cause: Cause | undefined, client: string): void {
    if (cause === undefined) return;
    const id = `${cause.kind} ${cause.command}`;
    const count = (this.#unreported.get(id)?.count ?? 0) + 1;
    const shown = client.slice(0, CLIENT_CHARACTERS_MAX).replace(/[^ -~]/g, "?");
    this.#unreported.set(id, { ...cause, count, client: shown, ageMs: 0 });
    this.#timer ??= setTimeout(() => this.report(), REPORT_MS).unref();
  }

  report(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#unreported.size > 0) void this.#service.countRedisRefusals([...this.#unreported.values()]);
    this.#unreported.clear();
  }
}

function findCause(command: string, message: string, fault: Fault | undefined): Cause | undefined {
  const code = parseErrorCode(message);
  if (SCRIPT_COMMAND.test(command))
    return NOT_THE_SCRIPT.has(code) ? undefined : { kind: "failed_script", command };
  if (command === "select") return REJECTED.has(code) ? undefined : { kind: "refused_select", command };
  if (fault?.kind === "script") return { kind: "failed_script", command };
  if (fault?.kind === "unknownCommand") return unsupported(fault.command.toLowerCase());
  const isRefusedValue = fault?.kind === "notInteger" || message === REDIS_ERRORS.tooLarge;
  return isRefusedValue ? { kind: "non_integer_value", command } : undefined;
}

function unsupported(name: string): Cause | undefined {
  const command = refusalLabel(name);
  return command === undefined ? undefined : { kind: "unsupported_command", command };
}
