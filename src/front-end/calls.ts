/** What the main thread and the thread that serves HTTP do for each other. */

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

/** What the door is told when it starts: everything but functions. */
export interface FrontEndSettings {
  readonly id: NodeId;
  readonly version: string;
  /** The view at the start; `setView` brings the later ones. */
  readonly view: ClusterView;
  readonly api: Pick<
    ApiOptions,
    "writes" | "forwardAnswerMs" | "badges" | "origins" | "rateLimit" | "exportCounters" | "page"
  >;
  readonly server: Pick<ServeOptions, "host" | "port" | "reusePort">;
  /** Those that are derived from the secret of the cluster; none if it has no secret. */
  readonly operatorTokens: readonly string[];
  /** Where clients of Redis are answered; undefined for nowhere. */
  readonly redis?: Pick<RedisOptions, "host" | "port" | "reusePort"> | undefined;
  /** Of both ports; undefined for none. */
  readonly tls?: ServerTls | undefined;
  /** The authorities whose certificates are trusted when a request is passed on, in PEM form; those that Node.js knows, if left out. */
  readonly authorities?: string | undefined;
  /** Its place among the threads that serve HTTP, from 0. */
  readonly threadIndex: number;
  /** Whether there is more than one, so that what holds for the node is counted in the main thread. */
  readonly hasSeveralThreads: boolean;
  /** Whether to report every request. */
  readonly reportsRequests: boolean;
}

/** A backup that the main thread holds until it is released. */
export interface HeldBackup extends Omit<Backup, "release"> {
  readonly id: number;
}

/** What the main thread does for the door. */
export interface NodeCalls extends ForwardedMethods {
  /** The reply says that the next one may come. What became of it follows as `wrote`. */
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
  /** Of the other threads that serve HTTP. */
  readonly otherUses: () => Promise<readonly HttpUse[]>;
  /** As the other threads know it. */
  readonly otherTokenUses: () => Promise<readonly TokenUses[]>;
  /** As the first thread writes it. */
  readonly metrics: (withCounters: boolean) => Promise<string>;
  readonly droppedLogLines: () => number;
  readonly logOmittedCounters: (counters: number) => void;
  readonly logRequest: (request: AnsweredRequest) => void;
  readonly logOperation: (request: OperatorRequest) => void;
  readonly logRefusals: (counts: RefusalCounts) => void;
  /** An error while a request was served, or while listening. */
  readonly reportError: (error: Error, requestId?: string) => void;
  /** An invariant was violated. */
  readonly reportViolation: (error: Error) => void;
}

export interface ListenFailure {
  readonly code: string;
  readonly message: string;
}

/** What the door does for the main thread. */
export interface FrontEndCalls {
  /** Returns the port, or why it does not listen. */
  readonly listen: () => Promise<number | ListenFailure>;
  readonly listenRedis: () => Promise<number | ListenFailure>;
  readonly renew: (certificate: Certificate) => void;
  /** These are the operators' tokens from here on. */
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

/** What became of a bundle. Runs that were applied whole are most of all, and cross fastest as numbers. */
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

/** @param items of the bundle. */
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
