/** The zod schema of the `data` of every server-sent event. */

import { z } from "zod";
import { int64, ms, nodeId, whole } from "./fields.ts";
import { RESPONSE_SCHEMAS } from "./responses.ts";

const opened = z.object({
  revision: whole.meta({ description: "The stream contains the changes after this revision" }),
  index: whole.meta({
    description:
      "Pass this index as `minIndex` when you list the counters. The listed values then include every change " +
      "that was made before the stream started",
  }),
  term: whole,
  value: int64
    .meta({ description: "Only with `key`: the counter's current value, or 0 if the counter does not exist" })
    .optional(),
  held: RESPONSE_SCHEMAS.CounterRow.shape.held,
  exists: z.boolean().meta({ description: "Only with `key`: whether the counter exists" }).optional(),
});
const change = z.object({
  key: z.string(),
  value: int64.meta({ description: "The value after the latest change, or 0 if the counter was deleted" }),
  held: RESPONSE_SCHEMAS.CounterRow.shape.held,
  revision: whole.meta({ description: "The revision of the counter's latest change" }),
  from: whole.meta({
    description: "The first revision that the event covers, which is the previous event's `to` plus 1",
  }),
  to: whole.meta({
    description: "The last revision that the event covers. This revision is also the event's `id`",
  }),
  deleted: z.boolean(),
  expired: z
    .literal(true)
    .meta({ description: "Present if the counter was deleted because it expired" })
    .optional(),
});
const resync = z.object({
  revision: whole.meta({ description: "Read the counters again, and then continue after this revision" }),
  index: whole,
  term: whole,
  reason: z.string().describe("Why the stream could not resume"),
});

const clusterEvent = z.object({
  seq: whole.meta({ description: "The event's sequence number, which starts at 1 when the process starts" }),
  atMs: whole.meta({
    description: "The node's Unix time in ms, only for display",
  }),
  node: nodeId,
  kind: z.string().meta({
    description:
      "The kind of event, such as election, role, leader, configuration, snapshot, link, disk or alarm",
  }),
  term: whole,
  peer: nodeId.meta({ description: "The other node that the event concerns, if any" }).optional(),
  text: z.string().meta({ description: "A human-readable description of the event" }),
  election: z
    .object({
      term: whole.describe("The term that the election is for. A pre-vote precedes that term"),
      step: z
        .string()
        .describe(
          "The node's step: loseQuorum, resign, preCampaign, campaign, takeOver, win, commit or follow. " +
            "With preVote and vote, the node received a grant from `peer`",
        ),
      voters: z.array(nodeId).describe("The members that may vote"),
    })
    .describe("Present if the event is a step of an election")
    .optional(),
});
const clusterResync = z.object({ reason: z.string().describe("Why the stream could not resume") });

const percentiles = (what: string) =>
  z
    .object({ count: whole, p50: ms, p99: ms, max: ms })
    .meta({ description: `Percentiles of ${what}, in ms` });
const statusSnapshot = z.looseObject({
  status: RESPONSE_SCHEMAS.NodeStatus,
  atMs: whole.meta({ description: "The node's Unix time in ms" }),
  via: nodeId
    .meta({
      description: "Only with `node=*`: the node that relayed this snapshot from another member",
    })
    .optional(),
  checks: z.array(z.object({ name: z.string(), ok: z.boolean(), detail: z.string() })),
  election: z
    .object({ elapsedMs: ms, timeoutMs: ms })
    .meta({
      description: "The time since the node's election timer was restarted, and its timeout",
    })
    .optional(),
  /** The tail of the log has at most 40 entries. */
  tail: z
    .array(z.object({ index: whole, term: whole, kind: z.enum(["command", "noop", "configuration"]) }))
    .meta({ description: "The last entries of the log, oldest first" }),
  stable: whole.meta({ description: "The index of the last log entry on this node's disk" }),
  // The percentiles and message counts cover the time since the previous status snapshot.
  commitLatency: percentiles("the time to commit a log entry").optional(),
  fsync: percentiles("the time to write log entries and sync them to disk").optional(),
  apply: percentiles("the time to apply a batch of log entries").optional(),
  eventLoopDelay: percentiles("the event loop delay of the Raft thread").optional(),
  messages: z.array(z.looseObject({ to: nodeId, kind: z.string(), count: whole })),
  /**
   * The checksums of the state at the log indexes that the nodes compared most recently. There are at most 8, newest
   * last.
   */
  digests: z.array(z.object({ index: whole, digest: z.number() })),
  memoryBytes: whole.describe("The process's memory use, in bytes"),
});

/**
 * The `tally` field of a status snapshot, which counts requests since the process started. The OpenAPI document does
 * not list this field.
 */
export const tally = z.object({
  acknowledgedWrites: whole.describe("The number of writes that this node acknowledged"),
  acknowledgedChanges: whole.describe(
    "The number of counter changes in the acknowledged writes: one for each counter in each command. " +
      "Replayed writes are not included",
  ),
  replays: whole.describe(
    "The number of retries that got the result of the first attempt instead of being applied again",
  ),
  reads: whole,
  refused: whole.describe("The number of writes that were rejected"),
  unknown: whole.describe("The number of writes whose outcome is unknown"),
  revisionAtStart: whole.describe("The revision of this node's data when the node started"),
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
