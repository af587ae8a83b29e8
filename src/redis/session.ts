/** The state of a connection: its protocol version, its name and its open transaction. */

import { listValueBytes, type Watched } from "../state-machine/index.ts";
import { Channels, type Kind } from "./channels.ts";
import type { Fault, Faults } from "./error-tracker.ts";
import type { Identity } from "./identity.ts";
import { parseKey, SINGLE_DATABASE } from "./keys.ts";
import type { Keyspace } from "./keyspace.ts";
import {
  arityError,
  CommandError,
  type CommandInput,
  firstResult,
  type OperationPlan,
  type Plan,
  unknownSubcommand,
} from "./plan.ts";
import { REDIS_ERRORS } from "./redis-errors.ts";
import { array, bulk, error, integer, map, nil, nilArray, OK, type Protocol, simple } from "./replies.ts";
import type { Runner } from "./runner.ts";
import type { ScriptRunner } from "./script-runner.ts";
import type { Sentinel } from "./sentinel.ts";

/** The maximum number of operations in a transaction. Every command counts as at least one operation. */
const TRANSACTION_MAX = 10_000;
/** The maximum total size of a transaction's small values, and of its replies that are built before EXEC, such as the replies to ECHO. */
const KNOWN_BYTES_MAX = 1_048_576;
const WATCHED_MAX = 10_000;
/**
 * The Redis version that this server reports. Clients use the version to decide which commands they can send. Valkey,
 * the Redis fork, also reports 7.2.4.
 */
export const REDIS_VERSION = "7.2.4";

export interface SessionParts {
  readonly id: number;
  readonly identity: Identity;
  readonly runner: Runner;
  readonly scripts: ScriptRunner;
  readonly keyspace: Keyspace;
  readonly sentinel: Sentinel;
  /** Called after each subscription. */
  readonly onSubscribe: () => void;
  /** Looks up a request's command in the table of commands.ts. @throws {CommandError} if the name or arity is wrong. */
  readonly findCommand: (request: readonly string[]) => {
    readonly name: string;
    readonly plan: (input: CommandInput, session: Session) => Plan;
  };
  readonly info: (sections: readonly string[]) => Promise<string>;
}

/** These commands concern the connection's state, so in a transaction they are not evaluated until EXEC. */
const DEFERRED: ReadonlySet<string> = new Set(["hello", "ping", "auth"]);
/** These commands run at once inside a transaction, instead of being queued. */
const NEVER_QUEUED: ReadonlySet<string> = new Set(["exec", "discard", "multi", "watch", "quit", "reset"]);
/** The commands that Redis allows before authentication. */
const BEFORE_AUTH: ReadonlySet<string> = new Set(["auth", "hello", "quit", "reset"]);

export class Session {
  readonly keyspace: Keyspace;
  readonly runner: Runner;
  readonly scripts: ScriptRunner;
  readonly identity: Identity;
  readonly sentinel: Sentinel;
  readonly channels: Channels = new Channels();
  readonly #parts: SessionParts;
  #protocol: Protocol = 2;
  #name = "";
  /** The library's name, from CLIENT SETINFO. */
  #library = "";
  /** The queued commands of the open transaction; undefined outside a transaction. */
  #queued: (string | OperationPlan | (() => string))[] | undefined;
  #database = 0;
  /** The database of the next command in the open transaction. It becomes `#database` only if the transaction runs. */
  #queuedDatabase = 0;
  #isSelectPending = false;
  #size = 0;
  #knownBytes = 0;
  #isBroken = false;
  /** The errors that the reply to EXEC may contain. */
  #faults = new Map<string, Fault>();
  /** Whether the client has sent WATCH since the latest transaction. That WATCH may not have run yet. */
  #watches = false;
  readonly #watched = new Map<string, number>();
  isOver = false;

  constructor(parts: SessionParts) {
    this.#parts = parts;
    this.keyspace = parts.keyspace;
    this.runner = parts.runner;
    this.scripts = parts.scripts;
    this.identity = parts.identity;
    this.sentinel = parts.sentinel;
  }

  /** The name that the client gave itself, or else that of its library; "" if neither is known. */
  get clientName(): string {
    return this.#name === "" ? this.#library : this.#name;
  }

  get database(): number {
    if (!this.keyspace.databases.isEnabled) return SINGLE_DATABASE;
    return this.#queued === undefined ? this.#database : this.#queuedDatabase;
  }

  /** Whether a transaction with a SELECT has yet to run. Later requests cannot be planned until it has. */
  get isSelectPending(): boolean {
    return this.#isSelectPending;
  }

  get isInTransaction(): boolean {
    return this.#queued !== undefined;
  }

  /** Turns a request into a plan, which is a finished reply or the work to execute. Also returns the command's name. */
  plan(request: readonly string[]): {
    readonly name: string;
    readonly plan: Plan;
    readonly faults?: Faults | undefined;
  } {
    let name = "unknown";
    try {
      const command = this.#parts.findCommand(request);
      ({ name } = command);
      if (this.identity.needsAuth && !BEFORE_AUTH.has(name))
        return { name, plan: this.#refuseUnauthenticated(name) };
      const problem = this.channels.checkCommand(name, this.#protocol);
      if (problem !== undefined) throw new CommandError(problem);
      const input = { args: request.slice(1), protocol: this.#protocol, database: this.database };
      if (this.#queued === undefined || NEVER_QUEUED.has(name)) {
        const plan = command.plan(input, this);
        if (name === "exec") return { name, plan, faults: this.#faults };
        const known = typeof plan === "object" && plan.kind === "count" ? plan.error : undefined;
        return { name, plan, faults: known && toFaults(name, known) };
      }
      // A deferred command keeps its arguments in memory until EXEC, so the arguments count towards `KNOWN_BYTES_MAX`.
      if (DEFERRED.has(name)) this.#knownBytes += input.args.reduce((sum, { length }) => sum + length, 0);
      return { name, plan: this.#queue(name, () => command.plan(input, this)) };
    } catch (refusal) {
      if (!(refusal instanceof CommandError)) throw refusal;
      if (refusal.aborts) this.#isBroken = true;
      return { name, plan: error(refusal.message), faults: toFaults(request[0] ?? "", refusal) };
    }
  }

  /**
   * Refuses a request without executing it. If a transaction is open, the transaction is aborted. A refused MULTI still
   * opens a transaction and makes EXEC fail, because the commands after the MULTI would otherwise run individually.
   * @param reply - the error to send.
   */
  refuse([name = ""]: readonly string[], reply: string): Plan {
    const word = name.toLowerCase();
    if (word === "multi" && this.#queued === undefined) {
      const begun = this.multi();
      this.#isBroken = true;
      return begun;
    }
    if (word === "exec" || word === "discard") {
      this.#queued = undefined;
      return this.#unwatchThenReply(reply);
    }
    if (this.#queued !== undefined) this.#isBroken = true;
    return reply;
  }

  /**
   * Refuses a command with NOAUTH. A transaction can be open here if the token was revoked, or access control was
   * turned on, after MULTI.
   */
  #refuseUnauthenticated(name: string): Plan {
    this.identity.countRefusal();
    this.#isBroken = true;
    if (name !== "exec" && name !== "discard") return error(this.identity.authError);
    this.#queued = undefined;
    const text = name === "exec" ? REDIS_ERRORS.execNeedsAuth : this.identity.authError;
    return this.#unwatchThenReply(error(text));
  }

  #queue(name: string, make: () => Plan): string {
    const queued = this.#queued ?? [];
    const plan = DEFERRED.has(name) ? () => this.#runDeferred(name, make) : this.#planQueued(name, make);
    this.#size += typeof plan === "object" ? Math.max(1, plan.operations.length) : 1;
    this.#knownBytes += typeof plan === "string" ? plan.length : 0;
    if (typeof plan === "object") this.#knownBytes += listValueBytes(plan.operations);
    if (this.#size > TRANSACTION_MAX || this.#knownBytes > KNOWN_BYTES_MAX)
      throw new CommandError(
        `ERR a transaction has at most ${TRANSACTION_MAX} operations, and 1 MB`,
        undefined,
        true,
      );
    queued.push(plan);
    return simple("QUEUED");
  }

  #planQueued(name: string, make: () => Plan): string | OperationPlan {
    try {
      const plan = make();
      if (typeof plan === "string") return plan;
      if (plan.kind !== "count" || plan.idempotency !== undefined)
        throw new CommandError(
          `ERR '${name}' is not possible in a transaction`,
          name === "script" ? name : undefined,
        );
      if (plan.error !== undefined) this.#addFault(name, plan.error);
      return plan;
    } catch (refusal) {
      // As in Redis, invalid arguments are reported by EXEC, and the other commands still run.
      if (!(refusal instanceof CommandError) || refusal.aborts) throw refusal;
      this.#addFault(name, refusal);
      return error(refusal.message);
    }
  }

  #addFault(command: string, { message, kind }: CommandError): void {
    // A broken transaction accepts any number of further commands, and replies to none of them.
    if (!this.#isBroken) this.#faults.set(message, { kind, command });
  }

  #runDeferred(name: string, make: () => Plan): string {
    try {
      const plan = make();
      return typeof plan === "string" ? plan : error("ERR not in a transaction");
    } catch (refusal) {
      if (!(refusal instanceof CommandError)) throw refusal;
      this.#addFault(name, refusal);
      return error(refusal.message);
    }
  }

  /* Transactions. */

  multi(): string {
    if (this.#queued !== undefined) throw new CommandError(REDIS_ERRORS.nestedMulti);
    this.#queued = [];
    this.#queuedDatabase = this.#database;
    this.#size = 0;
    this.#knownBytes = 0;
    this.#isBroken = false;
    this.#faults = new Map();
    return OK;
  }

  exec({ protocol }: CommandInput): Plan {
    const queued = this.#queued;
    if (queued === undefined) throw new CommandError(REDIS_ERRORS.withoutMulti("EXEC"));
    this.#queued = undefined;
    if (this.#isBroken) return this.#unwatchThenReply(error(REDIS_ERRORS.execAborted));
    // Evaluate the queued `DEFERRED` commands now, and not when the transaction runs. A HELLO among them can change the
    // protocol version, which the pipelined requests after EXEC already depend on.
    const plans = queued.map((plan) => (typeof plan === "function" ? plan() : plan));
    const reply = (outcomes: Parameters<OperationPlan["reply"]>[0], time: number): string => {
      let at = 0;
      const replies = plans.map((plan) => {
        if (typeof plan === "string") return plan;
        const own = outcomes.slice(at, at + plan.operations.length);
        at += plan.operations.length;
        return plan.reply(own, time);
      });
      return array(replies);
    };
    const operations = plans.flatMap((plan) => (typeof plan === "object" ? plan.operations : []));
    const replyBytes = plans.reduce((sum, plan) => sum + (typeof plan === "string" ? plan.length : 0), 0);
    const database = this.#queuedDatabase;
    if (!this.#watches && operations.length === 0) {
      this.#database = database;
      return reply([], 0);
    }
    this.#isSelectPending = database !== this.#database;
    if (!this.#watches && !this.#isSelectPending) {
      const needsTime = plans.some((plan) => typeof plan === "object" && plan.needsTime === true);
      return {
        kind: "count",
        operations,
        reply,
        replyBytes,
        isTransaction: true,
        ...(needsTime ? { needsTime } : {}),
      };
    }
    this.#watches = false;
    const selected = this.#isSelectPending ? database : undefined;
    return {
      kind: "ask",
      replyBytes,
      ask: async () => {
        const done = await this.#transact(operations, selected);
        return done === undefined ? nilArray(protocol) : reply(done.parts, done.time);
      },
    };
  }

  /** Runs a transaction unless a watched key has changed, and then switches to the database that it selects, if any. */
  async #transact(
    operations: OperationPlan["operations"],
    selected: number | undefined,
  ): ReturnType<Runner["transact"]> {
    const watched: Watched[] = [...this.#watched].map(([key, revision]) => ({ key, revision }));
    this.#watched.clear();
    if (selected !== undefined) this.#isSelectPending = false;
    const done = await this.runner.transact(operations, watched);
    if (done !== undefined && selected !== undefined) this.#database = selected;
    return done;
  }

  /**
   * Clears the watched keys and then sends `reply`. Clearing waits for the earlier commands, because a WATCH among them
   * may not have run yet.
   */
  #unwatchThenReply(reply: string): Plan {
    if (!this.#watches) return reply;
    this.#watches = false;
    return {
      kind: "ask",
      ask: async () => {
        this.#watched.clear();
        return reply;
      },
    };
  }

  discard(): string | Plan {
    if (this.#queued === undefined) throw new CommandError(REDIS_ERRORS.withoutMulti("DISCARD"));
    this.#queued = undefined;
    return this.unwatch();
  }

  watch({ args, database }: CommandInput): Plan {
    if (this.#queued !== undefined) throw new CommandError(REDIS_ERRORS.watchInMulti);
    const keys = args.map((argument) => parseKey(argument, database));
    this.#watches = true;
    return {
      kind: "ask",
      ask: async () => {
        if (this.#watched.size + keys.length > WATCHED_MAX)
          throw new CommandError(`ERR at most ${WATCHED_MAX} keys can be watched`);
        const outcomes = await this.runner.readCounters(keys);
        for (const [at, key] of keys.entries()) {
          if (!this.#watched.has(key)) this.#watched.set(key, firstResult(outcomes[at])?.revision ?? 0);
        }
        return OK;
      },
    };
  }

  unwatch(): Plan {
    // UNWATCH has no effect inside a transaction, because EXEC checks the watched keys first.
    return this.#queued === undefined ? this.#unwatchThenReply(OK) : OK;
  }

  /* The connection. */

  select({ args }: CommandInput): string {
    const database = this.keyspace.databases.parseIndex(args[0]);
    if (this.#queued === undefined) this.#database = database;
    else this.#queuedDatabase = database;
    return OK;
  }

  subscribe(kind: Kind, input: CommandInput): string {
    const reply = this.channels.add(kind, input);
    this.#parts.onSubscribe();
    return reply;
  }

  /** See {@link Channels.messages}. A client whose token was revoked gets none. */
  messages(channel: string, text: string): string {
    return this.identity.needsAuth ? "" : this.channels.messages(channel, text, this.#protocol);
  }

  auth({ args }: CommandInput): Plan {
    const [, , rest] = args;
    if (rest !== undefined) throw new CommandError(REDIS_ERRORS.syntax);
    return {
      kind: "ask",
      ask: async () => {
        await this.identity.signIn(args.at(-1) ?? "");
        return OK;
      },
    };
  }

  /** `HELLO [2 | 3 [AUTH user token] [SETNAME name]]` */
  hello({ args }: CommandInput): Plan {
    const [version, ...options] = args;
    if (version !== undefined && !/^[0-9]{1,10}$/.test(version))
      throw new CommandError(REDIS_ERRORS.protocolNotInteger);
    if (version !== undefined && version !== "2" && version !== "3")
      throw new CommandError(REDIS_ERRORS.unsupportedProtocol);
    let name: string | undefined;
    let token: string | undefined;
    for (let at = 0; at < options.length; at++) {
      const word = (options[at] ?? "").toUpperCase();
      if (word === "SETNAME" && options[at + 1] !== undefined) name = options[++at];
      else if (word === "AUTH" && options[at + 2] !== undefined) {
        token = options[at + 2];
        at += 2;
      } else throw new CommandError(REDIS_ERRORS.helloOption((options[at] ?? "").slice(0, 64)));
    }
    if (token === undefined && this.identity.needsAuth) {
      this.identity.countRefusal();
      throw new CommandError(REDIS_ERRORS.helloNeedsAuth);
    }
    const before = [this.#name, this.#protocol] as const;
    if (name !== undefined) this.#name = name;
    // The protocol changes at once, because the replies to later pipelined requests depend on it.
    if (version !== undefined) this.#protocol = version === "3" ? 3 : 2;
    const greeting = this.#greeting();
    if (token === undefined) return greeting;
    const shown = token;
    return {
      kind: "ask",
      ask: async () => {
        try {
          await this.identity.signIn(shown);
          return greeting;
        } catch (refusal) {
          [this.#name, this.#protocol] = before;
          throw refusal;
        }
      },
    };
  }

  #greeting(): string {
    return map(this.#protocol, [
      ["server", bulk("redis")],
      ["version", bulk(REDIS_VERSION)],
      ["proto", integer(this.#protocol)],
      ["id", integer(this.#parts.id)],
      ["mode", bulk("standalone")],
      ["role", bulk("master")],
      ["modules", array([])],
    ]);
  }

  client({ args, protocol }: CommandInput): string {
    const [what = "", ...rest] = args;
    const wrong = (): CommandError => arityError(`client|${what.toLowerCase()}`);
    switch (what.toLowerCase()) {
      case "id":
        if (rest.length !== 0) throw wrong();
        return integer(this.#parts.id);
      case "getname":
        if (rest.length !== 0) throw wrong();
        return this.#name === "" ? nil(protocol) : bulk(this.#name);
      case "setname":
        if (rest.length !== 1) throw wrong();
        if (!/^[!-~]*$/.test(rest[0] ?? "")) throw new CommandError(REDIS_ERRORS.invalidClientName);
        this.#name = rest[0] ?? "";
        return OK;
      case "setinfo":
        if (rest.length !== 2) throw wrong();
        if (rest[0]?.toLowerCase() === "lib-name") this.#library = rest[1] ?? "";
        return OK;
      default:
        throw unknownSubcommand("CLIENT", what);
    }
  }

  reset(): Plan {
    this.#queued = undefined;
    this.channels.clear();
    this.#protocol = 2;
    this.#database = 0;
    this.#name = "";
    this.#watches = false;
    return {
      kind: "ask",
      // Signing out is queued behind the earlier commands, because they may include an AUTH.
      ask: async () => {
        this.identity.signOut();
        this.#watched.clear();
        return simple("RESET");
      },
    };
  }

  quit(): string {
    this.isOver = true;
    return OK;
  }

  info({ args }: CommandInput): Plan {
    return { kind: "ask", ask: async () => bulk(await this.#parts.info(args)) };
  }

  wait(): Plan {
    return { kind: "ask", ask: async () => integer(this.runner.followers()) };
  }
}

function toFaults(command: string, { message, kind }: CommandError): Faults {
  return new Map([[message, { kind, command }]]);
}
