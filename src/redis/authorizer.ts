/** Checks the permissions of one connection's commands, and checks them again if the access rules change meanwhile. */

import type { Need } from "../node/access/index.ts";
import type { AccessVersion, NodeRefusal } from "../node/service/index.ts";
import type { Identity, Restricted, Restrictions } from "./identity.ts";
import { CommandError, type OperationPlan } from "./plan.ts";
import { error } from "./replies.ts";

/** Thrown if the access rules have changed since the client's permissions were checked. Nothing was changed. */
export class AccessChanged extends Error {}

/** Repeats an attempt while its refusal is temporary. @throws {CommandError} */
type Retry = <R extends { readonly kind: string }>(attempt: () => Promise<R | NodeRefusal>) => Promise<R>;

export class Authorizer {
  readonly #identity: Identity;
  readonly #withRetries: Retry;

  constructor(identity: Identity, withRetries: Retry) {
    this.#identity = identity;
    this.#withRetries = withRetries;
  }

  /**
   * Calls `action` with the client's restrictions. If the node refuses the action's request because the access rules have
   * changed, `action` is called once more, with the new restrictions. The action may therefore have only one write.
   * @throws {CommandError}
   */
  async authorized<T>(action: (restrictions: Restrictions | undefined) => Promise<T>): Promise<T> {
    try {
      const restrictions = this.#restrictions(false);
      return await action(restrictions instanceof Promise ? await restrictions : restrictions);
    } catch (refusal) {
      if (!(refusal instanceof AccessChanged)) throw refusal;
      return await action(await this.#restrictions(true));
    }
  }

  /** Like {@link authorized}. @throws {CommandError} if the client lacks one of the permissions in `needs`. */
  permitted<T>(needs: () => readonly Need[], action: () => Promise<T>): Promise<T> {
    return this.authorized((restrictions) => {
      requireNeeds(restrictions, needs);
      return action();
    });
  }

  /** The version of the rules by which the client's permissions were last checked. */
  get accessVersion(): AccessVersion {
    return this.#identity.caller?.accessVersion;
  }

  /**
   * Needs no leader, because clients load their scripts when they connect. Each job checks the permissions again.
   * @throws {CommandError} if the client may use no key in a script.
   */
  async permitScripts(): Promise<void> {
    const latest = await this.#identity.latestRestrictions();
    (isFailed(latest) ? await this.#restrictions(false) : latest)?.scriptCaller();
  }

  /**
   * Checks a command that carries no access version, by rules that are newer than the command.
   * @throws {CommandError} if the client lacks one of the permissions in `needs`.
   */
  async permit(needs: () => readonly Need[]): Promise<void> {
    requireNeeds(await this.#restrictions(true), needs);
  }

  /**
   * Returns the client's restrictions, and retries while the node cannot verify the token.
   * @throws {CommandError}
   */
  #restrictions(isConfirmed: boolean): Restrictions | undefined | Promise<Restrictions | undefined> {
    const own = this.#identity.restrictions(isConfirmed);
    return own instanceof Promise || isFailed(own) ? this.#restrictionsLater(own, isConfirmed) : own;
  }

  async #restrictionsLater(
    first: Restricted | Promise<Restricted>,
    isConfirmed: boolean,
  ): Promise<Restrictions | undefined> {
    let next = (): typeof first => first;
    const { restrictions } = await this.#withRetries(async () => {
      const own = await next();
      next = () => this.#identity.restrictions(isConfirmed);
      return isFailed(own) ? own : { kind: "known", restrictions: own };
    });
    return restrictions;
  }
}

/** Passes the permitted commands to `run`, and returns the replies to all commands in their order. */
export async function runAllowed(
  given: readonly OperationPlan[],
  restrictions: Restrictions,
  run: (allowed: readonly OperationPlan[]) => Promise<readonly string[]>,
): Promise<readonly string[]> {
  const problems = given.map((plan) => restrictions.checkPlan(plan));
  const allowed = given.filter((_, at) => problems[at] === undefined);
  const replies = allowed.length === 0 ? [] : await run(allowed);
  let at = 0;
  return problems.map((problem) => (problem === undefined ? (replies[at++] ?? "") : error(problem)));
}

/** @throws {CommandError} */
function requireNeeds(restrictions: Restrictions | undefined, needs: () => readonly Need[]): void {
  const problem = restrictions?.checkNeeds(needs());
  if (problem !== undefined) throw new CommandError(problem);
}

function isFailed(own: Restricted): own is NodeRefusal {
  return own !== undefined && "kind" in own;
}
