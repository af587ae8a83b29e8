/** Runs the configurations of examples/sharding with the real HAProxy and twemproxy on free ports. */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePortRange } from "../../../chaos/index.ts";
import { until } from "../../support/until.ts";

const FOLDER = new URL("../../../examples/sharding/", import.meta.url);

/** The nodes of one cluster. If there are fewer than the example's three, they are listed repeatedly. */
type Shard = readonly { readonly url: string; readonly redisPort: number }[];

export interface ShardProxies {
  readonly url: string;
  readonly redisPort: number;
  stop(): Promise<void>;
}

/**
 * Starts both proxies in front of the clusters `a` and `b`. The examples get free ports, and a health check timeout that
 * suits a busy machine.
 * @param edit changes the text of each configuration.
 */
export async function startProxies(
  a: Shard,
  b: Shard,
  edit: (text: string) => string = (text) => text,
): Promise<ShardProxies> {
  const first = await freePortRange(5);
  const ports = new Map([8080, 6379, 6380, 6381].map((port, at) => [port, first + at]));
  for (const [base, shard] of [
    [4000, a],
    [5000, b],
  ] as const) {
    for (let at = 0; at < 3; at++) {
      const node = shard[at % shard.length];
      if (node === undefined) throw new Error("a cluster has no nodes");
      ports.set(base + at, Number(new URL(node.url).port)).set(base + 300 + at, node.redisPort);
    }
  }
  const directory = mkdtempSync(join(tmpdir(), "raftally-shards-"));
  const configure = (file: string): string => {
    const text = readFileSync(new URL(file, FOLDER), "utf8")
      .replace(/(?<=127\.0\.0\.1:)\d+/g, (port) => {
        if (!ports.has(Number(port))) throw new Error(`${file} has the unexpected port ${port}`);
        return String(ports.get(Number(port)));
      })
      .replace("timeout check 700ms", "timeout check 30s")
      .replaceAll("abns@raftally-shards", `abns@raftally-shards-${first}`);
    writeFileSync(join(directory, file), edit(text));
    return join(directory, file);
  };
  const stats = ["-a", "127.0.0.1", "-s", String(first + 4)];
  const children = [
    spawn("haproxy", ["-f", configure("haproxy.cfg")], { stdio: "ignore" }),
    spawn("nutcracker", ["-c", configure("nutcracker.yml"), ...stats], { stdio: "ignore" }),
  ];
  const stop = async (): Promise<void> => {
    await Promise.all(children.map(kill));
    rmSync(directory, { recursive: true, force: true });
  };
  try {
    for (const port of [first, first + 1]) await until(() => listens(port), `a proxy listens on ${port}`);
  } catch (error) {
    await stop();
    throw error;
  }
  return { url: `http://127.0.0.1:${first}`, redisPort: first + 1, stop };
}

async function kill(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const exit = once(child, "exit");
  child.kill("SIGKILL");
  await exit;
}

async function listens(port: number): Promise<boolean> {
  const socket = connect(port, "127.0.0.1");
  try {
    await once(socket, "connect");
    return true;
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
}
