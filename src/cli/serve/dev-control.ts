/** The HTTP server of `raftally dev --control-port`. It has its own port and process, so that it outlives a reset. */

import { once } from "node:events";
import { createServer, type IncomingMessage, type Server } from "node:http";
import { text } from "node:stream/consumers";
import { ProblemError, parseBearer, parseTimestamp, problemResponse } from "../../api/index.ts";
import { ListenError } from "../../base/index.ts";
import { hashOfToken } from "../../node/access/index.ts";
import type { Address } from "../shared/index.ts";
import type { SupervisedNode } from "./supervisor/index.ts";

const USAGE =
  'send POST /advance with {"by":"31d"} or {"to":TIME}, or POST /reset with no body or {"now":TIME}, ' +
  'where TIME has a UTC offset, as in "2030-01-31T23:00:00Z"';

/** @throws {ListenError} (rejects) */
export async function serveControl(node: SupervisedNode, address: Address): Promise<Server> {
  const server = createServer((request, outgoing) => {
    void perform(node, request)
      .then((now) => Response.json({ now }), toProblem)
      .then(async (response) =>
        outgoing.writeHead(response.status, Object.fromEntries(response.headers)).end(await response.text()),
      );
  });
  await once(server.listen(address), "listening").catch((error: Error) => {
    throw new ListenError(address, error);
  });
  return server;
}

async function perform(node: SupervisedNode, request: IncomingMessage): Promise<Date> {
  const { method, url, headers } = request;
  if (hashOfToken(parseBearer(headers.authorization) ?? "") !== hashOfToken(node.state.token))
    throw new ProblemError("TOKEN_REQUIRED", "this needs the operator token of raftally dev");
  if (url !== "/advance" && url !== "/reset") throw new ProblemError("ROUTE_NOT_FOUND", USAGE);
  if (method !== "POST") throw new ProblemError("METHOD_NOT_ALLOWED", USAGE, { allow: "POST" });
  const body: unknown = JSON.parse((await text(request)) || "{}", (_, own: unknown) => own ?? undefined);
  if (!(body instanceof Object) || Array.isArray(body)) throw new RangeError(USAGE);
  const fields = Object.keys(body).join();
  const [value] = Object.values(body) as unknown[];
  const time = new Date(parseTimestamp(typeof value === "string" ? value : ""));
  const isTime = !Number.isNaN(time.getTime());
  const isDuration = typeof value === "string" || typeof value === "number";
  if (url === "/advance" && fields === "by" && isDuration) return await node.advance(value);
  if (url === "/advance" && fields === "to" && isTime) return await node.advance(time);
  if (url === "/reset" && fields === "now" && isTime) return await node.reset(time);
  if (url === "/reset" && fields === "") return await node.reset();
  throw new RangeError(USAGE);
}

function toProblem(error: Error): Response {
  if (error instanceof ProblemError) return problemResponse(error.code, error.details, "control");
  const isInvalid = error instanceof RangeError || error instanceof SyntaxError;
  return problemResponse(isInvalid ? "INVALID_BODY" : "INTERNAL", { detail: error.message }, "control");
}
