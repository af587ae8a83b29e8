/** The protocols of a pool. Unlike the callers of the closed loop, they accept refusals. */

import type { Socket } from "node:net";
import type { Talk } from "../load/closed-loop.ts";
import { type Calls, GrpcCaller } from "../load/grpc-caller.ts";
import type { Protocol, Reply } from "./pool.ts";

const HEAD_END = "\r\n\r\n";
const LAST_CHUNK = "0\r\n\r\n";
const HTTP_REFUSAL = /"code": ?"(?:OVERLOADED|TOO_MANY_REQUESTS)"/;
const REDIS_FULL = "-ERR max number of clients";

function textProtocol(request: () => string, parse: (text: string) => Reply | undefined): Protocol {
  let text = "";
  return {
    request,
    read: (bytes) => {
      text += bytes.toString("latin1");
      const reply = parse(text);
      if (reply !== undefined) text = "";
      return reply;
    },
  };
}

function parseHttp(text: string): Reply | undefined {
  const headLength = text.indexOf(HEAD_END);
  if (headLength < 0) return undefined;
  const [head, body] = [text.slice(0, headLength), text.slice(headLength + HEAD_END.length)];
  const length = /^content-length: *(\d+)/im.exec(head)?.[1];
  if (length === undefined ? !body.endsWith(LAST_CHUNK) : body.length < Number(length)) return undefined;
  const closesConnection = /^connection: *close/im.test(head);
  if (head.startsWith("HTTP/1.1 200")) return { outcome: "served", closesConnection };
  return { outcome: HTTP_REFUSAL.test(body) ? "refused" : "failed", closesConnection };
}

/** @param target returns the method and the path of the next request */
export function httpProtocol(target: () => string, headers = ""): Protocol {
  const rest = ` HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 0\r\n${headers}\r\n`;
  return textProtocol(() => target() + rest, parseHttp);
}

function parseRedis(text: string): Reply | undefined {
  if (!text.endsWith("\r\n")) return undefined;
  if (text.startsWith(REDIS_FULL)) return { outcome: "refused", closesConnection: true };
  if (text.startsWith("-OVERLOADED")) return { outcome: "refused" };
  return { outcome: text.startsWith("-") ? "failed" : "served" };
}

/** @param command returns the next inline command, whose reply must be one line */
export function redisProtocol(command: () => string): Protocol {
  return textProtocol(() => `${command()}\r\n`, parseRedis);
}

/** Every error counts as a failure, because {@link GrpcCaller} decodes no status. */
export function grpcProtocol(socket: Socket, calls: Calls): Protocol {
  const caller = new GrpcCaller(calls);
  let reply: Reply | undefined;
  const talk: Talk = {
    send: (bytes) => void socket.write(bytes),
    answered: () => {
      reply = { outcome: "served" };
    },
  };
  socket.write(caller.greeting);
  return {
    request: () => caller.request(0),
    read: (bytes) => {
      reply = undefined;
      try {
        caller.hear(bytes, talk);
        return reply;
      } catch {
        return { outcome: "failed", closesConnection: true };
      }
    },
  };
}
