/** Runs every check of a cluster. `raftally doctor` and the dashboard both get their findings here. */

import { type CallOptions, type RaftallyClient, RaftallyError } from "../index.ts";
import { judgeAnonymous } from "./anonymous.ts";
import { judgeCluster } from "./cluster.ts";
import type { Finding } from "./finding.ts";
import { judgeKeptEvents } from "./kept-events.ts";
import type { NodePoll } from "./poll.ts";
import { judgeToken } from "./token-expiry.ts";
import { judgeWebhook } from "./webhooks.ts";

interface CheckOptions extends CallOptions {
  /** The URLs that the user gave. */
  readonly urls: readonly string[];
  /** Returns a client with the caller's token. It is called only if there is a leader. Undefined without a token. */
  readonly connect: (() => RaftallyClient) | undefined;
}

/** Only operators may list tokens and webhooks. For other callers, the leader's metrics stand in, with fewer details. */
export async function runChecks(
  polls: readonly NodePoll[],
  { urls, connect, ...options }: CheckOptions,
): Promise<readonly Finding[]> {
  const leader = polls.find(({ status }) => status?.role === "leader");
  const client = leader && connect?.();
  const [access, webhooks, policies] = await Promise.all([
    client?.tokens(options).catch(ignoreRefusal),
    client?.webhooks.list(options).catch(ignoreRefusal),
    client?.policies.list(options).catch(ignoreRefusal),
  ]);
  const isRequired = polls.some(({ status }) => status?.accessRequired === true);
  const expiries = access?.tokens.flatMap(judgeToken) ?? [];
  return [
    // The findings that name the tokens replace the finding from the metrics.
    ...judgeCluster(polls, urls).filter(({ code }) => expiries.every((named) => named.code !== code)),
    ...(access !== undefined && isRequired ? judgeAnonymous(access.anyone) : []),
    ...expiries,
    ...(webhooks ?? leader?.webhooks ?? []).flatMap(judgeWebhook),
    ...judgeKeptEvents(policies ?? []),
  ];
}

function ignoreRefusal(error: unknown): undefined {
  if (error instanceof RaftallyError) return undefined;
  throw error;
}
