/** Reads and writes as the steps of a generator, so that the simulator can run the front end's decisions without promises. */

import { assert, defined } from "../../base/index.ts";
import type { Command, Operation } from "../../state-machine/index.ts";
import type { Query, QueryAnswer } from "../../store/index.ts";
import type { Consistency, NodeRefusal, ReadResult, WriteResult } from "./types.ts";

export interface ReadStep {
  readonly kind: "read";
  readonly query: Query;
  readonly consistency: Consistency;
}

export type Reads<Result> = Generator<ReadStep, Result, ReadResult | WriteResult>;

export interface WriteStep {
  readonly kind: "write";
  readonly command: Command;
}

export type Steps<Result> = Generator<ReadStep | WriteStep, Result, ReadResult | WriteResult>;

/** The node has refused a read or a write, as after a change of leader. */
export class Interrupted extends Error {
  override readonly name: string = "Interrupted";
}

type Answered<Kind> = {
  readonly answer: Extract<QueryAnswer, { kind: Kind }>;
  index: number;
  term: number;
};

export function* readStep<Kind extends Query["kind"]>(
  query: Query & { readonly kind: Kind },
  consistency: Consistency,
): Reads<Answered<Kind> | NodeRefusal> {
  const result = yield { kind: "read", query, consistency };
  if (result.kind === "failed") return result;
  assert(result.kind === "answer", "steps: a read has the result of a read");
  const { answer, index, term } = result;
  // The scans of steps are short, so only a busy node gives up on one.
  if (answer.kind === "tooMuch")
    return { kind: "failed", code: "OVERLOADED", detail: answer.detail, retryAfterMs: 1_000 };
  assert(hasKind(answer, query.kind), "steps: a read has the result of its query");
  return { answer, index, term };
}

/** @throws {Interrupted} */
export function* readAnswer<Kind extends Query["kind"]>(
  query: Query & { readonly kind: Kind },
  consistency: Consistency = "stale",
): Reads<Extract<QueryAnswer, { kind: Kind }>> {
  const read = yield* readStep<Kind>(query, consistency);
  if (!("answer" in read)) throw new Interrupted(read.detail);
  return read.answer;
}

/** Returns the result that the operation has encoded. @throws {Interrupted} */
export function* writeStep(operation: Operation): Steps<Uint8Array> {
  const result = yield { kind: "write", command: { operation } };
  if (result.kind !== "applied" || result.outcome.kind !== "done")
    throw new Interrupted(`the operation ${operation.kind} has failed`);
  return defined(result.outcome.encoded, "steps: the operation has a result");
}

export function hasKind<Kind extends QueryAnswer["kind"]>(
  answer: QueryAnswer,
  kind: Kind,
): answer is Extract<QueryAnswer, { kind: Kind }> {
  return answer.kind === kind;
}
