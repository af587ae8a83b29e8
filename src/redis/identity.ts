import {
  type Authenticator,
  type Caller,
  type Credentials,
  EVERYTHING,
  fairnessKey,
  type Identified,
  isStranger,
  mayReadStatus,
  type Need,
  needsOfListed,
  refusalText,
  unmet,
  validCaller,
} from "../node/access/index.ts";
import type { NodeRefusal, TurnCaller } from "../node/service/index.ts";
import type { Command, Outcome } from "../state-machine/index.ts";
import { CommandError, type OperationPlan } from "./plan.ts";
import { REDIS_ERRORS } from "./redis-errors.ts";
import { bytesOf } from "./replies.ts";

const NOT_YET = "CLUSTERDOWN This node cannot verify the token right now";

export type Access = Pick<
  Authenticator,
  | "identify"
  | "find"
  | "confirm"
  | "refusals"
  | "idempotencyKeys"
  | "anonymousFrom"
  | "findAdvice"
  | "findAnonymous"
>;

export class Identity {
  readonly #access: Access;
  readonly #address: string | undefined;
  #client: Credentials;
  #needsAuth = false;
  #caller: Caller | undefined;
  #tokenHolder: Caller | undefined;
  #identified: Identified | undefined;

  constructor(authenticator: Access, address: string | undefined) {
    this.#access = authenticator;
    this.#address = address;
    this.#client = { token: undefined, isStranger: isStranger(authenticator.anonymousFrom, address) };
  }

  /** Identifies the client as if it had authenticated with `token`. */
  find(token: string): Promise<Identified> {
    return this.#access.find({ ...this.#client, token });
  }

  /**
   * Authenticates the connection with `token`.
   * @throws {CommandError} if the token is invalid or cannot be verified.
   */
  async signIn(token: string): Promise<void> {
    const caller = await this.find(token);
    if (caller === "unknown") throw new CommandError(REDIS_ERRORS.wrongPassword);
    if ("kind" in caller) throw new CommandError(caller.isPaused ? `CLUSTERDOWN ${caller.detail}` : NOT_YET);
    if (caller.token === undefined) throw new CommandError(REDIS_ERRORS.noPassword);
    this.#client = { ...this.#client, token };
  }

  signOut(): void {
    this.#client = { ...this.#client, token: undefined };
  }

  /** Whether the client has to authenticate before any other command, as of the latest {@link refresh}. */
  get needsAuth(): boolean {
    return this.#needsAuth;
  }

  /** The error for a command while {@link needsAuth} is set. */
  get authError(): string {
    const advice = this.#access.findAdvice(this.#client);
    return advice === undefined ? REDIS_ERRORS.noAuth : `${REDIS_ERRORS.noAuth} ${advice}`;
  }

  /** The client as {@link restrictions} last identified it. */
  get caller(): Caller | undefined {
    return this.#caller;
  }

  /** The name of {@link caller} in fair queues. */
  get fairnessKey(): string {
    return fairnessKey(this.#caller, this.#address);
  }

  /** The client as of the latest {@link refresh}, because a command waits for its turn before it is authorized. */
  get turnCaller(): TurnCaller {
    const known = this.#identified;
    const caller = typeof known === "object" && !("kind" in known) ? known : undefined;
    return { key: fairnessKey(caller, this.#address), tenant: caller?.tenant };
  }

  /** Counts the idempotency key of an applied command for the client's token. */
  countKey(command: Command, outcome: Outcome): void {
    this.#access.idempotencyKeys.count(this.#caller?.token, command, outcome);
  }

  /** The client if its token is valid, as of the latest {@link refresh}. */
  get tokenHolder(): Caller | undefined {
    return this.#tokenHolder;
  }

  /** Updates {@link needsAuth} and {@link tokenHolder}. Returns a promise only if the tokens have to be read first. */
  refresh(): Promise<void> | undefined {
    const caller = this.#access.identify(this.#client, "latest");
    if (caller instanceof Promise) return caller.then((known) => this.#update(known));
    this.#update(caller);
    return undefined;
  }

  #update(caller: Identified): void {
    if (caller === this.#identified) return;
    this.#identified = caller;
    this.#tokenHolder = validCaller(caller);
    if (caller === "unknown") this.#needsAuth = true;
    // If the node cannot read the token list, `#needsAuth` keeps its previous value. Commands on counters are checked
    // again when they run.
    else if (!("kind" in caller)) this.#needsAuth = isLockedOut(caller);
    // A pause can last for hours, so the limits for unauthenticated clients must hold meanwhile.
    else if (caller.isPaused) this.#needsAuth = isLockedOut(this.#access.findAnonymous(this.#client));
  }

  /** Whether the client may see the node's status and totals. Needs no leader. */
  async mayReadStatus(): Promise<boolean> {
    const caller = await this.#access.identify(this.#client, "latest");
    return caller !== "unknown" && !("kind" in caller) && mayReadStatus(caller);
  }

  countRefusal(): void {
    this.#access.refusals.count("withoutToken");
  }

  /**
   * Returns the client's restrictions, or undefined if the client has all permissions, or a refusal if the node cannot
   * verify the token now. The result is a promise only if the node has to be queried.
   * @param isConfirmed - whether to use rules that are newer than this call (see `Authenticator.confirm`).
   */
  restrictions(isConfirmed: boolean = false): Restricted | Promise<Restricted> {
    const caller = isConfirmed
      ? this.#access.confirm(this.#client)
      : this.#access.identify(this.#client, "current");
    return caller instanceof Promise
      ? caller.then((known) => this.#restrictionsOf(known))
      : this.#restrictionsOf(caller);
  }

  /** Returns the client's restrictions by this node's own token list, which needs no leader. */
  async latestRestrictions(): Promise<Restrictions | NodeRefusal> {
    const caller = await this.#access.identify(this.#client, "latest");
    return caller !== "unknown" && "kind" in caller
      ? caller
      : new Restrictions(caller, this.#access.refusals);
  }

  #restrictionsOf(caller: Identified): Restricted {
    if (caller !== "unknown") {
      if ("kind" in caller) return caller;
      this.#caller = caller;
      if (caller.permissions === EVERYTHING) return undefined;
    }
    return new Restrictions(caller, this.#access.refusals);
  }
}

function isLockedOut({ token, permissions }: Caller): boolean {
  return token === undefined && Object.values(permissions).every(({ length }) => length === 0);
}

export type Restricted = Restrictions | NodeRefusal | undefined;

/**
 * The maximum length of a NOPERM message. The message lists the token's key prefixes, and is repeated for every command
 * of a pipeline.
 */
const REFUSAL_CHARACTERS_MAX = 300;

export class Restrictions {
  readonly #caller: Caller | "unknown";
  readonly #refusals: Authenticator["refusals"];

  constructor(caller: Caller | "unknown", refusals: Authenticator["refusals"]) {
    this.#caller = caller;
    this.#refusals = refusals;
  }

  /** Returns the error for a command that the client may not run, or undefined. */
  checkPlan({ operations }: Pick<OperationPlan, "operations">): string | undefined {
    return this.checkNeeds(operations.flatMap(needsOfListed));
  }

  checkNeeds(needs: readonly Need[]): string | undefined {
    const caller = this.#caller;
    if (caller === "unknown") return this.#refuseAnonymous();
    const missing = unmet(caller.permissions, needs);
    if (missing === undefined) return undefined;
    if (caller.token === undefined) return this.#refuseAnonymous();
    this.#refusals.count("notAllowed");
    const text = refusalText(caller, missing);
    const shown = text.length > REFUSAL_CHARACTERS_MAX ? `${text.slice(0, REFUSAL_CHARACTERS_MAX)}...` : text;
    return `NOPERM ${bytesOf(shown)}`;
  }

  /** Whether the client has any permission for `key`. */
  mayAccess(key: string): boolean {
    const caller = this.#caller;
    const has = (permission: Need["permission"]): boolean =>
      caller !== "unknown" && unmet(caller.permissions, [{ permission, start: key }]) === undefined;
    return has("count") || has("read");
  }

  /**
   * Returns the permissions that apply to the commands inside a script. `increment` is not among them, because a
   * loop would add any amount with one command.
   * @throws {CommandError} if the client's token is no longer valid, or if the client may use no key in a script.
   */
  scriptCaller(): Pick<Caller, "permissions" | "token"> {
    if (this.#caller === "unknown") throw new CommandError(this.#refuseAnonymous());
    const { increment: _, ...permissions } = this.#caller.permissions;
    const mayRead = unmet(permissions, [{ permission: "read", start: undefined }]) === undefined;
    const problem = mayRead ? undefined : this.checkNeeds([{ permission: "count", start: undefined }]);
    if (problem !== undefined) throw new CommandError(problem);
    return { permissions, token: this.#caller.token };
  }

  #refuseAnonymous(): string {
    this.#refusals.count("withoutToken");
    return REDIS_ERRORS.noAuth;
  }
}
