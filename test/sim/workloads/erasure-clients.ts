/**
 * Customers who use a quota and then leave, and an operator who erases them, erases the busy subjects of the other clients, and applies
 * new expiries. The requests are the real generators of a front end, and end when their node fails.
 */

import type { Prng } from "../../../src/base/index.ts";
import { applyExpiry, eraseSubject, Interrupted, type ReadResult } from "../../../src/node/service/index.ts";
import { readAnswer, type Steps } from "../../../src/node/service/read-steps.ts";
import type { Operation } from "../../../src/state-machine/index.ts";
import { changeExpires, manyPeriods } from "../../state-machine/generators/erasure-commands.ts";
import { check, putOverride, putPolicy } from "../../state-machine/generators/limiter-commands.ts";
import { putGrant } from "../../state-machine/generators/plan-commands.ts";
import { IPV4 } from "../../state-machine/model/naive-rules.ts";
import { ErasuresHold } from "../checkers/erasures-hold.ts";
import { BILLED } from "../checkers/invoices-hold.ts";
import type { EventQueue } from "../engine/event-queue.ts";
import type { Profile } from "../engine/profile.ts";
import type { Roster } from "../engine/roster.ts";
import type { SimNode } from "../engine/sim-node.ts";
import type { LimitClients } from "./limit-clients.ts";
import type { UsageClients } from "./usage-clients.ts";

/** The policy in which a customer can have more periods than one step removes. */
const HISTORY = "history";
const CUSTOMERS = 3;
/* The maximum pauses of a customer and of the operator, and the time after which a request without a response is given up, ms. */
const PAUSE_MS = 60;
const OPERATOR_PAUSE_MS = 500;
const TIMEOUT_MS = 800;

export function mayBeErased(subject: string): boolean {
  return subject === "x" || subject.startsWith("customer-");
}

interface ErasureClientsOptions {
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly profile: Profile;
  readonly roster: Roster;
  readonly limiters: LimitClients;
  readonly billers: UsageClients;
  readonly clusterTime: () => number;
  readonly saw: (name: string) => void;
}

export class ErasureClients {
  readonly checker: ErasuresHold;
  readonly #options: ErasureClientsOptions;
  #names = 0;
  #mayAddManyPeriods: boolean;
  /** The node that has served the last complete request. */
  #node: SimNode | undefined;
  #isStopped = false;

  constructor(options: ErasureClientsOptions) {
    this.#options = options;
    // The small queues of other profiles are meant for commands of a few kilobytes.
    const { node, raft } = options.profile;
    this.#mayAddManyPeriods = Math.min(node.pendingBytesMax, raft.uncommittedBytesMax) > 1_000_000;
    this.checker = new ErasuresHold(options.saw);
  }

  start(): void {
    this.#operate();
    for (let left = CUSTOMERS; left > 0; left--) this.#join();
  }

  stop(): void {
    this.#isStopped = true;
  }

  #later(msMax: number, act: () => void): void {
    const { queue, prng } = this.#options;
    queue.after(prng.real() * msMax, () => {
      if (!this.#isStopped) act();
    });
  }

  #operate(): void {
    const { prng, limiters } = this.#options;
    this.#later(OPERATOR_PAUSE_MS, () => {
      const policy = prng.pick([HISTORY, HISTORY, "brief", "daily", "monthly"]);
      if (prng.chance(0.6)) this.#erase(prng.pick(["x", "x", IPV4]), prng.chance(0.7), () => undefined);
      else
        limiters.write({ operation: changeExpires(prng, policy) }, () =>
          this.#run(renewExpiry(policy), () => undefined),
        );
      this.#operate();
    });
  }

  /** A returning customer sends the same event IDs again. */
  #join(subject: string = `customer-${++this.#names}.example`): void {
    const { prng, clusterTime, limiters } = this.#options;
    const usage = (event: string) => (): Operation => ({
      ...check({ policy: BILLED, subject, event, cost: BigInt(prng.between(1, 9)) }),
      isUsage: true,
    });
    const endPeriod = (): Operation => {
      const patch = { anchor: new Date(clusterTime()).toISOString() };
      return { ...putOverride(BILLED, subject), patch, newPeriod: clusterTime() };
    };
    const calls = [usage("a"), usage("b"), endPeriod];
    if (prng.chance(0.3))
      calls.unshift(() => ({ ...putGrant(BILLED, subject, "g", 5n), expiry: { afterMs: 500 } }));
    if (this.#mayAddManyPeriods && prng.chance(0.15)) {
      this.#mayAddManyPeriods = false;
      calls.unshift(
        () => putPolicy(HISTORY, { max: 1n, unit: "day" }),
        () => manyPeriods(HISTORY, subject, clusterTime()),
      );
    }
    const next = (): void => {
      const operation = calls.shift()?.();
      if (operation === undefined) return this.#leave(subject, prng.pick([0, 5, 40, 40]));
      if (operation.kind === "limit") limiters.send(operation, () => undefined);
      else limiters.write({ operation }, () => undefined);
      this.#later(PAUSE_MS, next);
    };
    this.#later(PAUSE_MS, next);
  }

  /** @param patience - the number of attempts before the erasure is forced. */
  #leave(subject: string, patience: number): void {
    this.#erase(subject, patience <= 0, (isDone) =>
      this.#later(PAUSE_MS, () => {
        if (!isDone) return this.#leave(subject, patience - 1);
        const returns = this.#options.prng.chance(0.5);
        if (returns) this.#options.saw("names used again");
        this.#join(returns ? subject : undefined);
      }),
    );
  }

  #erase(subject: string, isForced: boolean, done: (isDone: boolean) => void): void {
    const { prng, billers, saw } = this.#options;
    const isLate = (): boolean => prng.chance(0.1);
    const steps = eraseSubject({ subject, isForced, isDryRun: false, invoicedTo: billers.closedTo, isLate });
    this.#run(steps, (erasure, firstIndex) => {
      saw(`${isForced ? "forced" : "unforced"} erasures ${erasure?.state ?? "interrupted"}`);
      if (erasure?.state === "done") this.checker.erased(subject, firstIndex);
      done(erasure?.state === "done");
    });
  }

  /** `done` gets undefined after a failure or a timeout, while a write may still be on its way. */
  #run<Result>(steps: Steps<Result>, done: (result: Result | undefined, firstIndex: number) => void): void {
    const { prng, roster, queue } = this.#options;
    const node = (prng.chance(0.8) && this.#node) || prng.pick(roster.nodes);
    const { boot } = node;
    let [firstIndex, responses, isOver] = [0, 0, false];
    const end = (result?: Result): void => {
      if (isOver) return;
      isOver = true;
      this.#node = result === undefined ? undefined : node;
      done(result, firstIndex);
    };
    const advance = (response?: ReadResult): void => {
      if (isOver || this.#isStopped || !node.isUp || node.boot !== boot) return end();
      if (response?.kind === "answer") firstIndex ||= response.index;
      const count = ++responses;
      let next: ReturnType<typeof steps.next>;
      try {
        next = steps.next(response as ReadResult);
      } catch (error) {
        if (error instanceof Interrupted) return end();
        throw error;
      }
      if (next.done === true) return end(next.value);
      const step = next.value;
      queue.after(TIMEOUT_MS, () => count === responses && end());
      node.request(
        (id) => (step.kind === "write" ? { ...step, id, forwarding: "wait" } : { ...step, id }),
        (result) => queue.after(prng.real(), () => advance(result as ReadResult)),
      );
    };
    advance();
  }
}

function* renewExpiry(name: string): Steps<unknown> {
  const { rules, time } = yield* readAnswer({ kind: "rules", subjects: [{ policy: name }] }, "linearizable");
  const policy = rules[0]?.policy;
  if (policy?.settings.unit === undefined) return undefined;
  return yield* applyExpiry({ policy, time, isDryRun: false, from: undefined, isLate: () => false });
}
