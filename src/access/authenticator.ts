/** Tells a node who is asking. It knows tokens by the state of its node, which it looks at again and again. */

import { assert } from "../base/index.ts";
import type { NodeRefusal, NodeService } from "../service/index.ts";
import { EVERYTHING, PERMISSIONS, type Permissions } from "./permissions.ts";
import { type RefusalCounts, Refusals } from "./refusals.ts";
import { type AccessList, accessOf, hashOfToken, MEMBER_NAME, memberToken, OPERATOR_NAME } from "./tokens.ts";

export interface Caller {
  readonly permissions: Permissions;
  /** The name of the token; undefined for those who showed none that is known. */
  readonly token: string | undefined;
  /** Whether the token itself has the right to operate, and not only because anybody may. */
  readonly isOperator: boolean;
  /** Unix ms; infinite if the token does not end. */
  readonly expiresMs: number;
}

/**
 * `unknown`: one is required, and this is none, or it was revoked or has ended. A refusal: the node cannot say now, as it has no
 * state yet, or the cluster would have to be asked and does not answer.
 */
export type Identified = Caller | "unknown" | NodeRefusal;

/** The name of the caller's token; undefined unless the token is known to be valid. */
export function validTokenName(caller: Identified): string | undefined {
  return caller === "unknown" || "kind" in caller ? undefined : caller.token;
}

/** `latest`: what this node knew last will do, as for stale reads. `current`: it must be what the cluster knew a second ago. */
export type Freshness = "latest" | "current";

/** What is known is used as it is for so long, ms; then it is looked at again while requests go on. */
const FRESH_MS = 250;
/** What is known is not used any longer: a revoked token has to be refused within a second. */
const STALE_MS = 750;
/** What the cluster knows may be so much ahead of what is known here, ms. A node that was cut off is further behind. */
const LAG_MS_MAX = 1_000;
/** An unknown token may have been made a moment ago. The cluster is asked for those no more often than this, ms. */
const QUERY_INTERVAL_MS = 100;
/** Tokens that are recognised without their hash. */
const VERIFIED_MAX = 10_000;

/** When tokens were last used, by name; Unix ms. */
export type TokenUses = ReadonlyMap<string, number>;

export class Authenticator {
  readonly #service: Pick<NodeService, "cluster" | "status" | "read">;
  /** By the hashes of the tokens that are derived from a secret. */
  #derived: ReadonlyMap<string, Caller>;
  #list: AccessList = { anyone: undefined, tokens: new Map() };
  #anonymous: Caller = makeCaller({}, this.#list);
  /** By the token itself. */
  #verified: Map<string, VerifiedToken> = new Map();
  /** `settingsChanged` of the state that the list is from. */
  #settingsRevision: number | undefined;
  #refreshedMs = Number.NEGATIVE_INFINITY;
  #refreshing: Promise<NodeRefusal | undefined> | undefined;
  /** The list has every change that was made before. */
  #completeMs = Number.NEGATIVE_INFINITY;
  #queriedMs = Number.NEGATIVE_INFINITY;
  /** The next question to the cluster, which has not left yet. */
  #nextQuery: Promise<NodeRefusal | undefined> | undefined;
  readonly #uses: Map<string, LastUse> = new Map();
  readonly #others: () => Promise<readonly TokenUses[]>;

  /** Of the node, for its log. */
  readonly refusals: Refusals;

  /**
   * @param operators tokens that are derived from the secrets of the cluster.
   * @param others what the other threads of the node have seen.
   */
  constructor(
    service: Pick<NodeService, "cluster" | "status" | "read">,
    operators: readonly string[],
    onRefused?: (counts: RefusalCounts) => void,
    others: () => Promise<readonly TokenUses[]> = async () => [],
  ) {
    this.#others = others;
    this.refusals = new Refusals(onRefused);
    this.#service = service;
    this.#derived = derivedTokens(operators);
  }

  /** Whether everybody may do everything. */
  get isOpen(): boolean {
    return this.#list.anyone === undefined;
  }

  /** The secrets of the cluster have changed, and with them the tokens that are derived from them. */
  trust(operators: readonly string[]): void {
    this.#derived = derivedTokens(operators);
    this.#verified = new Map();
  }

  /** When each token was last used at this node. */
  async usedAtNode(): Promise<TokenUses> {
    const latest = new Map(this.used);
    for (const uses of await this.#others())
      for (const [name, atMs] of uses) latest.set(name, Math.max(atMs, latest.get(name) ?? 0));
    return latest;
  }

  /** The same in this thread. */
  get used(): TokenUses {
    return new Map([...this.#uses].map(([name, { atMs }]) => [name, atMs]));
  }

  /** The settings have just changed at this node. */
  renew(): void {
    this.#refreshedMs = Number.NEGATIVE_INFINITY;
  }

  /** A promise only when something has to be asked for, because every request comes by here. */
  identify(token: string | undefined, freshness: Freshness = "current"): Identified | Promise<Identified> {
    const nowMs = performance.now();
    const ageMs = nowMs - this.#refreshedMs;
    if (ageMs > STALE_MS || this.#service.cluster.view.settingsChanged !== this.#settingsRevision)
      return this.#refresh().then(
        (refusal) => refusal ?? this.#identify(token, freshness, performance.now()),
      );
    if (ageMs > FRESH_MS) void this.#refresh();
    return this.#identify(token, freshness, nowMs);
  }

  /** As {@link identify}. Also while access is open, the cluster is asked for a token that this node does not know. */
  async find(token: string): Promise<Identified> {
    const caller = await this.identify(token, "latest");
    if (caller === "unknown" || "kind" in caller || caller.token !== undefined) return caller;
    await this.#queryCluster();
    return this.#lookUp(token) ?? this.#anonymous;
  }

  #identify(
    token: string | undefined,
    freshness: Freshness,
    nowMs: number,
  ): Identified | Promise<Identified> {
    if (freshness === "current" && nowMs - this.#completeMs > LAG_MS_MAX)
      return this.#queryCluster().then((refusal) => refusal ?? this.#lookUp(token) ?? this.#unknownCaller());
    return this.#lookUp(token) ?? this.#identifyUnknown(token);
  }

  /** Undefined for a token that is not known. */
  #lookUp(token: string | undefined): Caller | undefined {
    if (token === undefined) return this.#anonymous;
    const found = this.#verified.get(token) ?? this.#verify(token);
    if (found === undefined) return undefined;
    const { caller, lastUse } = found;
    const now = Date.now();
    if (now >= caller.expiresMs) return undefined;
    lastUse.atMs = now;
    return caller;
  }

  #verify(token: string): VerifiedToken | undefined {
    const hash = hashOfToken(token);
    const caller = this.#derived.get(hash) ?? this.#findByHash(hash);
    if (caller === undefined) return undefined;
    if (this.#verified.size >= VERIFIED_MAX) this.#verified.clear();
    const name = caller.token ?? "";
    const lastUse = this.#uses.get(name) ?? { atMs: 0 };
    this.#uses.set(name, lastUse);
    const found = { caller, lastUse };
    this.#verified.set(token, found);
    return found;
  }

  #findByHash(hash: string): Caller | undefined {
    const token = this.#list.tokens.get(hash);
    return token === undefined ? undefined : makeCaller(token, this.#list);
  }

  /** Whether the cluster knows a token that this node does not. */
  #identifyUnknown(token: string | undefined): Identified | Promise<Identified> {
    if (this.isOpen) return this.#anonymous;
    return this.#queryCluster().then((refusal) => refusal ?? this.#lookUp(token) ?? this.#unknownCaller());
  }

  /** Until access is required, unknown tokens mean nothing: programs may send them for a proxy in front. */
  #unknownCaller(): Identified {
    return this.isOpen ? this.#anonymous : "unknown";
  }

  /** Then the list has everything up to now, unless the cluster does not answer. */
  #queryCluster(): Promise<NodeRefusal | undefined> {
    const query = async (): Promise<NodeRefusal | undefined> => {
      const waitMs = Math.max(0, this.#queriedMs + QUERY_INTERVAL_MS - performance.now());
      await new Promise((resolve) => setTimeout(resolve, waitMs));
      this.#nextQuery = undefined;
      this.#queriedMs = performance.now();
      return await this.#read("linearizable");
    };
    this.#nextQuery ??= query();
    return this.#nextQuery;
  }

  /** A refusal if this node has never known who may do what. */
  #refresh(): Promise<NodeRefusal | undefined> {
    this.#refreshing ??= this.#refreshOnce().finally(() => {
      this.#refreshing = undefined;
    });
    return this.#refreshing;
  }

  async #refreshOnce(): Promise<NodeRefusal | undefined> {
    const beganMs = performance.now();
    // The age of the state changes all the time, so the cluster view does not have it.
    const { settingsChanged, ageMs = Number.POSITIVE_INFINITY } = await this.#service.status();
    const refusal = settingsChanged === this.#settingsRevision ? undefined : await this.#read("stale");
    // A node that cannot say goes on with what it knew last.
    if (refusal !== undefined) return this.#settingsRevision === undefined ? refusal : undefined;
    this.#settingsRevision = settingsChanged;
    this.#refreshedMs = performance.now();
    this.#completeMs = Math.max(this.#completeMs, beganMs - ageMs);
    return undefined;
  }

  async #read(consistency: "linearizable" | "stale"): Promise<NodeRefusal | undefined> {
    const beganMs = performance.now();
    const result = await this.#service.read({ kind: "settings" }, consistency);
    if (result.kind === "failed") return result;
    assert(result.answer.kind === "settings", "access: settings are answered by settings");
    this.#list = accessOf(result.answer.settings);
    this.#anonymous = makeCaller({}, this.#list);
    this.#verified = new Map();
    if (consistency === "linearizable") this.#completeMs = Math.max(this.#completeMs, beganMs);
    return undefined;
  }
}

/** Of a token, at this node. Changed in place, because every request does it. */
interface LastUse {
  /** Unix ms. */
  atMs: number;
}

interface VerifiedToken {
  readonly caller: Caller;
  readonly lastUse: LastUse;
}

const OPERATOR: Caller = {
  permissions: EVERYTHING,
  token: OPERATOR_NAME,
  isOperator: true,
  expiresMs: Number.POSITIVE_INFINITY,
};

/** A node that passes on what its clients may do. */
const MEMBER: Caller = {
  permissions: { read: [""], count: [""], write: [""] },
  token: MEMBER_NAME,
  isOperator: false,
  expiresMs: Number.POSITIVE_INFINITY,
};

function derivedTokens(operators: readonly string[]): ReadonlyMap<string, Caller> {
  return new Map(
    operators.flatMap((operator) => [
      [hashOfToken(operator), OPERATOR],
      [hashOfToken(memberToken(operator)), MEMBER],
    ]),
  );
}

interface Holder {
  readonly name?: string;
  readonly may?: Permissions;
  readonly expiresMs?: number;
}

/** What anybody may, everyone may who has a token. */
function makeCaller(
  { name, may = {}, expiresMs = Number.POSITIVE_INFINITY }: Holder,
  { anyone }: AccessList,
): Caller {
  const permissions = anyone === undefined ? EVERYTHING : mergePermissions(may, anyone);
  return { permissions, token: name, isOperator: (may.operate ?? []).length > 0, expiresMs };
}

function mergePermissions(a: Permissions, b: Permissions): Permissions {
  return Object.fromEntries(
    PERMISSIONS.map((permission) => [
      permission,
      disjoint([...(a[permission] ?? []), ...(b[permission] ?? [])]),
    ]),
  );
}

/** The same keys without a prefix twice or within another, so that whoever sums over all prefixes counts each counter once. */
function disjoint(prefixes: readonly string[]): readonly string[] {
  const all = [...new Set(prefixes)];
  return all.filter((one) => !all.some((other) => other !== one && one.startsWith(other)));
}
