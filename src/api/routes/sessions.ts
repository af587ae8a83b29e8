/** The route that opens a client session. */

import { defined } from "../../base/index.ts";
import { noJsonBody } from "../request/body.ts";
import { IDEMPOTENT_BY_KEY } from "../request/parameters.ts";
import { sessionText } from "../response-bodies.ts";
import { route } from "../route.ts";
import { performWrite, toCommand, type WriteResponder, writeHeaders } from "../write.ts";
import { jsonContent, POSITION } from "./content.ts";

export const openSession = route({
  method: "POST",
  path: "/v1/sessions",
  permission: "count",
  id: "openSession",
  tag: "Counting",
  summary: "Open a session, for clients that write a lot",
  description:
    "A session replaces idempotency keys: the cluster remembers a few bytes for each session instead of a key for each " +
    "write. Takes no body. When the session has expired, retries are refused with SESSION_EXPIRED and never applied twice.",
  help: "open a client session",
  headers: IDEMPOTENT_BY_KEY,
  body: noJsonBody("opening a session"),
  responses: {
    201: {
      description: "The session is open.",
      headers: ["Idempotency-Replayed"],
      content: jsonContent("Session", { opened: { session: 12, ...POSITION } }),
    },
  },
  curl: { options: "-X POST", target: "/v1/sessions" },
  handle({ call, headers: idempotency }, node) {
    const done: WriteResponder["done"] = (_, outcome, at) => {
      const session = defined(outcome.session, "session: an opened session has an id");
      return new Response(sessionText(session, at), { status: 201, headers: writeHeaders(call, outcome) });
    };
    const command = toCommand({ kind: "openSession" }, idempotency);
    return performWrite({ call, command, responder: { positions: false, done } }, node);
  },
});
