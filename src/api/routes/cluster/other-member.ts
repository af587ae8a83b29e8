/** The query parameter `node`, with which one node reports on another member. */

import { z } from "zod";
import type { ErrorCode } from "../../../base/index.ts";
import {
  isNodeId,
  type MemberRefusal,
  type MemberReport,
  type NodeService,
  nodeId,
} from "../../../node/service/index.ts";
import type { Call } from "../../http/call.ts";
import { ProblemError } from "../../http/problem.ts";
import { NODE_ID_FORM } from "../../request/address.ts";
import { requirePermissions } from "../../steps/access.ts";

export const NODE = z
  .string()
  .refine(isNodeId, `must be ${NODE_ID_FORM}`)
  .optional()
  .meta({
    description:
      "The ID of the member to report on. The node that receives the request queries that member over its " +
      "peer connection.",
  });

export const NODE_ERRORS: readonly ErrorCode[] = [
  "MEMBER_NOT_FOUND",
  "MEMBER_UNREACHABLE",
  "OVERLOADED",
  "NO_LEADER",
];

/**
 * A node that does not know the access settings yet shows its own status to every caller, but not that of other members.
 * @throws {ProblemError} with the reason why this node cannot identify the caller.
 */
export function requireIdentified(call: Call): void {
  requirePermissions(call, () => []);
}

/**
 * Returns the report of the member `node` on itself.
 * @throws {ProblemError} (rejects) one of {@link NODE_ERRORS}.
 */
export async function fetchReport(call: Call, service: NodeService, node: string): Promise<MemberReport> {
  if (node !== service.id) requireIdentified(call);
  const result = await service.memberReport(nodeId(node));
  if (result.kind === "failed") throw memberError(result);
  return result;
}

export function memberError({ code, detail, retryAfterMs }: MemberRefusal): ProblemError {
  return new ProblemError(code, detail, retryAfterMs === undefined ? {} : { retryAfterMs });
}
