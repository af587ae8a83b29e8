import { describe, expect, it, onTestFinished, vi } from "vitest";
import { RedisConnection } from "../../chaos/index.ts";
import { ScriptShedding } from "../../src/node/connections/index.ts";
import { encodeJob } from "../../src/redis/scripting/job.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { LOOPBACK, shedCallers, shedUsual } from "../support/shedding.ts";
import { exchange } from "./restricted.ts";
import { serveMemory } from "./service.ts";

async function serveOverloaded(shedding = shedCallers([LOOPBACK])): Promise<number> {
  const server = await serveMemory({ shedding });
  onTestFinished(() => server.close(0));
  return server.port;
}

describe("the Redis port of an overloaded node", () => {
  it("refuses unpipelined writes with OVERLOADED, and still answers PING and INFO", async () => {
    const port = await serveOverloaded();
    const client = new RedisConnection(port);
    expect(await client.ask("INCR", "a")).toMatch(/^-OVERLOADED /);
    expect(await client.ask("EVAL", "return redis.call('INCR', KEYS[1])", "1", "a")).toMatch(/^-OVERLOADED /);
    expect(await client.ask("PING")).toBe("+PONG\r\n");
    expect(await client.ask("INFO", "server")).toContain("redis_version");
    expect(await exchange(port, "INCR a\r\nINCR a\r\n")).toBe(":1\r\n:2\r\n");
  });

  it("still accepts EXPIRE, so that a rate limiter's counter gets its TTL", async () => {
    const port = await serveOverloaded();
    await exchange(port, "INCR a\r\nINCR a\r\n");
    expect(await new RedisConnection(port).ask("EXPIRE", "a", "60")).toBe(":1\r\n");
  });

  it("serves the commands that return a slot or a lock while it refuses INCR, until it refuses checks too", async () => {
    const commands = [
      ["INCR", "a"],
      ["DECR", "a"],
      ["DECRBY", "a", "2"],
      ["DEL", "a"],
    ];
    const send = async (port: number): Promise<string[]> => {
      const client = new RedisConnection(port);
      const replies = [];
      for (const command of commands) replies.push((await client.ask(...command)).split(/\s/)[0] ?? "");
      return replies;
    };
    expect(await send(await serveOverloaded(shedUsual()))).toEqual(["-OVERLOADED", ":-1", ":-3", ":1"]);
    expect(await send(await serveOverloaded())).toEqual(commands.map(() => "-OVERLOADED"));
  });

  it("runs a pipelined transaction instead of refusing it, and counts it toward the client's load", async () => {
    const shedding = shedCallers([LOOPBACK]);
    const admit = vi.spyOn(shedding, "admit");
    const port = await serveOverloaded(shedding);
    expect(await exchange(port, "MULTI\r\nINCR a\r\nEXEC\r\n")).toBe("+OK\r\n+QUEUED\r\n*1\r\n:1\r\n");
    expect(admit).toHaveBeenCalledOnce();
  });

  it("refuses a single command of a connection that has pipelined only its handshake, but not one that is part of that pipeline", async () => {
    const port = await serveOverloaded();
    const client = new RedisConnection(port);
    client.send(["CLIENT", "SETNAME", "a"], ["CLIENT", "SETINFO", "LIB-NAME", "b"]);
    expect([await client.reply(), await client.reply()]).toEqual(["+OK\r\n", "+OK\r\n"]);
    expect(await client.ask("INCR", "a")).toMatch(/^-OVERLOADED /);
    expect(await exchange(port, "HELLO 2\r\nINCR a\r\n")).toMatch(/\r\n:1\r\n$/);
  });

  it("does not refuse a single command from a connection that has just sent a pipeline, as it may be the pipeline's last command", async () => {
    const client = new RedisConnection(await serveOverloaded());
    client.send(["INCR", "a"], ["INCR", "a"]);
    expect([await client.reply(), await client.reply()]).toEqual([":1\r\n", ":2\r\n"]);
    expect(await client.ask("INCR", "a")).toBe(":3\r\n");
  });
});

describe("the Redis port in a flood of scripts", () => {
  const EVAL = ["EVAL", "return redis.call('INCR', KEYS[1]) + 0", "1", "a"];

  async function start(refused: readonly string[]) {
    const [service, scriptShedding] = [new MemoryService(), new ScriptShedding(() => true)];
    shedCallers(refused, 1e12, scriptShedding);
    const server = await serveMemory({ service, scriptShedding });
    onTestFinished(() => server.close(0));
    return { service, scriptShedding, client: new RedisConnection(server.port) };
  }

  it("refuses a script without running it, and serves INCR", async () => {
    const { client, scriptShedding } = await start([LOOPBACK]);
    expect(await client.ask(...EVAL)).toMatch(/^-OVERLOADED /);
    expect([await client.ask("INCR", "a"), scriptShedding.overload.refused]).toEqual([":1\r\n", 1]);
  });

  it("runs the scripts of a connection that pipelines", async () => {
    const { client } = await start([LOOPBACK]);
    client.send(EVAL, EVAL);
    expect([await client.reply(), await client.reply(), await client.ask(...EVAL)]).toEqual([
      ":1\r\n",
      ":2\r\n",
      ":3\r\n",
    ]);
  });

  it("counts a script against the limit only until its reply", async () => {
    const { client, scriptShedding } = await start([]);
    const finish = vi.spyOn(scriptShedding, "finish");
    await client.ask(...EVAL);
    await client.ask("INCR", "a");
    expect(finish).toHaveBeenCalledOnce();
  });

  it("reports for each response whether the engine was busy", async () => {
    const { client, service, scriptShedding } = await start([]);
    const response = encodeJob({ replies: [":7\r\n"], isEngineBusy: true });
    vi.spyOn(service, "runScripts").mockResolvedValueOnce({ kind: "ran", response });
    const report = vi.spyOn(scriptShedding, "report");
    expect([await client.ask(...EVAL), await client.ask(...EVAL)]).toEqual([":7\r\n", ":1\r\n"]);
    expect(report.mock.calls).toEqual([[true], [false]]);
  });
});
