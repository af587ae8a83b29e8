/**
 * The application process of one side. Its argument is a {@link PairJob} as JSON. Each message from its parent is a number of
 * rounds, which it runs before it replies. A failed call ends the process.
 */

import { connect, type Socket } from "node:net";
import { RedisConnection } from "../../chaos/index.ts";
import { SUBJECTS } from "../application/job.ts";
import { openLibrary } from "../application/libraries.ts";
import { HttpCaller } from "../load/http-caller.ts";
import { KEY_MARK, portOf } from "../load/http-work.ts";
import { LOADS, type PairJob } from "./loads.ts";
import { openMeteredCall } from "./metered-calls.ts";

type Call = () => Promise<unknown>;

const job: PairJob = JSON.parse(process.argv[2] ?? "");
const { name, clientModule, url, redisPort } = job;
const { callers } = LOADS[name];

const randomSubject = (): string => String(Math.floor(Math.random() * SUBJECTS));

/** The client library would share its calls, so plain requests use a socket for each caller. */
function openHttp(method: "GET" | "POST", path: string, number: number): Call {
  const work = { urls: [url], connections: callers, method, paths: [path], keys: SUBJECTS, weight: 1 };
  const caller = new HttpCaller(work, number);
  let answered = (): void => undefined;
  let socket: Socket | undefined;
  return () =>
    new Promise<void>((resolve) => {
      answered = resolve;
      // A node closes a connection that stays silent for 10 s, and the other side can take longer to start.
      socket ??= connect({ host: "127.0.0.1", port: portOf(url), noDelay: true }).on(
        "data",
        (bytes: Buffer) => caller.hear(bytes) === "done" && answered(),
      );
      socket.write(caller.request());
    });
}

function openRedis(): Call {
  const connection = new RedisConnection(redisPort);
  return async () => {
    const reply = await connection.ask("INCR", `${name}:${randomSubject()}`);
    if (!reply.startsWith(":")) throw new Error(`INCR has returned ${reply}`);
  };
}

async function openCallers(): Promise<readonly Call[]> {
  const each = (open: (number: number) => Call): Call[] =>
    Array.from({ length: callers }, (_, at) => open(at));
  if (name === "incr") return each(openRedis);
  if (name === "plain")
    return each((at) => openHttp("POST", `/v1/counters/${name}:${KEY_MARK}/increment`, at));
  if (name === "read") return each((at) => openHttp("GET", `/v1/counters/${name}:${KEY_MARK}`, at));
  const call =
    name === "settle" || name === "settle-sliding" || name === "cancel"
      ? await openMeteredCall(job)
      : (await openLibrary({ call: name, clientModule, urls: [url], name })).call;
  return each(() => () => call(randomSubject()));
}

const calls = await openCallers();
process.on("message", async (rounds: number) => {
  for (let left = rounds; left > 0; left--) await Promise.all(calls.map((call) => call()));
  process.send?.("done");
});
process.on("disconnect", () => process.exit());
process.send?.("ready");
