/** Servers at which a new client cannot share its requests, and a way to load them in virtual time. */

import { vi } from "vitest";
import { type ClientOptions, RaftallyClient } from "../../src/client/index.ts";
import { refusal, StubNodes } from "./stub-nodes.ts";

export const ROUND_TRIP_MS = 20;
export const [PROBE, STATUS, CHECK]: readonly [string, string, string] = [
  "/v1/calls",
  "/v1/cluster",
  "/v1/usage",
];

export interface Server {
  readonly options?: Partial<ClientOptions>;
  /** The hosts that the members advertise. */
  readonly members?: readonly string[];
  /** Returns undefined for the response of a current node. */
  readonly respond?: StubNodes["respond"];
}

export interface NewClient {
  readonly nodes: StubNodes;
  readonly client: RaftallyClient;
  /** The time at which each call has succeeded. */
  readonly doneMs: number[];
  /** Starts `count` calls, which are increments by default. */
  send(count: number, call?: () => Promise<unknown>): void;
  countRequests(path: string): number;
}

export function startClient(server: Server = {}, Client: typeof RaftallyClient = RaftallyClient): NewClient {
  const { options, members = ["a", "b"], respond } = server;
  const nodes = new StubNodes();
  const configuration = { members: members.map((host) => ({ api: `http://${host}` })) };
  const status = { clusterId: "c", commit: 1, apiUrl: `http://${members[0]}`, configuration };
  nodes.latencyMs = () => ROUND_TRIP_MS;
  nodes.respond = (request) =>
    respond?.(request) ?? (request.path === STATUS ? Response.json(status) : undefined);
  const client = new Client({ urls: ["http://a", "http://b"], fetch: nodes.fetch, ...options });
  const [beganMs, doneMs] = [performance.now(), [] as number[]];
  return {
    nodes,
    client,
    doneMs,
    send: (count, call = () => client.increment("k")) => {
      for (let left = count; left > 0; left--)
        call().then(
          () => doneMs.push(performance.now() - beganMs),
          () => undefined,
        );
    },
    countRequests: (path) => nodes.requests.filter((request) => request.path === path).length,
  };
}

const withoutRequestId = (): Response =>
  Response.json({ key: "k", value: 1, revision: 1, changed: true, index: 1, term: 1 });
const rejectProbe: Server["respond"] = ({ path }) =>
  path === PROBE ? new Response("", { status: 404 }) : undefined;

export const UNSHARED: Readonly<Record<string, Server>> = {
  "a mocked fetch": { respond: withoutRequestId },
  "a proxy that rejects the probe": { respond: rejectProbe },
  "a sharding proxy": { members: ["shard"], respond: rejectProbe },
  "a balancer without shareRequests": { members: ["behind"] },
  "a proxy that strips request IDs": {
    members: ["behind"],
    respond: ({ path }) => (path.endsWith("/increment") ? withoutRequestId() : undefined),
  },
  "a node whose status the token may not read": {
    respond: ({ path }) => (path === STATUS ? refusal("NOT_ALLOWED") : undefined),
  },
};

/** Sends two bursts of increments. Returns the requests open at once in each, and when each ended, in round trips. */
export async function runBursts({
  nodes,
  send,
  doneMs,
}: NewClient): Promise<{ open: number; trips: number }[]> {
  const bursts = [];
  for (const atMs of [0, 10 * ROUND_TRIP_MS]) {
    nodes.openMax = 0;
    send(200);
    await vi.advanceTimersByTimeAsync(10 * ROUND_TRIP_MS);
    const endMs = doneMs.splice(0)[199] ?? Number.POSITIVE_INFINITY;
    bursts.push({ open: nodes.openMax, trips: (endMs - atMs) / ROUND_TRIP_MS });
  }
  return bursts;
}
