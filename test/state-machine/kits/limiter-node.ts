/** A state machine with the real front end of the limiter, and a clock that the test sets. */

import { defined } from "../../../src/base/index.ts";
import { Limiter } from "../../../src/node/service/index.ts";
import {
  resolveEventPeriods,
  resolvePeriods,
} from "../../../src/node/service/limiter/legacy/candidate-periods.ts";
import { subjectSchedule } from "../../../src/node/service/limiter/schedule.ts";
import {
  applyPayload,
  type CheckLimits,
  decodePayload,
  encodePayload,
  type IdempotencyToken,
  isStateQuery,
  LIMITS,
  type Limit,
  type LimitCommand,
  type Limits,
  type Operation,
  type Outcome,
  outcomeOf,
  type Payload,
  runQuery,
  type Verdict,
} from "../../../src/state-machine/index.ts";
import { item, ticketAt } from "../generators/commands.ts";
import { check, putPolicy, type Settings, START_MS } from "../generators/limiter-commands.ts";
import { MemoryTable } from "./memory-table.ts";

export class LimiterNode {
  readonly table: MemoryTable = new MemoryTable();
  time: number = START_MS;
  format: NonNullable<Payload["format"]> = 6;
  workLimit: number | undefined;
  entries = 0;
  limits: Limits = LIMITS;
  readonly #limiter = new Limiter(() => this.time);

  apply(operation: Operation, token?: IdempotencyToken, resetTo?: number): Outcome {
    this.entries++;
    const entry = encodePayload({
      format: this.format,
      elapsed: 0,
      time: this.time,
      workLimit: this.workLimit,
      resetTo,
      items: [item(operation, token)],
    });
    return outcomeOf(applyPayload(this.table, decodePayload(entry), this.limits), ticketAt(0));
  }

  run(operation: CheckLimits, options: { idempotency?: IdempotencyToken; isDryRun?: boolean } = {}): Outcome {
    const { isDryRun = false, ...token } = options;
    const steps = this.#limiter.check({ operation, ...token }, isDryRun);
    const position = { index: 1, term: 1 };
    let next = steps.next();
    while (next.done !== true) {
      const step = next.value;
      if (step.kind === "write") {
        const outcome = this.apply(this.#inFormat(step.command).operation, step.command.idempotency);
        next = steps.next({ kind: "applied", outcome, ...position });
      } else {
        const command = step.query.kind === "limit" && { command: this.#inFormat(step.query.command) };
        const query = Object.assign({}, step.query, command, { time: this.time, format: this.format });
        if (!isStateQuery(query)) throw new Error("a check reads only the limiter");
        next = steps.next({
          kind: "answer",
          answer: runQuery(this.table, query),
          ...position,
          ageMs: 0,
        });
      }
    }
    if (next.value.kind !== "applied") throw new Error("this node serves every request");
    return next.value.outcome;
  }

  /** In format 4, a check carries its candidate periods instead of a proposal, as the front end of release 0.4.0 built it. */
  #inFormat(command: LimitCommand): LimitCommand {
    if (this.format > 4) return command;
    const limits = command.operation.limits.map((given): Limit => {
      if (!("policy" in given) || given.proposal === undefined) return given;
      const { proposal: _, ...limit } = given;
      const answer = runQuery(this.table, { kind: "rules", subjects: [limit] });
      const { policy, override } = (answer.kind === "rules" && answer.rules[0]) || {};
      const schedule = policy && subjectSchedule(policy, override);
      const resolve = limit.event === undefined ? resolvePeriods : resolveEventPeriods;
      return {
        ...limit,
        periods: schedule && resolve(schedule, limit.at ?? this.time, limit.at !== undefined),
      };
    });
    return { ...command, operation: { ...command.operation, limits } };
  }

  /** Checks a subject of the policy `p`. */
  count(cost: bigint = 1n, subject: string = "x"): Verdict {
    return firstVerdict(this.run(check({ policy: "p", subject, cost })));
  }

  /** The dry run of {@link count}. */
  preview(cost: bigint = 0n, subject: string = "x"): Verdict {
    return firstVerdict(this.run(check({ policy: "p", subject, cost }), { isDryRun: true }));
  }
}

/** Returns a node with the policy `p`. */
export function nodeWith(settings: Settings, format?: 4 | 5): LimiterNode {
  const node = new LimiterNode();
  node.format = format ?? node.format;
  node.apply(putPolicy("p", settings));
  return node;
}

export function firstVerdict(outcome: Outcome): Verdict {
  if (outcome.kind === "refused") throw new Error(`the check was refused with ${outcome.code}`);
  return defined(outcome.verdicts?.[0], "test: a check has a verdict");
}
