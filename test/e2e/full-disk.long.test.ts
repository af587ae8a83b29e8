/** Real nodes whose data directories are on small file systems. */

import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished, type TestContext } from "vitest";
import { ProcessCluster, RedisConnection } from "../../chaos/index.ts";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import { type RaftallyClient, Refused } from "../../src/client/index.ts";
import { requires } from "../support/capability.ts";
import { until } from "../support/until.ts";
import { makeLeader, NODES, OPERATOR, operator, SECRET, untilVersion } from "./mixed-cluster.ts";

const LONG = { timeout: 300_000 };
const MIB = 1_048_576;
const LEVELS = { ok: 0, low: 1, full: 2 } as const;
const DISK_FULL = { name: "Refused", code: "DISK_FULL", outcome: "not-applied" };

interface SmallCluster {
  readonly cluster: ProcessCluster;
  readonly client: RaftallyClient;
  /** Takes up space with a file until only `freeBytes` are left. Without `freeBytes`, removes the file. */
  fill(id: string, freeBytes?: number): void;
}

async function startSmall(
  context: TestContext,
  sizeMib: number,
  options: { readonly flags?: readonly string[] } = {},
): Promise<SmallCluster> {
  requires(context, "tmpfs");
  const root = mkdtempSync(join(tmpdir(), "raftally-small-"));
  onTestFinished(() => {
    for (const id of NODES) spawnSync("umount", [join(root, id)]);
    rmSync(root, { recursive: true, force: true });
  });
  for (const id of NODES) {
    mkdirSync(join(root, id));
    execFileSync("mount", ["-t", "tmpfs", "-o", `size=${sizeMib}m`, "tmpfs", join(root, id)]);
  }
  const cluster = await ProcessCluster.start({
    flags: options.flags ?? [],
    launch: (id) => ({ data: join(root, id, "data"), env: { RAFTALLY_SECRET: SECRET } }),
  });
  onTestFinished(() => cluster.stop());
  await untilVersion(cluster, NEWEST_VERSION);
  const fill = (id: string, freeBytes?: number): void => {
    const path = join(root, id, "ballast");
    if (freeBytes === undefined) return rmSync(path);
    const { bavail, bsize } = statfsSync(join(root, id));
    writeFileSync(path, Buffer.alloc(bavail * bsize - freeBytes), { flag: "a" });
  };
  return { cluster, client: operator(cluster), fill };
}

async function metric(cluster: ProcessCluster, id: string, name: string): Promise<number> {
  const headers = { Authorization: `Bearer ${OPERATOR}` };
  const text = await (await fetch(`${cluster.node(id).url}/metrics`, { headers })).text();
  return Number(new RegExp(`^raftally_${name}(?:\\{[^}]*\\})? (\\S+)$`, "m").exec(text)?.[1]);
}

async function untilLevel(cluster: ProcessCluster, level: keyof typeof LEVELS, ids = NODES): Promise<void> {
  for (const id of ids)
    await until(async () => (await metric(cluster, id, "disk_level")) === LEVELS[level], `${id} is ${level}`);
}

async function readiness(cluster: ProcessCluster, id: string): Promise<number> {
  const response = await fetch(`${cluster.node(id).url}/readyz`);
  await response.body?.cancel();
  return response.status;
}

/** Resolves with false if the write is refused for lack of space. */
async function isAccepted(write: Promise<unknown>): Promise<boolean> {
  try {
    await write;
    return true;
  } catch (error) {
    if (error instanceof Refused && error.code === "DISK_FULL") return false;
    throw error;
  }
}

/** Sends the commands in one pipeline, and returns the first word of each reply. */
async function pipeline(
  cluster: ProcessCluster,
  id: string,
  ...commands: (readonly string[])[]
): Promise<string[]> {
  const connection = new RedisConnection(cluster.node(id).redisPort);
  try {
    await connection.ask("AUTH", OPERATOR);
    connection.send(...commands);
    const replies: string[] = [];
    for (const _ of commands) replies.push((await connection.reply()).split(/\s/)[0] ?? "");
    return replies;
  } finally {
    connection.socket.destroy();
  }
}

it(
  "refuses only the writes that add data while all disks have less free space than the reserve",
  LONG,
  async (context) => {
    const { cluster, client, fill } = await startSmall(context, 96);
    const keys = Array.from({ length: 40 }, (_, at) => `k${at}`);
    await client.batch([...keys, ...NODES, ...NODES.map((id) => `${id}:lua`)].map((key) => ({ key })));
    await client.increment("stock", { by: 5, once: "order", hold: "1h", per: "year" });
    await client.createToken("old", { read: [""] });
    // A script that is deferred must not have to wait for the start of the Lua engine.
    expect(await pipeline(cluster, await cluster.leader(), ["EVAL", "return 1", "0"])).toEqual([":1"]);
    for (const id of NODES) fill(id, 10 * MIB);
    await untilLevel(cluster, "low");

    await expect(client.increment("new")).rejects.toMatchObject(DISK_FULL);
    for (const id of NODES) {
      expect(await readiness(cluster, id)).toBe(200);
      const commands = [
        ["INCR", "new"],
        ["DEL", id],
        ["SET", "new", "1"],
        ["EXISTS", id],
      ];
      expect(await pipeline(cluster, id, ...commands)).toEqual(["-DISKFULL", ":1", "-DISKFULL", ":0"]);
      const script = (text: string): Promise<string[]> =>
        pipeline(cluster, id, ["EVAL", text, "1", `${id}:lua`]);
      const scripts = ["INCR", "EXISTS", "INCR"].map((name) =>
        script(`return redis.call('${name}', KEYS[1])`),
      );
      expect((await Promise.all(scripts)).flat()).toEqual(["-DISKFULL", ":1", "-DISKFULL"]);
      expect(await script("return redis.call('DEL', KEYS[1])")).toEqual([":1"]);
    }
    // Concurrent requests share bundles, at the leader and at the followers that forward them.
    const mixed = keys.map((key, at) => {
      const one = cluster.clientOf(NODES[at % NODES.length] ?? "", { token: OPERATOR });
      return isAccepted(at % 2 === 0 ? one.delete(key) : one.increment(key));
    });
    expect(await Promise.all(mixed)).toEqual(keys.map((_, at) => at % 2 === 0));
    expect(await client.sum({ prefix: "k" })).toMatchObject({ sum: 20n });

    expect(await client.release("stock", "order", { per: "year" })).toMatchObject({ value: 0n });
    await client.expire("k1", "50ms");
    await until(async () => (await client.get("k1")) === undefined, "the counter has expired");
    await client.revokeToken("old");
    const backup = await client.backup();
    expect((await new Response(backup.stream).arrayBuffer()).byteLength).toBe(backup.bytes);
    await cluster.addNode("n4", "learner");
    await client.removeMember("n4");
    await cluster.waitForRemoval("n4");

    await expect(client.increment("new")).rejects.toMatchObject(DISK_FULL);
    expect(await client.get("new")).toBeUndefined();

    for (const id of NODES) fill(id);
    await until(() => isAccepted(client.increment("new")), "writes resume");
    expect(cluster.crashes).toEqual([]);
  },
);

it(
  "a cluster stays up when its own data fills the disks, and accepts writes again after deletes",
  LONG,
  async (context) => {
    const { cluster, client } = await startSmall(context, 64);
    const keysOf = (batch: number): string[] =>
      Array.from({ length: 500 }, (_, at) => `${batch}:${at}:`.padEnd(200, "x"));
    const add = (batch: number): Promise<boolean> =>
      isAccepted(client.batch(keysOf(batch).map((key) => ({ key }))));
    let batches = 0;
    // The estimate between two polls errs on the safe side, so the first refusals pass once SQLite has the rows.
    await until(async () => {
      while (await add(batches)) batches++;
      return (await metric(cluster, "n1", "disk_reserve_bytes")) > 38 * MIB;
    }, "the data has filled the disks");
    const filled = batches;
    expect(await client.sum()).toMatchObject({ sum: BigInt(500 * filled) });

    for (let batch = 0; batch < filled; batch++) {
      const deletes = keysOf(batch).map((key) => ({ op: "delete", key }) as const);
      expect(await isAccepted(client.batch(deletes))).toBe(true);
    }
    await until(
      async () => (await metric(cluster, "n1", "disk_reusable_bytes")) > MIB,
      "SQLite has free pages",
    );
    for (let batch = 0; batch < filled / 4; batch++) await until(() => add(batch), "writes resume");
    expect(cluster.crashes).toEqual([]);
  },
);

it(
  "a leader whose disk fills up hands over leadership, and catches up with the new leader once space is freed",
  LONG,
  async (context) => {
    const { cluster, client, fill } = await startSmall(context, 96);
    await makeLeader(cluster, "n1");
    fill("n1", 10 * MIB);
    await until(async () => (await cluster.leader()) !== "n1", "n1 hands over");
    await until(() => isAccepted(client.increment("a")), "the new leader accepts writes");
    const own = cluster.clientOf("n1", { token: OPERATOR });
    expect(await own.get("a")).toMatchObject({ value: 1n });

    fill("n1", 300_000);
    await untilLevel(cluster, "full", ["n1"]);
    for (let batch = 0; batch < 10; batch++)
      await client.batch(
        Array.from({ length: 500 }, (_, at) => ({ key: `${batch}:${at}:`.padEnd(200, "x") })),
      );
    await client.increment("a");
    expect(await own.get("a", { consistency: "stale" })).toMatchObject({ value: 1n });
    const ping = async (): Promise<string | undefined> => (await pipeline(cluster, "n1", ["PING"]))[0];
    await until(async () => (await ping()) === "", "n1 closes its Redis port");

    fill("n1");
    await untilLevel(cluster, "ok", ["n1"]);
    expect(await own.get("a")).toMatchObject({ value: 2n });
    await until(async () => (await ping()) === "+PONG", "n1 reopens its Redis port");
    expect(cluster.crashes).toEqual([]);
  },
);

it(
  "a cluster starts on nearly full disks, serves reads, and refuses writes until space is freed",
  LONG,
  async (context) => {
    const { cluster, client, fill } = await startSmall(context, 96);
    await client.increment("a");
    await Promise.all(NODES.map((id) => cluster.terminate(id)));
    for (const id of NODES) fill(id, 200_000);
    await cluster.startAll();
    expect(await client.get("a")).toMatchObject({ value: 1n });
    await expect(client.increment("a")).rejects.toMatchObject(DISK_FULL);
    expect(await pipeline(cluster, "n1", ["DEL", "a"], ["EXISTS", "a"])).toEqual(["-DISKFULL", ":1"]);
    for (const id of NODES) fill(id);
    await until(() => isAccepted(client.increment("a")), "writes resume");
    expect(cluster.crashes).toEqual([]);
  },
);

it(
  "a restarted node delays its log replay until the disk has room, instead of crashing",
  LONG,
  async (context) => {
    const { cluster, client, fill } = await startSmall(context, 96);
    for (let batch = 0; batch < 10; batch++)
      await client.batch(
        Array.from({ length: 500 }, (_, at) => ({ key: `${batch}:${at}:`.padEnd(200, "x") })),
      );
    await cluster.kill(...NODES);
    for (const id of NODES) {
      // Without state.db, the whole log is replayed, however much of it had been committed to SQLite.
      for (const suffix of ["", "-wal", "-shm"])
        rmSync(join(cluster.data(id), `state.db${suffix}`), { force: true });
      fill(id, 400_000);
      cluster.spawn(id);
    }
    await until(() => cluster.leader().catch(() => undefined), "a leader is elected");
    await expect(cluster.client(0, { token: OPERATOR, timeoutMs: 4_000 }).sum()).rejects.toMatchObject({
      name: "Unavailable",
    });
    expect(cluster.crashes).toEqual([]);
    for (const id of NODES) fill(id);
    expect(await client.sum()).toMatchObject({ sum: 5_000n });
  },
);

it("accepts writes with 10 MiB free if --disk-reserve-mb is 8", LONG, async (context) => {
  const { cluster, client, fill } = await startSmall(context, 96, { flags: ["--disk-reserve-mb", "8"] });
  for (const id of NODES) fill(id, 10 * MIB);
  await until(async () => (await metric(cluster, "n1", "disk_free_bytes")) < 11 * MIB, "n1 has polled");
  expect(await metric(cluster, "n1", "disk_reserve_bytes")).toBe(8 * MIB);
  expect(await client.increment("a")).toMatchObject({ value: 1n });
});
