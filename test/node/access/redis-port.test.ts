/** Transactions and the rate limit on the Redis port, for clients with and without tokens. */

import { describe, expect, it, onTestFinished } from "vitest";
import { RedisConnection } from "../../../chaos/index.ts";
import { hashOfToken } from "../../../src/node/access/index.ts";
import { OwnThrottling } from "../../../src/node/service/index.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";
import { serveMemory } from "../../redis/service.ts";

const TOKENS = { a: { count: [""] }, b: { count: [""] }, reader: { read: [""] } };

/** Sends the commands in one packet. Errors are reduced to their code. */
type Pipeline = (...commands: readonly string[]) => Promise<readonly string[]>;

async function start(
  anyone: object,
  requests?: number,
): Promise<{ service: MemoryService; connect: () => Pipeline }> {
  const service = new MemoryService();
  const set = (name: string, value: object): Promise<unknown> =>
    service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
  await set("access", { may: anyone });
  for (const [name, may] of Object.entries(TOKENS))
    await set(`token:${name}`, { hash: hashOfToken(name), may });
  const limit = requests === undefined ? undefined : { requests, seconds: 60 };
  const server = await serveMemory({ service, rateLimit: { limit, throttling: new OwnThrottling(limit) } });
  onTestFinished(() => server.close(0));
  const connect = (): Pipeline => {
    const client = new RedisConnection(server.port);
    onTestFinished(() => void client.socket.destroy());
    return async (...commands) => {
      client.send(...commands.map((command) => command.split(" ")));
      const replies: string[] = [];
      for (const _ of commands) replies.push((await client.reply()).replace(/^(-\w+) .*/s, "$1").trim());
      return replies;
    };
  };
  return { service, connect };
}

describe("a transaction with WATCH", () => {
  it("is refused without a token, even if it is empty", async () => {
    const { service, connect } = await start({});
    const { applied } = service.status();
    expect(await connect()("WATCH k", "MULTI", "EXEC")).toEqual(["-NOAUTH", "-NOAUTH", "-EXECABORT"]);
    expect(service.status().applied).toBe(applied);
  });

  it("that only reads works with the permission to read, and writes no log entry", async () => {
    const { service, connect } = await start({ count: [""] });
    const [reader, writer] = [connect(), connect()];
    await writer("INCR k");
    const { applied } = service.status();
    const replies = await reader("AUTH reader", "WATCH k missing", "MULTI", "GET k", "TTL k", "EXEC");
    expect(replies.at(-1)).toBe("*2\r\n$1\r\n1\r\n:-1");
    expect(service.status().applied).toBe(applied);
    await reader("WATCH k");
    await writer("INCR k");
    expect((await reader("MULTI", "GET other", "EXEC")).at(-1)).toBe("*-1");
  });
});

describe("the request rate limit on the Redis port", () => {
  const REFUSED = "-TOOMANYREQUESTS";

  it("is separate for each token, and shared by the connections of one token", async () => {
    const { connect } = await start({}, 3);
    expect(await connect()("AUTH a", "INCR k", "INCR k", "INCR k")).toEqual(["+OK", ":1", ":2", REFUSED]);
    expect(await connect()("AUTH default b", "INCR k", "INCR k")).toEqual(["+OK", ":3", ":4"]);
    expect(await connect()("AUTH a", "INCR k")).toEqual(["+OK", REFUSED]);
  });

  it.each(["AUTH a", "auth user a", "HELLO 2 AUTH user a", "HELLO 2 SETNAME auth AUTH user a"])(
    'lets a client authenticate with "%s" and use its token\'s limit, although its IP address has exhausted its own',
    async (signIn) => {
      const { connect } = await start({ count: [""] }, 2);
      expect(await connect()("INCR k", "INCR k", "INCR k")).toEqual([":1", ":2", REFUSED]);
      const client = connect();
      await client(signIn);
      expect(await client("INCR k")).toEqual([":3"]);
    },
  );

  it("counts AUTH attempts with unknown tokens against the client's address", async () => {
    const { connect } = await start({}, 2);
    expect(await connect()("AUTH x", "AUTH y", "AUTH z")).toEqual(["-WRONGPASS", "-WRONGPASS", REFUSED]);
  });

  it("still applies the token's limit to a connection after a failed AUTH, and applies the IP address's limit after RESET", async () => {
    const { connect } = await start({ count: [""] }, 2);
    const client = connect();
    await client("AUTH a", "INCR k");
    expect(await client("AUTH x", "INCR k", "RESET now", "INCR k")).toEqual(Array(4).fill(REFUSED));
    expect(await client("RESET", "INCR k", "INCR k")).toEqual(["+RESET", ":2", REFUSED]);
  });
});
