/** Describes the routes for operators. */

import { z } from "zod";
import {
  ANY_REFUSALS,
  BODY_REFUSALS,
  CHANGE_REFUSALS,
  json,
  type Parameter,
  type RouteOperation,
} from "./openapi-form.ts";
import { EVENTS_TEXT } from "./openapi-reads.ts";
import { DRY_RUN, MEMBER_ID } from "./openapi-shared.ts";

const REFUSALS = [
  ...ANY_REFUSALS,
  ...BODY_REFUSALS,
  ...CHANGE_REFUSALS,
  "MEMBER_NOT_FOUND",
  "ID_USED",
  "ALREADY_CHANGING",
  "WOULD_LOSE_QUORUM",
  "NOT_CAUGHT_UP",
  "INVALID_CHANGE",
] as const;

const INCARNATION = "0123456789abcdef0123456789abcdef";
const n1 = { id: "n1", incarnation: INCARNATION, peer: "127.0.0.1:4100", api: "http://127.0.0.1:4000" };
const configuration = { voters: ["n1"], outgoing: [], learners: [], members: [n1], removed: [] };
const leader = { id: "n1", url: "http://127.0.0.1:4000" };

const changed: RouteOperation["answers"] = {
  200: {
    description: "The change is in force. With `dryRun=true`: what it would mean.",
    content: {
      "application/json": {
        schema: "MembershipAnswer",
        examples: {
          changed: { index: 9, configuration },
          dryRun: {
            dryRun: true,
            before: { voters: 3, mayFail: 1, reachable: 3 },
            after: { voters: 2, mayFail: 0, reachable: 2 },
          },
        },
      },
    },
  },
};

const status: RouteOperation = {
  method: "GET",
  path: "/v1/cluster",
  id: "readCluster",
  tag: "Cluster",
  summary: "Read the state of this node",
  description:
    "The state of the node that you ask, and what it knows of the others. Unknown fields are left out.",
  parameters: [],
  answers: {
    200: {
      description: "The node's state.",
      content: json("NodeStatus", {
        leader: {
          id: "n1",
          incarnation: INCARNATION,
          clusterId: "c1",
          peerAddress: "127.0.0.1:4100",
          apiUrl: "http://127.0.0.1:4000",
          state: "running",
          version: "0.1.0",
          role: "leader",
          term: 2,
          leader,
          commit: 42,
          applied: 42,
          last: 42,
          first: 1,
          snapshot: 0,
          revision: 40,
          counters: 5,
          ends: 0,
          digest: 1234,
          rememberedKeys: 1,
          idempotencyWindowMs: 600000,
          settingsChanged: 0,
          configuration,
          clusterVersion: 4,
          peers: [],
          ageMs: 12,
          uptimeMs: 40000,
          accessRequired: false,
        },
      }),
    },
  },
  refusals: ANY_REFUSALS,
  curl: { target: "/v1/cluster" },
};

const members: RouteOperation = {
  method: "GET",
  path: "/v1/cluster/members",
  id: "listMembers",
  tag: "Cluster",
  summary: "List the members and the progress of learners",
  description: "As the node that you ask sees them. Only the leader sees progress.",
  parameters: [
    {
      name: "from",
      in: "query",
      schema: z.enum(["leader"]),
      description: "Ask the leader, if one is known.",
    },
  ],
  answers: {
    200: {
      description: "The members.",
      content: json("Members", {
        one: { members: [{ ...n1, role: "voter", leads: true, reachable: true }], seenBy: "n1", leader },
      }),
    },
  },
  refusals: [...ANY_REFUSALS, "NOT_LEADER", "NO_LEADER", "OUTCOME_UNKNOWN"],
  curl: { target: "/v1/cluster/members?from=leader" },
};

const IN_FORCE =
  "Like a write, this goes to the leader. The answer comes when the change is in force. `dryRun=true` only says what it " +
  "would mean.";

const add: RouteOperation = {
  method: "POST",
  path: "/v1/cluster/members",
  id: "addMember",
  tag: "Cluster",
  summary: "Add a node as a learner",
  description: `The node receives the log, and has no vote until it is promoted. ${IN_FORCE}`,
  parameters: [DRY_RUN],
  body: {
    schema: "AddMemberBody",
    required: true,
    examples: {
      fourth: {
        id: "n4",
        incarnation: INCARNATION,
        peer: "10.0.0.4:4100",
        api: "http://10.0.0.4:4000",
      },
    },
  },
  answers: changed,
  refusals: REFUSALS,
  curl: {
    options: `--json '{"id":"n4","incarnation":"${INCARNATION}","peer":"10.0.0.4:4100","api":"http://10.0.0.4:4000"}'`,
    target: "/v1/cluster/members",
  },
};

const ONE = "/v1/cluster/members/:id";

const promote: RouteOperation = {
  method: "POST",
  path: `${ONE}/promote`,
  id: "promoteMember",
  tag: "Cluster",
  summary: "Give a learner a vote",
  description: `Refused until the learner has caught up with the log. Takes no body. ${IN_FORCE}`,
  parameters: [MEMBER_ID, DRY_RUN],
  answers: changed,
  refusals: REFUSALS,
  curl: { options: "-X POST", target: "/v1/cluster/members/n4/promote?dryRun=true" },
};

const remove: RouteOperation = {
  method: "DELETE",
  path: ONE,
  id: "removeMember",
  tag: "Cluster",
  summary: "Remove a member for good",
  description: `Its id and its data directory cannot be used again. ${IN_FORCE}`,
  parameters: [MEMBER_ID, DRY_RUN],
  answers: changed,
  refusals: REFUSALS,
  curl: { options: "-X DELETE", target: "/v1/cluster/members/n4?dryRun=true" },
};

const replace: RouteOperation = {
  method: "POST",
  path: `${ONE}/replace`,
  id: "replaceMember",
  tag: "Cluster",
  summary: "Replace a member with a learner, in one change",
  description: `In one change the learner \`by\` gets a vote and the member leaves for good. ${IN_FORCE}`,
  parameters: [MEMBER_ID, DRY_RUN],
  body: { schema: "ReplaceMemberBody", required: true, examples: { by: { by: "n4" } } },
  answers: changed,
  refusals: REFUSALS,
  curl: { options: `--json '{"by":"n4"}'`, target: "/v1/cluster/members/n2/replace?dryRun=true" },
};

const move: RouteOperation = {
  method: "PATCH",
  path: ONE,
  id: "moveMember",
  tag: "Cluster",
  summary: "Change the addresses of a member that is down",
  description: `Only for a member that is down: a running node announces its own addresses, and these win. Give \`peer\`, \`api\` or both. ${IN_FORCE}`,
  parameters: [MEMBER_ID, DRY_RUN],
  body: {
    schema: "MoveMemberBody",
    required: true,
    examples: { moved: { peer: "10.0.0.9:4100", api: "http://10.0.0.9:4000" } },
  },
  answers: changed,
  refusals: REFUSALS,
  curl: {
    options: `-X PATCH --json '{"peer":"10.0.0.9:4100"}'`,
    target: "/v1/cluster/members/n2?dryRun=true",
  },
};

const transfer: RouteOperation = {
  method: "POST",
  path: "/v1/cluster/transfer",
  id: "transferLeadership",
  tag: "Cluster",
  summary: "Transfer leadership",
  description:
    "`to` names the new leader; by default it is the voter whose log reaches furthest. With `from` nothing happens unless " +
    "that node leads, so that a retry is safe. The answer comes when the new leader leads. If the successor was told to " +
    "take over and has not done so within the write timeout, the answer is `OUTCOME_UNKNOWN`: it may still take over.",
  parameters: [],
  body: {
    schema: "TransferBody",
    required: false,
    examples: { to: { to: "n2" }, from: { from: "n1" } },
  },
  answers: {
    200: { description: "This node leads.", content: json("Transferred", { transferred: { leader } }) },
  },
  refusals: [
    ...ANY_REFUSALS,
    ...BODY_REFUSALS,
    ...CHANGE_REFUSALS,
    "MEMBER_NOT_FOUND",
    "INVALID_CHANGE",
    "TRANSFER_FAILED",
    "ALREADY_CHANGING",
    "NOT_CAUGHT_UP",
  ],
  curl: { options: "-X POST", target: "/v1/cluster/transfer" },
};

const backup: RouteOperation = {
  method: "GET",
  path: "/v1/backup",
  id: "takeBackup",
  tag: "Cluster",
  summary: "Download a backup of all counters",
  description:
    "A consistent copy of the state of the node that you ask, which keeps serving. `raftally backup` verifies the file; " +
    "`raftally restore` makes a new cluster from it.",
  parameters: [],
  answers: {
    200: {
      description: "The file. An interrupted download is shorter than `Content-Length`.",
      headers: [
        "Content-Length",
        "Content-Disposition",
        "Raftally-Backup-Index",
        "Raftally-Backup-Term",
        "Raftally-Backup-Digest",
        "Raftally-Backup-Sha256",
      ],
      content: { "application/octet-stream": {} },
    },
  },
  refusals: [
    ...ANY_REFUSALS,
    "NO_LEADER",
    "OVERLOADED",
    "SHUTTING_DOWN",
    "STATE_DIVERGED",
    "METHOD_NOT_ALLOWED",
  ],
  curl: { options: "-O -J", target: "/v1/backup" },
  noHead: true,
};

const expectBackup: RouteOperation = {
  method: "PUT",
  path: "/v1/backup",
  id: "expectBackup",
  tag: "Cluster",
  summary: "Say when the next backup is due",
  description:
    "For programs that make backups: `raftally_backup_due_timestamp_seconds` shows the moment on every node, and an alert tells when " +
    "it has passed.",
  parameters: [],
  body: { schema: "BackupBody", required: true, examples: { sevenHours: { next: "7h" } } },
  answers: {
    200: {
      description: "The moment.",
      content: json("BackupDue", { due: { due: "2026-01-31T09:00:00.000Z" } }),
    },
  },
  refusals: [...ANY_REFUSALS, ...BODY_REFUSALS, ...CHANGE_REFUSALS, "UPGRADE_PENDING"],
  curl: { options: `-X PUT --json '{"next":"7h"}'`, target: "/v1/backup" },
};

const PICTURES: Parameter = {
  name: "pictures",
  in: "query",
  schema: z.int().min(50).max(5_000),
  example: 250,
  description:
    "Also send the full state of the node (`event: picture`) at this interval in ms, and at once when its role or leader " +
    "changes.",
};

const events: RouteOperation = {
  method: "GET",
  path: "/v1/cluster/events",
  id: "watchCluster",
  tag: "Cluster",
  summary: "Stream elections, snapshots, link changes and faults",
  description:
    "Server-sent events of the node that you ask, each with a sentence for people. The stream starts with the events that " +
    "the node remembers. `Last-Event-ID` resumes after that event. After a restart of the node it cannot, and the stream " +
    "starts with `resync`.",
  parameters: [
    PICTURES,
    {
      name: "Last-Event-ID",
      in: "header",
      schema: z.string(),
      example: "3f2a-17",
      description: "Resume after this event.",
    },
    {
      name: "after",
      in: "query",
      schema: z.string(),
      example: "3f2a-17",
      description: "The same, for pages that cannot set the header.",
    },
  ],
  answers: {
    200: {
      description: "An endless stream of events.",
      content: {
        "text/event-stream": {
          text: EVENTS_TEXT,
          events: { event: "ClusterEvent", picture: "NodePicture", resync: "ClusterResync" },
          examples: {
            event:
              'event: event\nid: 3f2a-17\ndata: {"seq":17,"atMs":1763728290000,"node":"n1","kind":"role","term":3,"text":"n1 leads term 3"}\n\n',
          },
        },
      },
    },
  },
  refusals: [...ANY_REFUSALS, "OVERLOADED", "METHOD_NOT_ALLOWED"],
  curl: { options: "-N", target: "/v1/cluster/events" },
  noHead: true,
};

export const CLUSTER_OPERATIONS: readonly RouteOperation[] = [
  status,
  members,
  add,
  promote,
  remove,
  replace,
  move,
  transfer,
  events,
  backup,
  expectBackup,
];
