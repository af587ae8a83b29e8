/** Requests the status of every node of a cluster once. */

import { locateNodes, type Reply, type Target } from "../../client/doctor/index.ts";
import { type NodeView, RaftallyClient, RaftallyError, Refused } from "../../client/index.ts";
import { isPauseError, omitUndefined } from "../shared/index.ts";
import { PAUSED_REASON } from "./poll.ts";
import { fetchRedialing } from "./redial.ts";

export type SurveyedNode =
  | {
      readonly url: string;
      readonly view: NodeView;
      /** Whether the status came through another node, which responded at `url`. */
      readonly relayed: boolean;
    }
  | {
      readonly url: string;
      readonly view: undefined;
      readonly reason: string;
      /** Set if the node responded but refused the request. */
      readonly refusal: Refused | undefined;
    };

/** Requests the status from the nodes at `urls`, and from all peers that they report. */
export async function survey(
  urls: readonly string[],
  timeoutMs: number,
  token: string | undefined,
): Promise<readonly SurveyedNode[]> {
  const found = await locateNodes<NodeView>(urls, {
    timeoutMs,
    graceMs: 0,
    query: (target, ms, signal) => queryNode(target, { timeoutMs: ms, signal, token }),
    identify: ({ id, clusterId, apiUrl = "", peers }) => ({
      id,
      clusterId,
      incarnation: undefined,
      members: [{ id, api: apiUrl }, ...peers],
    }),
  });
  return found.map((node): SurveyedNode => {
    const { url } = node;
    if (!("reason" in node)) return { url, view: node.status, relayed: node.relayed === true };
    const refusal = node.cause instanceof Refused ? node.cause : undefined;
    return { url, view: undefined, reason: node.reason, refusal };
  });
}

async function queryNode(
  { url, node }: Target,
  {
    timeoutMs,
    signal,
    token,
  }: { readonly timeoutMs: number; readonly signal: AbortSignal; readonly token: string | undefined },
): Promise<Reply<NodeView>> {
  try {
    // Make exactly one attempt with the full timeout: the backoff is longer than the timeout, so there is no retry.
    const once = { attemptTimeoutMs: timeoutMs, backoffMsMin: 2 * timeoutMs, backoffMsMax: 2 * timeoutMs };
    const client = new RaftallyClient({
      urls: [url],
      timeoutMs,
      discoverMs: 0,
      fetch: fetchRedialing,
      ...once,
      ...omitUndefined({ token }),
    });
    return { status: await client.status({ signal, ...omitUndefined({ node }) }) };
  } catch (error) {
    if (!(error instanceof RaftallyError)) throw error;
    if (isPauseError(error)) return { status: undefined, reason: PAUSED_REASON, cause: error };
    const reason =
      error instanceof Refused ? error.message : (error.attempts.at(-1)?.result ?? error.message);
    return { status: undefined, reason, cause: error };
  }
}
