/** The zod schema of the `data` of every server-sent event. */

import { z } from "zod";
import { int64, ms, nodeId, whole } from "./fields.ts";
import { RESPONSE_SCHEMAS } from "./responses.ts";

const opened = z.object({
  revision: whole.meta({ description: "The watch starts after this revision" }),
  index: whole.meta({
    description: "List the counters with this `minIndex` to get the state that the watch continues from",
  }),
  term: whole,
  value: int64
    .meta({ description: "With `key=`: the current value, 0 if the counter does not exist" })
    .optional(),
  exists: z.boolean().meta({ description: "With `key=`: whether the counter exists" }).optional(),
});
const change = z.object({
  key: z.string(),
  value: int64.meta({ description: "The value after the latest change; 0 if the counter was deleted" }),
  revision: whole.meta({ description: "The number of that change" }),
  from: whole.meta({
    description: "The first revision that the event covers: the previous event's `to` plus 1",
  }),
  to: whole.meta({ description: "The last revision that the event covers, and the `id` of the event" }),
  deleted: z.boolean(),
  expired: z.literal(true).meta({ description: "Present if it was deleted because it has ended" }).optional(),
});
const resync = z.object({
  revision: whole.meta({ description: "Read the counters again, then continue after this revision" }),
  index: whole,
  term: whole,
  reason: z.string(),
});

const clusterEvent = z.object({
  seq: whole.meta({ description: "Counts from 1 since the process started" }),
  atMs: whole.meta({ description: "Unix time in ms, by the node's clock; only for display" }),
  node: nodeId,
  kind: z
    .string()
    .meta({ description: "election, role, leader, configuration, snapshot, link, disk, alarm, …" }),
  term: whole,
  peer: nodeId.meta({ description: "The other node, if any" }).optional(),
  text: z.string().meta({ description: "One sentence" }),
});
const clusterResync = z.object({ reason: z.string() });

const percentiles = z.object({ count: whole, p50: ms, p99: ms, max: ms }).meta({ description: "ms" });
const statusSnapshot = z.looseObject({
  status: RESPONSE_SCHEMAS.NodeStatus,
  atMs: whole.meta({ description: "Unix time in ms, by the node's clock" }),
  via: nodeId
    .meta({
      description: "With `node=*`: the node that serves the stream. Absent in that node's own snapshots",
    })
    .optional(),
  /** The readiness checks. */
  checks: z.array(z.object({ name: z.string(), ok: z.boolean(), detail: z.string() })),
  election: z
    .object({ elapsedMs: ms, timeoutMs: ms })
    .meta({ description: "How long the node has not heard from a leader, and its election timeout" })
    .optional(),
  /** The tail of the log has at most 40 entries. */
  tail: z
    .array(z.object({ index: whole, term: whole, kind: z.enum(["command", "noop", "configuration"]) }))
    .meta({ description: "The last entries of the log, oldest first" }),
  stable: whole.meta({ description: "The last entry on this node's disk" }),
  // The percentiles and message counts cover the time since the previous status snapshot.
  commitLatency: percentiles.optional(),
  fsync: percentiles.optional(),
  apply: percentiles.optional(),
  eventLoopDelay: percentiles.optional(),
  messages: z.array(z.looseObject({ to: nodeId, kind: z.string(), count: whole })),
  /**
   * The checksums of the state at the log indexes that the nodes compared most recently. There are at most 8, newest
   * last.
   */
  digests: z.array(z.object({ index: whole, digest: z.number() })),
  memoryBytes: whole,
});

/**
 * The `tally` field of a status snapshot, which counts requests since the process started. The OpenAPI document does
 * not list this field.
 */
export const tally = z.object({
  acknowledgedWrites: whole.describe("Writes that this node acknowledged"),
  acknowledgedChanges: whole.describe(
    "The revisions that those writes created: one per counter and command, without replays",
  ),
  replays: whole.describe("Retries that got the result of the first attempt instead of being applied again"),
  reads: whole,
  refused: whole.describe("Writes that were refused"),
  unknown: whole.describe("Writes whose outcome is unknown"),
  revisionAtStart: whole.describe("The revision of this node's state when it started"),
});

/** The keys are the names under components/schemas in the OpenAPI document. */
export const EVENT_SCHEMAS = {
  WatchOpened: opened,
  WatchChange: change,
  WatchResync: resync,
  ClusterEvent: clusterEvent,
  ClusterResync: clusterResync,
  NodePicture: statusSnapshot,
};
