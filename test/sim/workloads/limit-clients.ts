/**
 * Clients that check limits at any node, and an operator who changes the policies and overrides. Each process has the real
 * `Limiter` of a front end, with its own caches and wall clock.
 */

import type { Prng } from "../../../src/base/index.ts";
import { Limiter, type ReadResult, type WriteResult } from "../../../src/node/service/index.ts";
import type {
  CheckLimits,
  Command,
  IdempotencyToken,
  Limit,
  LimitCommand,
  Outcome,
  PutOverride,
  PutPolicy,
} from "../../../src/state-machine/index.ts";
import { withNetwork } from "../../../src/state-machine/index.ts";
import { withBlocks } from "../../state-machine/generators/block-commands.ts";
import { asRetry } from "../../state-machine/generators/commands.ts";
import {
  check,
  putOverride,
  putPolicy,
  RuleDrawer,
  resetSubject,
  type Shape,
} from "../../state-machine/generators/limiter-commands.ts";
import { IPV4, MAPPED_IPV4 } from "../../state-machine/model/naive-rules.ts";
import { LimitsHold } from "../checkers/limits-hold.ts";
import type { Coverage } from "../engine/coverage.ts";
import type { EventQueue } from "../engine/event-queue.ts";
import type { Profile } from "../engine/profile.ts";
import type { Roster } from "../engine/roster.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";
import { START_MS } from "../engine/wall-clock.ts";

const POLICIES: Readonly<Record<string, Shape>> = {
  fixed: { algorithm: "fixed", windowMs: 700 },
  sliding: { algorithm: "sliding", windowMs: 500 },
  bucket: { algorithm: "bucket", windowMs: 1_100 },
  daily: { algorithm: "fixed", unit: "day" },
  monthly: { algorithm: "fixed", unit: "month" },
};
/** Months with these anchors end during a run. */
const ANCHORS = [
  undefined,
  ...[1, 2, 3, 4].map((seconds) => new Date(START_MS + 1_000 * seconds).toISOString()),
];

const WITH_PORT = `${IPV4}%3A51001`;

/* The maximum pauses of a client and of the operator, and the time after which a client retries, ms. */
const PAUSE_MS = 30;
const OPERATOR_PAUSE_MS = 120;
const TIMEOUT_MS = 300;
/** A delayed attempt can outlast the window of each policy. */
const DELAY_MS = 1_500;

interface LimitClientsOptions {
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly profile: Profile;
  readonly roster: Roster;
  readonly coverage: Coverage;
}

interface Client {
  session: { readonly id: number; next: number } | undefined;
  node: SimNode | undefined;
}

export class LimitClients {
  readonly checker: LimitsHold;
  readonly #options: LimitClientsOptions;
  readonly #rules: RuleDrawer;
  readonly #limiters: Map<SimNode, { readonly boot: number; readonly limiter: Limiter }> = new Map();
  /** A run uses few policies, so that their subjects reach the limits. */
  readonly #policies: readonly (readonly [string, Shape])[];
  /** The policies that exist, as far as the operator knows. */
  readonly #created: Set<string> = new Set();
  /** The policies for IP addresses. A deleted policy that returns as the other kind outdates the caches of front ends. */
  readonly #forAddresses: Set<string> = new Set();
  /** The policies that have had both kinds. A lagging node may treat a port by either. */
  readonly #changedKind: Set<string> = new Set();
  /** The operators and the usage clients prefer the node that has answered them last. */
  readonly #shared: Client = { session: undefined, node: undefined };
  readonly #hasPorts: boolean;
  #keys = 0;
  #isStopped = false;

  constructor(options: LimitClientsOptions) {
    const { profile, queue, prng, coverage } = options;
    this.#options = options;
    this.#rules = new RuleDrawer(prng, ANCHORS);
    const all = Object.entries(POLICIES);
    this.#policies = [all.filter(([, { unit }]) => unit), all, all].map((some) => prng.pick(some));
    this.#hasPorts = profile.hasPorts;
    if (this.#hasPorts) this.#forAddresses.add(prng.pick(this.#policies)[0]);
    this.checker = new LimitsHold({
      limits: profile.limits,
      isTimeSteady: profile.freezeEveryMs === 0 && profile.resetEveryMs === 0,
      virtualMs: () => queue.now,
      count: (event) => coverage.count(event),
    });
  }

  start(): void {
    const { limiters } = this.#options.profile;
    if (limiters > 0) this.#operate();
    for (let left = limiters; left > 0; left--) this.#next({ session: undefined, node: undefined });
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Runs a check for another kind of client, at any node. */
  send(operation: CheckLimits, done: (outcome?: Outcome) => void): void {
    this.#attempt(this.#shared, { operation }, false, done);
  }

  #later(msMax: number, act: () => void): void {
    const { queue, prng } = this.#options;
    queue.after(prng.real() * msMax, () => {
      if (!this.#isStopped) act();
    });
  }

  #operate(): void {
    const { prng } = this.#options;
    const missing = this.#policies.find(([name]) => !this.#created.has(name));
    if (missing && this.#options.profile.restoresOverrides) this.#restoreOverride(...missing);
    const change = missing ? putPolicy(missing[0], this.#rules.policy(missing[1])) : this.#change();
    const operation = withBlocks(prng, this.#rules.extend(this.#withAddresses(change)));
    const command: Command = prng.chance(0.2)
      ? { operation, idempotency: { kind: "key", key: `rule-${++this.#keys}` } }
      : { operation };
    if (command.idempotency !== undefined)
      this.#later(OPERATOR_PAUSE_MS, () => this.write(command, () => undefined));
    this.write(command, (outcome) => {
      if (operation.kind !== "policy" || operation.patch !== undefined || outcome.kind !== "done") return;
      const { name, settings } = operation;
      if (settings !== undefined) this.#created.add(name);
      else if (this.#created.delete(name)) this.#chooseNextKind(name);
    });
    this.#later(missing ? 2 * PAUSE_MS : OPERATOR_PAUSE_MS, () => this.#operate());
  }

  /** Races with the creation of the policy. */
  #restoreOverride(name: string, shape: Shape): void {
    if (shape.unit === undefined) return;
    const restored = {
      ...putOverride(name, this.#subject(), this.#rules.override(shape)),
      deletedUnit: shape.unit,
    };
    this.write({ operation: this.#withAddresses(restored) }, () => undefined);
  }

  #chooseNextKind(name: string): void {
    // Only a policy of the same kind can adopt the periods of the deleted one.
    if (POLICIES[name]?.unit !== undefined && this.#options.prng.chance(0.5)) return;
    this.#changedKind.add(name);
    if (!this.#forAddresses.delete(name)) this.#forAddresses.add(name);
  }

  #withAddresses(change: PutPolicy | PutOverride): PutPolicy | PutOverride {
    if (!this.#forAddresses.has(change.kind === "policy" ? change.name : change.policy)) return change;
    if (change.kind === "override") return withNetwork({ subjects: "ip" }, change);
    return { ...change, settings: change.settings && { ...change.settings, subjects: "ip" } };
  }

  #change(): PutPolicy | PutOverride {
    const { prng } = this.#options;
    const [name, shape] = prng.pick(this.#policies);
    const dice = prng.real();
    if (dice < 0.45) return putPolicy(name, this.#rules.policy(shape));
    if (dice < 0.52) return putPolicy(name, this.#rules.policy({ algorithm: "sliding", windowMs: 1 }), false);
    if (dice < 0.62) return putPolicy(name, undefined);
    return putOverride(name, this.#subject(), dice < 0.9 ? this.#rules.override(shape) : undefined);
  }

  #pickNode({ node }: Client): SimNode {
    const { prng, roster } = this.#options;
    return node !== undefined && prng.chance(0.7) ? node : prng.pick(roster.nodes);
  }

  write(command: Command, done: (outcome: Outcome) => void): void {
    const node = this.#pickNode(this.#shared);
    node.request(
      (id) => ({ kind: "write", id, command, forwarding: "wait" }),
      (answer) => {
        const result = answer as WriteResult;
        if (result.kind !== "applied") return;
        this.checker.acknowledge(result.index);
        this.#shared.node = node;
        done(result.outcome);
      },
    );
  }

  #subject(): string {
    return this.#options.prng.pick([IPV4, IPV4, IPV4, MAPPED_IPV4]);
  }

  #operation(): CheckLimits {
    const { prng } = this.#options;
    const limit = (): Limit => {
      const cost = prng.pick([1n, 1n, 1n, 1n, 2n, 2n, 4n, -1n]);
      const hasPort = this.#hasPorts && prng.chance(0.3);
      return { policy: prng.pick(this.#policies)[0], subject: hasPort ? WITH_PORT : this.#subject(), cost };
    };
    if (prng.chance(0.03)) return resetSubject(prng.pick(this.#policies)[0], this.#subject());
    return prng.chance(0.15) ? check(limit(), limit()) : check(limit());
  }

  #token(client: Client): IdempotencyToken | undefined {
    const { prng } = this.#options;
    const { session } = client;
    if (prng.chance(0.2)) return undefined;
    if (session !== undefined && prng.chance(0.6)) {
      const seq = session.next++;
      return { kind: "session", session: session.id, seq, firstUnanswered: Math.max(0, seq - 2) };
    }
    if (session === undefined && prng.chance(0.3))
      this.write({ operation: { kind: "openSession" } }, (outcome) => {
        if (outcome.kind === "done") client.session ??= { id: outcome.session ?? 0, next: 0 };
      });
    return { kind: "key", key: `check-${++this.#keys}` };
  }

  #next(client: Client): void {
    const { prng } = this.#options;
    const isDryRun = prng.chance(0.15);
    const idempotency = isDryRun ? undefined : this.#token(client);
    const request = { operation: this.#operation(), ...(idempotency && { idempotency }) };
    const marksRetries = idempotency !== undefined && prng.chance(0.4);
    const retry = (): void => attempt(marksRetries ? asRetry(request) : request);
    const attempt = (sent: LimitCommand): void =>
      this.#attempt(client, sent, isDryRun, (outcome) => {
        if (outcome?.kind === "refused" && outcome.code === "SESSION_EXPIRED") client.session = undefined;
        // Some responses are lost, so that counted calls are retried too.
        const retries = idempotency !== undefined && prng.chance(outcome === undefined ? 0.9 : 0.25);
        this.#later(PAUSE_MS, retries ? retry : () => this.#next(client));
      });
    if (!marksRetries || prng.chance(0.7)) return attempt(request);
    // The retry overtakes the first attempt.
    this.#later(DELAY_MS, () => this.#attempt(client, request, false, () => undefined));
    retry();
  }

  /** Runs a check at one node. `done` gets undefined after a failure or a timeout, while the check may still be running. */
  #attempt(
    client: Client,
    request: LimitCommand,
    isDryRun: boolean,
    done: (outcome?: Outcome) => void,
  ): void {
    const { prng, queue } = this.#options;
    const node = this.#pickNode(client);
    const { boot } = node;
    let isOver = false;
    const end = (outcome?: Outcome): void => {
      if (isOver) return;
      isOver = true;
      client.node = outcome && node;
      done(outcome);
    };
    if (!node.isUp) return end();
    queue.after(TIMEOUT_MS, end);
    let call = this.checker.begin(request, isDryRun);
    const steps = this.#limiter(node).check(request, isDryRun);
    const advance = (next: ReturnType<typeof steps.next>, source: "read" | "write"): void => {
      if (next.done === true) {
        if (next.value.kind !== "applied") return end();
        this.checker.answered(call, next.value, source);
        if (next.value.outcome.kind === "done" && !next.value.outcome.replayed)
          this.#checkPorts(request.operation.limits, next.value.limits);
        return end(next.value.outcome);
      }
      const step = next.value;
      if (node.boot !== boot) return;
      if (step.kind === "read" && step.query.kind === "limit")
        call = { ...call, request: step.query.command };
      node.request(
        (id) => (step.kind === "write" ? { ...step, id, forwarding: "wait" } : { ...step, id }),
        (result) =>
          queue.after(prng.real(), () => advance(steps.next(result as ReadResult | WriteResult), step.kind)),
      );
    };
    advance(steps.next(), "read");
  }

  #checkPorts(given: readonly Limit[], counted: readonly Limit[] = given): void {
    for (const [at, limit] of given.entries()) {
      if (!("policy" in limit) || limit.subject !== WITH_PORT || this.#changedKind.has(limit.policy))
        continue;
      const { subject } = counted[at] as typeof limit;
      if (subject !== (this.#forAddresses.has(limit.policy) ? IPV4 : WITH_PORT))
        throw new Violation("limits match the model", `${limit.policy} counted ${WITH_PORT} as ${subject}`);
    }
  }

  #limiter(node: SimNode): Limiter {
    const known = this.#limiters.get(node);
    if (known?.boot === node.boot) return known.limiter;
    const limiter = new Limiter(() => Math.floor(START_MS + node.clock.wallMs));
    this.#limiters.set(node, { boot: node.boot, limiter });
    return limiter;
  }
}
