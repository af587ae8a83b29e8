/**
 * The zod schema of every response. The OpenAPI document publishes these schemas, and the tests validate every response
 * against that document. The published schemas allow additional fields, because later versions may add some. The tests
 * allow no additional fields.
 */

import { z } from "zod";
import { ERRORS } from "../base/index.ts";
import { bigInteger, int64, ms, nodeId, whole } from "./fields.ts";

const key = z.string().meta({ description: "The counter's key" });
const value = int64.describe("The counter's value");
const revision = whole.describe("The number of the latest change, and the ETag");
const position = {
  index: whole.describe("The log entry that the answer belongs to; pass it as `minIndex` of a read"),
  term: whole.describe("The term of that entry"),
};
const changed = z.boolean().meta({
  description: "False if nothing changed, for example because the `once` member had counted before",
});
const applied = int64.describe('With `"onLimit":"saturate"`: how much was added').optional();
const hold = z
  .object({
    by: int64.describe("The amount that is held"),
    expiresAt: z.iso.datetime().meta({ description: "When the hold expires" }),
  })
  .describe(
    "For an increment with `hold`, and for a resize: the hold that the `once` ID has now. Absent if the ID holds nothing",
  )
  .optional();
const age = {
  ageMs: whole
    .describe("For stale reads: ms since this node last heard from a leader; absent if it never has")
    .optional(),
};

const expiresAt = z.iso
  .datetime()
  .meta({ description: "When the counter ends; absent if it does not" })
  .optional();
const counterRow = z.object({ key, value, revision, expiresAt });
const leader = z.object({ id: nodeId, url: z.string() });

const counter = counterRow.extend({ ...position, ...age });
const incremented = counterRow.extend({ changed, applied, hold, ...position });
const changedCounter = counterRow.extend({ changed, ...position });
const batchDone = z.object({ results: z.array(counterRow.extend({ changed, applied, hold })), ...position });
const session = z.object({ session: whole.describe("The id, for `Raftally-Session`"), ...position });
const forwarded = z.object({
  outcome: z.string().meta({ description: "In the form of the log, in base64" }),
  ...position,
});
const allocated = z.object({
  key,
  from: int64.describe("The first number of the range"),
  to: int64.describe("The last number of the range"),
  count: whole.describe("The size of the range"),
  value: int64.describe("The counter's value: the last allocated number"),
  revision,
  ...position,
});
const more = z.boolean().meta({ description: "Whether there are more than the answer has" });
const hint = {
  hint: z.string().meta({ description: "If nothing was found: what may be wrong with the query" }).optional(),
};
const page = z.object({
  counters: z.array(counterRow),
  next: z.string().meta({ description: "The `cursor` of the next page; absent on the last" }).optional(),
  ...position,
  ...age,
  ...hint,
});
const group = z.object({
  prefix: z.string().meta({ description: "Ends with `:` unless it is the key of one counter" }),
  sum: bigInteger.describe("Exact, of any size"),
  counters: whole.describe("The number of counters"),
  expiresAt,
});
const sum = z.object({
  prefix: z.string(),
  sum: bigInteger.describe("The sum of all values below the prefix; exact, of any size"),
  counters: whole.describe("The number of counters"),
  groups: z.array(group),
  more,
  ...position,
  ...age,
  ...hint,
});
const selection = z.object({
  counters: z.array(counterRow),
  more: more.optional(),
  ...position,
  ...age,
  ...hint,
});
const holds = z.object({
  key,
  value: int64.describe("The counter's value, which includes the holds; 0 if the counter does not exist"),
  revision: whole.describe("The counter's revision; 0 if the counter does not exist"),
  expiresAt,
  held: bigInteger.describe("The sum of `by` over the holds of all pages; exact, of any size"),
  count: whole.describe("The number of holds on all pages"),
  holds: z.array(
    z.object({
      once: z.string().describe("The hold's ID"),
      by: int64.describe("The amount that the hold has added"),
      expiresAt: z.iso.datetime().describe("When the hold expires"),
      expired: z
        .boolean()
        .describe("True if the hold has expired and is about to be undone; otherwise absent")
        .optional(),
    }),
  ),
  next: page.shape.next,
  ...position,
  ...age,
});
const range = {
  from: z.iso.datetime().describe("The start of the first period"),
  to: z.iso.datetime().describe("The end of the last period"),
};
const history = z.object({
  key,
  ...range,
  total: bigInteger.describe("The sum of all periods; exact, of any size"),
  periods: z.array(
    z.object({
      period: z.string().describe("The period's name. Its counter has the key KEY:NAME"),
      start: z.iso.datetime().describe("The start of the period"),
      value: int64.describe("0 if the period has no counter"),
    }),
  ),
  ...position,
  ...age,
});
const top = z.object({
  prefix: z.string(),
  ...range,
  total: bigInteger.describe("The sum over all keys, including those beyond `limit`; exact, of any size"),
  count: whole.describe("The number of keys that have a counter in the range"),
  keys: z.array(
    z.object({
      key: z.string().describe("The key, without a period's name"),
      total: bigInteger.describe("The sum of the key's periods; exact, of any size"),
    }),
  ),
  ...position,
  ...age,
});

const member = z.object({
  id: nodeId,
  incarnation: z.string().meta({ description: "The random identity of its data directory: 32 hex digits" }),
  peer: z.string().meta({ description: "host:port for other nodes" }),
  api: z.string().meta({ description: "The URL for clients" }),
});
const ids = z.array(nodeId);
const configuration = z.object({
  voters: ids,
  outgoing: ids.meta({ description: "The previous voters, while the set of voters is changing" }),
  learners: ids,
  members: z.array(member),
  removed: z.array(member.pick({ id: true, incarnation: true })),
  version: whole
    .describe("What every member understands, raised once all are upgraded; 2 if absent")
    .optional(),
  databases: z.boolean().describe("True if the cluster was created with Redis databases enabled").optional(),
});
const memberStatus = member.extend({
  /** A `joining` or `leaving` member votes in only the new or only the old voter set of a Raft joint configuration. */
  role: z.enum(["voter", "learner", "joining", "leaving"]),
  leads: z.boolean(),
  reachable: z.boolean().meta({ description: "Whether the answering node is connected to it" }),
  match: whole.describe("The last entry that it is known to have; only on the leader").optional(),
  catchUp: z
    .object({ percent: z.number(), msLeft: z.number().optional() })
    .meta({ description: "The progress of a learner, until it has caught up" })
    .optional(),
});
const members = z.object({ members: z.array(memberStatus), seenBy: nodeId, leader: leader.optional() });
const change = z.object({ index: whole.describe("The log entry of the change"), configuration });
const tolerance = z.object({
  voters: whole.describe("Voters"),
  mayFail: whole.describe("How many voters may fail when all are healthy"),
  reachable: whole.describe("Voters that are reachable now"),
});
const code = z.enum(Object.keys(ERRORS));
const plan = z.object({
  dryRun: z.literal(true),
  before: tolerance,
  after: tolerance,
  refusal: z
    .object({
      code,
      detail: z.string(),
      retryAfterMs: whole.describe("Wait this long before a retry").optional(),
    })
    .meta({ description: "Why the change would be refused now; absent if it would not" })
    .optional(),
});
const transferred = z.object({ leader });

const peer = z.object({
  id: nodeId,
  api: z.string(),
  peer: z.string(),
  reachable: z.boolean(),
  roundTripMs: z.number().optional(),
  match: whole.describe("Only on the leader").optional(),
  /** How the leader is replicating its log to this peer. Only the leader reports this field. */
  state: z.enum(["probe", "replicate", "snapshot"]).optional(),
});
const redisRefusal = z.object({
  kind: z.enum(["unsupported_command", "failed_script", "non_integer_value", "refused_select"]),
  command: z.string().describe("In lower case; `other` for a command that Redis does not have either"),
  count: whole.describe("Since the node started"),
  ageMs: whole.describe("The time since the latest refusal"),
  client: z
    .string()
    .describe("The name and address of the latest client. Only for callers who may read every counter")
    .optional(),
});
const status = z.object({
  id: nodeId,
  /** The random identity of the data directory. Empty until the directory is open. */
  incarnation: z.string(),
  clusterId: z.string().meta({ description: "Empty until the node knows its cluster" }),
  /** The configured host:port for peers. */
  peerAddress: z.string(),
  /** The configured URL for clients. */
  apiUrl: z.string(),
  /**
   * `joining`: the node is asking a running cluster to add it. `forming`: it is waiting for the other initial members.
   * `running`: it takes part in the cluster, possibly as a learner.
   */
  state: z.enum(["joining", "forming", "running"]),
  version: z.string(),
  role: z.enum(["follower", "preCandidate", "candidate", "leader", "learner"]),
  term: whole.describe("The current term"),
  leader: leader.optional(),
  commit: whole.describe("The commit index"),
  applied: whole.describe("The last entry applied to the counters"),
  last: whole.describe("The last log entry"),
  first: whole.describe("The first entry still in the log"),
  snapshot: whole.describe("The last entry in the latest snapshot"),
  revision: whole.describe("The number of the latest change"),
  counters: whole.describe("The number of counters"),
  ends: whole.describe("Ends of counters and of holds that are to come"),
  digest: z
    .number()
    .meta({
      description:
        "The digest of the whole state; equal on all nodes with the same `applied`. Only for callers who may read every counter",
    })
    .optional(),
  rememberedKeys: whole.describe("The number of remembered idempotency keys"),
  idempotencyWindowMs: whole.describe("How long a key is remembered, in ms of log time"),
  /** The node's cache of tokens and other settings stays valid while this number is unchanged. */
  settingsChanged: whole.describe("How often a setting of the cluster has changed"),
  configuration,
  /** 0 until the node is running. */
  clusterVersion: whole.describe(
    "The committed cluster version, which decides the features that can be used",
  ),
  upgradeAwaits: ids
    .meta({
      description:
        "Members that are down or run an older version, and so keep the cluster from what this version adds; only on the leader",
    })
    .optional(),
  peers: z.array(peer),
  alarm: z.string().meta({ description: "Present when the digests of the nodes differ" }).optional(),
  electionTimeoutMs: whole.describe("The value of `--election-timeout`, ms").optional(),
  redisRefusals: z
    .array(redisRefusal)
    .describe("Redis commands that this node has refused as incompatible; absent if there were none")
    .optional(),
  writes: z
    .enum(["redirect", "forward"])
    .meta({ description: "The value of `--writes`: how the node handles a write when it is not the leader" })
    .optional(),
  clockAheadMs: z
    .int()
    .meta({ description: "How far this node's clock is ahead of the time by which counters end, ms" })
    .optional(),
  ageMs: ms
    .describe(
      "This node has every write that was acknowledged that long ago; absent before it has heard from a leader, ms",
    )
    .optional(),
  uptimeMs: ms.describe("Since the process started, ms"),
  accessRequired: z
    .boolean()
    .meta({
      description:
        "Whether something needs a token; otherwise everybody may do everything. Absent in pictures of the event stream",
    })
    .optional(),
});

const problem = z
  .object({
    type: z.string().meta({ format: "uri-reference", description: "A link to the explanation of the code" }),
    title: z.string().meta({ description: "What the code means" }),
    status: z.int().meta({ description: "The HTTP status", maximum: 599, minimum: 300 }),
    detail: z.string().meta({ description: "What was wrong with this request" }),
    instance: z.string().meta({ description: "The request id, which is also in the node's log" }),
    code: code.meta({ description: "For programs" }),
    outcome: z.enum(["not-applied", "unknown"]).meta({
      description:
        "`not-applied`: nothing has changed and nothing will. `unknown`: the write may or may not count",
    }),
    retryAfterMs: whole.describe("Wait this long before a retry; also in `Retry-After`").optional(),
    position: whole.describe("The operation of a batch that was refused, from 0").optional(),
    leader: leader.meta({ description: "The node that takes writes" }).optional(),
    prefixes: z
      .array(z.string())
      .meta({ description: "With NOT_ALLOWED: how the keys begin that you may ask for" })
      .optional(),
    value: int64.describe("With LIMIT_REACHED: the counter's value").optional(),
    remaining: int64.describe("With LIMIT_REACHED: how much could still be added").optional(),
    expiresAt,
  })
  .meta({ description: "A problem document (RFC 9457)" });

const control = z.object({
  beyondLoopback: z.boolean().meta({ description: "Whether other machines may reach the node" }),
  local: z.object({ url: z.string(), token: z.string() }).optional().meta({
    description: "The control server that breaks nodes and links; only for requests from this machine",
  }),
});

const compatibility = {
  DataValue: z.object({ data: z.object({ value }) }),
  ItemsCounted: z.object({
    received: whole.describe("Items in the request"),
    counted: whole.describe("Items that had not been counted before"),
    counts: z.record(z.string(), value).meta({ description: "Each tenant's count" }),
    index: position.index.optional(),
    term: position.term.optional(),
  }),
  ItemCount: z.object({ count: value }),
  LabelValues: z.record(z.string(), value).meta({ description: "Each label's value" }),
  ErrorSentence: z.object({
    error: z.string(),
    code: code.optional(),
    outcome: z.enum(["not-applied", "unknown"]).optional(),
    position: whole.describe("The item or label that was refused, from 0").optional(),
  }),
  ErrorsByField: z.object({
    errors: z.record(z.string(), z.union([z.string(), z.array(z.string())])).meta({
      description: "Sentences by field; `detail` if no field is the reason",
    }),
    code: code.optional(),
    outcome: z.enum(["not-applied", "unknown"]).optional(),
  }),
};

const timestamp = z.iso.datetime();
const prefixes = z.array(z.string()).optional();
const permissions = z.object({
  read: prefixes,
  increment: prefixes,
  count: prefixes,
  write: prefixes,
  operate: prefixes,
});
const rateLimit = z.object({ requests: whole, seconds: whole });
const anyone = z.union([z.literal("everything"), permissions]);

const backupDue = z.object({ due: timestamp });

const access = {
  Tokens: z.object({
    tokens: z.array(
      z.object({
        name: z.string(),
        may: permissions,
        tenant: z.string().optional(),
        rateLimit: rateLimit.optional(),
        created: timestamp,
        expiresAt: timestamp.optional(),
        lastUsed: timestamp.optional(),
      }),
    ),
    anyone,
  }),
  CreatedToken: z.object({
    name: z.string(),
    token: z.string(),
    may: permissions,
    tenant: z.string().optional(),
    rateLimit: rateLimit.optional(),
    expiresAt: timestamp.optional(),
  }),
  CallerPermissions: z.object({
    token: z.string().describe("The name of the caller's token").optional(),
    may: permissions,
    operator: z.boolean().describe("Whether the token can manage tokens"),
  }),
  RevokedToken: z.object({ revoked: z.string() }),
  Access: z.object({ anyone }),
  Databases: z.object({ enabled: z.boolean() }),
};

/** The keys are the names under components/schemas in the OpenAPI document. */
export const RESPONSE_SCHEMAS = {
  Counter: counter,
  CounterRow: counterRow,
  Incremented: incremented,
  Changed: changedCounter,
  BatchDone: batchDone,
  Session: session,
  CarriedOut: forwarded,
  Allocated: allocated,
  Page: page,
  Sum: sum,
  Selection: selection,
  Holds: holds,
  History: history,
  Top: top,
  Leader: leader,
  Member: member,
  Configuration: configuration,
  MemberStatus: memberStatus,
  Members: members,
  MembershipChange: change,
  MembershipPlan: plan,
  MembershipAnswer: z.union([change, plan]),
  Transferred: transferred,
  NodeStatus: status,
  Control: control,
  Problem: problem,
  ...access,
  BackupDue: backupDue,
  ...compatibility,
};
