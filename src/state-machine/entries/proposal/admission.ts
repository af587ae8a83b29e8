/**
 * Decides which commands may enter the log. These checks run before a command is proposed and never when it is applied, so they
 * can change without a new cluster version.
 */

import { OLDEST_PEER_VERSION } from "../../../base/index.ts";
import { changeDefinition } from "../../features/counters/operations/changes.ts";
import { definitionOf, distinctChanges, type Operation } from "../operations/all.ts";
import { encodingProblem } from "../operations/codec.ts";
import type { Command } from "../operations/commands.ts";
import { isolationProblem } from "../retries/tenants.ts";

/** Thrown for a command that must not enter the log. The message is fit for clients. */
export class InvalidCommand extends Error {
  override readonly name: string = "InvalidCommand";
}

/** Why the command must not enter the log; undefined if every node can decode and apply it. */
export function commandProblem(command: Command): string | undefined {
  const { operation } = command;
  const { sizeProblem, textProblem } = definitionOf(operation);
  const excess = sizeProblem?.(operation);
  if (excess !== undefined) return `too much for one step: ${excess}`;
  const leak = isolationProblem(command);
  if (leak !== undefined) return leak;
  return textProblem(operation) ?? encodingProblem(command);
}

/**
 * Whether an operation is refused while disk space is low. Settings, policies and sessions are not, because they are limited in
 * number, and a client may need them in order to delete counters.
 */
export function addsData(operation: Operation): boolean {
  if (definitionOf(operation).addsRows?.(operation) === true) return true;
  return distinctChanges(operation).some((change) => changeDefinition(change).addsData);
}

/** The cluster version that the command needs. */
export function commandVersion({ operation }: Command): number {
  return Math.max(definitionOf(operation).version?.(operation) ?? 0, OLDEST_PEER_VERSION);
}
