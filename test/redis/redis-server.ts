/** Starts the installed redis-server, for comparison. */

import { spawn } from "node:child_process";
import { freePorts, RedisConnection } from "../../chaos/index.ts";

interface Redis {
  readonly port: number;
  stop(): void;
}

export async function startRedis(directory: string, options: readonly string[] = []): Promise<Redis> {
  const [port = 0] = await freePorts(1);
  const args = ["--port", String(port), "--bind", "127.0.0.1", "--save", "", "--dir", directory, ...options];
  const child = spawn("redis-server", args, { stdio: "ignore" });
  for (let tries = 0; tries < 200; tries++) {
    const client = new RedisConnection(port);
    const reply = await client.ask("PING");
    client.socket.destroy();
    if (/^(?:\+PONG|-NOAUTH)/.test(reply)) return { port, stop: () => void child.kill() };
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  child.kill();
  throw new Error("test: redis-server does not answer");
}
