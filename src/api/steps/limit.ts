/** Runs limit checks for the routes, and formats their verdicts. */

import { defined, LIMITER_VERSION } from "../../base/index.ts";
import {
  type CheckLimits,
  type IdempotencyToken,
  isRefusal,
  type LimitCommand,
  type Verdict,
} from "../../counter/index.ts";
import {
  type AccessVersion,
  type LimitCheck,
  Limiter,
  type NodeService,
  type WriteResult,
} from "../../service/index.ts";
import type { Call } from "../http/call.ts";
import { perNode, type RouteServices } from "../route.ts";
import { requireClusterVersion } from "./cluster-version.ts";
import { type DoneOutcome, eventFields, formatTimestamp, heldField } from "./response-bodies.ts";
import { waitForHolds } from "./retry-after.ts";
import { performWrite, type WriteResponder } from "./write.ts";

export const limiterOf: (node: RouteServices) => Limiter = perNode(() => new Limiter(() => Date.now()));

/** @throws {ProblemError} UPGRADE_PENDING. Without this check, a read would report that no policy exists. */
export function requireLimiter(service: NodeService): Promise<void> {
  return requireClusterVersion(service, LIMITER_VERSION, "a policy or a limit check");
}

interface LimitRequest {
  readonly call: Call;
  readonly operation: CheckLimits;
  readonly idempotency?: IdempotencyToken | undefined;
  readonly isDryRun?: boolean | undefined;
  readonly responder: WriteResponder;
}

/** Like `performWrite`. A dry run or a certain refusal is answered by a read at this node. */
export async function performLimit(request: LimitRequest, node: RouteServices): Promise<Response> {
  const { call, operation, idempotency, isDryRun = false, responder } = request;
  const { service } = node;
  if (service.cluster.view.clusterVersion < LIMITER_VERSION) await requireLimiter(service);
  const command = idempotency === undefined || isDryRun ? { operation } : { operation, idempotency };
  const done: WriteResponder["done"] = (_, outcome, at) => {
    const isCall = !isDryRun && operation.resets !== true && operation.isUsage !== true;
    if (isCall && !outcome.replayed) node.metrics.limits.count(operation.limits, toChecked(outcome).verdicts);
    return responder.done(call, outcome, at);
  };
  return await performWrite(
    {
      call,
      command,
      responder: { ...responder, done },
      async submit(owned, accessVersion, forward) {
        const check = limiterOf(node).check(owned as LimitCommand, isDryRun);
        const result = await runCheck(service, check, accessVersion, forward);
        if (result.kind !== "applied" || result.outcome.kind !== "done") return result;
        if (result.outcome.verdicts?.some(waitsForHolds) !== true) return result;
        const verdicts = await withHoldExpiries(service, operation, toChecked(result.outcome), result.index);
        return { ...result, outcome: { ...result.outcome, verdicts } };
      },
    },
    node,
  );
}

function waitsForHolds(verdict: Verdict): boolean {
  return isRefusal(verdict) && (verdict.held ?? 0n) > 0n;
}

/** Shortens the wait of a refusal if expiring holds free enough before the limit resets. */
function withHoldExpiries(
  service: NodeService,
  { limits }: CheckLimits,
  { verdicts, time }: Checked,
  index: number,
): Promise<Verdict[]> {
  const shorten = async (verdict: Verdict, position: number): Promise<Verdict> => {
    const { counter: key, used, capacity, retryAfterMs } = verdict;
    const { cost = 0n } = limits[position] ?? {};
    if (!waitsForHolds(verdict) || key === undefined) return verdict;
    const waitMs = await waitForHolds(service, key, used + cost - capacity, { index, time });
    return waitMs !== undefined && waitMs < (retryAfterMs ?? Number.POSITIVE_INFINITY)
      ? { ...verdict, retryAfterMs: waitMs }
      : verdict;
  };
  return Promise.all(verdicts.map(shorten));
}

export async function runCheck(
  service: NodeService,
  check: LimitCheck,
  accessVersion?: AccessVersion,
  forward: boolean = false,
): Promise<WriteResult> {
  const write = (command: LimitCommand): Promise<WriteResult> =>
    forward ? service.forward(command, accessVersion) : service.write(command, accessVersion);
  let next = check.next();
  while (next.done !== true) {
    const step = next.value;
    next = check.next(
      await (step.kind === "write"
        ? write(step.command)
        : service.read(step.query, step.consistency, 0, accessVersion)),
    );
  }
  return next.value;
}

/** The verdicts of a limit check, and the cluster time at which it ran. */
export interface Checked {
  readonly verdicts: readonly Verdict[];
  readonly time: number;
}

export function toChecked({ verdicts, time }: DoneOutcome): Checked {
  return {
    verdicts: defined(verdicts, "limit: a check has verdicts"),
    time: defined(time, "limit: a check has a time"),
  };
}

export function remainingAmount({ capacity, used }: Verdict): bigint {
  return used > capacity ? 0n : capacity - (used > 0n ? used : 0n);
}

/** The verdict that describes a whole call: the refusal with the longest wait, or else the enforced limit with the least left. */
export function decidingVerdict(verdicts: readonly Verdict[]): Verdict {
  const wait = (verdict: Verdict): number =>
    isRefusal(verdict) ? (verdict.retryAfterMs ?? Number.POSITIVE_INFINITY) : 0;
  return verdicts.reduce((best, other) => {
    if (wait(other) !== wait(best)) return wait(other) > wait(best) ? other : best;
    if (other.isEnforced !== best.isEnforced) return other.isEnforced ? other : best;
    return remainingAmount(other) < remainingAmount(best) ? other : best;
  });
}

/** The JSON fields that describe a subject's usage, without braces. */
export function usageFields(verdict: Verdict, time: number): string {
  const { capacity, used, held = 0n, resetAt, windowMs = null, counter } = verdict;
  const amounts = `"limit":${capacity},"used":${used - held}${heldField(held)},"remaining":${remainingAmount(verdict)}`;
  const reset =
    resetAt === undefined
      ? '"resetAt":null,"resetAfterMs":null'
      : `"resetAt":"${formatTimestamp(resetAt)}","resetAfterMs":${Math.max(0, resetAt - time)}`;
  return `${amounts},${reset},"windowMs":${windowMs}${counter === undefined ? "" : `,"key":${JSON.stringify(counter)}`}`;
}

function verdictFields(verdict: Verdict, time: number, isExceeded: boolean): string {
  const usage = usageFields(verdict, time) + eventFields(verdict.event);
  if (isRefusal(verdict)) return `"allowed":false,${usage},"retryAfterMs":${verdict.retryAfterMs ?? null}`;
  return `"allowed":true,${isExceeded ? '"exceeded":true,' : ""}${usage},"retryAfterMs":0`;
}

/** The response to `POST /v1/limit`. @param isList - whether the request had `limits`. */
export function limitText({ verdicts, time }: Checked, isList: boolean): string {
  const deciding = decidingVerdict(verdicts);
  if (!isList && verdicts.length === 1) return `{${verdictFields(deciding, time, deciding.isExceeded)}}`;
  // The limit with the least left may be one without events.
  const events = verdicts.flatMap(({ event }) => event ?? []);
  const event = events.find(({ isHeld }) => !isHeld) ?? events[0];
  const fields = verdictFields(
    deciding.event !== undefined || event === undefined ? deciding : { ...deciding, event },
    time,
    verdicts.some(({ isExceeded }) => isExceeded),
  );
  if (!isList) return `{${fields}}`;
  const list = verdicts.map((verdict) => `{${verdictFields(verdict, time, verdict.isExceeded)}}`);
  return `{${fields},"position":${verdicts.indexOf(deciding)},"limits":[${list.join(",")}]}`;
}
