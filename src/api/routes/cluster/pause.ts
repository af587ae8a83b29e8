import { z } from "zod";
import { PAUSED_SETTING } from "../../../state-machine/index.ts";
import { noBody } from "../../request/body.ts";
import { NOT_IDEMPOTENT } from "../../request/parameters.ts";
import { withReason } from "../../request/reason.ts";
import { route } from "../../route.ts";
import { changeSetting } from "../change-setting.ts";
import { jsonContent } from "../content.ts";
import { uncached } from "../respond.ts";

export const resume = route({
  method: "DELETE",
  path: "/v1/pause",
  permission: "operator",
  shed: "never",
  id: "resume",
  tag: "Cluster",
  summary: "Resume a restored or recovered cluster",
  description:
    "A restored or recovered cluster lacks its latest writes, so it serves only the operator token, and sends no " +
    "webhook. Repair it, and then send this request, as `raftally resume` does. Repeating the request changes nothing.",
  help: "resume a restored or recovered cluster",
  headers: withReason(NOT_IDEMPOTENT),
  body: noBody("resuming"),
  responses: {
    200: {
      description: "The cluster serves its clients.",
      content: jsonContent(z.object({}), { resumed: {} }),
    },
  },
  errors: ["READ_TIMEOUT"],
  curl: { options: "-X DELETE", target: "/v1/pause" },
  handle({ call }, node) {
    const operation = { kind: "setting", name: PAUSED_SETTING, value: undefined } as const;
    return changeSetting(call, operation, { done: (from) => uncached(from, "{}") }, node);
  },
});
