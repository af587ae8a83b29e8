import { defined } from "../../base/index.ts";
import { noBody } from "../request/body.ts";
import { IDEMPOTENT_BY_KEY } from "../request/parameters.ts";
import { route } from "../route.ts";
import { sessionText } from "../steps/response-bodies.ts";
import { performWrite, toCommand, type WriteResponder, writeHeaders } from "../steps/write.ts";
import { jsonContent, POSITION } from "./content.ts";

export const openSession = route({
  method: "POST",
  path: "/v1/sessions",
  permission: "limit",
  shed: "check",
  id: "openSession",
  tag: "Counting",
  summary: "Open a session for safe retries at a high write rate",
  description:
    "A session makes retries safe without idempotency keys. The cluster stores a few bytes for each " +
    "session, instead of an idempotency key for each write. Send the session's ID in the " +
    "`Raftally-Session` header of each write. After the session expires, retries fail with " +
    "`SESSION_EXPIRED`, so a write is never applied twice. This request has no body.",
  help: "open a client session",
  headers: IDEMPOTENT_BY_KEY,
  body: noBody("opening a session"),
  responses: {
    201: {
      description: "The session is open.",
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
