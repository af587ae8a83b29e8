/** Real clients connect with a password where nothing but authentication is allowed before it. */

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { describe, expect, it, onTestFinished } from "vitest";
import { requires } from "../support/capability.ts";
import { serveRestricted } from "./restricted.ts";

const run = promisify(execFile);

/** More arguments than are allowed before AUTH. Clients may send them without waiting for its reply. */
const KEYS = [..."abcdefghijkl"];

async function serve(): Promise<string> {
  const { server } = await serveRestricted();
  return `redis://default:writer@127.0.0.1:${server.port}`;
}

describe.each([2, 3] as const)("with protocol %i", (protocol) => {
  it("ioredis connects with a password, and runs commands", async () => {
    const client = new Redis(await serve(), { protocol, connectionName: "shop", enableReadyCheck: false });
    onTestFinished(() => client.disconnect());
    expect(await Promise.all([client.exists(KEYS), client.incr("a")])).toEqual([0, 1]);
  });

  it("node-redis connects with a password, and runs commands", async () => {
    const client = createClient({ url: await serve(), RESP: protocol, name: "shop" });
    onTestFinished(() => client.destroy());
    const [, ...replies] = await Promise.all([client.connect(), client.exists(KEYS), client.incr("a")]);
    expect(replies).toEqual([0, 1]);
  });

  it("redis-cli connects with a password, and runs a command", async (context) => {
    requires(context, "redis-tools");
    const { stdout } = await run("redis-cli", [`-${protocol}`, "-u", await serve(), "EXISTS", ...KEYS]);
    expect(stdout).toBe("0\n");
  });
});

it("redis-py connects with a password, and runs commands", async (context) => {
  requires(context, "redis-py");
  const program = [
    "import redis, sys",
    "client = redis.from_url(sys.argv[1], client_name='shop', health_check_interval=1)",
    "print(client.exists(*'abcdefghijkl'), client.incr('a'))",
  ].join("\n");
  expect((await run("/usr/bin/python3", ["-c", program, await serve()])).stdout).toBe("0 1\n");
});
