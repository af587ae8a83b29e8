/** Input to the Redis port, both in one piece and split at random positions. */

import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { replyEnd } from "../../../chaos/workload/redis-connection.ts";
import type { Prng } from "../../../src/base/index.ts";
import { Authenticator } from "../../../src/node/access/index.ts";
import { Shedding } from "../../../src/node/connections/index.ts";
import { CallerTurns } from "../../../src/node/service/index.ts";
import { findCommand } from "../../../src/redis/commands.ts";
import { Connection } from "../../../src/redis/connection.ts";
import { Identity } from "../../../src/redis/identity.ts";
import { Keyspace } from "../../../src/redis/keyspace.ts";
import { Leadership } from "../../../src/redis/leadership.ts";
import { ProtocolError, RequestParser } from "../../../src/redis/parser.ts";
import { Runner } from "../../../src/redis/runner.ts";
import { ScriptRunner } from "../../../src/redis/script-runner.ts";
import { ScriptTexts } from "../../../src/redis/script-texts.ts";
import { encodeJob } from "../../../src/redis/scripting/job.ts";
import { Sentinel } from "../../../src/redis/sentinel.ts";
import { Session } from "../../../src/redis/session.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";
import { Pool } from "../pool.ts";
import { accepted, demand, refused, type Subject, type Target, type Verdict } from "../target.ts";

const TEXTS: readonly string[] = [
  "*2\r\n$4\r\nINCR\r\n$1\r\na\r\n*2\r\n$3\r\nGET\r\n$1\r\na\r\n",
  "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$2\r\n42\r\n*1\r\n$4\r\nPING\r\n",
  "*1\r\n$5\r\nMULTI\r\n*2\r\n$4\r\nINCR\r\n$1\r\na\r\n*1\r\n$4\r\nEXEC\r\n",
  "*2\r\n$5\r\nHELLO\r\n$1\r\n3\r\n*3\r\n$4\r\nMGET\r\n$1\r\na\r\n$1\r\nb\r\n",
  "*7\r\n$6\r\nINCREX\r\n$1\r\na\r\n$5\r\nBYINT\r\n$1\r\n5\r\n$4\r\nIDMP\r\n$1\r\np\r\n$1\r\n1\r\n",
  'SET a 5 EX 100\r\nget "a"\nECHO \'it\\\'s\' "\\x41\\n"\r\n\r\nSCAN 0 MATCH a* COUNT 5\r\n',
  "*0\r\n*-1\r\nINFO server\r\nCOMMAND COUNT\r\nCLIENT SETNAME x\r\nQUIT\r\n",
  'EVAL "return 1" 1 a b\r\nSCRIPT LOAD x\r\nEVALSHA_RO e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0\r\nSCRIPT FLUSH\r\n',
];

/** The first byte says where the rest is cut in two. */
export const redisPort: Target = {
  name: "redis-port",
  about: "bytes of Redis clients, whole and cut: the same requests, and one whole reply for each",
  inputs: 60_000,
  sample: 800,
  msMax: 250,
  open: async (): Promise<Subject> => {
    const pool = new Pool(TEXTS.map((text) => Buffer.from(text)));
    const draw = (prng: Prng): Buffer =>
      Buffer.concat([Buffer.from([prng.between(0, 255)]), pool.draw(prng), pool.draw(prng)]);
    return { draw, feed, close: async () => undefined };
  },
};

async function feed(input: Buffer): Promise<Verdict> {
  const bytes = input.subarray(1);
  const cut = Math.floor(((input[0] ?? 0) / 255) * bytes.length);
  const whole = requestsIn([bytes]);
  const inTwo = requestsIn([bytes.subarray(0, cut), bytes.subarray(cut)]);
  demand(JSON.stringify(whole) === JSON.stringify(inTwo), "redis port: a cut makes other requests");
  const said = await answered(bytes);
  let replies = 0;
  for (let at = 0; at < said.length; replies++) {
    const end = replyEnd(said, at);
    demand(end !== undefined, "redis port: a reply that never ends");
    at = end;
  }
  const due = whole.requests.length + (whole.problem === undefined ? 0 : 1);
  demand(replies <= due, "redis port: more replies than requests");
  return whole.problem === undefined ? accepted("requests") : refused(whole.problem);
}

interface Understood {
  readonly requests: readonly (readonly string[])[];
  readonly problem?: string;
}

function requestsIn(pieces: readonly Buffer[]): Understood {
  const parser = new RequestParser();
  const requests: (readonly string[])[] = [];
  try {
    for (const piece of pieces) {
      parser.feed(piece);
      for (let next = parser.next(); next !== undefined; next = parser.next()) requests.push(next);
    }
    return { requests };
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return { requests, problem: error.message };
  }
}

/** Everything that a connection replies before it ends. */
function answered(bytes: Buffer): Promise<string> {
  const service = new MemoryService();
  service.runScripts = async () => ({ kind: "ran", response: encodeJob({ replies: [":1\r\n"] }) });
  const identity = new Identity(new Authenticator(service, []), "127.0.0.1");
  const runner = new Runner(
    {
      service,
      turns: new CallerTurns(() => undefined),
      leadership: new Leadership(service),
    },
    identity,
  );
  const session = new Session({
    id: 1,
    findCommand,
    identity,
    runner,
    scripts: new ScriptRunner(new ScriptTexts(service), runner, () => undefined),
    keyspace: new Keyspace(service),
    sentinel: new Sentinel(service, () => undefined),
    onSubscribe: () => undefined,
    info: async () => "",
  });
  return new Promise((resolve, reject) => {
    let said = "";
    const over = (): void => resolve(said);
    const socket = Object.assign(new EventEmitter(), {
      ...{ destroyed: false, writableLength: 0 },
      write: (text: string) => (said += text),
      end: over,
      destroy: over,
    });
    const shedding = Object.assign(new Shedding(() => true), { watch: () => undefined });
    const parts = {
      session,
      runner,
      shedding,
      scriptShedding: shedding,
      throttle: { applies: false, admit: async () => [] },
      count: () => undefined,
      onErrorReply: () => undefined,
      onError: reject,
    };
    const connection = new Connection(socket as unknown as Socket, parts);
    socket.emit("data", bytes);
    connection.end();
  });
}
