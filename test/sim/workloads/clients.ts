/**
 * Clients. Each has one operation in progress. It retries a write with an idempotency key or in a session until it gets
 * an answer, sometimes at another node before the first one has answered, and often at a node that is paused or no
 * longer leads. The checkers see every answer.
 */

import type { Prng } from "../../../src/base/index.ts";
import type { Effects } from "../../../src/node/index.ts";
import type { ReadResult, WriteResult } from "../../../src/node/service/index.ts";
import {
  type Command,
  type IdempotencyToken,
  type Operation,
  type Outcome,
  withTenant,
} from "../../../src/state-machine/index.ts";
import { asRetry } from "../../state-machine/generators/commands.ts";
import type { Coverage } from "../engine/coverage.ts";
import type { EventQueue } from "../engine/event-queue.ts";
import type { Forwarding, Request } from "../engine/hooks.ts";
import type { Profile } from "../engine/profile.ts";
import type { Roster } from "../engine/roster.ts";
import type { SimNode } from "../engine/sim-node.ts";
import type { Standing } from "../engine/standing.ts";
import { drawForwarding } from "./pipelines.ts";
import type { Workload } from "./workload.ts";

/** A client's session: its next number, and the first one without an answer. */
interface Session {
  readonly id: number;
  next: number;
}

interface Client {
  readonly tenant: string | undefined;
  session: Session | undefined;
  /** The node that last served it, or to which it was redirected. */
  node: SimNode | undefined;
}

type Ask = (id: number) => Request & { readonly kind: "write" | "read" };

/** How long a client retries one operation, ms. */
const PERSISTENCE_MS = 8_000;

const TENANTS = ["acme", "globex", undefined] as const;

export class Clients {
  readonly #queue: EventQueue;
  readonly #prng: Prng;
  /** A separate random stream, so that forwarding does not change the other choices. */
  readonly #forwardingPrng: Prng;
  readonly #workload: Workload;
  readonly #profile: Profile;
  readonly #roster: Roster;
  readonly #coverage: Coverage;
  readonly #standing: Standing;
  #left = Number.POSITIVE_INFINITY;
  #busy = 0;
  readonly #resting: Client[] = [];
  #openings = 0;

  constructor(parts: {
    queue: EventQueue;
    workload: Workload;
    forwardingPrng: Prng;
    profile: Profile;
    roster: Roster;
    coverage: Coverage;
    standing: Standing;
  }) {
    this.#queue = parts.queue;
    this.#workload = parts.workload;
    this.#prng = parts.workload.prng;
    this.#forwardingPrng = parts.forwardingPrng;
    this.#profile = parts.profile;
    this.#roster = parts.roster;
    this.#coverage = parts.coverage;
    this.#standing = parts.standing;
  }

  start(): void {
    for (let at = 0; at < this.#profile.clients; at++) {
      const tenant = this.#profile.tenants ? TENANTS[at % TENANTS.length] : undefined;
      this.#next({ tenant, session: undefined, node: undefined });
    }
  }

  /** Starts only `operations` more. Open ones continue. */
  stopAfter(operations: number): void {
    this.#left = operations;
  }

  /** Stopped clients start again. */
  goOn(): void {
    this.#left = Number.POSITIVE_INFINITY;
    for (const client of this.#resting.splice(0)) this.#next(client);
  }

  get idle(): boolean {
    return this.#busy === 0;
  }

  /** Many writes to one node at once. Nobody waits for the answers. */
  burst(node: SimNode, prng: Prng): void {
    for (let left = prng.between(5, 25); left > 0; left--) {
      const operation = this.#workload.operation(prng);
      const once = prng.chance(0.5) ? { idempotency: this.#workload.freshKey(prng) } : {};
      this.#queue.after(prng.real() * 30, () => {
        if (node.isUp)
          node.request(
            (id) => ({ kind: "write", id, command: { operation, ...once }, forwarding: this.#forwarding() }),
            () => undefined,
          );
      });
    }
  }

  /** When there is a new leader, reads from nodes that still believe to lead. */
  lookFor(elected: SimNode, { trace }: Effects): void {
    if (!trace.some((event) => event.kind === "role" && event.role === "leader")) return;
    for (const node of this.#roster.nodes) {
      if (node === elected || !this.#standing.isDeposed(node)) continue;
      for (let left = this.#prng.between(1, 6); left > 0; left--) {
        const query = this.#workload.query();
        this.#queue.after(this.#prng.real() * 200, () => {
          if (!node.isUp) return;
          node.request(
            (id) => ({ kind: "read", id, query, consistency: "linearizable" }),
            () => undefined,
          );
        });
      }
    }
  }

  #next(client: Client): void {
    if (this.#left <= 0) {
      this.#resting.push(client);
      return;
    }
    this.#left--;
    this.#busy++;
    const done = (): void => {
      this.#busy--;
      this.#next(client);
    };
    this.#queue.after(this.#prng.real() * this.#profile.thinkMs, () => {
      const dice = this.#prng.real();
      if (this.#prng.chance(0.01)) this.burst(this.#pick(client), this.#prng);
      if (dice < 0.3) this.#read(client, done);
      else if (dice < 0.55) this.#write(client, { operation: this.#workload.operation() }, done);
      else if (dice < 0.8) this.#keyed(client, done);
      else this.#inSession(client, done);
    });
  }

  #keyed(client: Client, done: () => void): void {
    this.#write(
      client,
      {
        operation: this.#workload.operation(),
        idempotency: this.#workload.freshKey(this.#prng, client.tenant),
      },
      done,
    );
  }

  #inSession(client: Client, done: () => void): void {
    const { session } = client;
    if (session === undefined) return this.#open(client, done);
    if (this.#profile.tenants && this.#prng.chance(0.05)) this.#intrude(client, session);
    const seq = session.next++;
    // Sometimes the client has not received all answers yet.
    const firstUnanswered = Math.max(0, seq - (this.#prng.chance(0.3) ? 2 : 0));
    const once: IdempotencyToken = { kind: "session", session: session.id, seq, firstUnanswered };
    this.#write(client, { operation: this.#workload.operation(), idempotency: once }, (outcome) => {
      if (outcome?.kind === "refused" && outcome.code.startsWith("SESSION")) client.session = undefined;
      done();
    });
  }

  /** Another tenant sends the session's next request, and claims that all earlier responses have arrived. */
  #intrude(owner: Client, { id, next }: Session): void {
    const tenant = this.#prng.pick(TENANTS.filter((one) => one !== owner.tenant));
    const idempotency = { kind: "session", session: id, seq: next, firstUnanswered: next } as const;
    this.#write(
      { ...owner, tenant },
      { operation: this.#workload.operation(), idempotency },
      () => undefined,
    );
  }

  #open(client: Client, done: () => void): void {
    const operation: Operation = { kind: "openSession" };
    const once: IdempotencyToken = { kind: "key", key: `open-${++this.#openings}` };
    this.#write(client, { operation, idempotency: once }, (outcome) => {
      if (outcome?.kind === "done" && outcome.session !== undefined)
        client.session = { id: outcome.session, next: 0 };
      done();
    });
  }

  /** Often the node that it knows, a paused one, or a former leader that does not know it. */
  #pick(client: Client): SimNode {
    const dice = this.#prng.real();
    if (dice < 0.3 && client.node !== undefined) return client.node;
    if (dice < 0.7) {
      const wronged = this.#roster.nodes.filter((node) => node.isPaused || this.#standing.isDeposed(node));
      if (wronged.length > 0) return this.#prng.pick(wronged);
    }
    return this.#any();
  }

  /** Mostly a member. Some clients still have the address of a removed node. */
  #any(): SimNode {
    const { members, nodes } = this.#roster;
    return this.#prng.pick(members.length > 0 && this.#prng.chance(0.9) ? members : nodes);
  }

  /** Asks one node. `answer` gets undefined after the timeout. */
  #ask<R>(node: SimNode, ask: Ask, answer: (result: R | undefined) => void): void {
    if (node.isPaused) this.#coverage.count("requests to a paused process");
    let over = false;
    const end = (result: R | undefined): void => {
      if (over) return;
      over = true;
      answer(result);
    };
    this.#queue.after(this.#prng.pick([100, 1_000, 2_500]), () => end(undefined));
    // A dead node refuses the connection.
    this.#queue.after(this.#prng.real(), () => {
      if (!node.isUp) return this.#queue.after(1, () => end(undefined));
      node.request(ask, (result) => this.#queue.after(this.#prng.real(), () => end(result as R)));
    });
  }

  #write(client: Client, request: Command, done: (outcome: Outcome | undefined) => void): void {
    const command = withTenant(request, client.tenant);
    const until = this.#queue.now + PERSISTENCE_MS;
    let ended = false;
    let isRetry = false;
    const attempt = (node: SimNode): void => {
      if (ended) return;
      const sent = isRetry ? asRetry(command) : command;
      isRetry = true;
      this.#ask<WriteResult>(
        node,
        (id) => ({ kind: "write", id, command: sent, forwarding: this.#forwarding() }),
        (result) => {
          if (ended) return;
          if (result?.kind === "applied") {
            client.node = node;
            ended = true;
            return done(result.outcome);
          }
          if (result?.kind === "redirect") client.node = this.#roster.node(result.leader);
          else client.node = undefined;
          const definite =
            result?.kind === "redirect" || (result?.kind === "failed" && result.code !== "OUTCOME_UNKNOWN");
          // A retry could apply it twice.
          if ((command.idempotency === undefined && !definite) || this.#queue.now > until) {
            ended = true;
            return done(undefined);
          }
          this.#again(() => attempt(this.#pick(client)));
        },
      );
    };
    attempt(this.#pick(client));
    if (command.idempotency === undefined) return;
    if (this.#prng.chance(0.1)) {
      this.#queue.after(this.#prng.real() * 50, () => attempt(this.#any()));
    }
    if (this.#prng.chance(0.1)) this.#duplicateLate(command);
  }

  /** The network delivers the first attempt late, perhaps long after a retry was answered. */
  #duplicateLate(command: Command): void {
    this.#queue.after(this.#prng.real() * this.#prng.pick([50, 1_000, 5_000]), () => {
      const leader = this.#prng.chance(0.8) ? this.#standing.leader : undefined;
      const node = leader ?? this.#any();
      this.#coverage.count("requests that came again later");
      if (node.isUp)
        node.request(
          (id) => ({ kind: "write", id, command }),
          () => undefined,
        );
    });
  }

  #read(client: Client, done: () => void): void {
    const query = this.#workload.query();
    const consistency = this.#prng.chance(0.85) ? "linearizable" : "stale";
    const until = this.#queue.now + PERSISTENCE_MS;
    const attempt = (): void => {
      const node = this.#pick(client);
      this.#ask<ReadResult>(
        node,
        (id) => ({ kind: "read", id, query, consistency }),
        (result) => {
          if (result?.kind === "answer" || this.#queue.now > until) return done();
          this.#again(attempt);
        },
      );
    };
    attempt();
  }

  #forwarding(): Forwarding | undefined {
    const prng = this.#forwardingPrng;
    return prng.chance(this.#profile.forward) ? drawForwarding(prng) : undefined;
  }

  #again(attempt: () => void): void {
    this.#queue.after(2 + this.#prng.real() * 40, attempt);
  }
}
