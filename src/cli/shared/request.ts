/** Helpers for the commands that send requests to a running cluster. */

import { CommandFailure, SCAN_WAIT_MS } from "../../base/index.ts";
import {
  type ClientOptions,
  type Json,
  OutcomeUnknown,
  printExact,
  RaftallyClient,
  RaftallyError,
  Refused,
} from "../../client/index.ts";
import type { Parsed } from "./command.ts";
import { accessAdvice } from "./credentials.ts";
import { withLocalNodes } from "./here.ts";
import { type ClientValues, DEFAULT_DATA } from "./options.ts";
import { explain, printExplanation } from "./output.ts";
import { reportPauseLater } from "./pause.ts";
import type { Terminal } from "./terminal.ts";

/** @param exactlyOnce - `keys` by default, because the user cannot repeat a write of a session. */
export function createClient(
  {
    url,
    timeout,
    token,
    data = DEFAULT_DATA,
    consistency,
    attemptTimeoutMs,
    shareSubjectCalls,
  }: ClientValues & Pick<ClientOptions, "attemptTimeoutMs" | "shareSubjectCalls">,
  exactlyOnce: "keys" | "sessions" = "keys",
): RaftallyClient {
  // A stale read must come from the given nodes, so do not add the other nodes of a local cluster.
  const urls = consistency === "stale" ? url : withLocalNodes(url, data);
  return new RaftallyClient({
    urls,
    timeoutMs: timeout,
    exactlyOnce,
    ...omitUndefined({ token, attemptTimeoutMs, shareSubjectCalls }),
  });
}

/** Unless the user has set a timeout, this client lets a scan use the node's default time limit. */
export function createScanClient(parsed: Parsed<ClientValues>, isScan: boolean = true): RaftallyClient {
  const isExtended = isScan && parsed.source("timeout") === "default";
  return createClient(isExtended ? { ...parsed.values, timeout: SCAN_WAIT_MS } : parsed.values);
}

/** If `action` throws, prints an explanation (as JSON with --json) and returns the error's exit code. */
export async function explainingErrors(
  parsed: Parsed<ClientValues>,
  terminal: Terminal,
  operation: string,
  action: () => Promise<number>,
): Promise<number> {
  const { values } = parsed;
  const isOffline = "fromBackup" in values && values.fromBackup !== undefined;
  const cancelReport = isOffline || values.json ? undefined : reportPauseLater(values, terminal);
  try {
    return await action();
  } catch (error) {
    if (error instanceof CommandFailure) {
      const { what: detail } = error.explanation;
      if (parsed.values.json)
        terminal.error(printExact({ code: "GAVE_UP", detail, why: error.explanation.why }));
      else printExplanation(terminal, error.explanation);
      return error.explanation.exitCode;
    }
    if (!(error instanceof RaftallyError)) throw error;
    const advise = (): string | undefined => accessAdvice(parsed, error) ?? rerunAdvice(parsed, error);
    const explanation = explain(parsed.command.name, operation, error, advise);
    if (parsed.values.json) terminal.error(printExact(errorAsJson(error)));
    else printExplanation(terminal, explanation);
    return explanation.exitCode;
  } finally {
    cancelReport?.();
  }
}

/** A command that writes without the option --idempotency-key is safe to repeat. */
function rerunAdvice({ command }: Parsed<ClientValues>, error: RaftallyError): string | undefined {
  if (!(error instanceof OutcomeUnknown)) return undefined;
  // Every import can be resumed, even if its requests have no key.
  const isWrite = command.name === "import" || (error.idempotencyKey ?? error.place) !== undefined;
  return isWrite && !("idempotencyKey" in command.options) ? "the same command again" : undefined;
}

function errorAsJson(error: RaftallyError): Json {
  const common = { code: error.code, outcome: error.outcome, detail: error.message };
  if (error instanceof OutcomeUnknown) return { ...common, idempotencyKey: error.idempotencyKey };
  if (!(error instanceof Refused)) return common;
  return { ...common, position: error.position, prefixes: error.prefixes, ...error.limit };
}

/** The client's optional fields must be absent rather than undefined. */
export function omitUndefined<T extends object>(
  fields: T,
): { [Name in keyof T]?: Exclude<T[Name], undefined> } {
  const present = Object.entries(fields).filter(([, value]) => value !== undefined);
  return Object.fromEntries(present) as { [Name in keyof T]?: Exclude<T[Name], undefined> };
}
