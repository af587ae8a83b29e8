/** What a command comes to: a reply, or operations on counters and how their outcomes are told. */

import {
  type IdempotencyToken,
  INT64_MAX,
  INT64_MIN,
  keyProblem,
  type ListedOperation,
  type Outcome,
} from "../counter/index.ts";
import type { Protocol } from "./replies.ts";

/** Operations that may share a log entry with those of other commands. */
export interface OperationPlan {
  readonly kind: "count";
  readonly operations: readonly ListedOperation[];
  /**
   * @param outcomes one for each operation.
   * @param time the cluster's when they were carried out, ms since 1970.
   */
  readonly reply: (outcomes: readonly Outcome[], time: number) => string;
  /** Whether `answer` looks at the time. */
  readonly needsTime?: true;
  /** Makes it count once, however often it is sent. */
  readonly idempotency?: IdempotencyToken;
  /** Resolves when the command before it is done. It may begin sooner where both then keep their order. */
  readonly after?: Promise<unknown>;
  /** Whether it is a transaction, whose reply is an array. */
  readonly isTransaction?: true;
  /** How often it came in a row, of an add that answers with the value; 1 if left out. */
  readonly times?: number;
  /** For a transaction: the size of the replies that are already built. */
  readonly replyBytes?: number;
}

/** What needs more than operations. It is asked when all commands before it are done. */
export interface AsyncPlan {
  readonly kind: "ask";
  readonly ask: () => Promise<string>;
  /** See {@link OperationPlan.replyBytes}. */
  readonly replyBytes?: number;
}

/** A string is the whole reply. */
export type Plan = string | OperationPlan | AsyncPlan;

/** Refuses one command. The connection goes on. */
export class CommandError extends Error {
  override readonly name: string = "CommandError";
  /** Whether there is no such command, or it has another number of arguments: that breaks a transaction. */
  readonly isUnknown: boolean;

  /** @param text begins with its code, as in `ERR syntax error`. */
  constructor(text: string, isUnknown: boolean = false) {
    super(text);
    this.isUnknown = isUnknown;
  }
}

/** What a command is planned with. */
export interface CommandInput {
  /** Without the name of the command. */
  readonly args: readonly string[];
  readonly protocol: Protocol;
}

export const SYNTAX = "ERR syntax error";
export const NO_INTEGER = "ERR value is not an integer or out of range";

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const ASCII = /^[\x20-\x7e]*$/;

/** @throws {CommandError} if no counter can have this key. */
export function parseKey(argument = ""): string {
  const key = ASCII.test(argument) ? argument : decoded(argument);
  const problem = keyProblem(key);
  if (problem !== undefined) throw new CommandError(`ERR invalid key: it ${problem}`);
  return key;
}

function decoded(argument: string): string {
  try {
    return utf8.decode(Buffer.from(argument, "latin1"));
  } catch {
    throw new CommandError("ERR invalid key: it must be valid UTF-8");
  }
}

const CANONICAL = /^(?:0|-?[1-9][0-9]{0,18})$/;

/** @throws {CommandError} unless it is an integer as Redis writes it. */
export function parseInt64(argument = "", otherwise: string = NO_INTEGER): bigint {
  const value = CANONICAL.test(argument) ? BigInt(argument) : undefined;
  if (value === undefined || value < INT64_MIN || value > INT64_MAX) throw new CommandError(otherwise);
  return value;
}

/** The result of an operation that gives one; undefined if it was refused. */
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

/** As Redis shows what a client wrote. */
export function shown(argument: string): string {
  return argument.slice(0, SHOWN_MAX).replace(/[\r\n]/g, " ");
}

export function unknownSubcommand(command: string, what: string): CommandError {
  return new CommandError(`ERR unknown subcommand '${shown(what)}'. Try ${command} HELP.`, true);
}
