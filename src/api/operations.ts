/**
 * POST /v1/operations: carries out the lists of operations that another node passes on from its Redis port. They are in the form of
 * the log, and are checked like those of any client.
 */

import {
  type Change,
  changesOf,
  commandProblem,
  encodeOutcome,
  keyProblem,
  type ListedOperation,
  MalformedBytes,
  type Operation,
  unpackOperation,
} from "../counter/index.ts";
import { type ApiHandler, Call, jsonTextOf, type Route } from "./call.ts";
import type { NodeAccess } from "./forward.ts";
import { parseIdempotencyToken, refuseConditions } from "./headers.ts";
import { parseJson } from "./json.ts";
import { ProblemError } from "./problem.ts";
import { check, operationBody } from "./schemas.ts";
import { refuseParameters } from "./target.ts";
import { commandOf, headersOf, perform, type WriteAccess } from "./writes.ts";

export function operationRoutes({ service, toLeader }: NodeAccess): readonly Route[] {
  const writer = { service, toLeader };
  return [{ method: "POST", path: "/v1/operations", handler: operationHandler(writer) }];
}

function operationHandler(writer: WriteAccess): ApiHandler {
  return async function carryOutOperation(context): Promise<Response> {
    const call = new Call(context);
    refuseParameters(call.target);
    refuseConditions(call);
    const once = parseIdempotencyToken(call, true);
    const text = call.announcesBody() ? await jsonTextOf(call) : undefined;
    const { operation } = check(operationBody, parseJson(text ?? "{}"), "operation");
    const command = commandOf(operationOf(operation), once);
    return perform(
      {
        call,
        command,
        answer: {
          positions: false,
          done: (from, outcome, { index, term }) => {
            const bytes = Buffer.from(encodeOutcome(outcome, command.operation)).toString("base64");
            const body = JSON.stringify({ outcome: bytes, index, term });
            return new Response(body, { status: 200, headers: headersOf(from, outcome) });
          },
        },
      },
      writer,
    );
  };
}

/** @throws {ProblemError} INVALID_BODY, INVALID_KEY. */
function operationOf(text: string): Operation {
  try {
    const operation = unpackOperation(Buffer.from(text, "base64"));
    if (operation.kind !== "list") throw notOfRedis();
    for (const key of keysOf(operation)) {
      const problem = keyProblem(key);
      if (problem !== undefined) throw new ProblemError("INVALID_KEY", `the key ${problem}`);
    }
    // Before the changes are listed: a megabyte of batches can expand to 750,000 of them.
    const problem = commandProblem({ operation });
    if (problem !== undefined) throw new ProblemError("INVALID_BODY", problem);
    if (!changesOf(operation).every(isOfRedis)) throw notOfRedis();
    return operation;
  } catch (error) {
    if (!(error instanceof MalformedBytes)) throw error;
    throw new ProblemError("INVALID_BODY", `operation cannot be read: ${error.message}`);
  }
}

function notOfRedis(): ProblemError {
  return new ProblemError("INVALID_BODY", "operation must be a list of what Redis clients can do");
}

/** Everything else has routes of its own, which check it. */
function isOfRedis(change: Change): boolean {
  return change.kind === "add"
    ? change.once === undefined && change.per === undefined
    : ["set", "delete", "expire"].includes(change.kind);
}

function keysOf({ operations, watched = [] }: Operation & { readonly kind: "list" }): readonly string[] {
  return [...operations.flatMap(keysOfListed), ...watched.map(({ key }) => key)];
}

function keysOfListed(operation: ListedOperation): readonly string[] {
  return operation.kind === "batch" ? operation.changes.map(({ key }) => key) : [operation.key];
}
