/** The routes with which a backup schedule copies the log, and reports how far it has got. */

import { z } from "zod";
import type { Call } from "../../http/call.ts";
import { problemResponse } from "../../http/problem.ts";
import { jsonBody } from "../../request/body.ts";
import { NOT_IDEMPOTENT } from "../../request/parameters.ts";
import { query, wholeNumber } from "../../request/query.ts";
import { route } from "../../route.ts";
import { readState } from "../../steps/read.ts";
import { BACKUP_SETTING } from "../../streams/backup.ts";
import { changeSetting } from "../change-setting.ts";
import { jsonContent } from "../content.ts";
import { uncached } from "../respond.ts";
import { count } from "./backup.ts";

const COPIED_UNTIL = "The cluster time up to which the schedule's directory can be restored, in Unix ms";
const SHIPPED_UNTIL =
  "The cluster time up to which the copy of `--then` and `--then-log` can be restored, in Unix ms, or 0 if no backup in it leads to its log";

function optionalNumber(description: string) {
  return wholeNumber(0, Number.MAX_SAFE_INTEGER)
    .optional()
    .meta({ description: `${description}.` });
}

const readLog = route({
  method: "GET",
  path: "/v1/backup/log",
  permission: "operate",
  shed: "never",
  id: "readBackupLog",
  tag: "Cluster",
  summary: "Download the applied log entries after a position",
  description:
    "A backup schedule sends this request once a second, and any node responds at once. For the next 24 hours, " +
    "the node retains up to 256 MiB of its compacted log.",
  help: false,
  query: query({
    after: optionalNumber(
      "The last index that the caller has. Without it, the response has only the node's position",
    ),
    chain: optionalNumber("The chain hash at that index"),
    copiedUntil: optionalNumber(COPIED_UNTIL),
    shippedUntil: optionalNumber(SHIPPED_UNTIL),
  }),
  responses: {
    200: {
      description:
        "One line of JSON, and then the entries. Its `status` is `ok`, `behind` (the node has not applied that index), " +
        "`gone` (it has deleted the next entry) or `differs` (it has another chain hash).",
      content: { "application/octet-stream": {} },
    },
  },
  errors: ["NO_LEADER", "SHUTTING_DOWN", "STATE_DIVERGED"],
  curl: { target: "/v1/backup/log" },
  async handle({ call, query: { after, chain = 0, copiedUntil, shippedUntil } }, { service }) {
    const page = await service.readLog({
      after: after === undefined ? undefined : { index: after, chain },
      coverage: copiedUntil === undefined ? undefined : { copiedUntil, shippedUntil },
    });
    if (page.kind === "failed") return problemResponse(page.code, page, call.requestId());
    const { kind, entries, ...head } = page;
    const headers = {
      "Content-Type": "application/octet-stream",
      "Cache-Control": "no-store",
      "X-Request-Id": call.requestId(),
    };
    return new Response(Buffer.concat([Buffer.from(`${JSON.stringify(head)}\n`), entries]), { headers });
  },
});

const reportLog = route({
  method: "PUT",
  path: "/v1/backup/log",
  permission: "operator",
  shed: "never",
  skipsAudit: true,
  id: "reportBackupLog",
  tag: "Cluster",
  summary: "Report how far the log has been copied",
  description:
    "A backup schedule sends this request once a minute, so that every node has `raftally_backup_log_lag_seconds`, " +
    "even after a restart. `PUT /v1/backup` and `DELETE /v1/backup/schedule` remove the report.",
  help: false,
  headers: NOT_IDEMPOTENT,
  body: jsonBody({
    name: "BackupLogBody",
    schema: z.strictObject({
      copiedUntil: count(COPIED_UNTIL),
      shippedUntil: count(SHIPPED_UNTIL).optional(),
      selfTestMs: count("How long the last replay of a backup and the log took").optional(),
      selfTestFailed: z.boolean().describe("Whether that replay failed").optional(),
    }),
    missing: 'this takes a body such as {"copiedUntil":1769828400000}',
    examples: { copied: { copiedUntil: 1_769_828_400_000 } },
  }),
  responses: {
    200: { description: "The report is stored.", content: jsonContent("BackupSchedule", { none: {} }) },
  },
  errors: ["REVISION_MISMATCH", "SETTINGS_LIMIT"],
  curl: { options: `-X PUT --json '{"copiedUntil":1769828400000}'`, target: "/v1/backup/log" },
  async handle({ call, body }, node) {
    const { settings } = (
      await readState(node.service, { kind: "settings" }, { consistency: "linearizable" })
    ).answer;
    const ifValue = settings.get(BACKUP_SETTING);
    const operation = {
      kind: "setting",
      name: BACKUP_SETTING,
      value: JSON.stringify({ ...JSON.parse(ifValue ?? "{}"), log: body }),
      ...(ifValue === undefined ? { ifAbsent: true as const } : { ifValue }),
    } as const;
    return changeSetting(call, operation, { done: (from: Call) => uncached(from, "{}") }, node);
  },
});

export const BACKUP_LOG_ROUTES = [readLog, reportLog];
