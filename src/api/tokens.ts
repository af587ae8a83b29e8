/** Routes for the tokens of clients, and for what those may do who show none. */

import {
  ACCESS_SETTING,
  type AccessList,
  type Authenticator,
  accessOf,
  encodePermissions,
  encodeToken,
  hashOfToken,
  newToken,
  type Permissions,
  TOKEN_SETTING,
  tokenNameProblem,
} from "../access/index.ts";
import type { NodeService } from "../service/index.ts";
import { formatTimestamp } from "./answers.ts";
import { type ApiHandler, BODY_BYTES_MAX, Call, jsonTextOf, type Route } from "./call.ts";
import type { NodeAccess } from "./forward.ts";
import { refuseConditions, refuseRetries } from "./headers.ts";
import { parseJson } from "./json.ts";
import { ProblemError } from "./problem.ts";
import { answerOf } from "./reads.ts";
import { accessBody, check, tokenBody } from "./schemas.ts";
import { decodeStrictly, pathOf, refuseParameters } from "./target.ts";
import { headersOf, perform, type WriteAccess } from "./writes.ts";

const TOKENS_PATH = "/v1/tokens/";
const READING = { consistency: "linearizable", minIndex: undefined } as const;

export function tokenRoutes(
  { service, toLeader }: NodeAccess,
  authenticator: Authenticator,
): readonly Route[] {
  const writer = { service, toLeader };
  return [
    { method: "GET", path: "/v1/tokens", handler: listHandler(service, authenticator) },
    { method: "POST", path: "/v1/tokens", handler: createHandler(writer) },
    { method: "DELETE", path: `${TOKENS_PATH}:name`, handler: revokeHandler(service, writer) },
    { method: "PUT", path: "/v1/access", handler: accessHandler(writer) },
  ];
}

async function listOf(service: NodeService): Promise<AccessList> {
  const { answer } = await answerOf(service, { kind: "settings" }, READING);
  return accessOf(answer.settings);
}

/** GET /v1/tokens: `lastUsed` is what this node knows of, and is forgotten when it stops. */
function listHandler(service: NodeService, authenticator: Authenticator): ApiHandler {
  return async function listTokens(context): Promise<Response> {
    const call = new Call(context);
    refuseParameters(call.target);
    const [{ anyone, tokens }, used] = await Promise.all([listOf(service), authenticator.usedAtNode()]);
    const body = {
      tokens: [...tokens.values()].map(({ name, may, createdMs, expiresMs }) => ({
        name,
        may,
        created: formatTimestamp(createdMs),
        ...(expiresMs === undefined ? {} : { expiresAt: formatTimestamp(expiresMs) }),
        ...lastUsed(used.get(name), createdMs),
      })),
      anyone: anyone ?? "everything",
    };
    return json(call, body);
  };
}

/** An earlier use was that of a token of the same name, which was revoked. */
function lastUsed(usedMs: number | undefined, createdMs: number): { readonly lastUsed?: string } {
  return usedMs === undefined || usedMs < createdMs ? {} : { lastUsed: formatTimestamp(usedMs) };
}

/** POST /v1/tokens: the only answer that has the token itself. */
function createHandler(writer: WriteAccess): ApiHandler {
  return async function createToken(context): Promise<Response> {
    const call = new Call(context);
    refuseParameters(call.target);
    refuseConditions(call);
    refuseRetries(call);
    const text = await jsonTextOf(call);
    if (text === undefined) {
      const example = '{"name":"shop","may":{"count":["stock:"]}}';
      throw new ProblemError("INVALID_BODY", `a token needs a body such as ${example}`);
    }
    const { name, may, expires } = check(tokenBody, parseJson(text), "token");
    refuseLimitedOperate(may, "may");
    const token = newToken();
    const createdMs = Date.now();
    const end =
      expires === undefined ? undefined : "at" in expires ? expires.at : createdMs + expires.afterMs;
    const ends = end === undefined ? {} : { expiresMs: end };
    const value = encodeToken({ name, hash: hashOfToken(token), may, createdMs, ...ends });
    const operation = { kind: "setting", name: TOKEN_SETTING + name, value, ifAbsent: true } as const;
    const response = await perform(
      {
        call,
        command: { operation },
        answer: {
          positions: false,
          done: (from, outcome) => {
            const headers = {
              ...headersOf(from, outcome),
              "Cache-Control": "no-store",
              Location: TOKENS_PATH + name,
            };
            const body = {
              name,
              token,
              may,
              ...(end === undefined ? {} : { expiresAt: formatTimestamp(end) }),
            };
            return new Response(JSON.stringify(body), { status: 201, headers });
          },
        },
      },
      writer,
    );
    // What the state calls a revision is a name here.
    if (response.status !== 412) return response;
    throw new ProblemError(
      "TOKEN_EXISTS",
      `there is a token named ${name}; revoke it first, or choose another name`,
    );
  };
}

/** DELETE /v1/tokens/{name} */
function revokeHandler(service: NodeService, writer: WriteAccess): ApiHandler {
  return async function revokeToken(context): Promise<Response> {
    const call = new Call(context);
    refuseParameters(call.target);
    refuseConditions(call);
    refuseRetries(call);
    if (call.announcesBody() && (await call.body(BODY_BYTES_MAX)).length > 0) {
      throw new ProblemError("INVALID_BODY", "revoking a token takes no body");
    }
    const name = decodeStrictly(pathOf(call.target).slice(TOKENS_PATH.length));
    const problem = typeof name === "object" ? name.problem : tokenNameProblem(name);
    if (typeof name === "object" || problem !== undefined) {
      throw new ProblemError("TOKEN_NOT_FOUND", `the name of a token ${problem}`);
    }
    const { tokens } = await listOf(service);
    if (![...tokens.values()].some((token) => token.name === name)) {
      throw new ProblemError("TOKEN_NOT_FOUND", `there is no token named ${name}`);
    }
    const operation = { kind: "setting", name: TOKEN_SETTING + name, value: undefined } as const;
    const done = (from: Call): Response => json(from, { revoked: name });
    return perform({ call, command: { operation }, answer: { positions: false, done } }, writer);
  };
}

/** PUT /v1/access */
function accessHandler(writer: WriteAccess): ApiHandler {
  return async function setAccess(context): Promise<Response> {
    const call = new Call(context);
    refuseParameters(call.target);
    refuseConditions(call);
    refuseRetries(call);
    const text = await jsonTextOf(call);
    if (text === undefined) {
      throw new ProblemError(
        "INVALID_BODY",
        'this takes a body such as {"anyone":{}} or {"anyone":"everything"}',
      );
    }
    const { anyone } = check(accessBody, parseJson(text), "access");
    if (anyone !== "everything") refuseLimitedOperate(anyone, "anyone");
    const value = anyone === "everything" ? undefined : encodePermissions(anyone);
    const operation = { kind: "setting", name: ACCESS_SETTING, value } as const;
    const done = (from: Call): Response => json(from, { anyone });
    return perform({ call, command: { operation }, answer: { positions: false, done } }, writer);
  };
}

/** @throws {ProblemError} INVALID_BODY if `operate` has a prefix, which would suggest a limit that does not exist. */
function refuseLimitedOperate({ operate = [] }: Permissions, field: string): void {
  if (operate.every((prefix) => prefix === "")) return;
  const detail = `${field}.operate must be [""]: it covers the whole cluster, and a prefix cannot limit it`;
  throw new ProblemError("INVALID_BODY", detail);
}

function json(call: Call, body: object): Response {
  const headers = {
    "Content-Type": "application/json",
    "Cache-Control": "no-store",
    "X-Request-Id": call.requestId(),
  };
  return new Response(JSON.stringify(body), { headers });
}
