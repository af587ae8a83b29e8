/**
 * The route by which another node forwards its Redis clients' commands below cluster version 4. The operations arrive in the binary
 * encoding of the Raft log, and are validated like those of any client.
 */

import { z } from "zod";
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
} from "../../../state-machine/index.ts";
import { ProblemError } from "../../http/problem.ts";
import { jsonBody } from "../../request/body.ts";
import { IDEMPOTENT } from "../../request/parameters.ts";
import { route } from "../../route.ts";
import { performWrite, toCommand, type WriteResponder, writeHeaders } from "../../steps/write.ts";
import { jsonContent, POSITION } from "../content.ts";

export const carryOutOperation = route({
  method: "POST",
  path: "/v1/operations",
  permission: "count",
  shed: "never",
  id: "carryOutOperation",
  tag: "Counting",
  summary: "Apply operations that another node forwards",
  description:
    "This internal route is deprecated. While the cluster has a member that runs release 0.2.0, nodes use " +
    "this route to forward the commands of their Redis clients. Applications must not use this route, " +
    "because the format of `operation` changes between versions. A request can contain at most 10,000 " +
    "operations and 700 KB of keys. Each increment in a batch counts as one operation.",
  deprecated: true,
  help: false,
  headers: IDEMPOTENT,
  body: jsonBody({
    name: "OperationBody",
    schema: z.strictObject({
      operation: z
        .string()
        .meta({ description: "The operation in the binary format of the Raft log, encoded as base64" }),
    }),
    missing: "operation is missing",
    examples: { increment: { operation: "kguRkwCmdmlzaXRzAQ==" } },
  }),
  responses: {
    200: {
      description: "The result of the operation.",
      content: jsonContent("CarriedOut", {
        counted: { outcome: "lAECkZMBAJMBAcPLQnm0iBbAAAA=", ...POSITION },
      }),
    },
  },
  errors: ["INVALID_KEY", "REVISION_MISMATCH", "UPGRADE_PENDING"],
  curl: { options: `--json '{"operation":"kguRkwCmdmlzaXRzAQ=="}'`, target: "/v1/operations" },
  handle({ call, headers: idempotency, body }, node) {
    const command = toCommand(decodeOperation(body.operation), idempotency);
    const done: WriteResponder["done"] = (_, outcome, { index, term }) => {
      const bytes = Buffer.from(encodeOutcome(outcome, command.operation)).toString("base64");
      return new Response(JSON.stringify({ outcome: bytes, index, term }), {
        headers: writeHeaders(call, outcome),
      });
    };
    return performWrite({ call, command, responder: { positions: false, done } }, node);
  },
});

/** @throws {ProblemError} INVALID_BODY, INVALID_KEY. */
function decodeOperation(text: string): Operation {
  try {
    const operation = unpackOperation(Buffer.from(text, "base64"));
    if (operation.kind !== "list") throw notRedisError();
    for (const key of listKeys(operation)) {
      const problem = keyProblem(key);
      if (problem !== undefined) throw new ProblemError("INVALID_KEY", `the key ${problem}`);
    }
    // `commandProblem` checks the size. That must happen before `changesOf` expands the batches, because a one-megabyte
    // request can expand to 750,000 changes.
    const problem = commandProblem({ operation });
    if (problem !== undefined) throw new ProblemError("INVALID_BODY", problem);
    if (!changesOf(operation).every(isRedisChange)) throw notRedisError();
    return operation;
  } catch (error) {
    if (!(error instanceof MalformedBytes)) throw error;
    throw new ProblemError("INVALID_BODY", `operation cannot be read: ${error.message}`);
  }
}

function notRedisError(): ProblemError {
  return new ProblemError(
    "INVALID_BODY",
    "operation must be a list of operations that Redis commands can produce",
  );
}

/** Whether a Redis command can produce this change. Other changes must use their own routes, which validate them. */
function isRedisChange(change: Change): boolean {
  if (change.per !== undefined || "withoutHolds" in change) return false;
  return change.kind === "add"
    ? change.once === undefined
    : ["set", "delete", "expire"].includes(change.kind);
}

function listKeys({ operations, watched = [] }: Operation & { readonly kind: "list" }): readonly string[] {
  return [...operations.flatMap(operationKeys), ...watched.map(({ key }) => key)];
}

function operationKeys(operation: ListedOperation): readonly string[] {
  return operation.kind === "batch" ? operation.changes.map(({ key }) => key) : [operation.key];
}
