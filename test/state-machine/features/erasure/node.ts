/** A node of the newest version that erases with the real front end, and checks its invariants after each entry. */

import assert from "node:assert/strict";
import { defined } from "../../../../src/base/index.ts";
import { type Erasure, eraseSubject } from "../../../../src/node/service/index.ts";
import type { Erase, StepResult } from "../../../../src/state-machine/features/erasure/step.ts";
import {
  decodeStepResult,
  type IdempotencyToken,
  type Limit,
  type Operation,
  type Outcome,
  type Policy,
  type Verdict,
} from "../../../../src/state-machine/index.ts";
import { RULES } from "../../../../src/state-machine/storage/rules/rule-rows.ts";
import { add } from "../../generators/commands.ts";
import { check, putPolicy, type Settings } from "../../generators/limiter-commands.ts";
import { NEWEST_FORMAT } from "../../generators/mixed-commands.ts";
import { checkContracts } from "../../kits/contracts.ts";
import { firstVerdict, LimiterNode } from "../../kits/limiter-node.ts";
import { RunningSteps, readTable } from "../../kits/running-steps.ts";
import { checkingCredits } from "../../model/credit-invariants.ts";

export class ErasingNode extends LimiterNode {
  /** @param settings - those of the policy `p`. */
  constructor(settings: Settings) {
    super();
    this.format = defined(NEWEST_FORMAT, "test: a format");
    this.workLimit = 1_000_000;
    this.apply(putPolicy("p", settings));
  }

  get policy(): Policy {
    return defined(this.table.rows(RULES).policy("p"), "test: the policy exists");
  }

  override apply(operation: Operation, token?: IdempotencyToken, resetTo?: number): Outcome {
    const outcome = checkingCredits(this.table, () => super.apply(operation, token, resetTo));
    checkContracts(this.table);
    assert.equal(this.table.digestOfRows(), this.table.totals().digest);
    return outcome;
  }

  pass(ms: number): void {
    this.time += ms;
    this.apply(add("tick", 0n));
  }

  /** Records an event in the policy `p`. */
  record(
    subject: string,
    event: string,
    fields: Partial<Pick<Limit, "cost" | "at" | "label" | "labels" | "ifClosed">> = {},
  ): Verdict {
    const outcome = this.run({
      ...check({ policy: "p", subject, event, cost: 1n, ...fields }),
      isUsage: true,
    });
    return firstVerdict((outcome.kind === "done" && outcome.parts?.[0]) || outcome);
  }

  step(operation: Erase): StepResult {
    const outcome = this.apply(operation);
    assert(outcome.kind === "done" && outcome.encoded !== undefined);
    return decodeStepResult(outcome.encoded);
  }

  begin(subject: string, isForced: boolean = true): RunningSteps<Erasure> {
    const request = { subject, isForced, isDryRun: false, invoicedTo: this.time, isLate: () => false };
    return new RunningSteps(eraseSubject(request), (query) => readTable(this.table, query));
  }

  finish(erasure: RunningSteps<Erasure>): Erasure["state"] {
    return erasure.finish(({ operation }) => this.apply(operation)).state;
  }

  erase(subject: string): void {
    assert.equal(this.finish(this.begin(subject)), "done");
  }
}
