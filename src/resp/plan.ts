/**
 * A plan describes how to execute a parsed command. It is either a finished reply, or operations on counters together
 * with a function that formats their outcomes.
 */

import { INT64_MAX, INT64_MIN } from "../base/index.ts";
import type { IdempotencyToken, ListedOperation, Outcome } from "../counter/index.ts";
import { REDIS_ERRORS } from "./redis-errors.ts";
import type { Protocol } from "./replies.ts";
import type { ScriptCall } from "./scripting/job.ts";
import { ONLY_INTEGERS } from "./unsupported.ts";

/** A command as a list of operations on counters. The operations may share a log entry with those of other commands. */
export interface OperationPlan {
  readonly kind: "count";
  readonly operations: readonly ListedOperation[];
  /**
   * Builds the reply.
   * @param outcomes - one for each operation.
   * @param time - the cluster's time when the operations ran, ms since 1970.
   */
  readonly reply: (outcomes: readonly Outcome[], time: number) => string;
  readonly needsTime?: true;
  /** Makes the command take effect only once, however often it is sent. */
  readonly idempotency?: IdempotencyToken;
  /** Whether the plan is a transaction, whose reply is an array. */
  readonly isTransaction?: true;
  /** An error in the arguments that `reply` returns only for some outcomes. */
  readonly error?: CommandError;
  /**
   * For a transaction: the size in bytes of the replies that are built before the transaction runs, such as those of
   * ECHO.
   */
  readonly replyBytes?: number;
}

/**
 * A command that cannot be expressed as a list of operations. It runs alone, after all earlier commands have finished.
 */
export interface AsyncPlan {
  readonly kind: "ask";
  readonly ask: () => Promise<string>;
  /** See {@link OperationPlan.replyBytes}. */
  readonly replyBytes?: number;
}

/** A call of a Lua script. Consecutive calls are sent to the leader together. */
export interface ScriptPlan {
  readonly kind: "script";
  readonly call: ScriptCall;
  /** The script; undefined if the client sent only its hash. */
  readonly text: string | undefined;
  readonly protocol: Protocol;
  readonly database: number;
}

/** A plan that is a string is the finished reply. */
export type Plan = string | OperationPlan | AsyncPlan | ScriptPlan;

/** The errors that the statistics and scripts tell apart. `script` is any refusal to run a script. */
export type ErrorKind = "unknownCommand" | "arity" | "notInteger" | "script";

/** Fails one command. The connection stays open. */
export class CommandError extends Error {
  override readonly name: string = "CommandError";
  readonly kind: ErrorKind | undefined;
  /** Whether the error aborts an open transaction. Other errors become part of the reply to EXEC. */
  readonly aborts: boolean;

  /** @param text - starts with the error code, as in `ERR syntax error`. */
  constructor(text: string, kind?: ErrorKind, aborts: boolean = false) {
    super(text);
    this.kind = kind;
    this.aborts = aborts;
  }
}

export interface CommandInput {
  /** The arguments after the command's name. */
  readonly args: readonly string[];
  readonly protocol: Protocol;
  readonly database: number;
}

const CANONICAL = /^(?:0|-?[1-9][0-9]{0,18})$/;

/** @throws {CommandError} unless the argument is a 64-bit integer in canonical form, as Redis requires. */
export function parseInt64(argument = "", otherwise: string = REDIS_ERRORS.notInteger): bigint {
  const value = CANONICAL.test(argument) ? BigInt(argument) : undefined;
  if (value === undefined || value < INT64_MIN || value > INT64_MAX)
    throw new CommandError(otherwise, "notInteger");
  return value;
}

/** Parses a value to store. Redis would store any text, so the error explains the difference. */
export function parseValue(argument: string | undefined): bigint {
  return parseInt64(argument, `${REDIS_ERRORS.notInteger}: ${ONLY_INTEGERS}`);
}

/** The first counter in an operation's outcome; undefined if the operation was refused. */
export function firstResult(outcome: Outcome | undefined): CounterResult | undefined {
  return outcome?.kind === "done" ? outcome.results[0] : undefined;
}

interface CounterResult {
  readonly value: bigint;
  /** 0 if the counter does not exist. */
  readonly revision: number;
  readonly changed: boolean;
  readonly applied?: bigint;
  readonly expiresAt?: number;
}

export const SHOWN_MAX = 128;

/** Truncates and sanitizes an argument for an error message, as Redis does. */
export function shown(argument: string): string {
  return argument.slice(0, SHOWN_MAX).replace(/[\r\n]/g, " ");
}

export function unknownSubcommand(command: string, what: string): CommandError {
  return new CommandError(REDIS_ERRORS.unknownSubcommand(command, shown(what)), undefined, true);
}

export function arityError(command: string): CommandError {
  return new CommandError(REDIS_ERRORS.arity(command), "arity", true);
}
