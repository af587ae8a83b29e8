import { defined } from "../../base/index.ts";
import { noJsonBody } from "../request/body.ts";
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
    "A session makes retries safe with a few bytes, instead of an idempotency key for each write. Send its ID in " +
    "`Raftally-Session`. After it expires, retries get `SESSION_EXPIRED`, so no write is applied twice.",
  help: "open a client session",
  headers: IDEMPOTENT_BY_KEY,
  body: noJsonBody("opening a session"),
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
