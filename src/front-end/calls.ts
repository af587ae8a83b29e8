/** The calls between the main thread and a front-end thread. */

import type { RefusalCounts, TokenUses } from "../access/index.ts";
import type {
  AnsweredRequest,
  ApiOptions,
  HttpUse,
  OperatorRequest,
  ServeOptions,
  ServerTls,
} from "../api/index.ts";
import { assert } from "../base/index.ts";
import {
  type Bundle,
  type ItemOutcome,
  type PackedOutcomes,
  packOutcomes,
  unpackOutcomes,
} from "../counter/index.ts";
import type { RedisOptions } from "../resp/index.ts";
import type {
  Backup,
  BundleResult,
  Certificate,
  ClusterView,
  FollowOptions,
  ForwardedMethods,
  NodeId,
  NodeLimits,
  NodeMeasures,
  NodeRefusal,
  NodeService,
  TelemetryUpdate,
} from "../service/index.ts";

/** The start-up settings of a front-end thread. They are copied to the thread, so they cannot contain functions. */
export interface FrontEndSettings {
  readonly id: NodeId;
  readonly version: string;
  /** The initial information about the cluster's leader, members and version. Updates arrive through `setView`. */
  readonly view: ClusterView;
  readonly api: Pick<
    ApiOptions,
    "writes" | "forwardAnswerMs" | "badges" | "origins" | "rateLimit" | "exportCounters" | "page"
  >;
  readonly server: Pick<ServeOptions, "host" | "port" | "reusePort">;
  /** The operator tokens derived from the cluster's secrets; empty if the cluster has no secret. */
  readonly operatorTokens: readonly string[];
  /** The address of the Redis port; undefined if that port is disabled. */
  readonly redis?: Pick<RedisOptions, "host" | "port" | "reusePort"> | undefined;
  /** The TLS settings of both the HTTP and the Redis port; undefined without TLS. */
  readonly tls?: ServerTls | undefined;
  /** The certificate authorities to trust when forwarding a request, in PEM format. Defaults to those of Node.js. */
  readonly authorities?: string | undefined;
  /** The index of this front-end thread, from 0. */
  readonly threadIndex: number;
  /** Whether there are several front-end threads. If so, node-wide limits are counted in the main thread. */
  readonly hasSeveralThreads: boolean;
  /** Whether the thread calls `logRequest` for every completed request. */
  readonly reportsRequests: boolean;
}

/** A backup whose file the main thread keeps until the front-end thread calls `release` with this `id`. */
interface HeldBackup extends Omit<Backup, "release"> {
  readonly id: number;
}

/** The calls that a front-end thread makes to the main thread. */
export interface NodeCalls extends ForwardedMethods {
  /**
   * Submits a batch of writes (a bundle). The reply only means that the next bundle may be sent. The result follows
   * later, in a `writeResult` call.
   */
  readonly write: (
    id: number,
    commands: number,
    bytes: number,
    items: Uint8Array,
    rest?: Pick<Bundle, "periods" | "failFast">,
  ) => void;
  readonly read: NodeService["read"];
  readonly backup: () => Promise<HeldBackup | NodeRefusal>;
  readonly release: (backup: number) => void;
  readonly measures: () => Promise<NodeMeasures>;
  readonly follow: (id: number, options: FollowOptions) => void;
  readonly unfollow: (id: number) => void;
  readonly charge: NodeLimits["charge"];
  readonly enter: NodeLimits["enter"];
  readonly leave: NodeLimits["leave"];
  /** The usage statistics of the other front-end threads. */
  readonly otherUses: () => Promise<readonly HttpUse[]>;
  /** When each token was last used in the other front-end threads. */
  readonly otherTokenUses: () => Promise<readonly TokenUses[]>;
  /** The text of `/metrics`, rendered by the first front-end thread. */
  readonly metrics: (withCounters: boolean) => Promise<string>;
  readonly droppedLogLines: () => number;
  readonly logOmittedCounters: (counters: number) => void;
  readonly logRequest: (request: AnsweredRequest) => void;
  readonly logOperation: (request: OperatorRequest) => void;
  readonly logRefusals: (counts: RefusalCounts) => void;
  /** Reports an error that occurred while serving a request or while listening on a port. */
  readonly reportError: (error: Error, requestId?: string) => void;
  /** Reports a violated invariant, which is fatal. */
  readonly reportViolation: (error: Error) => void;
}

export interface ListenFailure {
  readonly code: string;
  readonly message: string;
}

/** The calls that the main thread makes to a front-end thread. */
export interface FrontEndCalls {
  /** Opens the HTTP port. Returns the port number, or the reason for the failure. */
  readonly listen: () => Promise<number | ListenFailure>;
  readonly listenRedis: () => Promise<number | ListenFailure>;
  readonly renew: (certificate: Certificate) => void;
  /** Replaces the operator tokens. */
  readonly trust: (operatorTokens: readonly string[]) => void;
  readonly setView: (view: ClusterView) => void;
  readonly ping: () => void;
  readonly use: () => HttpUse;
  readonly tokenUses: () => TokenUses;
  readonly metrics: (withCounters: boolean) => Promise<string>;
  readonly writeResult: (id: number, result: PackedResult) => void;
  readonly telemetryUpdate: (id: number, update: TelemetryUpdate) => void;
  readonly close: (graceMs: number) => Promise<void>;
}

/**
 * The result of a batch of writes, packed for sending between threads. Identical adds to one counter are merged into
 * one item, called a run, and most batches contain only runs that succeeded. For speed, the result of such a batch is
 * sent as a flat array, with the value and the revision after the first add of each run.
 */
export type PackedResult =
  | Exclude<BundleResult, { readonly kind: "applied" }>
  | readonly [index: number, term: number, runs: readonly (number | bigint)[]]
  | readonly [index: number, term: number, outcomes: PackedOutcomes];

export function packResult(result: BundleResult): PackedResult {
  if (result.kind !== "applied") return result;
  const { outcomes, index, term } = result;
  const runs: (number | bigint)[] = [];
  for (const outcome of outcomes) {
    if (outcome.kind !== "run" || outcome.refusal !== undefined || outcome.first.expiresAt !== undefined)
      return [index, term, packOutcomes([outcomes])];
    runs.push(outcome.first.value, outcome.first.revision);
  }
  return [index, term, runs];
}

/**
 * Reverses {@link packResult}.
 * @param items - the items of the batch of writes that the result belongs to.
 */
export function unpackResult(packed: PackedResult, items: Bundle["items"]): BundleResult {
  if ("kind" in packed) return packed;
  const [index, term, rest] = packed;
  if (!isRuns(rest)) return { kind: "applied", outcomes: unpackOutcomes(rest).flat(), index, term };
  const outcomes = items.map((item, at): ItemOutcome => {
    assert(item.kind === "run", "front end: only runs are answered by numbers");
    const { key, by, count: applied } = item;
    const first = { key, value: rest[2 * at] as bigint, revision: rest[2 * at + 1] as number, changed: true };
    return { kind: "run", first, by, applied, refusal: undefined };
  });
  return { kind: "applied", outcomes, index, term };
}

function isRuns(rest: readonly (number | bigint)[] | PackedOutcomes): rest is readonly (number | bigint)[] {
  return Array.isArray(rest);
}
